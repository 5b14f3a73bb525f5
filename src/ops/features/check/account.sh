# Prints what would keep a server that runs as root from running as another user, beyond what disks.sh finds. Changes nothing.
# `$1` that user, `$2` the server's process id, or nothing; then pairs of a question and a path.
user=$1
if [ -n "$2" ] && find_process_uid "$2" && [ "${process_uid:?}" != 0 ]; then echo "runs_as $(name_of "$process_uid")"; fi
shift 2
while [ $# -gt 0 ]; do
  case $1 in
    read) may "$user" -r "$2" || echo "unreadable $2" ;;
    run) may "$user" -x "$2" || echo "unreadable $2" ;;
    # A deploy changes the owner of no directory behind such a link.
    link) [ ! -L "$2" ] || may "$user" -w "$2" || echo "unwritable $2/" ;;
    own) case $(stat -f -c %T "$2" 2>/dev/null) in nfs* | cifs | smb* | fuse* | v9fs | msdos | exfat) echo "fixed_owner $2" ;; esac ;;
  esac
  shift 2
done
echo end
