# Prints the rotated and the current logs of base directory `$1`, from every place that may have them.
trust_server '' 'zkctl-*' ''
# shellcheck disable=SC2317 # choose_place calls it
print_logs() {
  for file in "$1.1" "$1"; do
    [ ! -f "$file" ] || has_untrusted_owner "$file" || cat "$file" || exit
  done
  return 1
}
choose_place "$1/.zkctl/audit.log" print_logs
exit 0
