# Makes a stopped database a node's. `$1` dataDir, `$2` dataLogDir, `$3` the node's directory, `$4` the mark, `$5` the node's id.
# The marks come last, so an interrupted run is repeated.
set -e
require_unused "$1" "$2"
# With the stored member list, the server would join the ensemble from which it was copied.
for file in "$1/version-2/zkctl.members" "$3"/conf/*.retired; do
  if [ -e "$file" ]; then rename_in "${file%/*}" "${file##*/}" "${file##*/}.before-adopt"; fi
done
correct_id "$1" "$5"
sync
for dir in "$2" "$1"; do
  if [ -d "$dir/version-2" ]; then write_owner "$dir" "$4"; fi
done
