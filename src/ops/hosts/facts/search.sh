# Prints the nodes that are deployed on this host, and which of some names lead to it. `$1` is `yes` to search the whole host, `$2`
# the names; then directories in which nodes may be.
whole_host=$1 names=$2
shift 2

{
  for dir in "$@"; do echo "$dir"; done
  if [ "$whole_host" = yes ]; then
    for pid in $(processes_with '/run/server[.]json$'); do
      tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's|/run/server[.]json$||p'
    done
    sed -n 's/%%/%/g; s/^WorkingDirectory=//p' /etc/systemd/system/zkctl-*.service "$HOME"/.config/systemd/user/zkctl-*.service
    cat /var/lib/zkctl/nodes/* "$HOME"/.local/state/zkctl/nodes/*
    for dir in "$@"; do printf '%s\n' "${dir%/*}"/*; done
    printf '%s\n' /data/server/*
  fi
} 2>/dev/null | sort -u | while IFS= read -r dir; do
  [ -r "$dir/conf/zkctl-node.json" ] || continue
  echo "node $dir"
  print_file node_file "$dir/conf/zkctl-node.json"
  print_file cluster_file "$dir/conf/zkctl-cluster.json"
  sed -n 's/^zkctl[.]joined[.]\([0-9]*\)=/joined \1 /p' "$dir/conf/zoo.cfg" 2>/dev/null
done

[ -z "$names" ] || print_addresses 2>/dev/null
for name in $names; do
  if has getent; then
    echo "name $name $(timeout 2 getent ahosts "$name" | awk '$2 == "STREAM" { printf "%s ", $1 }')" &
  fi
done
wait
