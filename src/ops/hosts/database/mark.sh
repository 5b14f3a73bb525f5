# Writes a mark into directories, and then records that. `$1` its text, `$2` the cluster's id, `$3` the node's directory; then dataDir
# or dataLogDir, or both.
text=$1 id=$2 conf=$3/conf
shift 3
for dir in "$@"; do write_owner "$dir" "$text" || exit; done
! [ -d "$conf" ] || echo "$id" | replace_file "$conf/zkctl-marked" $((${#id} + 1)) 644
