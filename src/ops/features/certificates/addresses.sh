# Prints the IP addresses of each host name in `$@`, and the address from which this host connects to each of them.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
look_up() {
  if has getent; then
    timeout 5 getent ahosts "$1" | awk '$2 == "STREAM" { print $1 }'
  else
    awk -v name="$1" '{ sub(/#.*/, ""); for (i = 2; i <= NF; i++) if ($i == name) print $1 }' /etc/hosts
  fi
}
for name in "$@"; do
  case $name in *:*) found=$name ;; *[!0-9.]*) found=$(look_up "$name") ;; *) found=$name ;; esac
  for address in $found; do
    echo "name $address $name"
    ip route get "$address" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/source \1/p'
  done
done
