# Updates the host's index of node directories, which search.sh reads. `$1` is `add` or `remove`; then the directories.
verb=$1
shift
index=$(state_directory)/nodes
could_be_protected "$index" || exit 0
umask 022
for dir in "$@"; do
  entry=$index/$(echo "$dir" | sha256sum | cut -c 1-16)
  if [ "$verb" = remove ]; then
    rm -f "$entry"
  elif ! [ -s "$entry" ]; then
    make_directories "$index" && make_file "$entry" 644 && echo "$dir" >"$entry" || exit
  fi
done
rmdir "$index" 2>/dev/null
exit 0
