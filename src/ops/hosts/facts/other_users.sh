# Prints what the host's other users could do to one node, for other_users.rs. It follows agent/units.sh, and changes nothing.
# `$1` the service user, `$2` root's unit, `$3` the node's directory; then pairs of a kind and a path.
trust_server "$1" "$2" "$3"
shift 3
unit_user=$(of_server_units User)
login=$(id -un)
echo "login $login"
echo "runs_as ${server_users:-${unit_user:-$login}}"
print_stranger() { ! is_strangers "$1" || echo "stranger $(name_of "${stranger:?}") - $1"; }
print_weak_spots() {
  weak_spots "$1" "$2" | while read -r kind id position entry; do
    case $kind in
      owner) echo "owner $(name_of "$id") $position $entry" ;;
      group) echo "group $(getent group "$id" 2>/dev/null | cut -d : -f 1 | tr ' ' _ | grep . || echo "$id") $position $entry" ;;
      everybody) echo "everybody - $position $entry" ;;
    esac
  done
}
while [ $# -gt 0 ]; do
  case $1 in
    own) print_stranger "$2" ;;
    own_entries) for entry in "$2"/* "$2"/.zkctl*; do print_stranger "$entry"; done ;;
    written) (walk "$2" links && unsafe_links is_trusted) | while read -r id entry; do echo "link $(name_of "$id") - $entry"; done ;;
    of_administrators) print_weak_spots "$2" is_administrator ;;
    of_server) print_weak_spots "$2" is_trusted ;;
    unit)
      if [ -n "$unit_user" ]; then accepts=is_trusted; else accepts=is_administrator; fi
      programs "$2" ExecStart | while read -r program; do print_weak_spots "$program" $accepts; done
      ;;
  esac
  shift 2
done
exit 0
