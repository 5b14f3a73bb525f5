# Lets the server start again. `$1` dataDir.
myid="$1/myid"
[ -e "$myid.before-restore" ] || exit 0
rename_durably "$myid.before-restore" "$myid"
