#!/usr/bin/env bash
# Drop-in for the original's bin/zkCli.sh: same options, commands and output, so that scripts written for it go
# on working. Without -server it asks this node's server. Installed by zkctl.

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

ZKCTL_JVM_FLAGS="$(zk_jvm_flags "$CLIENT_JVMFLAGS")" exec "$ZKCTL" host cli --config="$ZOOCFG" -- "$@"
