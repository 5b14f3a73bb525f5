# Finds what would be lost with the installations of Apache ZooKeeper that a node uses or has used. `$1` is the unit of that server,
# `$2` a text with the paths of its zoo.cfg and of its start command; either may be empty. The paths that the node needs follow.
# Prints `inside`, the position of a path and an installation if that path leads through it, even if a link leads out again. Prints
# `database` and `process` for those of other servers.
unit=$1 launcher=$2
shift 2

# Whether $1 is Apache's or Kafka's unpacked archive, or the link by which a package chooses its configuration directory.
is_installation() {
  case $1 in
    /etc/alternatives/zookeeper*) return 0 ;;
    # A package's scripts lie beside those of other software.
    / | /usr | /usr/local) return 1 ;;
  esac
  # zkctl's own installations have scripts with the same names. The `bin` of a node is a link.
  if [ -L "$1/bin" ] || [ -e "$1/bin/zkctl" ]; then return 1; fi
  [ -f "$1/bin/zookeeper-server-start.sh" ] || [ -f "$1/bin/zookeeper-server-start" ] ||
    { [ -f "$1/bin/zkServer.sh" ] && { [ -f "$1/bin/zkEnv.sh" ] || [ -f "$1/libexec/zkEnv.sh" ]; }; }
}

# Prints the first installation on the way to path $1.
installation_of() {
  walk "$1" || return
  printf '%s\n' "${way?}" | while IFS=' ' read -r _ _ _ entry; do
    if is_installation "$entry"; then
      echo "$entry"
      break
    fi
  done
}

position=0
for path; do
  installation=$(installation_of "$path") || { echo "the links in $path cannot be followed" >&2 && exit 1; }
  [ -z "$installation" ] || echo "inside $position $installation"
  position=$((position + 1))
done

{
  printf '%s\n' "$@"
  { [ -z "$unit" ] || systemctl cat -- "$unit" 2>/dev/null; printf '%s\n' "$launcher"; } | tr -s " \t=;\"'" '\n' | grep '^/'
} | while IFS= read -r path; do installation_of "$path"; done | sort -u | while IFS= read -r installation; do
  find -L "$installation/" -maxdepth 6 -type d -name version-2 2>/dev/null | while IFS= read -r database; do
    for path; do [ "$path" -ef "$database" ] && continue 2; done
    for file in "$database"/log.* "$database"/snapshot.*; do
      [ -f "$file" ] && echo "database $database" && break
    done
  done
  for pid in $(processes_with '^org[.]apache[.]zookeeper[.]server[.].*Main$'); do
    ! grep -qasF -e "$installation/" "/proc/$pid/cmdline" "/proc/$pid/environ" || echo "process $pid"
  done
done
exit 0
