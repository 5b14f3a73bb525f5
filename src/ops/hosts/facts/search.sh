# Prints the nodes that are deployed on this host, and which of some names lead to it. `$1` is `yes` to search the whole host, `$2`
# the names, `$3` the inventory's service users; then directories in which nodes may be. The nodes of other users are left out.
whole_host=$1 names=$2
trust_server "$3" 'zkctl-*' ''
shift 3

{
  for dir in "$@"; do echo "$dir"; done
  if [ "$whole_host" = yes ]; then
    for pid in $(processes_with '/run/server[.]json$'); do
      tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's|/run/server[.]json$||p'
    done
    sed -n 's/%%/%/g; s/^WorkingDirectory=//p' /etc/systemd/system/zkctl-*.service "$HOME"/.config/systemd/user/zkctl-*.service
    for entry in /var/lib/zkctl/nodes/* "$HOME"/.local/state/zkctl/nodes/*; do ! is_record "$entry" || cat "$entry"; done
    for dir in "$@"; do printf '%s\n' "${dir%/*}"/*; done
    printf '%s\n' /data/server/*
  fi
} 2>/dev/null | sort -u | while IFS= read -r dir; do
  is_record "$dir/conf/zkctl-node.json" || continue
  is_record "$dir/conf/zkctl-cluster.json" || continue
  # The owner of the directory could exchange the files after they were examined.
  ! has_untrusted_owner "$dir/conf" || continue
  echo "node $dir"
  print_file node_file "$dir/conf/zkctl-node.json"
  print_file cluster_file "$dir/conf/zkctl-cluster.json"
  [ ! -f "$dir/conf/zoo.cfg" ] || sed -n 's/^zkctl[.]joined[.]\([0-9]*\)=/joined \1 /p' "$dir/conf/zoo.cfg" 2>/dev/null
done

[ -z "$names" ] || print_addresses 2>/dev/null
for name in $names; do
  if has getent; then
    echo "name $name $(timeout 2 getent ahosts "$name" | awk '$2 == "STREAM" { printf "%s ", $1 }')" &
  fi
done
wait
