#!/usr/bin/env bash
# Drop-in for Apache ZooKeeper's bin/zkEnv.sh, which the other scripts source. It takes `--config DIR` from the
# arguments, reads zookeeper-env.sh and java.env, and sets ZOOCFGDIR and ZOOCFG. Installed by zkctl.
# shellcheck disable=SC1090,SC1091,SC2034 # The sourced files are the user's, and the callers use the variables.

# Where `sh` is an older bash, `sh zkServer.sh` would not know `<(...)`.
set +o posix
ZKCTL="$(CDPATH='' cd -P "$(dirname "${BASH_SOURCE[0]}")" && pwd)/zkctl"
# Where the calling script was found. A deployed node's `bin` is a link, so `bin/..` is not always its directory.
ZOOBINDIR="${ZOOBINDIR:-$(CDPATH='' cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)}"
ZOOKEEPER_PREFIX="$ZOOBINDIR/.."
if [ -L "$ZOOBINDIR" ]; then
  ZOOKEEPER_PREFIX="${ZOOBINDIR%/*}"
fi
if [ ! -e "$ZOOKEEPER_PREFIX/conf" ] && [ ! -e "$ZOOKEEPER_PREFIX/etc/zookeeper" ]; then
  # Called through a link from elsewhere, or in a node's releases/RELEASE.
  ZOOKEEPER_PREFIX="${ZKCTL%/*/zkctl}"
  ZOOKEEPER_PREFIX="${ZOOKEEPER_PREFIX%/releases}"
fi

if [ $# -gt 1 ] && [ "$1" = --config ]; then
  ZOOCFGDIR="$2"
  shift 2
  # An inherited path must not lead out of the directory that was named.
  [[ ${ZOOCFG-} != /* ]] || ZOOCFG="${ZOOCFG##*/}"
fi
if [ -z "${ZOOCFGDIR-}" ]; then
  ZOOCFGDIR="$ZOOKEEPER_PREFIX/conf"
  for zk_dir in "$ZOOCFGDIR" "$ZOOKEEPER_PREFIX/etc/zookeeper" /etc/zookeeper; do
    if [ -e "$zk_dir" ]; then
      ZOOCFGDIR="$zk_dir"
      break
    fi
  done
fi

# zkctl decodes a file that has a BOM, UTF-16 or CRLF. Any other is sourced under its own name, which it may rely on.
if [ -f "$ZOOCFGDIR/zookeeper-env.sh" ]; then
  zk_text="$("$ZKCTL" host shell-text -- "$ZOOCFGDIR/zookeeper-env.sh")" || exit 1
  if [ -z "$zk_text" ]; then . "$ZOOCFGDIR/zookeeper-env.sh"; else . <(printf '%s\n' "$zk_text"); fi
fi
case "${ZOOCFG-}" in
  /*) ;;
  *) ZOOCFG="$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}" ;;
esac
if [ -f "$ZOOCFGDIR/java.env" ]; then
  zk_text="$("$ZKCTL" host shell-text -- "$ZOOCFGDIR/java.env")" || exit 1
  if [ -z "$zk_text" ]; then . "$ZOOCFGDIR/java.env"; else . <(printf '%s\n' "$zk_text"); fi
fi

# Prints what a JVM with the flags $1 would be given, in the order in which it reads them: the last value counts.
zk_jvm_flags() {
  printf '%s ' "${JAVA_TOOL_OPTIONS-}" "${JDK_JAVA_OPTIONS-}" "$1" "${JVMFLAGS-}" "${_JAVA_OPTIONS-}"
}
