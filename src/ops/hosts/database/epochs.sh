# Prints the epoch files and the names of the database files, also of databases that were set aside. `$1` dataDir, `$2`
# dataLogDir.
for file in "$1"/version-2*/acceptedEpoch "$1"/version-2*/currentEpoch; do
  cat "$file" 2>/dev/null
  echo
done
ls "$1"/version-2* "$2"/version-2* 2>/dev/null
exit 0
