# Prints how old a server is, and when the files were changed that it has read at its start. It reads none of them.
# `$1` its process id, `$2` the user as whom it is to run, or nothing; then pairs of `written` or `changed`, and a path.
export LC_ALL=C
# When process $1 has started, in ticks since boot. For `self` that is now, by the same clock.
start_of() {
  read -r line <"/proc/$1/stat" || return
  # shellcheck disable=SC2086 # the fields after the name
  set -- ${line##*) }
  echo "${20}"
}
pid=$1 user=$2
shift 2
started=$(start_of "$pid" 2>/dev/null) && now=$(start_of self) || exit 0
echo "age $((now - started)) $(date +%s.%N) $(getconf CLK_TCK 2>/dev/null || echo 100)"
while read -r key uid _; do
  [ "$key" != Uid: ] || [ -z "$user" ] || [ "$uid" = "$(id -u "$user" 2>/dev/null)" ] || echo other_user
done <"/proc/$pid/status"
index=0
while [ $# -gt 0 ]; do
  case $2 in /*) path=$2 ;; \~/*) path=$HOME/${2#*/} ;; *) path=/proc/$pid/cwd/$2 ;; esac
  # `cp -p`, `mv` and a new link give a path an older file, so only the time of the inode shows them. BusyBox has whole seconds.
  if [ "$1" = changed ]; then format=%.3Z; else format=%.3Y; fi
  [ ! -e "$path" ] || stat -L -c "file $index $format" "$path"
  [ ! -L "$path" ] || stat -c "file $index $format" "$path"
  shift 2
  index=$((index + 1))
done
exit 0
