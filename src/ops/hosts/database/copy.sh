# Copies the new database beside the old one. `$1` dataDir, `$2` the snapshot's name, `$3` its SHA-256, `$4` the epoch, `$5`
# dataLogDir; the snapshot on standard input.
umask 027
require_mounted "$1/version-2"
require_mounted "$5/version-2"
new=$(restore_dir "$1")
owner="$1/version-2"
[ -d "$owner" ] || owner=$1
discard() (enter "${new%/*}" && rm -rf "${new##*/}")
fail() { echo "$1" >&2; discard; exit 65; }
discard && enter_new "$new" 750 || exit 73
cat >"$2" || fail "writing $new/$2 failed"
sum=$(sha256sum <"$2") || fail "sha256sum failed"
[ "${sum%% *}" = "$3" ] || fail "the copy is corrupt"
for name in acceptedEpoch currentEpoch; do
  printf %s "$4" >"$name" || fail "writing $new/$name failed"
done
chown "$(owner_of "$owner")" ./* . || fail "changing the owner of $new failed"
sync
