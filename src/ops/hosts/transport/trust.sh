# Whose files and processes zkctl trusts, and which links it writes through. This part of the prelude follows protected.sh.
# base/trust.rs has the same rule for the agent, and docs/internals/trust.md explains it.
server_users='' server_units='' server_dir=''

name_of() { id -un "$1" 2>/dev/null || printf '%s\n' "$1"; }
# Names the server whose accounts are trusted from now on: `$1` the inventory's users, `$2` root's units, `$3` the node's directory.
trust_server() { server_users=$1 server_units=$2 server_dir=$3; }
# The property $1 of each of the server's units.
of_server_units() (
  set -f
  [ -d /run/systemd/system ] || exit 0
  for unit in $server_units; do systemctl show -p "$1" -- "$unit" 2>/dev/null | sed -n "s/^$1=\(..*\)/\1/p"; done
)
# The users as whom an administrator has had the server started, before `service.user` was edited.
deployed_users() {
  [ -n "$server_dir" ] || return
  set -- "$server_dir/conf/zkctl-node.json" "$server_dir/conf/zkctl-previous-users"
  [ -f "$1" ] && is_protected "$1" && sed -n 's/^  "user": "\(.*\)",*$/\1/p' "$1"
  [ -f "$2" ] && is_protected "$2" && cat "$2"
}
# Whether uid $1 is one of the users $2.
is_among() (
  set -f
  for user in $2; do
    if [ "$1" = "$user" ] || [ "$1" = "$(id -u "$user" 2>/dev/null)" ]; then exit 0; fi
  done
  exit 1
)
# Whether uid $1 is an administrator or an account of the server.
is_trusted() {
  [ -n "$1" ] || return
  [ "$1" = 0 ] || is_among "$1" "$server_users" || is_administrator "$1" ||
    is_among "$1" "$(of_server_units User)" || is_among "$1" "$(deployed_users)"
}
# Whether the file $1, or the file to which it links, belongs to a user who is not trusted. Sets $untrusted_user to that uid.
has_untrusted_owner() {
  if ! [ -L "$1" ] && { [ -O "$1" ] || ! [ -e "$1" ]; }; then return 1; fi
  for untrusted_user in $(stat -c %u "$1" 2>/dev/null || [ ! -e "$1" ] || echo unknown; [ ! -L "$1" ] || stat -L -c %u "$1" 2>/dev/null); do
    is_trusted "$untrusted_user" || return 0
  done
  return 1
}
# Whether the file $1 can be read, and is evidence.
is_record() { [ -f "$1" ] && [ -r "$1" ] && ! has_untrusted_owner "$1"; }
# Sets $process_uid to the real user of process $1. Fails for a setuid program, to which any user can give any arguments.
find_process_uid() {
  process_uid=
  ! [ -u "/proc/$1/exe" ] || return
  {
    while read -r status_key process_uid _; do
      [ "$status_key" != Uid: ] || return 0
    done <"/proc/$1/status"
  } 2>/dev/null
  return 1
}
# Whether process $1 belongs to a trusted user, or runs in one of the server's units.
is_trusted_process() {
  find_process_uid "$1" || return
  is_trusted "$process_uid" && return
  of_server_units ControlGroup | grep -qxF -e "$(sed -n 's/^[0-9]*:\(name=systemd\)\{0,1\}://p' "/proc/$1/cgroup" 2>/dev/null)"
}

# Whether uid $1 owns the path $2, which has no links, or a directory above it.
owns_part_of() (
  entry=$2
  until [ "$(stat -c %u "${entry:-/}")" = "$1" ]; do
    [ -n "$entry" ] || exit 1
    entry=${entry%/*}
  done
)
# After `walk`, prints the uid and the path of each link that zkctl does not write through. It follows an administrator's link. It
# follows the link of another user whom the function $1 accepts, if that link leads into the same user's files.
unsafe_links() {
  [ -z "$way" ] || printf '%s\n' "$way" | while IFS=' ' read -r uid _ mode entry; do
    case $mode in l*) ;; *) continue ;; esac
    entry=${entry%/}
    is_administrator "$uid" || { "$1" "$uid" && owns_part_of "$uid" "${reached:?}"; } || printf '%s\n' "$uid $entry"
  done
}
# Fails if path $1 has an unsafe link, or does not lead to $2, if that is given. The operator's checks have refused untrusted users' links.
require_safe_links() (
  if ! walk "$1" links || [ "${2:-$reached}" != "$reached" ]; then
    printf '%s\n' "the links in $1 cannot be followed, or have just changed" >&2
    exit 73
  fi
  link=$(unsafe_links true | head -n 1)
  [ -n "$link" ] || exit 0
  printf '%s\n' "${link#* } is a link of the user $(name_of "${link%% *}"), so zkctl does not write through it; if it leads to \
the right place, run \`chown -h $(id -un) ${link#* }\`" >&2
  exit 73
)
# Makes $1 the working directory, so that no user can redirect the relative paths that follow. A shell's own `pwd` may guess.
enter() { CDPATH='' cd -P "$1" && require_safe_links "$1" "$(env pwd -P)"; }

# Whether zkctl could keep files in directory $1. A user's home may be missing or read-only.
is_usable_directory() {
  could_be_protected "$1" && (walk "$1" links && [ -w "$reached" ])
}
# Prints the directory for the uploads of the base whose own directory for them is $1.
upload_directory() { if could_be_protected "$1"; then printf '%s\n' "$1"; else choose_place "$1" is_usable_directory; fi; }

# Runs a command as uid $1, if the current user is root.
run_as() (
  uid=$1
  shift
  is_root || exec "$@"
  gid=$(id -g "$uid" 2>/dev/null) || gid=65534
  if setpriv --reuid "$uid" --regid "$gid" --clear-groups true 2>/dev/null; then
    exec setpriv --reuid "$uid" --regid "$gid" --clear-groups "$@"
  fi
  exec su -s /bin/sh -c 'exec "$0" "$@"' -- "$(name_of "$uid")" "$@"
)
