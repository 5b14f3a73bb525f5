# Locks node directories until stdin ends or is silent for 60 s. Takes the owner's description, then the directories. Nested
# subshells lock one directory each, and the innermost reports success. A failure reports the directory's index. On a read-only
# disk the lock still works, but its owner is not recorded.
umask 022
who=$1
shift
all=$#
# Opens the lock file of directory $1 as descriptor 9, and sets $file to a path that no other user can redirect.
open_lock_file() {
  { [ -d "$1" ] || { require_safe_links "$1" && make_directories "$1"; }; } && enter "$1" || return
  file=$PWD/.zkctl.lock
  [ ! -L .zkctl.lock ] || rm -f .zkctl.lock || return
  # Without `command` a failed exec ends the shell.
  command exec 9>>"$file" || command exec 9<"$file" || return
  [ -d /proc/self/fd ] || return 0
  [ "$(readlink /proc/self/fd/9)" = "$file" ] || { echo "$file has just been replaced" >&2 && return 1; }
  file=/proc/self/fd/9
  # A default ACL may have opened the new file.
  [ -s "$file" ] || chmod go-w "$file" 2>/dev/null || true
}
take() (
  if [ $# = 0 ]; then
    echo 'zkctl: locked'
    # The timeout of BusyBox outlives its command, and must not keep the lock.
    while timeout 60 sh -c 'read -r sign_of_life && echo "$sign_of_life"' 9>&-; do :; done
    exit
  fi
  at=$((all - $#))
  open_lock_file "$1" || { echo "zkctl: failed $at"; exit 73; }
  if ! flock -n 9; then
    printf 'zkctl: held %s by %s\n' "$at" "$(cat "$file")"
    exit 75
  fi
  [ ! -w "$file" ] || printf '%s\n' "$who" >"$file"
  shift
  take "$@"
)
take "$@"
