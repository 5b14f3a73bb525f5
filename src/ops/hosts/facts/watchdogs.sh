# Finds the jobs that start Apache ZooKeeper or look for its process by name: those of cron, monit, systemd's timers and rc.local, and
# scripts that run in a loop. It reads them and the scripts that they name, and runs none. An untrusted user's job is not read.

# Reads a job or script in directory $1, of a user with the home $2; $3 is the server's unit. Prints `found`, or else the paths that
# its words may stand for.
job_references() {
  awk -v dir="$1" -v home="$2" -v unit="${3%.service}" '
    function expand(text,   out, name) {
      while (match(text, /[$][A-Za-z_][A-Za-z0-9_]*/)) {
        name = substr(text, RSTART + 1, RLENGTH - 1)
        out = out substr(text, 1, RSTART - 1) (name in value ? value[name] : "$" name)
        text = substr(text, RSTART + RLENGTH)
      }
      return out text
    }
    function starts(text) {
      return text ~ /zkserver([.]sh)?( [^;&|]*)? (re)?start(-foreground)?([^a-z]|$)/ || text ~ /zookeeper-server-start/ ||
        text ~ /zookeeper[^ ]* +(re)?start([^a-z]|$)/ || text ~ /(ctl|sv|monit|service)( [^;&|]*)? ((re)?start|up) +[^ ]*zookeeper/ ||
        (unit != "" && (index(text " ", "start " unit " ") || index(text, "start " unit ".service") ||
          index(text, "service " unit " start") || index(text, "service " unit " restart")))
    }
    function offer(path) { if (!(path in offered) && count++ < 500) { offered[path]; paths = paths path "\n" } }
    BEGIN { value["HOME"] = home; cwd = home; unit = tolower(unit) }
    /^[ \t]*#/ { next }
    {
      line = substr($0, 1, 4096)
      gsub(/[][{}"\047]/, "", line)
      gsub(/[\t,]/, " ", line)
      sub(/^ *((export|readonly|local) +)?/, "", line)
      line = expand(line)
      if (match(line, /^[A-Za-z_][A-Za-z0-9_]*=/)) value[substr(line, 1, RLENGTH - 1)] = substr(line, RLENGTH + 1, 256)
      is_assignment = line ~ /^[A-Za-z_][A-Za-z0-9_]*=[^ (`]* *$/
      if (starts(tolower(line)) || (!is_assignment && line ~ /QuorumPeer|ZooKeeperServerMain/)) { found = 1; exit }
      words = split(line, word, /[ ;&|()`<>=]+/)
      for (i = 1; i <= words; i++) {
        path = word[i]
        sub(/^[-@+!]+\//, "/", path)
        sub(/^[.]\//, "", path)
        if (path ~ /^(~|%h)(\/|$)/) path = home substr(path, path ~ /^~/ ? 2 : 3)
        if (word[i - 1] == "cd" || word[i - 1] == "WorkingDirectory") cwd = path
        name = path
        sub(/.*\//, "", name)
        if (name !~ /^[A-Za-z0-9_][A-Za-z0-9_.+-]*$/) continue
        offer(path ~ /^\// ? path : cwd "/" path)
        # The directory of a script that is named by a variable, or found in PATH.
        if (name != path) offer(dir "/" name)
        else { offer("/usr/local/bin/" name); offer("/usr/local/sbin/" name); offer(home "/bin/" name) }
        if (name == path && name ~ /zk|zoo|[.](sh|py)$/) { offer("/usr/bin/" name); offer("/usr/sbin/" name) }
      }
    }
    END { printf "%s", found ? "found" : paths }'
}

# Whether $1 is a script that a job may run. The scripts of ZooKeeper itself name its main class, whatever they are asked to do.
is_job_script() {
  case $1 in
    /dev/* | /proc/* | /etc/init.d/* | */zkServer.sh | */zkEnv.sh | */zkCli.sh | */zkCleanup.sh | */zookeeper-env.sh) return 1 ;;
    */zookeeper-server | */kafka-run-class*) return 1 ;;
  esac
  [ -f "$1" ] && [ -r "$1" ] || return
  case $1 in *.sh | *.bash | *.py | *.pl) return 0 ;; esac
  case $(timeout 2 head -c 4 "$1" | tr -cd '#!ELF') in '#!'*) return 0 ;; ELF) return 1 ;; esac
  [ -x "$1" ]
}

# Prints the job $1 of a user with the home $2, if one of its files, which follow, or one of the first 20 scripts that they lead to
# concerns the server. The file `-` is the standard input.
examine_job() (
  set -f
  job=$1 home=$2 scripts=0
  shift 2
  own=" $* " seen=" $* "
  while [ $# -gt 0 ]; do
    paths=$(timeout 2 head -c 200000 "$1" | job_references "${1%/*}" "$home" "${server_units:-}")
    if [ "$paths" = found ]; then
      case $own in *" $1 "*) echo "job $job" ;; *) echo "job $job (through $1)" ;; esac
      exit
    fi
    shift
    for path in $paths; do
      case $seen in *" $path "*) continue ;; esac
      if [ "$scripts" -lt 20 ] && is_job_script "$path"; then
        seen="$seen$path " scripts=$((scripts + 1))
        set -- "$@" "$path"
      fi
    done
  done
)

home_of() { { getent passwd "$1" 2>/dev/null || grep "^$1:" /etc/passwd; } | cut -d : -f 6; }

cron_jobs() {
  for file in /etc/rc.local /etc/crontab /etc/anacrontab /etc/cron.*/* /etc/periodic/*/*; do
    ! is_record "$file" || examine_job "$file" /root "$file"
  done
  for file in /var/spool/cron/* /var/spool/cron/crontabs/* /var/spool/cron/tabs/*; do
    ! is_record "$file" || examine_job "$file" "$(home_of "${file##*/}")" "$file"
  done
  # Only root can list the crontabs.
  is_root || timeout 2 crontab -l | examine_job "the crontab of $(id -un)" "$HOME" -
}

monit_jobs() {
  for main in /etc/monitrc /etc/monit.conf /etc/monit/monitrc /usr/local/etc/monitrc "$HOME/.monitrc"; do
    ! is_record "$main" || { echo "$main" && sed -n 's/^[[:space:]]*include[[:space:]]*"\{0,1\}\(\/[^" ]*\).*/\1/p' "$main"; }
  done | {
    # shellcheck disable=SC2046 # these are patterns
    printf '%s\n' /etc/monit/conf.d/* /etc/monit/conf-enabled/* /etc/monit.d/* $(cat)
  } | sort -u | while read -r file; do
    ! is_record "$file" || examine_job "$file" /root "$file"
  done
}

# The files of the unit $1 in the directories that follow, with those of its template.
unit_files() (
  name=$1
  shift
  case $name in *@*) template=${name%%@*}@.${name##*.} ;; *) template=$name ;; esac
  for dir; do
    for file in "$dir/$name" "$dir/$template" "$dir/$name.d"/*.conf; do ! is_record "$file" || echo "$file"; done
  done | uniq
)

# Examines the timers whose names are on the standard input. $1 is their user's home; the directories of their units follow.
examine_timers() {
  home=$1
  shift
  grep '^[^*]*[.]timer$' | sort -u | while read -r timer; do
    service=$(unit_files "$timer" "$@" | while read -r file; do sed -n 's/^Unit *= *//p' "$file"; done | tail -n 1)
    # shellcheck disable=SC2046 # one word for each file
    examine_job "the timer $timer" "$home" $(unit_files "${service:-${timer%.timer}.service}" "$@")
  done
}

timer_jobs() {
  {
    for link in /etc/systemd/system/*.wants/*.timer; do echo "${link##*/}"; done
    [ ! -d /run/systemd/system ] || systemctl list-units --type=timer --state=active --plain --no-legend | cut -d ' ' -f 1
  } | examine_timers /root /etc/systemd/system /run/systemd/transient /run/systemd/system /usr/lib/systemd/system /lib/systemd/system
  for user in $(id -un) ${server_users:-} $(of_server_units User); do home_of "$user"; done | sort -u | while read -r home; do
    for link in "$home"/.config/systemd/user/*.wants/*.timer; do echo "${link##*/}"; done |
      examine_timers "$home" "$home/.config/systemd/user"
  done
}

# Scripts that run now, and sleep in a loop.
looping_jobs() {
  # One pass leaves out untrusted users' processes, however many there are.
  uids=$(for user in root "$(id -u)" ${SUDO_UID:-} ${server_users:-}; do id -u "$user"; done | tr '\n' '|')
  processes_with '^([^ ]*/)?((ba|da|a|k|z)?sh|python[0-9.]*|perl)$' | sed 's|.*|/proc/&/status|' |
    xargs grep -lE "^Uid:[[:space:]](${uids%|})[[:space:]]" /dev/null | cut -d / -f 3 | while read -r pid; do
    script=$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n '1d; /^-[a-z]*c$/q; /^-/d; p; q')
    case $script in "") continue ;; /*) ;; *) script=$(readlink "/proc/$pid/cwd")/$script ;; esac
    if ! is_trusted_process "$pid" || ! is_job_script "$script"; then continue; fi
    [ "$(timeout 2 head -c 200000 "$script" | grep -v '^[[:space:]]*#' | grep -owE 'while|until|sleep' | sed s/until/while/ | sort -u |
      wc -l)" -lt 2 ] || examine_job "the running script $script" /root "$script"
  done | sort -u
}

# Prints a line for each job, and for each tool that the search lacks. The arguments are those of `trust_server`.
watchdogs() (
  for tool in awk xargs; do has "$tool" || echo "jobs_unknown the host has no $tool"; done
  trust_server "$1" "$2" "$3"
  cron_jobs
  monit_jobs
  timer_jobs
  looping_jobs
) 2>/dev/null </dev/null
