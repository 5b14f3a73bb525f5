# Prints the first `$2` bytes of each txn log in dataLogDir `$1`. Files may be purged meanwhile.
for file in "$1"/version-2/log.*; do
  echo "head $(head -c "$2" "$file" 2>/dev/null | encode) ${file##*/}"
done
