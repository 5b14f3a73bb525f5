# Functions that print what a node's data and log directories hold, for storage_facts.rs. Every survey calls them, so they
# start few processes for a node that runs on its own directories.

# The first value of the key $1 in the JSON file $2, as zkctl writes it. An untrusted user's file has none.
json_value() { is_record "$2" && sed -n "s/^  \"$1\": \"\(.*\)\",*\$/\1/p" "$2" 2>/dev/null; }
# The id of the last recovery in the cluster file $1. It is the only one without a comma.
last_recovery() { sed -n '/^  "recoveries"/,/]/s/^    "\(.*\)"$/\1/p' "$1" 2>/dev/null; }
# Whether process $1 has the file $2 open.
has_open() {
  for descriptor in /proc/"$1"/fd/*; do
    [ "$descriptor" -ef "$2" ] && return
  done
  return 1
}
# The process that has locked the file $1. Files on other disks may have the same inode number.
lock_holder() {
  [ -r /proc/locks ] && inode=$(stat -L -c %i "$1" 2>/dev/null) || return
  holders=$(awk -v end=":$inode\$" '$2 == "FLOCK" && $6 ~ end { print $5 }' /proc/locks)
  for holder in $holders; do
    if has_open "$holder" "$1" || { ! [ -r "/proc/$holder/fd" ] && grep -qa zkctl "/proc/$holder/comm" 2>/dev/null; }; then
      echo "$holder"
      return
    fi
  done
}
apache_main='^org[.]apache[.]zookeeper[.]server[.].*Main$'
# A path by which this process reaches what process $1 calls $2. A process in a container has other files under the same paths.
path_for() {
  case $2 in
    /*) if [ -d "/proc/$1/root/" ]; then echo "/proc/$1/root$2"; else echo "$2"; fi ;;
    *) echo "/proc/$1/cwd/$2" ;;
  esac
}
# Whether process $1 is trusted, or may be able to write to directory $2. Any user can start a process that merely names a directory.
may_use() {
  is_trusted_process "$1" && return
  case $(stat -L -c '%u %A' "$2") in "$process_uid "* | *" "?????w???? | *" "????????w?) ;; *) return 1 ;; esac
}
# Prints a process and a path for each version-2 of the running Apache servers, except for process $1. Those with the zoo.cfg $2 get
# the word `own` in place of a path.
# These servers take no lock and may have no file open, and their zoo.cfg may have changed since they started.
other_apache_databases() {
  for holder in $apache_servers; do
    [ "$holder" != "$1" ] || continue
    config=$(path_for "$holder" "$(tr '\0' '\n' <"/proc/$holder/cmdline" | grep -A1 "$apache_main" | tail -n 1)")
    ! [ "$config" -ef "$2" ] || { echo "$holder own" && continue; }
    {
      ! [ -f "$config" ] || sed -nE 's/^[[:space:]]*data(Log)?Dir[[:space:]=:]+(.*[^[:space:]])[[:space:]]*$/\2/p' "$config"
      # shellcheck disable=SC2012 # BusyBox has no `find -lname`
      ls -l "/proc/$holder/fd" | sed -n 's|.* -> \(.*\)/version-2/log[.][0-9a-f]*$|\1|p'
    } | while read -r dir; do echo "$holder $(path_for "$holder" "$dir/version-2")"; done
  done
}
# The first of those servers that uses directory $1.
apache_in() {
  printf '%s\n' "$of_apache" | while read -r holder dir; do
    [ "$dir" != own ] && [ "$dir" -ef "$1" ] && may_use "$holder" "$1" && echo "$holder" && break
  done
}
print_user() {
  config=$(tr '\0' '\n' <"/proc/$1/cmdline" | grep -E '[.](cfg|properties)$' | tail -n 1)
  echo "$subject user $1 $config"
  cluster=$(json_value name "${config%/*}/zkctl-cluster.json")
  [ -z "$cluster" ] || echo "$subject user_cluster $cluster"
}
# Whether the node whose directory is $2 is deployed with $1/version-2.
is_named_by() {
  for kind in data txlog; do
    named=$(json_value "$kind" "$2/conf/zkctl-node.json")
    [ -n "$named" ] && [ "$named/version-2" -ef "$1/version-2" ] && return
  done
  return 1
}
# Prints the mark in $1/version-2, for the node whose directory is $2.
print_owner() {
  [ -e "$2/conf/zkctl-node.json" ] || ! has_untrusted_owner "$1/version-2/zkctl-owner" || echo "$subject marked_by $(name_of "${untrusted_user:?}")"
  while read -r key value; do
    echo "$subject owner $key $value"
    if [ "$key" = node-dir ] && ! [ "$value" -ef "$2" ] && is_named_by "$1" "$value"; then echo "$subject used_by_owner"; fi
  done <"$1/version-2/zkctl-owner"
}
# The same for an unmarked directory of a node that an earlier release has deployed. No host has a list of its nodes, so this looks
# at the units, at the default base, and beside the base of node $2.
print_unmarked_owner() {
  {
    sed -n 's/^WorkingDirectory=//p' /etc/systemd/system/*.service "$HOME"/.config/systemd/user/*.service
    for other in /data/server/* "${2%/*/*}"/* "${2%/*/*}"/*/*; do echo "$other"; done
  } | while read -r other; do
    cluster_file=$other/conf/zkctl-cluster.json
    if is_record "$cluster_file" && ! [ "$other" -ef "$2" ] && is_named_by "$1" "$other"; then
      echo "$subject owner cluster $(json_value name "$cluster_file")"
      echo "$subject owner cluster-id $(json_value id "$cluster_file")"
      echo "$subject owner node $(json_value name "$other/conf/zkctl-node.json")"
      echo "$subject owner node-dir $other"
      echo "$subject used_by_owner"
      break
    fi
  done
}
# Prints the facts of $1/version-2, for the node whose directory is $2 and whose server is process $3.
print_directory() {
  database=$1/version-2 place=$1/version-2 files='' snapshot='' txns='' user=''
  while [ -n "$place" ] && ! [ -e "$place" ]; do place=${place%/*}; done
  if [ -d "$place" ] && ! [ -x "$place" ]; then
    echo "$subject unreadable $place"
    return
  fi
  for file in "$database" "$database/zkctl-owner"; do
    if [ -e "$file" ] && ! [ -r "$file" ]; then
      echo "$subject unreadable $file"
      return
    fi
  done
  echo "$subject known"
  for file in "$database"/*; do
    [ -e "$file" ] || continue
    files=yes
    ! [ -p "$file" ] || continue
    case ${file##*/} in
      snapshot.0 | snapshot.0.*) snapshot=yes ;;
      snapshot.*) snapshot=yes txns=yes ;;
      log.*) txns=yes ;;
      zkctl.replaced.*) echo "$subject replaced" ;;
      zkctl.untrusted) echo "$subject untrusted $(head -c 100 "$file" 2>/dev/null | encode)" ;;
      zkctl.awaiting-log) echo "$subject awaits_log" ;;
      zkctl.database) read -r _ number _ <"$file" && echo "$subject database $number" ;;
      zkctl.members)
        ! [ -r "$file" ] || while read -r line || [ -n "$line" ]; do
          case $line in version=*) echo "$subject members_version ${line#version=}" ;; esac
        done <"$file"
        ;;
      zkctl-owner) print_owner "$1" "$2" ;;
      currentEpoch)
        # The file has no line break, so `read` fails.
        epoch=0
        read -r epoch <"$file"
        echo "$subject epoch $epoch"
        ;;
    esac
  done
  [ -z "$files" ] || echo "$subject files"
  [ -z "$snapshot" ] || echo "$subject snapshot"
  [ -z "$txns" ] || echo "$subject txns"
  if [ -n "$files" ] && ! [ -e "$database/zkctl-owner" ] && ! [ -e "$2/conf/zkctl-node.json" ]; then print_unmarked_owner "$1" "$2"; fi
  if [ -e "$database/zkctl.lock" ]; then
    has_open "$3" "$database/zkctl.lock" || user=$(lock_holder "$database/zkctl.lock")
    [ -z "$user" ] || may_use "$user" "$database" || user=''
  fi
  if [ -z "$user" ] && [ -n "$of_apache" ]; then user=$(apache_in "$database"); fi
  [ -z "$user" ] || print_user "$user"
}
# Prints the owner and the path of a record that belongs to an untrusted user, or the owner and the id of an untrusted user's process that runs
# the node's server. Nothing at the node's paths is evidence then. Takes the node's values.
print_untrusted_user() {
  conf=$2/conf
  # The zoo.cfg of a deployed node may have been edited by any user. That of an imported server is no record of zkctl's.
  if [ -n "$7" ] || [ -e "$conf/zkctl-node.json" ]; then own_zoo_cfg=''; else own_zoo_cfg=$conf/zoo.cfg; fi
  for file in "$conf/zkctl-node.json" "$conf/zkctl-cluster.json" "$own_zoo_cfg"; do
    ! has_untrusted_owner "$file" || { echo "untrusted_user $1 $(name_of "$untrusted_user") file $file" && return; }
  done
  if [ -d "/proc/$server" ] && has_untrusted_owner "$2/run/server.json" && grep -qa '/run/server[.]json' "/proc/$server/cmdline"; then
    echo "untrusted_user $1 $(name_of "$untrusted_user") process $server"
  fi
  [ -z "$of_apache" ] || printf '%s\n' "$of_apache" | while read -r holder dir; do
    if [ "$dir" = own ] && ! is_trusted_process "$holder" && [ -n "$process_uid" ] && may_use "$holder" "$3/version-2"; then
      echo "untrusted_user $1 $(name_of "$process_uid") process $holder"
    fi
  done
}
# Prints the words $1 and whether the file $2 may be read, unless that file is known to be absent.
print_presence() {
  if [ -r "$2" ]; then
    echo "node_has $1 present"
  elif [ -e "$2" ] || { [ -d "${2%/*}" ] && ! [ -x "${2%/*}" ]; }; then
    echo "node_has $1 denied"
  fi
}
# Takes ten values for each node, as script_facts.sh does.
print_storage() {
  apache_servers=$(processes_with "$apache_main") of_apache=''
  while [ $# -gt 0 ]; do
    trust_server "$5" "${10}" "$2"
    server=none
    if [ -f "$2/run/server.json" ]; then
      while read -r key value; do
        [ "$key" != '"pid":' ] || { server=${value%,} && break; }
      done <"$2/run/server.json"
    fi
    [ -z "$apache_servers" ] || of_apache=$(other_apache_databases "$server" "${7:-$2/conf/zoo.cfg}")
    print_untrusted_user "$@"
    print_presence "$1 cluster" "$2/conf/zkctl-cluster.json"
    print_presence "$1 node" "$2/conf/zkctl-node.json"
    print_presence "$1 zoo_cfg" "${7:-$2/conf/zoo.cfg}"
    print_presence "$1 my_id" "$3/myid"
    subject="storage $1 data"
    [ ! -d "$2/run" ] || [ -O "$2/run" ] || echo "$subject has_account"
    is_record "$2/conf/zkctl-marked" && read -r marked <"$2/conf/zkctl-marked" && echo "$subject marked_as $marked"
    if is_record "$2/conf/zkctl-moved"; then
      while IFS= read -r line; do echo "$subject moved $line"; done <"$2/conf/zkctl-moved"
    fi
    print_directory "$3" "$2" "$server"
    left=$2/conf/zkctl-cluster.json.retired
    if is_record "$left"; then
      echo "$subject left_cluster $(json_value id "$left")"
      echo "$subject left_after $(last_recovery "$left")"
    fi
    if is_record "$2/run/joined"; then
      while read -r pid joined; do
        [ "$pid" != "$server" ] || echo "$subject joined $joined"
      done <"$2/run/joined"
    fi
    subject="storage $1 txlog"
    print_directory "$4" "$2" "$server"
    shift 10
  done
}
