# Hands the request on stdin to the agent that was uploaded as `$1`. It follows protected.sh.
if ! agent=$(choose_place "$1" is_protected_program); then
  printf '%s\n' "$1 is missing, or other users can change it; run the command again, which copies zkctl to this host" >&2
  exit 126
fi
exec "$agent" host request
