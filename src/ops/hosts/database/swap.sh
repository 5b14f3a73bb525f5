# Replaces the database with the copy. `$1` dataDir, `$2` dataLogDir, `$3` the new name of the old database. Fails if a process
# has one of its files open. The stored member list is kept.
set -e
require_mounted "$1/version-2"
new=$(restore_dir "$1")
[ -d "$new" ]
for dir in "$1" "$2"; do
  used=$(readlink -f "$dir/version-2") || continue
  # shellcheck disable=SC2010 # BusyBox has no `find -lname`
  if ls -l /proc/[0-9]*/fd 2>/dev/null | grep -qF -- "-> $used/"; then
    echo "a server still uses $used" >&2
    exit 75
  fi
done
# Moves the database in $1/version-2 into its subdirectory $2, and lets $1/$2 lead there.
set_aside() {
  for file in "$1"/version-2/log.* "$1"/version-2/snapshot.* "$1"/version-2/*Epoch* "$1"/version-2/zkctl.*; do
    case $file in */zkctl.restore | */zkctl.members) continue ;; esac
    [ -e "$file" ] || continue
    if ! [ -d "$1/version-2/$2" ]; then
      mkdir -m 750 "$1/version-2/$2"
      chown "$(owner_of "$1/version-2")" "$1/version-2/$2"
      ln -sfn "version-2/$2" "$1/$2"
    fi
    mv "$file" "$1/version-2/$2/"
  done
}
if [ "$1/version-2" -ef "$2/version-2" ]; then
  :
elif is_elsewhere "$2/version-2"; then
  set_aside "$2" "$3"
elif [ -d "$2/version-2" ] && ! rmdir "$2/version-2" 2>/dev/null; then
  mv "$2/version-2" "$2/$3"
fi
if is_elsewhere "$1/version-2"; then
  set_aside "$1" "$3"
  mv "$new"/* "$1/version-2/"
  rmdir "$new"
else
  if [ -e "$1/version-2/zkctl.members" ]; then cp -p "$1/version-2/zkctl.members" "$new/"; fi
  if [ -d "$1/version-2" ]; then mv "$1/version-2" "$1/$3"; fi
  mv "$new" "$1/version-2"
fi
if ! [ -d "$2/version-2" ]; then
  mkdir "$2/version-2"
  chmod "$(stat -L -c %a "$1/version-2")" "$2/version-2"
  chown "$(owner_of "$1/version-2")" "$2/version-2"
fi
sync
