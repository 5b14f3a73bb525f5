# Describes the installation of Apache ZooKeeper that a start command would run, and runs none of it. `$1` is a systemd unit or empty,
# `$2` a command line, `$3` the id of its running JVM or empty, and `$4` the directory of zoo.cfg. Names of entries in jars follow.
# Prints the ZooKeeper jars near the command's paths (`jar`), those that its scripts lead to (`named`), and the entries that `lack`.
# Prints `no_server` in place of those entries if no jar that it finds has the server.
export LC_ALL=C
unit=$1 command=$2 pid=$3 config=$4
shift 4
# Other users can write to the directories that are left out.
absolute_paths() { tr -s " \t:=;()\"'\\000" '\n' | grep '^/.' | grep -vE '^/(dev|proc|sys|run|tmp|var/tmp)(/[^/]*)?$' | sort -u; }
jars_in() { for jar in "$1"/*.jar; do [ ! -f "$jar" ] || echo "$jar"; done; }
jars_near() { for jars in "$1" "$1/.." "$1/../lib" "$1/../libs"; do jars_in "$jars"; done; }
directory_of() { dirname "$(readlink -f "$1" || echo "$1")"; }

# The stand-in of a migration overrides the unit's own lines, which only its files show.
start_paths=$({
  [ -z "$unit" ] || systemctl show --property ExecStart --property Environment -- "$unit" 2>/dev/null
  [ -z "$unit" ] || systemctl cat -- "$unit" 2>/dev/null | sed -nE 's/^(ExecStart|Environment|EnvironmentFile)=[-@+!]*//p'
  printf '%s\n' "$command"
} | absolute_paths)
printf '%s\n' "$start_paths" | while read -r path; do
  [ -z "$path" ] || jars_near "$(directory_of "$path")"
done | sed -n 's|.*/\(zookeeper-[0-9][^/]*\)$|jar \1|p'

# Prints the jars and directories that the path $1 may put on the class path, and the paths in it if it is a script.
follow() {
  case $1 in
    *.jar)
      [ -f "$1" ] || return
      real=$(readlink -f "$1")
      # On Debian, only a link to the jar has the release in its name.
      for jar in "$real" "${real%.jar}"-[0-9]*.jar; do [ "$(readlink -f "$jar")" != "$real" ] || echo "class_path $jar"; done
      ;;
    */\*) jars_in "${1%/*}" | sed 's/^/class_path /' ;;
    *)
      if [ -d "$1" ]; then
        { echo "$1"; jars_near "$1/."; jars_in "$1/lib"; jars_in "$1/libs"; } | sed 's/^/class_path /'
        for name in java.env zookeeper-env.sh; do [ ! -f "$1/$name" ] || echo "path $1/$name"; done
      elif [ -f "$1" ] && ! timeout 2 head -c 4 "$1" | grep -qa ELF; then
        directory=$(directory_of "$1")
        for jars in "$directory/../share/zookeeper" "$directory"/../share/java/*; do
          [ ! -d "$jars" ] || jars_in "$jars"
        done | { jars_near "$directory"; cat; } | sed 's/^/class_path /'
        case $1 in */zkServer.sh) printf 'path %s\n' "$directory/zkEnv.sh" "$directory/../libexec/zkEnv.sh" "$directory/../conf" ;; esac
        timeout 2 head -c 100000 "$1" | grep -v '^[[:space:]]*#' | absolute_paths | head -n 100 | sed 's/^/path /'
      fi
      ;;
  esac
}
paths=$({ printf '%s\n' "$start_paths" "$config"; [ -z "$pid" ] || jvm_words "$pid" | base64 -d; } | absolute_paths)
found=$(for _ in 1 2 3 4; do
  step=$(printf '%s\n' "$paths" | while read -r path; do [ -z "$path" ] || follow "$path"; done)
  printf '%s\n' "$step" | sed -n 's/^class_path //p'
  paths=$(printf '%s\n' "$step" | sed -n 's/^path //p' | sort -u | head -n 100)
done 2>/dev/null | sort -u)
printf '%s\n' "$found" | sed -n 's|.*/\(zookeeper-[0-9][^/]*[.]jar\)$|named \1|p'
manifest_of() {
  unzip -p "$1" META-INF/MANIFEST.MF || busybox unzip -p "$1" META-INF/MANIFEST.MF ||
    python3 -I -c 'import sys, zipfile; print(zipfile.ZipFile(sys.argv[1]).read("META-INF/MANIFEST.MF").decode())' "$1"
} 2>/dev/null
# Only the manifest of Debian's jar names its libraries, on lines that are continued after a blank. Without it, any jar may be one.
case $found in
  */usr/share/java/zookeeper.jar*)
    if manifest=$(manifest_of /usr/share/java/zookeeper.jar); then
      libraries=$(printf '%s\n' "$manifest" | tr -d '\r' | awk '{ printf "%s", /^ / ? substr($0, 2) : " " $0 }' | absolute_paths)
    else
      libraries=$(jars_in /usr/share/java)
    fi
    found=$(printf '%s\n' "$found" "$libraries")
    ;;
esac

# A jar has the names of its entries in plain text. One that cannot be read may hold any entry.
has_entry() {
  printf '%s\n' "$found" | while read -r place; do
    if [ -d "$place" ]; then
      [ ! -e "$place/$1" ] || exit 3
    elif [ -f "$place" ]; then
      # Without -z, BusyBox reads each line only up to its first NUL byte.
      grep -qszF -e "$1" "$place"
      [ $? = 1 ] || exit 3
    fi
  done
  [ $? = 3 ]
}
if has_entry org/apache/zookeeper/server/quorum/QuorumPeerMain.class; then
  for entry; do has_entry "$entry" || echo "lack $entry"; done
else
  echo no_server
fi
exit 0
