# Writes a mark into directories, and then records that. `$1` its text, `$2` the cluster's id, `$3` the node's directory; then dataDir
# or dataLogDir, or both.
text=$1 id=$2 conf=$3/conf
shift 3
# Every command marks directories, also one that the checks let pass another user's link because it only starts a server.
# shellcheck disable=SC2317 # unsafe_links calls it
owns_database() { [ "$1" = "$(stat -L -c %u "$dir/version-2")" ]; }
for dir in "$@"; do
  if ! walk "$dir/version-2" links || [ -n "$(unsafe_links owns_database)" ]; then exit 0; fi
  write_owner "$dir" "$text" || exit
done
! [ -d "$conf" ] || echo "$id" | replace_file "$conf/zkctl-marked" $((${#id} + 1)) 644
