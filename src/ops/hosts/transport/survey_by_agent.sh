# Hands the request on stdin to an agent of the current schema. Prints that agent's path and its response, or nothing if the host has
# no such agent. It follows agents.sh, and takes the first three values of `for_each_agent`.
IFS= read -r request
# shellcheck disable=SC2317 # for_each_agent calls it
survey() {
  response=$(printf %s "$request" | "$1" host request 2>/dev/null) || return 0
  case $response in '{"Facts":'*) printf '%s\n%s\n' "$1" "$response" && exit 0 ;; esac
}
for_each_agent "$1" "$2" "$3" survey
exit 0
