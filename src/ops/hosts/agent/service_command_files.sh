# shellcheck shell=sh
# For the test in service_command.rs: makes protected and unprotected programs in the directory `$1`.
set -e
cd "$1"
chmod 755 .
mkdir -m 755 closed sourcing
mkdir -m 777 open
for file in closed/run open/run open/timeout sourcing/zkServer.sh; do install -m 755 /dev/null "$file"; done
install -m 666 /dev/null sourcing/zkEnv.sh
