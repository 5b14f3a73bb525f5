# Prints the files and the state of servers.
# Takes eight values per server: zkctl's directory for it, `dataDir`, `dataLogDir`, the dynamic file, the unit, client
# address, client port, and colon-separated candidates for zkServer.sh. Dynamic file, unit and port may be empty.
export LC_ALL=C
print_readable() { [ -r "$2" ] && print_file "$@"; }
while [ $# -gt 0 ]; do
  echo server
  print_readable cluster_file "$1/zkctl-cluster.json"
  print_readable my_id "$2/myid"
  case $(cat "$2/myid" 2>&1) in *denied*) echo "closed $2/myid" ;; esac
  [ -z "$4" ] || print_readable dynamic "$4"
  for place in "$2" "$3"; do
    echo "place $(stat -L -c %d "$place") $(free_kb "$place") $place"
  done
  # shellcheck disable=SC2012 # only ls sorts by time
  newest=$(ls -td "$2"/version-2/snapshot.* 2>/dev/null | head -n 1)
  [ -z "$newest" ] || echo "snapshot $(stat -c %s "$newest")"
  [ -z "$5" ] || echo "enabled $(systemctl is-enabled "$5" 2>/dev/null)"
  [ -z "$7" ] || echo "srvr $(srvr "$6" "$7")"
  (IFS=: && for script in $8; do [ -f "$script" ] && echo "script $script" && break; done)
  shift 8
done
echo end
