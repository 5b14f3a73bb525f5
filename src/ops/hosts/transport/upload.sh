# Installs an upload below the base directory, or in a private directory if other users can change the base.
# `$1` the base directory, `$2` the release, `$3` its SHA-256, `$4` the file's name; the content on standard input. Keeps the
# three newest binaries and the three newest archives. A host that an inventory names in two ways gets two uploads at once.
umask 022
no_place() {
  echo "other users can change $1/.zkctl/programs, and neither $(state_directory) nor /tmp/zkctl-$(id -u) can be a private directory; \
create one of these two with mode 700, where only root can change the directories above it" >&2
  exit 73
}
programs=$(upload_directory "$1/.zkctl/programs") || no_place "$1"
part="$programs/.$2-$$.part"
fail() { printf '%s\n' "$1" >&2; rm -rf "$part"; exit 65; }
trap 'rm -rf "$part"' HUP INT TERM
make_directories "$programs" || exit 73
is_protected "$programs" || no_place "$1"
for old in "$programs"/.*.part; do
  pid=${old##*-}
  if [ "$old" = "$part" ] || ! { [ -d "/proc/${pid%.part}" ] || kill -0 "${pid%.part}" 2>/dev/null; }; then rm -rf "$old"; fi
done
# A default ACL may open each new file to other users, so the directory stays closed until the files have their modes.
mkdir -m 700 "$part" || exit 73
cat >"$part/$4" || fail "writing $part/$4 failed"
sum=$(sha256sum <"$part/$4") || fail "sha256sum failed"
sum=${sum%% *}
[ "$sum" = "$3" ] || fail "the upload is corrupt: its SHA-256 is $sum instead of $3"
if [ "$4" = zkctl ]; then
  chmod 755 "$part/zkctl" || fail "chmod failed"
  said=$("$part/zkctl" --version 2>&1 >/dev/null) || fail "the binary does not run on this host ($(uname -sm)): $said"
  "$part/zkctl" host scripts "$part" || fail "the binary could not write its scripts"
fi
chmod -R go-w,go+rX "$part" || fail "chmod failed"
make_durable "$part"/* "$part"
rm -rf "${programs:?}/$2"
# Not every mv has -T.
mv -T "$part" "$programs/$2" 2>/dev/null || [ -f "$programs/$2/$4" ] || mv "$part" "$programs/$2" || fail "renaming $part failed"
rm -rf "$part"
make_durable "$programs"
# shellcheck disable=SC2012 # only ls sorts by time, and the names are zkctl's own
ls -t "$programs" | while read -r old; do [ ! -f "$programs/$old/$4" ] || echo "$old"; done | tail -n +4 |
  while read -r old; do rm -rf "${programs:?}/$old"; done
