# Pairs of a kind and a name: what starts a server (`program` or `unit`), and what it opens (`file` or `directory`). Prints why it
# could not start, after the kind, or nothing. Fails if systemd does not answer.
problem() {
  case $1 in
    directory) if ! [ -d "$2" ] && { [ -e "$2" ] || [ -L "$2" ]; }; then echo "$2 is in the way: it is no directory"; fi ;;
    file | program)
      if ! [ -f "$2" ]; then
        echo "there is no file $2"
      elif [ "$1" = program ] && ! [ -x "$2" ]; then
        echo "$2 is not executable"
      fi
      ;;
    unit)
      state=$(systemctl show -p LoadState -p Transient -- "$2") || return
      case $state in
        *LoadState=not-found*) echo "systemd has no unit file for $2" ;;
        *LoadState=masked*) echo "$2 is masked" ;;
        *LoadState=error* | *LoadState=bad-setting*) echo "systemd cannot load $2" ;;
        *Transient=yes*) echo "$2 is a transient unit, which systemd forgets when it stops" ;;
      esac
      ;;
  esac
}
while [ $# -gt 0 ]; do
  why=$(problem "$1" "$2") || exit
  [ -z "$why" ] || { echo "$1 $why" && exit; }
  shift 2
done
