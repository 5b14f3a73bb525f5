# Lists the running servers of both engines with their zoo.cfg. The brackets keep the script and its `grep` from matching
# themselves. A process in another network namespace that has a second pid runs in a container. It follows agent/units.sh.
export LC_ALL=C
echo "name $(uname -n)"
echo "login $(id -un)"
print_addresses
boot=$(awk '/^btime/ { print $2 }' /proc/stat)
own=$(readlink /proc/self/ns/net)
found=
# The one active unit of ZooKeeper that was starting $1 hundredths of a second after boot.
starting_at() {
  for other in $(systemctl list-units --state=active --plain --no-legend '*zookeeper*.service' | cut -d ' ' -f 1); do
    [ "$(property "$other" InactiveExitTimestampMonotonic)" -le $((($1 + 1) * 10000)) ] &&
      [ "$(property "$other" ActiveEnterTimestampMonotonic)" -ge $(($1 * 10000)) ] && echo "$other"
  done | awk 'END { if (NR == 1) print }'
}
# The ports on which process $1 listens, in hexadecimal, as far as this user may see.
listening_ports() {
  # shellcheck disable=SC2012 # one process for all links
  { ls -l "/proc/$1/fd"; cat /proc/net/tcp /proc/net/tcp6; } 2>/dev/null | awk '
    $NF ~ /^socket:/ { is_own[$NF] = 1 }
    $4 == "0A" && is_own["socket:[" $10 "]"] { sub(/.*:/, "", $2); print $2 }'
}
for pid in $(processes_with '^org[.]apache[.]zookeeper[.]server[.].*Main$|^serv[e]$'); do
  at=/proc/$pid
  if network=$(readlink "$at/ns/net") && [ "$network" != "$own" ]; then
    grep -q '^NSpid:.[0-9]*.[0-9]' "$at/status" && echo "contained $pid"
    continue
  fi
  stat=$(sed 's/.*) //' "$at/stat" 2>/dev/null) || continue
  find_process_uid "$pid" || continue
  found=yes
  echo "process $pid"
  echo "command $(jvm_words "$pid")"
  echo "user $(name_of "${process_uid:?}")"
  cwd=$(readlink "$at/cwd") && echo "cwd $cwd"
  echo "started $((boot + $(echo "$stat" | cut -d ' ' -f 20) / 100))"
  awk '/^Max open files/ { print "files " $4 }' "$at/limits"
  for port in $(listening_ports "$pid"); do echo "listens $pid $port"; done
  [ -d /run/systemd/system ] && echo systemd
  tr '\0' '\n' <"$at/cmdline" | sed '1,/^serve$\|^org[.]apache[.]zookeeper[.]server[.].*Main$/d' | while read -r word; do
    case $word in /*) ;; *) word=$cwd/$word ;; esac
    [ -f "$word" ] || continue
    [ -r "$word" ] && print_file zoo_cfg "$word"
    echo "changed $(stat -c %Y "$word")"
    break
  done
  # The unit whose control group it is in may be sshd's, or a supervisor's.
  unit=$(sed -n 's|.*/\([^/]*[.]service\)$|\1|p' "$at/cgroup" | tail -n 1)
  if [ -n "$unit" ] && grep -q '/user@[0-9]*[.]service/.' "$at/cgroup"; then
    [ "$(use_manager --user && ownership "$unit" "$pid" | cut -d ' ' -f 1)" = shared ] || echo "user_unit $unit"
  elif [ -d /run/systemd/system ]; then
    # An init script that uses `su` moves its server into a login session. Its unit was starting when that process began.
    [ -n "$unit" ] || unit=$(starting_at "$(echo "$stat" | cut -d ' ' -f 20)")
    [ -n "$unit" ] && [ "$(ownership "$unit" "$pid")" = own ] && echo "unit $unit"
  fi
done
grep -lsiE 'zookeeper|zkcleanup' /etc/crontab /etc/cron.*/* /var/spool/cron/* /var/spool/cron/crontabs/* | sed 's/^/cron /'
if [ -z "$found" ]; then
  grep -qs ':0885 .* 0A ' /proc/net/tcp /proc/net/tcp6 && echo "hidden"
  for file in /etc/zookeeper/conf/zoo.cfg /opt/*/conf/zoo.cfg /opt/*/*/conf/zoo.cfg /usr/local/*/conf/zoo.cfg \
    /data/*/conf/zoo.cfg /data/*/*/conf/zoo.cfg /srv/*/conf/zoo.cfg /home/*/*/conf/zoo.cfg; do
    [ -e "$file" ] && echo "idle $file"
  done
fi
echo end
