# Prints the facts for script_facts.rs. It follows java.sh, units.sh, storage.sh and siblings.sh.
# `$1` the base directory, `$2` where to look for Java, or `no`, `$3` the units of replaced Apache servers; then ten values for each
# node: name, directory, data, txlog, user, unit, external zoo.cfg, client address, client port, and its server's system units.
print_script_facts() {
  base=$1 given_java=$2 old_units=$3
  shift 3
  for unit in $old_units; do
    # An alias alone makes a unit count as enabled.
    if [ "$(systemctl is-enabled "$unit" 2>/dev/null)" = enabled ] &&
      { [ "$(property "$unit" Names)" = "$unit" ] || property "$unit" WantedBy,RequiredBy | grep -q '[.]target'; }; then
      state=enabled
    elif ! is_stand_in "$unit" && property "$unit" RequiredBy,WantedBy,BoundBy | grep -q '[.]service'; then
      state=required
    else
      continue
    fi
    [ "$(ownership "$unit" "")" != own ] || echo "old_unit $unit $state"
  done
  print_storage "$@" 2>/dev/null
  print_siblings "$@" 2>/dev/null
  trust_server "$5" "${10}" "$2"
  [ "$given_java" = no ] || echo "java $(find_java "$given_java" "$base")"
}
