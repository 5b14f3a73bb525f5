# Prints file `$1`, compressed if `$2` is `gzip` and the host has that. The marker line skips the output of login scripts; `nice`
# leaves the CPU to the server.
#
# `$3` is the length of a txn log, and 0 for another file. Most of the zeros at the end of a log are left out: they can be
# hundreds of megabytes, which every later step would handle again.
length=1048576
# Only the dot may arrive, so a command that fails does not pass for zeros.
is_rest_zero() {
  [ "$({ tail -c "+$((length + 1))" <"$1" && printf .; } | LC_ALL=C tr -d '\000' | head -c 2 | wc -c)" -eq 1 ]
} 2>/dev/null
while [ "$length" -lt "$3" ] && ! is_rest_zero "$1"; do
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
