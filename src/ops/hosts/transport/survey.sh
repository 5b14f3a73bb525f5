# Prints the facts of a host that has no agent of the current schema: those of another agent if one answers, else what sh can find out.
# It follows agent/script_facts.sh and agents.sh.
# `$1` to `$3` are for `for_each_agent`, `$4` says whether to open sessions; then the values of `print_script_facts`.
# The request is on stdin.
IFS= read -r request
agents_base=$1 own_release=$2 node_dirs=$3 sessions=$4
shift 4
print_script_facts "$@"
shift 3
# Ends the script if the agent $1 answers.
# shellcheck disable=SC2317 # for_each_agent calls it
probe() {
  facts=$("$1" probe "$request" 2>/dev/null) || return 0
  # The first release reports less than this script does.
  case $facts in '{"schema":1,'*) return 0 ;; esac
  printf 'agent %s\nfacts %s\n' "$1" "$facts"
  exit 0
}
for_each_agent "$agents_base" "$own_release" "$node_dirs" probe
# Apache's server that reads zoo.cfg $1, in unit $2: its process, how long it runs and how old the file is, in seconds.
apache() {
  file=$(readlink -f "$1")
  main='^org[.]apache[.]zookeeper[.]server[.].*Main$'
  for pid in $(processes_with "$main"); do
    at=/proc/$pid
    named=$(tr '\0' '\n' <"$at/cmdline" | grep -A1 "$main" | tail -n 1)
    case $named in /*) ;; *) named=$(readlink "$at/cwd")/$named ;; esac
    [ "$(readlink -f "$named")" = "$file" ] || continue
    is_trusted_process "$pid" || continue
    up=$(running_for "$pid")
    age=$(($(date +%s) - $(stat -c %Y "$file")))
    # When a file was written that is dated in the future is not known.
    [ "$age" -ge 0 ] || age=$((up + 9))
    echo "apache $pid $up $age $(grep -q "/$2\$" "$at/cgroup" && echo "$2")"
    echo "command $(jvm_words "$pid")"
  done
}
# Opens a session and closes it. Opening one is a write.
session() {
  timeout 2 bash --norc -c '
    exec 3<>"/dev/tcp/$0/$1" || exit
    printf "$2" >&3
    head -c 12 <&3 | od -An -tu1 | tr -s " "
    printf "\0\0\0\010\0\0\0\0\377\377\377\365" >&3
    cat <&3 >/dev/null' "$1" "$2" "$(connect_request)" 2>/dev/null
}
# BusyBox's date may have whole seconds only.
now_ns() { date +%s%N | sed 's/%\{0,1\}N$/000000000/'; }
# Asks the server at $1:$2 for its state, and opens a session if that is wanted and the server answers.
examine() {
  said=$(srvr "$1" "$2")
  echo "srvr $said"
  [ "$sessions" = yes ] && [ -n "$said" ] || return 0
  begun=$(now_ns)
  echo "session $(session "$1" "$2") $((($(now_ns) - begun) / 1000000))"
}
echo "arch $(uname -m)"
echo "glibc $(getconf GNU_LIBC_VERSION 2>/dev/null)"
echo "uid $(id -u)"
[ -d /run/systemd/system ] && echo "systemd yes"
while [ $# -gt 0 ]; do
  echo "node $1"
  trust_server "$5" "${10}" "$2"
  zoo_cfg=${7:-$2/conf/zoo.cfg}
  print_file zoo_cfg "$zoo_cfg"
  [ ! -f "$zoo_cfg" ] && [ -f "$2/conf/zoo.cfg.retired" ] && echo "retired yes"
  print_file node_file "$2/conf/zkctl-node.json"
  print_file cluster_file "$2/conf/zkctl-cluster.json"
  print_file my_id "$3/myid"
  release=$(readlink "$2/bin") && { [ -x "$2/bin/zkctl" ] || [ "${release##*/}" = bin ]; } &&
    release=${release%/bin} && echo "release ${release##*/}"
  previous=$(readlink "$2/previous") && previous=${previous%/bin} && echo "previous ${previous##*/}"
  for installed in "$2"/releases/*; do
    if [ -x "$installed/zkctl" ] || [ -f "$installed/bin/zkServer.sh" ]; then echo "installed ${installed##*/}"; fi
  done
  for file in "$3"/version-2/log.* "$3"/version-2/snapshot.* "$4"/version-2/log.* "$4"/version-2/snapshot.*; do
    case ${file##*/} in snapshot.0 | *.'*') ;; *) echo "data yes" && break ;; esac
  done
  for place in "$2" "$3" "$4"; do
    while [ ! -e "$place" ]; do place=$(dirname "$place"); done
    echo "free $(free_kb "$place")"
  done
  [ -z "$5" ] || id -u "$5" >/dev/null 2>&1 || echo "no_user $5"
  said=$(LC_ALL=C cat "$2/run/server.json" 2>&1 >/dev/null)
  case $said in "" | *"No such file"*) ;; *) echo "unknown ${said#cat: }" ;; esac
  if [ -f "$2/run/server.json" ] && ! has_untrusted_owner "$2/run/server.json"; then
    print_file state "$2/run/server.json"
    pid=$(sed -n 's/.*"pid": *\([0-9]*\).*/\1/p' "$2/run/server.json")
    port=$(sed -n 's/.*"client_port": *\([0-9]*\).*/\1/p' "$2/run/server.json")
    bind=$(sed -n 's/.*"bind": *"\([^"]*\)".*/\1/p' "$2/run/server.json")
    tr '\0' '\n' <"/proc/$pid/cmdline" 2>/dev/null | grep -q '/run/server\.json$' &&
      print_file stat "/proc/$pid/stat" && echo "up $(running_for "$pid")"
    [ -z "$port" ] || examine "${bind:-127.0.0.1}" "$port"
  elif [ -f "$7" ]; then
    dynamic=$(sed -n 's/^ *dynamicConfigFile *[=:] *//p' "$7" | tail -n 1)
    [ -f "$dynamic" ] && echo "dynamic $(encode <"$dynamic") $dynamic"
    apache "$7" "$6"
    examine "$8" "$9"
  fi
  for unit in "/etc/systemd/system/$6" "$HOME/.config/systemd/user/$6"; do
    print_file unit "$unit" && break
  done
  shift 10
done
for file in /proc/net/tcp /proc/net/tcp6; do
  [ -r "$file" ] && awk '$4 == "0A" { print "listen " $2 }' "$file"
done
exit 0
