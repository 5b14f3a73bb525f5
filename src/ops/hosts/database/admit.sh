# Lets the server start again. `$1` dataDir.
myid="$1/myid"
[ -e "$myid.before-restore" ] || exit 0
rename_in "$1" myid.before-restore myid && make_durable "$1/"
