# Describes what starts a server, and what stops with it. It follows agent/units.sh and watchdogs.sh.
# `$1` the unit of the Apache ZooKeeper that zkctl did not install, `$2` the id of its process, `$3` units that are to be stopped,
# `$4` `--user` if they are a user's, `$5` `before` or `after` a migration, to look for other launchers, `$6` the zkServer.sh
# that would start it, `$7` the name of the lists in agent/dependants.rs, `$8` the service user, `$9` the node's directory,
# `$10` `jobs` to look for watchdogs, `$11` the zoo.cfg of a server that is about to be replaced. Each may be empty.
export LC_ALL=C
use_manager "$4"
[ -z "$1" ] || ownership "$1" "$2"
# If systemd does not answer, a unit would seem to have no dependants.
[ -z "$3" ] || [ -n "$4" ] || [ ! -d /run/systemd/system ] || systemctl show -p Id -- "${3%% *}" >/dev/null || exit
for unit in $3; do dependants "$unit" | sed 's/^/dependant /'; done
sort -u "/run/${4:+user/$(id -u)/}$7.starting" 2>/dev/null | while read -r unit; do
  case $(property "$unit" ActiveState,SubState) in *failed* | *auto-restart*) echo "failed $unit" ;; esac
done
if [ -n "$1" ] && [ -n "$5" ]; then
  for key in ExecCondition ExecStartPre ExecStartPost ExecStopPost; do programs "$1" $key | sed "s/^/hook $key=/"; done
  for file in $(property "$1" DropInPaths); do
    [ "$(printf '%s\n' "${file##*/}" zz-zkctl.conf | sort | tail -n 1)" = zz-zkctl.conf ] ||
      ! grep -qsE '^[[:space:]]*(Exec[A-Za-z]*|Type|Restart|PIDFile)[[:space:]]*=' "$file" || echo "late $file"
  done
fi

# Prints the commands for the program of supervisord $1 that runs as one of the processes $2.
supervisord_commands() {
  words=$(tr '\0' '\n' <"/proc/$1/cmdline")
  conf=$(printf '%s\n' "$words" | sed -n '/^-c$\|^--configuration$/{n;p;}; s/^--configuration=//p; s|^-c/|/|p' | tail -n 1)
  for usual in /etc/supervisord.conf /etc/supervisor/supervisord.conf; do [ -n "$conf" ] || [ ! -f $usual ] || conf=$usual; done
  case $conf in /*) ;; *) conf=$(readlink "/proc/$1/cwd")/$conf ;; esac
  control=$(printf '%s\n' "$words" | sed -n 's|^\(/.*/supervisor\)d$|\1ctl|p' | head -n 1)
  variable() { tr '\0' '\n' <"/proc/${2##* }/environ" | sed -n "s/^SUPERVISOR_$1_NAME=//p"; }
  group=$(variable GROUP "$2") program=$(variable PROCESS "$2")
  if [ "$group" = "$program" ]; then name=$program; else name=$group:$program; fi
  case $control$conf$name in *[!A-Za-z0-9/_.:@+-]*) return ;; esac
  control=${control:-supervisorctl}
  # The owner of the process has chosen both paths, so its commands run as that user, now and when they stand in the inventory.
  find_process_uid "$1" || return
  if is_root && ! is_administrator "${process_uid:?}"; then
    as_owner="runuser -u $(name_of "$process_uid") -- " uid=$process_uid
    case $(name_of "$uid") in *[!A-Za-z0-9_.@-]*) return ;; esac
  else
    as_owner='' uid=$(id -u)
    is_protected "$(command -v "$control")" || return
    is_administrator "$process_uid" || is_protected "$conf" || return
  fi
  # supervisord itself must confirm the name.
  case " $2 " in *" $(run_as "$uid" timeout 5 "$control" -c "$conf" pid "$name") "*) ;; *) return ;; esac
  echo "start $as_owner$control -c $conf start $name"
  echo "stop $as_owner$control -c $conf stop $name"
  cd "${conf%/*}" || return
  section="^\[program:$program\]" included=$(sed -n 's/ ;.*//; s|%(here)s|.|g; s/^files *[=:]//p' "$conf")
  # shellcheck disable=SC2086 # these are patterns
  file=$(readlink -f "$(grep -ls "$section" "$conf" $included | tail -n 1)")
  case $file in "" | /run/* | *[!A-Za-z0-9/_.:@+-]*) return ;; esac
  # A file of its own with `autostart=false` would keep supervisord from starting once the program is removed.
  echo "disable ${as_owner}sed -i -e '/$section/,/^\[/s/^autostart/;zkctl &/' -e '/$section/a autostart=false ;zkctl' $file"
  echo "enable ${as_owner}sed -i '/$section/,/^\[/{/ ;zkctl\$/d;s/^;zkctl //}' $file"
}

if [ -n "$2" ]; then
  chain=$(with_wrappers "$2")
  above=$(parent_of "${chain##* }")
  name=$(cat "/proc/$above/comm" 2>/dev/null)
  case $name in python*) grep -qa supervisord "/proc/$above/cmdline" && name=supervisord ;; esac
  case $name in
    supervisord) echo "supervisor $name" && (supervisord_commands "$above" "$chain" 2>/dev/null) ;;
    runsv | supervise | s6-supervise | supervise-daemo* | circusd | daemon | PM2*) echo "supervisor $name" ;;
    *)
      unit=$(sed -n 's|.*/\([^/]*[.]service\)$|\1|p' "/proc/$2/cgroup" | tail -n 1)
      case " $chain $above " in *" ${unit:+$(property "$unit" MainPID)} "*) echo "supervisor $unit" ;; esac
      ;;
  esac
fi

home=${6%/*}/..
if [ -n "$2" ] && [ -f "$6" ] && settings=$(cat "${6%/*}/zkEnv.sh" "$home/libexec/zkEnv.sh" 2>/dev/null | grep CLASSPATH); then
  echo "command $(jvm_words "$2")"
  case $settings in */usr/share/java/zookeeper.jar*) debian=$(readlink -f /usr/share/java/zookeeper.jar) ;; *) debian= ;; esac
  release=$(for jar in "$debian" "$home"/lib/*.jar "$home"/*.jar "$home"/share/zookeeper/*.jar; do
    [ -f "$jar" ] && echo "${jar##*/}"
  done | sed -n 's/^zookeeper-\([0-9].*\)[.]jar$/\1/p' | head -n 1)
  # Other settings than Apache's may take the jars from anywhere.
  case $release$settings in [0-9]* | *ZOOBINDIR*) echo "release $release" ;; esac
fi

# These are the conditions of agent/env_hook.rs.
if [ -n "${11}" ] && [ "${6##*/}" = zkServer.sh ] && grep -qs 'zookeeper-env[.]sh' "${6%/*}/zkEnv.sh" "$home/libexec/zkEnv.sh"; then
  conf=$home/conf
  [ -d "$conf" ] || conf=${11%/*}
  [ -w "$conf" ] && could_be_protected "$9/bin/zkctl" && echo can_forward
fi

if [ -n "${10}" ]; then
  [ -n "$2" ] && find_process_uid "$2" || process_uid=
  watchdogs "$8 $process_uid" "$1" "$9"
fi

if [ -n "$5" ]; then
  starts='zkServer[.]sh.* (re)?start|zookeeper-server(-start| (re)?start)|start zookeeper|zookeeper (re)?start'
  for agent in ambari-agent cloudera-scm-agent; do [ ! -d /etc/$agent ] || echo "other $agent"; done
  [ "$5" = before ] || for file in /etc/supervisor/conf.d/* /etc/supervisord.d/*; do
    grep -qsE "^command.*($starts)" "$file" && ! grep -qiE '^autostart *= *false' "$file" && echo "other $file"
  done
  # Next to a unit that is known, another one is that of another server.
  [ -n "$1" ] || for link in /etc/systemd/system/*.wants/*zookeeper* /etc/rc3.d/S*zookeeper*; do
    case ${link##*/} in zkctl-*) ;; *) [ ! -e "$link" ] || echo "other $link" ;; esac
  done
fi
exit 0
