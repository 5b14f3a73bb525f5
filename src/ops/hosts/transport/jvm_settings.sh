# Prints the arguments of the JVM with process id `$1`, unless it is an untrusted user's. Then the values of `trust_server`.
trust_server "$2" "$3" "$4"
if is_trusted_process "$1"; then echo "command $(jvm_words "$1")"; else echo untrusted_user; fi
