# Whose files zkctl runs, believes and writes through. This file is a part of the prelude, and needs no other part. base/trust.rs has
# the same rule for the agent, and docs/internals/trust.md explains it.
own_uid='' server_users='' server_units='' server_dir=''
[ -d /proc/self ] || stat() { gstat "$@"; }

is_root() { [ "${own_uid:=$(id -u)}" = 0 ]; }
name_of() { id -un "$1" 2>/dev/null || printf '%s\n' "$1"; }
# Whether uid $1 is root or the user who has logged in. In a user namespace, root's files have the uid of the owner of `/`.
is_administrator() {
  case $1 in "") return 1 ;; 0) return 0 ;; esac
  if is_root; then [ "$1" = "${SUDO_UID:-}" ]; else [ "$1" = "$own_uid" ]; fi || [ "$1" = "$(stat -c %u /)" ]
}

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
# Whether the file $1, or the file to which it links, belongs to a user who is not trusted. Sets $stranger to that uid.
is_strangers() {
  if ! [ -L "$1" ] && { [ -O "$1" ] || ! [ -e "$1" ]; }; then return 1; fi
  for stranger in $(stat -c %u "$1" 2>/dev/null; [ ! -L "$1" ] || stat -L -c %u "$1" 2>/dev/null); do
    is_trusted "$stranger" || return 0
  done
  return 1
}
# Whether the file $1 can be read, and is evidence.
is_record() { [ -f "$1" ] && [ -r "$1" ] && ! is_strangers "$1"; }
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

# Follows path $1 as the kernel does. Sets $reached to the last entry that exists, without links, and $missing to the rest of the
# path. Sets $way to a line with uid, gid, mode and path for each entry that it has passed; with `$2`, only if one of them is a link.
walk() {
  reached='' missing='' way='' rest=$1/ hops=0 only_links=${2:-}
  case $rest in /*) ;; *) rest=$PWD/$rest ;; esac
  set -- /
  while [ -n "$rest" ]; do
    part=${rest%%/*} rest=${rest#*/}
    case $part in
      '' | .) continue ;;
      ..) reached=${reached%/*} && continue ;;
      *'
'*) return 1 ;;
    esac
    if [ -L "$reached/$part" ]; then
      set -- "$@" "$reached/$part"
      hops=$((hops + 1))
      [ "$hops" -le 40 ] && rest=$(readlink "$reached/$part")/$rest || return
      case $rest in /*) reached= ;; esac
    elif [ -e "$reached/$part" ]; then
      reached=$reached/$part
      set -- "$@" "$reached"
    else
      missing=$part/$rest
      break
    fi
  done
  reached=${reached:-/}
  if [ -z "$only_links" ] || [ "$hops" -gt 0 ]; then way=$(stat -c '%u %g %A %n' "$@"); fi
}
# Whether group $1 has only members whom the function $3 accepts, and the file $2 has no ACL.
is_private_group() (
  case $(ls -ld "$2") in ??????????+*) exit 1 ;; esac
  set -f
  group=$(getent group "$1" 2>/dev/null || awk -F : -v gid="$1" '$3 == gid' /etc/group)
  members="$(printf '%s' "${group##*:}" | tr , ' ') $(awk -F : -v gid="$1" '$4 == gid { print $1 }' /etc/passwd)"
  [ -n "$group" ] || exit 1
  # A directory service may have further members, except for a user's private group and the system's first groups.
  if [ "$1" -ge 100 ] || id -u "${group%%:*}" >/dev/null 2>&1; then members="${group%%:*} $members"; fi
  for member in $members; do "$3" "$(id -u "$member" 2>/dev/null)" || exit 1; done
)
# Prints the entries on the way to path $1 by which a user whom the function $2 does not accept could change that path: `owner UID`,
# `group GID` or `everybody -`, then `above` or `last`, and the entry. `vacant` is a sticky directory in which the path is still free.
weak_spots() (
  walk "$1" || exit
  printf '%s\n' "$way" | while IFS=' ' read -r uid gid mode entry; do
    position=above
    [ "$entry" != "$reached" ] || [ -n "$missing" ] || position=last
    "$2" "$uid" || printf '%s\n' "owner $uid $position $entry"
    case $mode in
      l*) continue ;;
      ????????w?) spot='everybody -' ;;
      ?????w????) is_private_group "$gid" "$entry" "$2" && continue || spot="group $gid" ;;
      *) continue ;;
    esac
    case $position$mode in
      above*[tT]) [ "$entry" != "$reached" ] || printf '%s\n' "vacant - $position $entry" ;;
      *) printf '%s\n' "$spot $position $entry" ;;
    esac
  done
)
# Whether only administrators can change path $1, or replace a directory above it. zkctl runs no other file.
is_protected() { spots=$(weak_spots "$1" is_administrator) && [ -z "$spots" ]; }
# Whether path $1 is protected, or would be once it is created.
could_be_protected() {
  spots=$(weak_spots "$1" is_administrator) && case $spots in "" | vacant*) ;; *) false ;; esac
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
    is_administrator "$uid" || { "$1" "$uid" && owns_part_of "$uid" "$reached"; } || printf '%s\n' "$uid $entry"
  done
}
# Fails if path $1 has an unsafe link, or does not lead to $2, if that is given. The operator's checks have refused strangers' links.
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

state_directory() { if is_root; then printf '%s\n' /var/lib/zkctl; else printf '%s\n' "$HOME/.local/state/zkctl"; fi; }
# Prints the first place for zkctl's own file $1 that the function $2 accepts: the path itself, or its twin in a private directory.
choose_place() {
  if "$2" "$1"; then
    printf '%s\n' "$1"
  elif twin=$(state_directory)/.private$1 && "$2" "$twin"; then
    printf '%s\n' "$twin"
  else
    twin=/tmp/zkctl-$(id -u)$1 && "$2" "$twin" && printf '%s\n' "$twin"
  fi
}
is_protected_program() { [ -x "$1" ] && is_protected "$1"; }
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
