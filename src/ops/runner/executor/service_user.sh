# `$1` the name. Creates a system user without a login or a home, in the group of that name. `adduser` is BusyBox's.
PATH=$PATH:/usr/sbin:/sbin
id -u "$1" >/dev/null 2>&1 && exit 0
shell=$(command -v nologin) || shell=/bin/false
has_group() { getent group "$1" >/dev/null 2>&1 || cut -d : -f 1 /etc/group | grep -qxF "$1"; }
if has useradd; then
  if has_group "$1"; then group=-g$1; else group=-U; fi
  useradd -r -M -d /nonexistent -s "$shell" -c ZooKeeper "$group" "$1"
else
  { has_group "$1" || addgroup -S "$1"; } && adduser -S -D -H -h /nonexistent -s "$shell" -g ZooKeeper -G "$1" "$1"
fi
