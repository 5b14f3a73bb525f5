#!/usr/bin/env bash
# Drop-in for the original's bin/zkServer.sh: same verbs, same words, same exit codes,
# so that scripts written for it go on working. Installed by zkctl.

# Links are followed, so that it may be called from anywhere.
ZOOBIN="${BASH_SOURCE-$0}"
while [ -L "$ZOOBIN" ]; do
  link="$(readlink "$ZOOBIN")"
  case "$link" in
    /*) ZOOBIN="$link" ;;
    *) ZOOBIN="$(dirname "$ZOOBIN")/$link" ;;
  esac
done
ZOOBINDIR="$(CDPATH='' cd "$(dirname "${BASH_SOURCE-$0}")" && pwd)"
. "$(dirname "$ZOOBIN")/zkEnv.sh"

if [ -n "$2" ]; then
  case "$2" in
    */*) ZOOCFG="$2" ;;
    *) ZOOCFG="$ZOOCFGDIR/$2" ;;
  esac
fi

banner() {
  if [ -z "$JMXDISABLE" ] || [ "$JMXDISABLE" = 'false' ]; then
    # There is no JVM; the lines stay because scripts look for them.
    echo "ZooKeeper JMX enabled by default"
    if [ -n "$JMXPORT" ]; then
      echo "ZooKeeper remote JMX Port set to $JMXPORT"
      echo "ZooKeeper remote JMX authenticate set to ${JMXAUTH:-false}"
      echo "ZooKeeper remote JMX ssl set to ${JMXSSL:-false}"
      echo "ZooKeeper remote JMX log4j set to ${JMXLOG4J:-true}"
      [ -z "$JMXHOSTNAME" ] || echo "ZooKeeper remote JMX Hostname set to $JMXHOSTNAME"
      echo "zkctl: there is no JMX, so JMXPORT is not opened; the metrics are in mntr and at metricsProvider.httpPort"
    fi
  else
    echo "JMX disabled by user request"
  fi
  echo "Using config: $ZOOCFG"
} >&2

# Runs the command $1 with the JVM flags $2. They go through the environment, since they may hold passwords.
host() {
  ZKCTL_JVM_FLAGS="$2" $run "$ZKCTL" host drop-in "$1" --config="$ZOOCFG" --home="$ZOOKEEPER_PREFIX" \
    --out-file="zookeeper-$USER-server-$HOSTNAME.out" ${ZOO_LOG_DIR:+--log-dir="$ZOO_LOG_DIR"} \
    ${ZOO_LOG_FILE:+--log-file="$ZOO_LOG_FILE"} ${ZOOPIDFILE:+--pid-file="$ZOOPIDFILE"}
}

banner
run=
autocreate=
if [ -n "$ZOO_DATADIR_AUTOCREATE_DISABLE" ]; then
  host require-directories || exit 1
  autocreate=-Dzookeeper.datadir.autocreate=false
fi
server_flags="$(zk_jvm_flags "$autocreate $SERVER_JVMFLAGS")"

case "$1" in
  start | print-cmd) host "$1" "$server_flags" || exit 1 ;;
  stop | version) host "$1" ;;
  status) host status "$(zk_jvm_flags "$SERVER_JVMFLAGS $CLIENT_JVMFLAGS")" || exit 1 ;;
  restart)
    banner
    host stop || exit 1
    banner
    host start "$server_flags" || exit 1
    ;;
  start-foreground)
    [ -n "$ZOO_NOEXEC" ] || run='exec'
    host start-foreground "$server_flags"
    ;;
  *)
    echo "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd}" >&2
    ;;
esac
