# Prints what the host's other users could do to one node, for other_users.rs. It follows agent/units.sh, and changes nothing.
# `$1` the service user, `$2` root's unit, `$3` the node's directory, `$4` for which servers weak spots are wanted: `all`, `root` or
# `none`; then pairs of a question and a path.
trust_server "$1" "$2" "$3"
spots_of=$4
shift 4
unit_user=$(of_server_units User)
login=$(id -un)
runs_as=${server_users:-${unit_user:-$login}}
# Root may have further names.
! is_among 0 "$runs_as" || runs_as=root
echo "login $login"
echo "runs_as $runs_as"
print_untrusted_user() { ! has_untrusted_owner "$1" || echo "untrusted_user $(name_of "${untrusted_user:?}") - $1"; }
# Prints the links on the way to $1 that zkctl does not write through. $2 says when it would write there.
print_links() {
  walk "$1" links && [ -n "${way:-}" ] || return 0
  unsafe_links is_trusted | while read -r id entry; do echo "link $(name_of "$id") $2 $entry"; done
}
print_weak_spots() {
  weak_spots "$1" "$2" | while read -r kind id position entry; do
    case $kind in
      owner) echo "owner $(name_of "$id") $position $entry" ;;
      group) echo "group $(getent group "$id" 2>/dev/null | cut -d : -f 1 | tr ' ' _ | grep . || echo "$id") $position $entry" ;;
      everybody) echo "everybody - $position $entry" ;;
    esac
  done
}
# Prints who can change the jars in directory $1, without naming each jar.
print_jars() {
  dir=$(readlink -f "$1") || return
  stat -L -c '%u %A' "$dir"/*.jar 2>/dev/null | sort -u | while read -r id mode; do
    is_trusted "$id" || echo "owner $(name_of "$id") jars $dir"
    case $mode in ????????w?) echo "everybody - jars $dir" ;; esac
  done
}
# Prints why the program $1 of a `service` command would run as the server's account, and whether it then fails.
print_command() {
  case $1 in ./*) set -- "$PWD${1#.}" ;; esac
  is_root && [ -n "$server_users" ] && [ "$runs_as" != root ] && ! is_protected "$1" || return 0
  script_lines "$1" | grep -qE '(^|[ /;&|(])(su|runuser|systemctl) ' || return 0
  echo "needs_root $server_users - $1"
  print_weak_spots "$1" is_administrator
}
print_unknown_program() { ! is_root || echo "unknown_program - - $1"; }
# Enters the directory in which PATH has the program $1, for the relative paths of the next questions. `search` in
# agent/service_command.rs finds the same file.
enter_directory_of() {
  dirs=$PATH:
  while dir=${dirs%%:*} dirs=${dirs#*:} && [ "${dir#/}" != "$dir" ]; do
    if [ -f "$dir/$1" ] && [ -x "$dir/$1" ]; then cd "$dir" && return; fi
  done
  cd / && print_unknown_program "$1"
}
case $spots_of:$runs_as in all:* | root:root) wants_spots=yes ;; *) wants_spots= ;; esac
while [ $# -gt 0 ]; do
  case $wants_spots:$1 in :of_* | :jars | :unit) shift 2 && continue ;; esac
  case $1 in
    own) print_untrusted_user "$2" ;;
    own_entries) for entry in "$2"/* "$2"/.zkctl*; do print_untrusted_user "$entry"; done ;;
    written) print_links "$2" always ;;
    configured) print_links "$2" configured ;;
    written_by_server)
      for entry in "$2"*; do
        if [ -L "$entry" ] && id=$(stat -c %u "$entry") && ! is_trusted "$id"; then echo "link $(name_of "$id") always $entry"; fi
      done
      ;;
    of_administrators) print_weak_spots "$2" is_administrator ;;
    of_server) print_weak_spots "$2" is_trusted ;;
    of_roots_server) [ "$runs_as" != root ] || print_weak_spots "$2" is_trusted ;;
    jars) print_jars "$2" ;;
    command) print_command "$2" ;;
    search) enter_directory_of "$2" ;;
    unknown) print_unknown_program "$2" ;;
    unit)
      if [ -n "$unit_user" ] && ! is_among 0 "$unit_user"; then accepts=is_trusted; else accepts=is_administrator; fi
      programs "$2" ExecStart | while read -r program; do
        print_weak_spots "$program" $accepts
        print_jars "${program%/*}/../lib"
        print_jars "${program%/*}/../libs"
      done
      ;;
  esac
  shift 2
done
exit 0
