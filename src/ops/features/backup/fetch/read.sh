# Prints file `$1`, compressed if `$2` is `gzip` and the host has that. The marker line skips the output of login scripts; `nice`
# leaves the CPU to the server.
#
# `$3` is the length of a txn log, and 0 for another file. Most of the zeros at the end of a log are left out: they can be
# hundreds of megabytes, which every later step would handle again.
length=1048576
# A file that cannot be read does not pass for zeros.
while [ "$length" -lt "$3" ] &&
  [ "$({ tail -c "+$((length + 1))" <"$1" || echo failed; } 2>/dev/null | LC_ALL=C tr -d '\000' | head -c 1 | wc -c)" -gt 0 ]; do
  length=$((length * 2))
done
content() {
  if [ "$length" -lt "$3" ]; then head -c "$length"; else cat; fi <"$1"
}
if [ "$2" != gzip ] || ! has gzip; then
  echo "zkctl-file plain"
  content "$@"
  exit
fi
echo "zkctl-file gzip"
# A pipeline has only the status of its last command.
{ content "$@" || kill $$; } | if has nice; then nice gzip -1c; else gzip -1c; fi
