# Lists the epochs, and the size and last bytes of each snapshot and log. `$1` dataDir, `$2` dataLogDir. Files may be purged
# while they are listed.
ls "$1/version-2" "$2/version-2" >/dev/null || exit 1
for name in acceptedEpoch currentEpoch; do
  echo "$name $(cat "$1/version-2/$name" 2>/dev/null)"
done
for file in "$1"/version-2/snapshot.* "$2"/version-2/log.*; do
  end=$(tail -c 13 "$file" 2>/dev/null | base64) && echo "file $(size_of "$file") $end $file"
done
exit 0
