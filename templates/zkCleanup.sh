#!/usr/bin/env bash
# Drop-in for the original's bin/zkCleanup.sh: deletes old snapshots and the logs that only those need, so
# that cron lines written for it go on working. Installed by zkctl.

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

usage() {
  [ $# -eq 0 ] || echo "$1" >&2
  echo "Usage:"
  echo "PurgeTxnLog dataLogDir [snapDir] -n count"
  printf '\tdataLogDir -- path to the txn log directory\n'
  printf '\tsnapDir -- path to the snapshot directory\n'
  printf '\tcount -- the number of old snaps/logs you want to keep, value should be greater than or equal to 3\n'
  exit 1
}

count=
dirs=()
while [ $# -gt 0 ]; do
  case "$1" in
    -n)
      count="${2-}"
      shift
      ;;
    -*) usage ;;
    *) dirs+=("$1") ;;
  esac
  shift
done
[ -n "$count" ] && [ ${#dirs[@]} -le 2 ] || usage
for dir in "${dirs[@]}"; do
  [[ "$dir" = /* ]] || dir="$PWD/$dir"
  [ -e "$dir" ] || usage "Path '$dir' does not exist. "
done
[[ "$count" =~ ^[+-]?[0-9]{1,10}$ ]] && [ "$count" -le 2147483647 ] || usage "'$count' can not be parsed to integer."
[ "$count" -ge 3 ] || usage "count should be greater than or equal to 3"
if [ ${#dirs[@]} -eq 0 ]; then
  "$ZKCTL" purge --config="$ZOOCFG" -n "$count" || exit 1
else
  "$ZKCTL" purge -n "$count" -- "${dirs[@]}" || exit 1
fi
