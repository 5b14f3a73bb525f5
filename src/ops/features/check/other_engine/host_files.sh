# Prints at most `$2` bytes of file `$1`. The marker skips the output of login scripts.
case $1 in /*) ;; *) echo "zkctl-file relative"; exit 0 ;; esac
[ -f "$1" ] || exit 0
[ -r "$1" ] || { echo "zkctl-file closed"; exit 0; }
echo "zkctl-file =$(head -c "$2" <"$1" | encode)"
