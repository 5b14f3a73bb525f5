# Takes two arguments per file: the user that must read it (empty for the current user), and its path. Prints the
# index of each file that is missing, unreadable, or open to others than its owner.
number=0
while [ $# -gt 0 ]; do
  if may "$1" -r "$2"; then
    case $(stat -L -c %A "$2") in "" | *------) ;; *) echo "open $number" ;; esac
  elif [ -e "$2" ]; then
    echo "unreadable $number"
  else
    echo "missing $number"
  fi
  shift 2
  number=$((number + 1))
done
