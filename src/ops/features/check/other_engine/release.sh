# Prints the names of the ZooKeeper jars near the paths in a start command. `$1` is a systemd unit or empty, and `$2` a command line.
{
  [ -z "$1" ] || systemctl show --property ExecStart --property Environment -- "$1" 2>/dev/null || true
  printf '%s\n' "$2"
} | tr " :=\"'" '\n' | while read -r path; do
  case $path in /*) ;; *) continue ;; esac
  directory=$(dirname "$(readlink -f "$path" || echo "$path")")
  for jars in "$directory" "$directory/.." "$directory/../lib" "$directory/../libs"; do
    for jar in "$jars"/zookeeper-[0-9]*.jar; do
      [ ! -e "$jar" ] || echo "jar ${jar##*/}"
    done
  done
done
