# Functions that find out what a systemd unit runs, and what depends on it. They change nothing.
manager=
# From now on, units are the user's if $1 is `--user`.
use_manager() { manager=$1; }
# The values of the properties $2 of unit $1.
property() { systemctl ${manager:+"$manager"} show -p "$2" -- "$1" 2>/dev/null | sed 's/^[A-Za-z]*=//'; }
parent_of() { sed -n 's/^PPid:[[:space:]]*//p' "/proc/$1/status" 2>/dev/null; }
program_of() { tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline" | sed 's|.*/||; q'; }
# The seconds since process $1 started.
running_for() {
  start=$(sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d ' ' -f 20)
  echo $(($(cut -d . -f 1 /proc/uptime) - ${start:-0} / $(getconf CLK_TCK 2>/dev/null || echo 100)))
}

# The active units that systemd stops together with unit $1.
dependants() (
  set -f
  seen=" $1 "
  while [ $# -gt 0 ]; do
    # systemctl quotes a name that has a backslash.
    for other in $(property "$1" RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo | sed 's/"//g; s/\\\\/\\/g'); do
      case $seen in *" $other "*) continue ;; esac
      # zkctl's unit is a part of the stand-in only for others' commands. zkctl undoes that before it stops the stand-in.
      case $other in zkctl-*) is_stand_in "$1" && continue ;; esac
      seen="$seen$other "
      set -- "$@" "$other"
      case $(property "$other" ActiveState) in active | activating | reloading) printf '%s\n' "$other" ;; esac
    done
    shift
  done
)

# Process $1, and the shells and similar wrappers between it and whatever started it, on one line.
with_wrappers() (
  chain=$1
  while above=$(parent_of "${chain##* }") && [ "${above:-0}" -gt 1 ]; do
    case $(program_of "$above") in
      sh | bash | dash | ash | ksh | zsh | su | sudo | runuser | setsid | flock | tini | dumb-init | jsvc*) chain="$chain $above" ;;
      *) break ;;
    esac
  done
  echo "$chain"
)

# The packet filter of unit $1, as lines of a drop-in; nothing if its files cannot be read. `systemctl show` may not print them.
packet_filter() {
  text=$(systemctl ${manager:+"$manager"} cat -- "$1") && echo '[Service]' &&
    printf '%s\n' "$text" | sed -e :a -e '/^[^#;].*\\$/{N;s/\\\n/ /;ba' -e '}' |
    grep -E '^[[:space:]]*(IPAddress(Allow|Deny)|IP(In|E)gressFilterPath|RestrictNetworkInterfaces|Slice)[[:space:]]*='
}

is_stand_in() { property "$1" DropInPaths | grep -q zz-zkctl; }
names_zookeeper() { { echo "$1"; property "$1" ExecStart; } | grep -qiE 'zookeeper|zkserver|(^|[^a-z])zk([^a-z]|$)'; }
# The programs of the commands $2 of unit $1.
programs() { property "$1" "$2" | sed -n 's/^{ path=\([^ ]*\) .*/\1/p'; }
# The commands that start unit $1, with the lines of the scripts among them, and without comments.
start_lines() {
  property "$1" ExecStart | sed -n 's/.* argv\[\]=\(.*\) ; ignore_errors=.*/\1/p'
  programs "$1" ExecStart | while read -r program; do script_lines "$program"; done
}
# The same, with the scripts that those lines name by their paths, but for the system's libraries of functions.
deeper_lines() {
  start_lines "$1" | tr -c '[:alnum:]/._+-' '\n' | grep '^/' | grep -v 'functions$' | sort -u | while read -r file; do
    [ ! -f "$file" ] || script_lines "$file"
  done
  start_lines "$1"
}
script_lines() {
  [ "$(head -c 2 "$1" 2>/dev/null)" = '#!' ] && sed -e :a -e '/\\$/{N;s/\\\n//;ba' -e '}' "$1" | grep -v '^[[:space:]]*#'
}
# Whether unit $1 starts Java, or a script with one command. A longer one may do more than start the server.
starts_one_program() {
  program=$(programs "$1" ExecStart)
  case $program in */java) return 0 ;; esac
  lines=$(script_lines "$program") && printf '%s\n' "$lines" | sed 's/[<>]&//g; s/&>//g' | tr ';&|' '\n' |
    grep -vE '^[[:space:]]*($|(export|cd|set|ulimit|umask|source|[.]) |[A-Za-z_0-9]*=("[^"]*"|[^ ]*) *$)' | awk 'END { exit NR > 1 }'
}
# The commands with which unit $1 has another manager start a container, or a service that is not named as ZooKeeper's own.
delegation() {
  deeper_lines "$1" | tr ';&|' '\n' | sed 's/^[[:space:]]*//' | grep -vE '(^|[ )])(echo|printf|log[a-z_]*) ' |
    grep -E '(^|[ /])((systemctl|supervisorctl|(docker|podman)(-compose)?) (.* )?(start|restart|run|up)( |$)|service [^ ]+ (re)?start|systemd-run )' |
    awk '{
      is_other = /docker|podman|systemd-run/
      names = $0
      if (!sub(/.*(systemctl|supervisorctl) (.* )?(re)?start /, "", names) && sub(/(.*[ \/])?service /, "", names)) sub(/ .*/, "", names)
      for (at = split(tolower(names), word); at > 0; at--)
        if (word[at] !~ /^(-|[0-9]?>|\/dev\/null)|^"?([a-z-]*-)?(zookeeper|zk)[-0-9]*(server)?(@[^ ]*)?(\.service)?"?$/) is_other = 1
      if (is_other) print
    }'
}
# Whether a service other than $1 names the user $2 in its commands.
is_named_by_another() {
  systemctl list-units --plain --no-legend --type=service --state=active | while read -r other _; do
    [ "$other" = "$1" ] || start_lines "$other"
  done | grep -qwF -- "$2"
}
# The control groups of the login sessions into which `su` or the like has moved programs of unit $1. $2 is the server's process.
sessions_of() {
  since=$(property "$1" InactiveExitTimestampMonotonic) run=$(property "$1" InvocationID) text=$(deeper_lines "$1") ready=
  case $(property "$1" ActiveState) in inactive | failed) return ;; esac
  case $(property "$1" Type) in
    forking | oneshot) ready=$(property "$1" ActiveEnterTimestampMonotonic) ;;
    *) printf '%s\n' "$text" | grep -qwE 'su|runuser|sudo' || return ;;
  esac
  grep -lsE '^SERVICE=(su|runuser)' /run/systemd/sessions/*[0-9] | while read -r file; do
    field() { sed -n "s/^$1=//p" "$file"; }
    begun=$(field MONOTONIC)
    if [ "${begun:-0}" -lt "${since:-0}" ] || [ "${begun:-0}" -gt "${ready:-$begun}" ]; then continue; fi
    # Once `su` has exited, only the user tells its session from those of other units that started at the same time. In doubt it counts.
    if [ -n "$run" ] && [ -r "/proc/$(field LEADER)/environ" ]; then
      grep -qa "INVOCATION_ID=$run" "/proc/$(field LEADER)/environ"
    else
      [ "$(field UID)" = "$(stat -c %u "/proc/${2:-0}" 2>/dev/null)" ] || printf '%s\n' "$text" | grep -qwF -- "$(field USER)" ||
        { [ -n "$ready" ] && ! is_named_by_another "$1" "$(field USER)"; }
    fi && echo "/session-${file##*/}.scope"
  done
}

# Whether unit $1 is that of the server with process id $2, which is empty if none runs. Prints `shared` and what else
# the unit runs, `unshown` if nothing ties it to the server, or `own`.
ownership() (
  chain=${2:+$(with_wrappers "$2")} group=$(property "$1" ControlGroup)
  # A unit that is named for the server may start it through any program.
  if [ -n "$2" ] && names_zookeeper "$1"; then
    while above=$(parent_of "${chain##* }") && [ "${above:-0}" -gt 1 ]; do chain="$chain $above"; done
  fi
  groups=$([ -z "$group" ] || echo ":$group"; [ -n "$manager" ] || sessions_of "$1" "$2")
  for other in ${groups:+$(grep -lsF "$groups" /proc/[0-9]*/cgroup | cut -d / -f 3)}; do
    case " $chain " in *" $other "*) continue ;; esac
    # Without a server, a young process belongs to an attempt to start one.
    [ -n "$2" ] || [ "$(running_for "$other")" -gt 10 ] || continue
    name=$(program_of "$other")
    case $name in "" | tee | logger | cronolog | rotatelogs | multilog | svlogd | systemd-cat | "(sd-pam)") continue ;; esac
    echo "shared process $other ($(cat "/proc/$other/comm"))"
    exit
  done
  other=$(delegation "$1" | head -n 1)
  [ -z "$other" ] || { echo "shared \`$other\`" && exit; }
  main=$(property "$1" MainPID)
  case " $chain " in *" ${main:-0} "*) starts_one_program "$1" && echo own && exit ;; esac
  if names_zookeeper "$1" || is_stand_in "$1"; then echo own; else echo unshown; fi
)
