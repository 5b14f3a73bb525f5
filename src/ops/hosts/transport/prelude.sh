# Functions for the scripts that run on hosts, under dash, BusyBox or bash. `Command::host_script` puts this file,
# protected.sh and trust.sh before each.

# Prints one line: a name that another user has chosen must not add lines to a report. The echo of dash and of some BusyBox builds
# would also expand backslashes, which a path may contain.
echo() {
  set -- "$*"
  printf '%s\n' "${1%%'
'*}"
}
has() { command -v "$1" >/dev/null; }
encode() { base64 | tr -d '\n'; }
# Prints the word $1 and the content of file $2, if there is such a file.
print_file() { [ -f "$2" ] && echo "$1 $(encode <"$2")"; }
free_kb() { df -Pk "$1" | awk 'NR == 2 { print $4 }'; }
# BusyBox's chown has no --reference.
owner_of() { stat -L -c %u:%g "$1"; }
# The `wc` of uutils and of BusyBox reads the whole file. The `stat` of macOS has no -c.
size_of() { stat -L -c %s "$1" 2>/dev/null || wc -c <"$1"; }
print_addresses() {
  awk '/32 host LOCAL/ { print "address " last } { last = $2 }' /proc/net/fib_trie
  awk '{ print "address6 " $1 }' /proc/net/if_inet6 2>/dev/null
}
# Connects to $1:$2 within $3 seconds. Returns 127 if the host has no tool for that. Below sshd, bash would read .bashrc first, which
# may take longer than the connection.
dial() {
  if has bash; then
    timeout "$3" bash --norc -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2"
  elif has python3; then
    timeout "$3" python3 -I -c 'import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])))' "$1" "$2"
  elif has busybox; then
    timeout $(($3 * 2)) busybox nc -w "$3" "$1" "$2" </dev/null >/dev/null
  else
    return 127
  fi
}
# The answer of the server at $1:$2 to `srvr`, encoded.
srvr() { timeout 1 bash --norc -c 'exec 3<>"/dev/tcp/$0/$1" && printf srvr >&3 && cat <&3' "$1" "$2" 2>/dev/null | encode; }
# A ConnectRequest for a new session of 10 s, as a format for printf.
connect_request() { echo '\0\0\0\055\0\0\0\0\0\0\0\0\0\0\0\0\0\0\047\020\0\0\0\0\0\0\0\0\0\0\0\020\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0'; }
# The ids of the processes that have an argument which matches the extended regular expression $1.
processes_with() { grep -lazE "$1" /proc/[0-9]*/cmdline 2>/dev/null | cut -d / -f 3; }
# The arguments of process $1, its variables for the JVM, and the files of options that these name, separated by NUL bytes and
# encoded. `option_files` in jvm_settings/command_line.rs finds the same files.
jvm_words() {
  own_words() { cat "/proc/$1/cmdline"; grep -azE '^(JAVA_TOOL_OPTIONS|JDK_JAVA_OPTIONS|_JAVA_OPTIONS|CLASSPATH)=' "/proc/$1/environ"; }
  options_in() { [ -f "$1" ] && head -c 1000000 "$1"; }
  {
    own_words "$1"
    own_words "$1" | tr '\0' '\n' | sed -E "/^[A-Z_]*JAVA[A-Z_]*=/{s/^[^=]*=//;s/[\"']//g;y/ /\n/;}" |
      sed -n 's/^@//p; s/^-XX:VMOptionsFile=//p' | while read -r name; do
      text=$(case $name in /*) options_in "/proc/$1/root$name" || options_in "$name" ;; *) options_in "/proc/$1/cwd/$name" ;; esac) &&
        printf 'OPTIONS_FILE=%s\n%s\0' "$name" "$text"
    done
  } 2>/dev/null | encode
}

# `may USER TEST PATH`: whether `[ TEST PATH ]` holds for that user with its groups. Root tries it as that user, or as
# an unprivileged one if the user does not exist yet. Otherwise, and for an empty name, the current user tries it.
# `setpriv` of util-linux 2.23 has no `--init-groups`, and that of BusyBox cannot change the user at all.
may() {
  answer='' question='if [ "$ZKCTL_TEST" "$ZKCTL_PATH" ]; then echo yes; else echo no; fi'
  export ZKCTL_TEST="$2" ZKCTL_PATH="$3"
  if [ -n "$1" ] && [ "$(id -u)" = 0 ]; then
    if uid=$(id -u "$1" 2>/dev/null); then
      account=$1 gid=$(id -g "$1") groups=$(id -G "$1" | tr ' ' ,)
    else
      account=nobody uid=65534 gid=$(awk -F : -v name="$1" '$1 == name { print $3 }' /etc/group)
      groups=${gid:=65534}
    fi
    answer=$(setpriv --reuid "$uid" --regid "$gid" --groups "$groups" sh -c "$question" 2>/dev/null) ||
      answer=$(su -s /bin/sh -c "$question" "$account" 2>/dev/null </dev/null)
  fi
  case $answer in *yes) return 0 ;; *no) return 1 ;; *) test "$2" "$3" ;; esac
}

# Syncs files and directories, or everything where `sync` cannot do that. Without -f, the `sync` of uutils ignores its arguments and
# flushes every file system.
make_durable() {
  case $(sync --version 2>/dev/null) in *uutils*) set -- -f "$@" ;; esac
  sync "$@" 2>/dev/null || sync
}
# Gives the entry $2 of directory $1 the name $3. With -T, mv does not move it into a directory to which a link of that name leads.
rename_in() (
  enter "$1" || exit
  mv -fT "$2" "$3" 2>/dev/null || { { [ ! -L "$3" ] || rm -f "$3"; } && mv -f "$2" "$3"; }
)
# Like `mkdir -p`, with mode 755 for each new directory. Below a default ACL the umask does not count, but a mode limits the ACL.
make_directories() {
  [ -d "${1:-/}" ] || { make_directories "$(dirname "$1")" && { mkdir -m 755 "$1" 2>/dev/null || [ -d "$1" ] || mkdir -m 755 "$1"; }; }
}
# Creates the file $1 with mode $2 unless it exists, whatever a default ACL says.
make_file() { [ -e "$1" ] || { : >>"$1" && chmod "$2" "$1"; }; }
# Creates the directory $1 with mode $2, and enters it. Whoever may write to its parent cannot have put another one in its place.
enter_new() {
  enter "${1%/*}/" && mkdir -m "$2" "${1##*/}" && enter "$PWD/${1##*/}" || return
  if [ -O . ] || ! is_root; then return 0; fi
  # These file systems may give root's files to another user.
  case $(stat -f -c %T .) in nfs* | cifs | smb* | fuse* | v9fs | msdos | exfat) return 0 ;; esac
  echo "$1 belongs to another user, although root has just created it" >&2
  return 73
}
# Replaces file $1 durably with the $2 bytes on stdin; a cut connection gives fewer. The file gets mode $3 and, if possible, owner $4,
# or else keeps its owner and mode. It is prepared where no other user can put a link. The caller holds the node's lock, so the
# temporary name is free.
replace_file() (
  umask 077
  name=${1##*/}
  enter "${1%/*}/" && rm -rf "$name.part" && enter_new "$1.part" 700 || exit
  trap 'rm -f "$name"; cd -P .. && rmdir "$name.part"' EXIT
  if [ -n "$3" ]; then touch "$name" && chmod "$3" "$name"; else cp -p "$1" "$name"; fi || exit
  dd of="$name" conv=fsync || exit
  [ "$(size_of "./$name")" -eq "$2" ] || { echo "the new content of $1 is incomplete" >&2; exit 65; }
  [ -z "${4:-}" ] || chown "$4" "$name" 2>/dev/null || true
  mv -f "$name" ../ && make_durable ..
)

# Whether directory $1 is a link or a mount point.
is_elsewhere() {
  [ -L "$1" ] && return
  [ -d "$1" ] || return
  if has mountpoint; then mountpoint -q "$1"; else [ "$(stat -c %d "$1")" != "$(stat -c %d "$1/..")" ]; fi
}
require_mounted() {
  if [ -L "$1" ] && ! [ -d "$1" ]; then echo "$1 is a link to $(readlink "$1"), which is not there; mount that disk" >&2; exit 66; fi
}
# Where `restore` keeps the new database of dataDir $1: on the disk of the old one.
restore_dir() { if is_elsewhere "$1/version-2"; then echo "$1/version-2/zkctl.restore"; else echo "$1/zkctl.restore"; fi; }
