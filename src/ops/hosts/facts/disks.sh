# Inspects a host and its disks. `$1` is `$thorough`; then eight arguments per node: name, service user, the systemd to try, the
# directory of uploads, and the node, data, txlog and log directories. `Conditions` reads the lines that begin with `condition`.
#
# If `$thorough` is set, it times writes to a 32 KB file on each txn log disk and removes the file, even if interrupted. A
# later run removes one left by a power failure. Otherwise it writes nothing.
thorough=$1
shift
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
# The operator may be gone before the end; the file is removed all the same.
trap '' PIPE
file=
trap '[ -z "$file" ] || rm -rf "$file"; exit 1' HUP INT TERM
for tool in flock sha256sum; do has "$tool" || echo "missing $tool"; done
has useradd || has adduser || echo "condition no_useradd"
[ "$(id -u)" != 0 ] || { [ -w /etc ] && [ -w /etc/passwd ]; } || echo "condition read_only_users"
enforcing=
has getenforce && [ "$(getenforce)" = Enforcing ] && enforcing=yes
[ -z "$enforcing" ] || has chcon || echo "condition no_chcon"
# 252 is firewalld's code for "not running". A user who may not ask gets another one.
has firewall-cmd && { timeout 5 firewall-cmd --state >/dev/null 2>&1; [ $? = 252 ] || echo "condition firewalld"; }
echo "condition open_ports $(cat /proc/sys/net/ipv4/ip_unprivileged_port_start 2>/dev/null)"
echo "files $(ulimit -H -n)"
[ -e "/var/lib/systemd/linger/$(id -un)" ] && echo "lingers"
[ -e /usr/share/dbus-1/system-services/org.freedesktop.PolicyKit1.service ] || echo "no_polkit"
print_addresses
sockets=$(awk '$4 == "0A" { port = $2; sub(/.*:/, "", port); print port ":" $10 }' /proc/net/tcp /proc/net/tcp6 2>/dev/null)
for socket in $sockets; do echo "listen ${socket%:*} ${socket#*:}"; done
awk '$4 == "0A" { print "condition bound " $2 }' /proc/net/tcp /proc/net/tcp6 2>/dev/null
# shellcheck disable=SC2012 # only ls reads the links of all processes at once
ls -l /proc/[0-9]*/fd 2>/dev/null | awk -v wanted=" $(printf '%s\n' "$sockets" | cut -d : -f 2 | tr '\n' ' ') " '
  /^\/proc\// { split($1, part, "/") }
  match($0, /socket:\[[0-9]+\]/) {
    inode = substr($0, RSTART + 8, RLENGTH - 9)
    if (index(wanted, " " inode " ")) print inode, part[3]
  }' | while read -r inode pid; do echo "holder $inode $pid $(cat "/proc/$pid/comm" 2>/dev/null)"; done
# Whoever may write to directory $1 could replace a file there with a link, so the file gets a directory of its own.
time_syncs() {
  enter "$1" || return
  find . -maxdepth 1 -name '.zkctl-check.??????' -mmin +5 -exec rm -rf {} + 2>/dev/null
  file=$(mktemp -u "$PWD/.zkctl-check.XXXXXX") || return
  if enter_new "$file" 700; then print_syncs "$2"; fi
  rm -rf "$file"
  file=
}
print_syncs() {
  dd if=/dev/zero of=sync bs=4096 count=8 conv=fsync 2>/dev/null
  begun=$(date +%s)
  for _ in 1 2 3 4 5 6 7 8 9; do
    # As the server does, it writes into blocks that the file already has.
    echo "sync $1 $(dd if=/dev/zero of=sync bs=4096 count=8 conv=notrunc oflag=dsync 2>&1 | tail -n 1)"
    [ $(($(date +%s) - begun)) -lt 4 ] || break
  done
}
# Sets $place to the path or its nearest existing ancestor.
nearest() {
  place=$1
  while [ ! -e "$place" ] && [ ! -L "$place" ]; do place=${place%/*}; place=${place:-/}; done
}
# deploy opens a node's directory to its owner.
is_writable() { [ -w "$1" ] || { [ "$1" = "$path" ] && [ -O "$1" ] && stat -L -c %A "$1" | grep -q '^..-'; }; }
# From free blocks, block size, inodes, free inodes and type: the type, free KB and free inodes.
describe() {
  kind=${5:-unknown} free=- files=-
  [ $# -ge 5 ] || return 0
  free=$(($1 * $2 / 1024))
  [ "$3" = 0 ] || files=$4
}
# A later mount hides an earlier one, except that the root may be listed late.
find_noexec() {
  nearest "$2"
  REAL=$(readlink -f "$place")/ awk -v start="condition noexec $node $1" '
    { point = $2; gsub(/\\040/, " ", point) }
    point == "/" ? !below : index(ENVIRON["REAL"], point "/") == 1 { below = point != "/"; found = point; options = "," $4 "," }
    END { if (options ~ /,noexec,/) print start, found }' /proc/self/mounts
}
# Tries $path as the service user, and names the outermost directory that it cannot enter.
try_as_user() {
  parent=$place
  [ "$place" != "$path" ] || parent=$(dirname "$(readlink -f "$path")")
  if [ "$parent" != "$entered" ] && ! may "$user" -x "$parent"; then
    while [ "$parent" != / ] && ! may "$user" -x "$(dirname "$parent")"; do parent=$(dirname "$parent"); done
    echo "condition closed $node $what $parent"
    return
  fi
  entered=$parent
  [ "$what" != dir ] && [ "$place" = "$path" ] || return
  case $path in "$dir"/*) [ -L "$path" ] || return ;; esac
  may "$user" -w "$path" && return
  [ ! -L "$path" ] || echo "condition holds $node $what ."
  # shellcheck disable=SC2012 # the names are only compared and shown
  ls -A "$path/" | head -n 1000 | sed "s/^/condition holds $node $what /"
}
# Names each symlink on the way to $path that lacks the label with which SELinux lets systemd follow it.
find_links() {
  walked='' rest=$path/ hops=0
  while [ -n "$rest" ] && [ "$hops" -lt 40 ]; do
    part=${rest%%/*} rest=${rest#*/}
    [ -n "$part" ] || continue
    [ -L "$walked/$part" ] || { walked=$walked/$part; continue; }
    case $(stat -c %C "$walked/$part" 2>/dev/null) in *:bin_t:*) ;; *) echo "condition link $node $what $walked/$part" ;; esac
    rest=$(readlink "$walked/$part")/$rest hops=$((hops + 1))
    case $rest in /*) walked= ;; esac
  done
}
timed=" " me=$(id -u)
while [ $# -gt 0 ]; do
  node=$1 user=$2 dir=$5 entered=
  trust_server "$user" '' "$dir"
  [ -z "$3" ] || { timeout 10 systemctl "$3" is-active basic.target >/dev/null 2>&1; case $? in 1 | 127) echo "condition no_manager $node" ;; esac; }
  find_noexec dir "$dir/releases"
  find_noexec programs "$(upload_directory "$4" || echo "$4")"
  [ -w "$place" ] || echo "condition unwritable $node programs $place"
  shift 4
  for what in dir data txlog logs; do
    path=$1
    shift
    [ -z "$enforcing" ] || find_links
    nearest "$path"
    access=no device=-
    is_writable "$place" && access=yes
    [ -d "$place" ] || access="file"
    # shellcheck disable=SC2046 # five words
    describe $(stat -f -c '%a %S %c %d %T' "$place")
    [ "$what$access$thorough" != txlogyesyes ] || [ -n "$(walk "$place" links && unsafe_links is_trusted)" ] || device=$(stat -L -c %d "$place")
    echo "place $node $access $kind $free $files $device $what $place"
    [ -z "$user" ] || [ "$me" != 0 ] || [ "$access" = file ] || try_as_user
    case "$timed- " in *" $device "*) continue ;; esac
    timed="$timed$device "
    time_syncs "$place" "$device"
    cd / || exit
  done
done
echo end
