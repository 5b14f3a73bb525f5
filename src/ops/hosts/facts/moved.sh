# Records in the node directory `$1` that the node moves on. `$2` is the text of that record.
printf '%s' "$2" | replace_file "$1/conf/zkctl-moved" "$(printf '%s' "$2" | wc -c)" 644
