# Prints the saved `-D` flags in file `$1`, if it exists, and whether binary `$2` contains the text `$3`.
if [ -d "${1%/*}" ]; then
  # In a directory that this user cannot enter, the file would seem not to exist.
  (cd "${1%/*}") || exit
fi
if [ -e "$1" ]; then
  flags=$(tr -d '\n' <"$1") || exit
  printf '\nzkctl-flags %s\n' "$flags"
fi
if LC_ALL=C grep -qsF -- "$3" "$2"; then
  printf '\nzkctl-mark found\n'
fi
