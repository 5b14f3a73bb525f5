# Takes pairs of an address and a port. Prints `open ADDRESS PORT` for each that accepts a connection, and `untried` if this host has
# no tool to try them.
while [ $# -gt 0 ]; do
  (
    dial "$1" "$2" 1 2>/dev/null
    case $? in
      0) echo "open $1 $2" ;;
      126 | 127) echo untried ;;
    esac
  ) &
  shift 2
done
wait
