# Writes a mark into directories. `$1` its text; then dataDir or dataLogDir, or both.
text=$1
shift
for dir in "$@"; do write_owner "$dir" "$text" || exit; done
