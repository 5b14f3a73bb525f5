# Prints file `$1`, compressed if `$2` is `gzip` and the host has that. The marker line skips the output of login scripts; `nice`
# leaves the CPU to the server.
if [ "$2" = gzip ] && has gzip; then
  echo "zkctl-file gzip"
  has nice && exec nice gzip -1c <"$1"
  exec gzip -1c <"$1"
fi
echo "zkctl-file plain"
exec cat <"$1"
