# Prints what tells this boot of the host from all others, and whether systemd is booting the host or is about to shut it down.
echo "id $(cat /proc/sys/kernel/random/boot_id 2>/dev/null)"
echo "network $(readlink /proc/self/ns/net 2>/dev/null)"
[ -d /run/systemd/system ] || exit 0

# While an inhibitor lock delays a shutdown, only logind knows of that shutdown.
is_shutdown_delayed() {
  delayed=$(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager PreparingForShutdown)
  [ "$delayed" = 'b true' ]
} 2>/dev/null

# A shutdown is first scheduled, then delayed, and then carried out. In that order, it cannot slip between two questions.
if [ -e /run/systemd/shutdown/scheduled ] || is_shutdown_delayed; then
  echo "phase shutdown"
  exit 0
fi
case $(systemctl is-system-running) in
  stopping) echo "phase shutdown" ;;
  initializing | starting) echo "phase booting" ;;
  running | degraded | maintenance) ;;
  *) echo "systemd does not report its state" >&2 && exit 1 ;;
esac
