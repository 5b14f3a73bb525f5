# Prints file `$1`, compressed if possible. The marker line skips the output of login scripts; `nice` leaves the CPU to the
# server.
if has gzip; then
  echo "zkctl-file gzip"
  has nice && exec nice gzip -1c <"$1"
  exec gzip -1c <"$1"
fi
echo "zkctl-file plain"
exec cat <"$1"
