# Which files zkctl runs: those that only administrators can change. This part of the prelude needs no other part. base/trust.rs has
# the same rule for the agent, and docs/internals/trust.md explains it.
own_uid=''
[ -d /proc/self ] || stat() { gstat "$@"; }

is_root() { [ "${own_uid:=$(id -u)}" = 0 ]; }
# Whether uid $1 is root or the user who has logged in. In a user namespace, root's files have the uid of the owner of `/`.
is_administrator() {
  case $1 in "") return 1 ;; 0) return 0 ;; esac
  if is_root; then [ "$1" = "${SUDO_UID:-}" ]; else [ "$1" = "$own_uid" ]; fi || [ "$1" = "$(stat -c %u /)" ]
}

# Follows path $1 as the kernel does. Sets $reached to the last entry that exists, without links, and $missing to the rest of the
# path. Sets $way to a line with uid, gid, mode and path for each entry that it has passed; with `$2`, only if one of them is a link.
# A slash ends each line, so that `read` keeps the spaces at the end of a name.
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
      [ "$hops" -le 40 ] && rest=$(readlink -n "$reached/$part" && printf /)$rest || return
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
  if [ -z "$only_links" ] || [ "$hops" -gt 0 ]; then way=$(stat -c '%u %g %A %n/' "$@"); fi
}
# Whether file $1 is known to have no ACL. The ls of BusyBox shows none.
lacks_acl() (
  listing=$(ls -ld "$1") || exit
  case $listing in ??????????+*) exit 1 ;; esac
  if acl=$(getfacl -ps "$1" 2>/dev/null); then [ -z "$acl" ]; exit; fi
  case $(ls --version 2>/dev/null) in *coreutils*) ;; *) [ ! -d /proc/self ] ;; esac
)
# Whether group $1 has only members whom the function $3 accepts, and the file $2 has no ACL.
is_private_group() (
  lacks_acl "$2" && [ -r /etc/passwd ] || exit 1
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
# `hidden` is an entry into which the current user cannot look for the rest of the path.
weak_spots() (
  walk "$1" || exit
  printf '%s\n' "$way" | while IFS=' ' read -r uid gid mode entry; do
    entry=${entry%/} position=above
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
  [ -z "$missing" ] || [ -x "$reached/" ] || printf '%s\n' "hidden - above $reached"
)
# Whether only administrators can change path $1, or replace a directory above it. zkctl runs no other file.
is_protected() { spots=$(weak_spots "$1" is_administrator) && [ -z "$spots" ]; }
# Whether path $1 is protected, or would be once it is created.
could_be_protected() {
  spots=$(weak_spots "$1" is_administrator) && case $spots in "" | vacant* | hidden*) ;; *) false ;; esac
}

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
