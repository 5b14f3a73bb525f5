# Appends line `$2` to the log in base directory `$1`, rotating it at 1 MB. Does nothing before a deploy or after a
# destroy, when `.zkctl` does not exist. The log is not world-readable: a command line may contain a secret.
umask 027
takes_log() { [ -d "${1%/*}" ] && is_protected "$1"; }
file=$(choose_place "$1/.zkctl/audit.log" takes_log) || exit 0
[ "$(stat -c %s "$file" 2>/dev/null || echo 0)" -lt 1000000 ] || mv "$file" "$file.1"
make_file "$file" 640
printf '%s\n' "$2" >>"$file"
