# Keeps the server from starting. `$1` dataDir, `$2` what is written into myid. The old myid may be a link.
myid="$1/myid"
[ -e "$myid" ] || [ -e "$myid.before-restore" ] || exit 0
enter "$1" || exit
if ! [ -e myid.before-restore ]; then
  rm -f myid.before-restore
  ln -n myid myid.before-restore || cp -pP myid myid.before-restore || exit 73
fi
# The old myid must be on the disk before it is replaced.
sync
echo "$2" | replace_file "$myid" $((${#2} + 1)) 644
