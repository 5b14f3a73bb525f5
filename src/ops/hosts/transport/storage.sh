# Functions that print what a node's data and log directories hold, for agent/storage_facts.rs. Every survey calls them, so they
# start no process for a node that runs on its own directories.

# The first value of the key $1 in the JSON file $2, as zkctl writes it.
json_value() { sed -n "s/^  \"$1\": \"\(.*\)\",*\$/\1/p" "$2" 2>/dev/null; }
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
# A server of Apache ZooKeeper, which takes no lock, that has a file in directory $1 open.
apache_in() {
  for holder in $(processes_with '^org[.]apache[.]zookeeper[.]server[.].*Main$'); do
    for log in "$1"/log.*; do newest=$log; done
    has_open "$holder" "$newest" && echo "$holder" && return
  done
}
print_user() {
  config=$(tr '\0' '\n' <"/proc/$1/cmdline" | grep -E '[.](cfg|properties)$' | tail -n 1)
  echo "$subject user $1 $config"
  cluster=$(json_value name "${config%/*}/zkctl-cluster.json")
  [ -z "$cluster" ] || echo "$subject user_cluster $cluster"
}
# Prints the mark in $1/version-2, for the node whose directory is $2.
print_owner() {
  while read -r key value; do
    echo "$subject owner $key $value"
    if [ "$key" != node-dir ] || [ "$value" -ef "$2" ]; then continue; fi
    for kind in data txlog; do
      named=$(json_value "$kind" "$value/conf/zkctl-node.json")
      [ -z "$named" ] || ! [ "$named/version-2" -ef "$1/version-2" ] || echo "$subject used_by_owner"
    done
  done <"$1/version-2/zkctl-owner"
}
# Prints the facts of $1/version-2, for the node whose directory is $2 and whose server is process $3.
print_directory() {
  database=$1/version-2 place=$1/version-2 snapshot='' txns='' user=''
  while [ -n "$place" ] && ! [ -e "$place" ]; do place=${place%/*}; done
  if ! [ -x "${place:-/}" ] || { [ -d "$database" ] && ! [ -r "$database" ]; }; then
    echo "$subject unreadable"
    return
  fi
  echo "$subject known"
  for file in "$database"/*; do
    [ -e "$file" ] || return 0
    case ${file##*/} in
      snapshot.0 | snapshot.0.*) snapshot=yes ;;
      snapshot.*) snapshot=yes txns=yes ;;
      log.*) txns=yes ;;
      zkctl.untrusted) echo "$subject untrusted" ;;
      zkctl.awaiting-log) echo "$subject awaits_log" ;;
      zkctl.database) read -r _ number _ <"$file" && echo "$subject database $number" ;;
      zkctl-owner) print_owner "$1" "$2" ;;
      currentEpoch)
        # The file has no line break, so `read` fails.
        epoch=0
        read -r epoch <"$file"
        echo "$subject epoch $epoch"
        ;;
    esac
  done
  echo "$subject files"
  [ -z "$snapshot" ] || echo "$subject snapshot"
  [ -z "$txns" ] || echo "$subject txns"
  if [ -e "$database/zkctl.lock" ]; then
    has_open "$3" "$database/zkctl.lock" || user=$(lock_holder "$database/zkctl.lock")
  elif [ -n "$txns" ] && ! [ -e "$database/zkctl-owner" ]; then
    user=$(apache_in "$database")
  fi
  [ -z "$user" ] || print_user "$user"
}
# Takes nine values for each node, as survey.sh does.
print_storage() {
  while [ $# -gt 0 ]; do
    server=none
    if [ -f "$2/run/server.json" ]; then
      while read -r key value; do
        [ "$key" != '"pid":' ] || { server=${value%,} && break; }
      done <"$2/run/server.json"
    fi
    subject="storage $1 data"
    print_directory "$3" "$2" "$server"
    left=$2/conf/zkctl-cluster.json.retired
    ! [ -f "$left" ] || echo "$subject left_cluster $(json_value id "$left")"
    if [ -r "$2/run/joined" ]; then
      while read -r pid joined; do
        [ "$pid" != "$server" ] || echo "$subject joined $joined"
      done <"$2/run/joined"
    fi
    subject="storage $1 txlog"
    print_directory "$4" "$2" "$server"
    shift 9
  done
}
