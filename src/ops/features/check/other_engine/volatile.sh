# Prints those of the paths that every boot removes. `$1` is dataDir: where that is temporary too, so is the whole server.
resolved() { readlink -m "$1" 2>/dev/null || echo "$1"; }
is_temporary() {
  case $(resolved "$1") in /tmp/*) return 0 ;; esac
  case $(stat -f -c %T "$(dirname "$(resolved "$1")")" 2>/dev/null) in tmpfs | ramfs) return 0 ;; *) return 1 ;; esac
}
data=$1
for path; do
  case $(resolved "$path") in
    /run/* | /var/run/* | /dev/shm/*) echo "volatile $path" ;;
    *) if is_temporary "$path" && ! is_temporary "$data"; then echo "volatile $path"; fi ;;
  esac
done
