# Prints `readable INDEX` for each file that every user of the host can read, and then the server's group if the server can read the
# file only as one of these users. Takes three arguments per file: the server's user (empty for the current user), `jaas` or
# `secret`, and the path. No content is printed.
export LC_ALL=C
is_readable_by_all() {
  path=$(readlink -f "$1") && [ -f "$path" ] || return
  case $(stat -c %A "$path") in ???????r*) ;; *) return 1 ;; esac
  while path=${path%/*} && [ -n "$path" ]; do
    case $(stat -c %A "$path") in *[xt]) ;; *) return 1 ;; esac
  done
}
# A JAAS file for Kerberos alone has no secret.
has_password() { grep -qE '(^|[[:space:]])(password|user_[^=[:space:]]+)[[:space:]]*=' "$1"; }
# Prints the group of user $1 if that user reads file $2 neither as root, nor as its owner, nor through its group.
missing_group() {
  uid=$(id -u ${1:+"$1"}) || return
  case $uid in 0 | "$(stat -L -c %u "$2")") return ;; esac
  case " $(id -G ${1:+"$1"}) " in
  *" $(stat -L -c %g "$2") "*) case $(stat -L -c %A "$2") in ????r*) return ;; esac ;;
  esac
  id -gn ${1:+"$1"}
}
index=0
while [ $# -gt 0 ]; do
  if is_readable_by_all "$3" && { [ "$2" != jaas ] || has_password "$3"; }; then
    echo "readable $index $(missing_group "$1" "$3")"
  fi
  shift 3
  index=$((index + 1))
done
