# Functions that print the other directories in which a node's server may run, for siblings.rs. Every survey calls them, so they
# read files with few processes.

# Sets $value to what follows $1 on the first line of file $2 that begins with it, apart from spaces.
read_value() {
  value=
  while read -r line; do
    case $line in "$1"*) value=${line#"$1"} && return ;; esac
  done <"$2"
  return 1
}
# Prints the node directory $3 for the node $1, unless it was asked for. `$2` is `unit` if a unit has led to it.
print_sibling() {
  case $asked_dirs in *"<$3>"*) return ;; esac
  is_record "$3/conf/zkctl-cluster.json" && read_value '"id": "' "$3/conf/zkctl-cluster.json" || return 0
  cluster_id=${value%%\"*}
  is_record "$3/conf/zkctl-node.json" && read_value '"name": "' "$3/conf/zkctl-node.json" || return 0
  node_name=${value%%\"*} value=
  ! is_record "$3/run/server.json" || read_value '"pid": ' "$3/run/server.json"
  value=${value%,}
  case $cluster_id$node_name$value in *" "*) return ;; esac
  echo "sibling $1 $2 $cluster_id $node_name ${value:--} $3"
}
# Like print_sibling for the directory $2, if it has the cluster id $own_id. `$3` is the process that has named the directory, if any.
# Any user's process can name one, and finding out whether that user is trusted takes long. So a glance at the file comes first, which
# neither a pipe nor a huge file can hold up.
print_if_same_cluster() {
  case $asked_dirs in *"<$2>"*) return ;; esac
  set -- "$1" "$2" "$3" "$2/conf/zkctl-cluster.json"
  [ -f "$4" ] || return 0
  if [ -O "$4" ] && ! [ -L "$4" ] && { [ -z "$3" ] || [ -O "/proc/$3/task" ]; }; then
    read_value '"id": "' "$4"
  else
    value=$(timeout 1 head -c 100 "$4")
  fi
  case $value in *"$own_id"*) ;; *) return 0 ;; esac
  [ -z "$3" ] || is_trusted_process "$3" || return 0
  print_sibling "$1" - "$2"
}
# Looks at the host's index and its processes for the node $1 with the directory $2. A node that is not there is searched for anyway.
print_of_same_cluster() {
  is_record "$2/conf/zkctl-cluster.json" && read_value '"id": "' "$2/conf/zkctl-cluster.json" || return 0
  own_id=${value%%\"*}
  for file in /var/lib/zkctl/nodes/* "$HOME"/.local/state/zkctl/nodes/*; do
    is_record "$file" && read_value '' "$file" && print_if_same_cluster "$1" "$value" ''
  done
  printf '%s\n' "$state_files" | while IFS=: read -r process file; do
    process=${process#/proc/}
    case $file in /*) print_if_same_cluster "$1" "${file%/run/server.json}" "${process%/cmdline}" ;; esac
  done
}
note_asked_dirs() {
  asked_dirs=
  while [ $# -gt 0 ]; do asked_dirs="$asked_dirs<$2>" && shift 10; done
}
# Takes ten values for each node, as script_facts.sh does.
print_siblings() {
  note_asked_dirs "$@"
  # A line break in an argument must not begin a line that names another process.
  state_files=$(grep -HazE '/run/server[.]json$' /proc/[0-9]*/cmdline | tr '\n\0' '?\n')
  while [ $# -gt 0 ]; do
    trust_server "$5" "${10}" "$2"
    # zkctl names its units `zkctl-CLUSTER-NODE.service`.
    prefix=${6%"$1".service}
    case $prefix in zkctl-*-) ;; *) prefix=none ;; esac
    for file in "/etc/systemd/system/$prefix"*.service "$HOME/.config/systemd/user/$prefix"*.service; do
      if ! [ -f "$file" ] || ! read_value WorkingDirectory= "$file"; then continue; fi
      case $value in *%*) value=$(echo "$value" | sed 's/%%/%/g') ;; esac
      print_sibling "$1" unit "$value"
    done
    print_of_same_cluster "$1" "$2"
    shift 10
  done
}
