# Finds the agents of a host. It follows protected.sh.

# shellcheck disable=SC2317 # choose_place calls it
list_uploads() { [ -d "$1" ] && could_be_protected "$1" && ls -t "$1"; return 1; }
# Calls the function $4 with the path of each protected agent of the base directory $1. The operator's release $2 comes first, and
# then the other builds of its version. An agent whose release runs in one of the node directories $3, which are lines, comes before
# the newest upload, which may be a broken one.
for_each_agent() {
  agent=$(choose_place "$1/.zkctl/programs/$2/zkctl" is_protected_program) && "$4" "$agent"
  releases=$(
    printf '%s\n' "$3" | while IFS= read -r dir; do readlink "$dir/bin"; done | sed 's|/bin$||; s|.*/||'
    choose_place "$1/.zkctl/programs" list_uploads
  )
  tried=" $2 "
  for release in $(printf '%s\n' "$releases" | grep "^${2%-*}-") $releases; do
    case $tried in *" $release "*) continue ;; esac
    tried="$tried$release "
    agent=$(choose_place "$1/.zkctl/programs/$release/zkctl" is_protected_program) && "$4" "$agent"
  done
}
