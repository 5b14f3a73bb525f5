# Prints `open ADDRESS PORT` for each of these addresses and ports that accepts a connection at once.
while [ $# -gt 0 ]; do
  (timeout 0.3 bash --norc -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>/dev/null && echo "open $1 $2") &
  shift 2
done
wait
