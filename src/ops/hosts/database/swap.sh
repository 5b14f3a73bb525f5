# Replaces the database with the copy. `$1` dataDir, `$2` dataLogDir, `$3` the new name of the old database. Fails if a process
# has one of its files open. The stored member list and the marks are kept.
set -e
require_mounted "$1/version-2"
new=$(restore_dir "$1")
[ -d "$new" ]
require_unused "$1" "$2"
if [ "$1/version-2" -ef "$2/version-2" ]; then
  :
elif is_elsewhere "$2/version-2"; then
  move_below "$2" "$3"
elif [ -d "$2/version-2" ] && ! rmdir "$2/version-2" 2>/dev/null; then
  rename_in "$2" version-2 "$3"
fi
if is_elsewhere "$1/version-2"; then
  move_below "$1" "$3"
  (enter "$new" && mv -f ./* ../)
  rmdir "$new"
else
  for kept in zkctl.members zkctl-owner; do
    copy_into "$1/version-2/$kept" "$new"
  done
  if [ -d "$1/version-2" ]; then rename_in "$1" version-2 "$3"; fi
  rename_in "$1" "${new##*/}" version-2
fi
if ! [ -d "$2/version-2" ]; then
  make_like "$2/version-2" "$1/version-2"
  copy_into "$1/version-2/zkctl-owner" "$2/version-2"
fi
sync
