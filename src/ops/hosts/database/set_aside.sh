# Renames a database, and leaves empty directories with the node's mark. `$1` dataDir, `$2` dataLogDir, `$3` the new name, `$4` the
# mark, `$5` the node's id. The log goes first: a server does not vote with what is left if this is interrupted.
set -e
require_mounted "$1/version-2"
require_mounted "$2/version-2"
require_unused "$1" "$2"
remove "$(restore_dir "$1")"
for dir in "$2" "$1"; do
  if [ -e "$dir/$3" ]; then continue; fi
  if ! [ -d "$dir/version-2" ]; then
    # The agent gives both to the server's user.
    make_directories "${dir%/*}"
    [ -d "$dir" ] || (enter_new "$dir" 750)
    (enter_new "$dir/version-2" 750)
  elif is_elsewhere "$dir/version-2"; then
    move_below "$dir" "$3"
    remove "$dir/version-2/zkctl.members"
  else
    rename_in "$dir" version-2 "$3"
    make_like "$dir/version-2" "$dir/$3"
  fi
  write_owner "$dir" "$4"
done
sync
if [ -e "$1/myid.before-restore" ]; then rename_in "$1" myid.before-restore myid; fi
correct_id "$1" "$5"
sync
