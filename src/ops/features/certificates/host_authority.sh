# Prints the CA certificates `$3` of the node in directory `$2`, whose server's account is `$1`.
trust_server "$1" '' "$2"
is_record "$3" || { echo "$3 is missing, unreadable or another user's" >&2 && exit 66; }
cat "$3"
