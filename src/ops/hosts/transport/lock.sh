# Locks node directories until stdin ends or is silent for 60 s. Takes the owner's description, then the directories. Nested
# subshells lock one directory each, and the innermost reports success. A failure reports the directory's index. On a read-only
# disk the lock still works, but its owner is not recorded.
umask 022
who=$1
shift
all=$#
take() (
  if [ $# = 0 ]; then
    echo 'zkctl: locked'
    # The timeout of BusyBox outlives its command, and must not keep the lock.
    while timeout 60 sh -c 'read -r sign_of_life && echo "$sign_of_life"' 9>&-; do :; done
    exit
  fi
  at=$((all - $#))
  file="$1/.zkctl.lock"
  # Without `command` a failed exec ends the shell.
  { mkdir -p "$1" && command exec 9>>"$file"; } || command exec 9<"$file" || { echo "zkctl: failed $at"; exit 73; }
  if ! flock -n 9; then
    printf 'zkctl: held %s by %s\n' "$at" "$(cat "$file")"
    exit 75
  fi
  [ ! -w "$file" ] || printf '%s\n' "$who" >"$file"
  shift
  take "$@"
)
take "$@"
