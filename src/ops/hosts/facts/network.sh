# Resolves addresses and connects to ports. Takes four arguments per node: name, address, and two ports. An empty port is
# skipped.
export LC_ALL=C
# Without getent, only a name in /etc/hosts is known.
look_up() {
  if has getent; then
    echo "name $1 $(timeout 5 getent ahosts "$2" | awk '$2 == "STREAM" { printf "%s ", $1 }')"
  else
    found=$(awk -v name="$2" '{ sub(/#.*/, ""); for (i = 2; i <= NF; i++) if ($i == name) printf "%s ", $1 }' /etc/hosts)
    if [ -n "$found" ]; then echo "name $1 $found"; else echo "missing getent"; fi
  fi
}
while [ $# -gt 0 ]; do
  case $2 in *:*) ;; *[!0-9.]*) look_up "$1" "$2" & ;; esac
  for port in "$3" "$4"; do
    [ -z "$port" ] || (said=$(dial "$2" "$port" 2 2>&1); echo "dial $1 $port $? $(printf '%s\n' "$said" | tail -n 1)") &
  done
  shift 4
done
wait
echo end
