# Prints what others can see of the server with process id `$1`. It opens a session on each client port, and changes no znode.
# `$2` its client address, `$3` its plaintext client port, `$4` the admin address, `$5` the admin port, `$6` the path of the admin
# commands, `$7` its client ports with TLS. Ports may be empty.
export LC_ALL=C
echo "cwd $(readlink "/proc/$1/cwd")"
# shellcheck disable=SC2012 # one process for all links
inodes=" $(ls -l "/proc/$1/fd" 2>/dev/null | sed -n 's/.*socket:\[\(.*\)\]$/\1/p' | tr '\n' ' ')"
jmx=$({ cat "/proc/$1/cmdline" "/proc/$1/environ"; } 2>/dev/null | tr '\0=' '  ' | tr ' ' '\n' |
  sed -n '/^-Dcom[.]sun[.]management[.]jmxremote/{s/.*port$/port/;p;/^port$/{n;p;};}' | tr '\n' ' ')
first_ephemeral=$(cut -f 1 /proc/sys/net/ipv4/ip_local_port_range 2>/dev/null)
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { print $2, $10 }' | while read -r address inode; do
  case $inodes in *" $inode "*) echo "listen $address" ;; *) continue ;; esac
  # Beside the ports that its flags name, JMX opens some that the kernel chooses.
  port=$((0x${address##*:}))
  case $jmx in
    "") ;;
    *"port $port "*) echo "jmx $port" ;;
    *) [ "$port" -lt "${first_ephemeral:-32768}" ] || echo "jmx $port" ;;
  esac
done
# Sends $3 to $1:$2, and prints the beginning of the answer.
send() { timeout 5 bash --norc -c 'exec 3<>"/dev/tcp/$0/$1" && printf "$2" >&3 && head -c 16384 <&3' "$@" 2>/dev/null; }
# wchc and wchp are left out, because they can stall a large server, and hash, because its answer may be empty.
[ -z "$3" ] || for word in srvr conf cons dirs dump envi gtmk isro mntr ruok stat wchs; do
  # A refusal comes at once, so a timeout is an answer that takes long.
  said=$(send "$2" "$3" $word; [ $? != 124 ] || echo slow)
  case $said in "" | *"not in the whitelist"*) [ $word != srvr ] || break ;; *) echo "word $word" ;; esac
done
# These open a session, ask whether `/` exists, and close it. The error of the second reply is -124 if clients must authenticate.
requests=$(connect_request)'\0\0\0\016\0\0\0\001\0\0\0\003\0\0\0\001/\0\0\0\0\010\0\0\0\002\377\377\377\365'
error_of_reply() { head -c 4096 | od -An -tx1 -j 57 -N 4 2>/dev/null | tr -d ' '; }
if [ -n "$3" ]; then
  for _ in 1 2 3; do said=$(send "$2" "$3" "$requests" | error_of_reply) && [ -n "$said" ] && break; done
  echo "anonymous $3 $said"
fi
[ -z "$5" ] || send "$4" "$5" "GET $6/ HTTP/1.0\r\nHost: localhost\r\n\r\n" | tr '<' '\n' |
  sed -n 's|^a href="[^"]*/\([a-z_]*\)".*|command \1|p'
for port in $7; do
  case $2 in *:*) address="[$2]" ;; *) address=$2 ;; esac
  shown=$(timeout 5 openssl s_client -connect "$address:$port" </dev/null 2>/dev/null)
  printf '%s\n' "$shown" | sed -n "/^subject=/{s/^subject= */tls $port /p;q;}"
  # shellcheck disable=SC2059 # the escapes are the bytes
  said=$(printf "$requests" | timeout 5 openssl s_client -quiet -connect "$address:$port" 2>/dev/null | error_of_reply)
  case $shown in *"Requested Signature"* | *"Acceptable client"*) said=${said:-certificate} ;; esac
  echo "anonymous_tls $port $said"
done
exit 0
