# Functions for the scripts that change which database a node has.

# Writes the text $2 into the mark of $1/version-2.
write_owner() {
  printf %s "$2" | replace_file "$1/version-2/zkctl-owner" "$(($(printf %s "$2" | wc -c)))" 644 "$(owner_of "$1/version-2")"
}
# Copies the file $1 into directory $2, if it exists. The copy has the owner and the mode of the very file that was read.
copy_into() (
  [ -f "$1" ] || exit 0
  exec <"$1"
  of_input() { stat -L -c "$1" /dev/stdin; }
  replace_file "$2/${1##*/}" "$(of_input %s)" "$(of_input %a)" "$(of_input %u:%g)"
)
# Moves the file $1 into directory $2.
move_into() (enter "$2" && mv -f "$1" ./)
# Removes the file or directory $1.
remove() ([ -d "${1%/*}" ] || exit 0; enter "${1%/*}" && rm -rf "${1##*/}")
# Creates the directory $1 with mode $2 and owner $3.
make_directory() (enter_new "$1" 700 && chown "$3" . && chmod "$2" .)
# Prints the files below $1 that a process has open. A process in a container may have another file under the same path.
opened_below() {
  # shellcheck disable=SC2012 # BusyBox has no `find -lname`
  ls -l /proc/[0-9]*/fd 2>/dev/null | BELOW="$1/" awk '
    /^\/proc/ { process = substr($0, 1, length($0) - 1) }
    (at = index($0, " -> " ENVIRON["BELOW"])) { n = split(substr($0, 1, at), words, " "); print process "/" words[n], substr($0, at + 4) }' |
    while read -r descriptor file; do
      if [ "$descriptor" -ef "$file" ]; then echo "$file"; fi
    done
}
# Fails if a process has a file open in the version-2 of one of these directories, or if an unsafe link leads there.
require_unused() {
  for dir in "$@"; do
    require_safe_links "$dir/version-2" || exit
    used=$(readlink -f "$dir/version-2") || continue
    if opened_below "$used" | grep -q .; then
      echo "a server still uses $used" >&2
      exit 75
    fi
  done
}
# Moves the database in $1/version-2 into its subdirectory $2, and lets $1/$2 lead there. The mark is copied. So is the stored
# member list, which the caller removes if it must not apply.
move_below() {
  for file in "$1"/version-2/log.* "$1"/version-2/snapshot.* "$1"/version-2/*Epoch* "$1"/version-2/zkctl[.-]*; do
    case $file in */zkctl.restore) continue ;; esac
    [ -e "$file" ] || continue
    if ! [ -d "$1/version-2/$2" ]; then
      make_directory "$1/version-2/$2" 750 "$(owner_of "$1/version-2")"
      (enter "$1" && ln -sfn "version-2/$2" "$2")
    fi
    case $file in
      */zkctl.members | */zkctl-owner) copy_into "$file" "$1/version-2/$2" ;;
      *) move_into "$file" "$1/version-2/$2" ;;
    esac
  done
}
# Creates the directory $1 with the mode and the owner of directory $2.
make_like() { make_directory "$1" "$(stat -L -c %a "$2")" "$(owner_of "$2")"; }
# Writes the id $2 into $1/myid, if there is such a file.
correct_id() {
  ! [ -e "$1/myid" ] || echo "$2" | replace_file "$1/myid" $((${#2} + 1)) ''
}
