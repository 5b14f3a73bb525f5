# Prints what a host has for Kerberos.
# `$1` the service user, `$2` the node's address, `$3` krb5.conf or nothing; then a keytab, a principal and whether to try them
# at the KDC, for each login.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
user=$1 address=$2 conf=${3:-${KRB5_CONFIG:-/etc/krb5.conf}}
shift 3
trust_server "$user" '' ''
has_library() {
  name=libgssapi_krb5.so.2
  for file in $(ldconfig -p 2>/dev/null | awk -v name="$name" '$1 == name { print $NF }'); do [ ! -f "$file" ] || return 0; done
  for dir in /lib /lib64 /usr/lib /usr/lib64 /usr/local/lib /usr/lib/*-linux-* $(echo "$LD_LIBRARY_PATH" | tr : ' '); do
    [ ! -f "$dir/$name" ] || return 0
  done
  return 1
}
# Without ldconfig, the loader may know other directories.
if has_library; then echo "library yes"; elif has ldconfig; then echo "library no"; fi
echo "clockskew $(sed -n 's/^[[:space:]]*clockskew[[:space:]]*=[[:space:]]*//p' "$conf" 2>/dev/null | head -n 1)"
# Prints the file $1 and what it may include, down to depth $2. `ls -f` has the order in which Java reads a directory.
print_conf() (
  if [ -f "$1" ] && [ -r "$1" ]; then
    echo "conf =$(head -c 1000000 <"$1" | encode) $1"
  else
    { [ ! -e "$1" ] && { [ -x "${1%/*}/" ] || [ ! -e "${1%/*}/" ]; }; } || echo "conf_unknown"
    exit 0
  fi
  [ "$2" -gt 0 ] || exit 0
  tr -d '\r' <"$1" | sed -n 's/^[[:space:]]*\(include\(dir\)\{0,1\}\)[[:space:]]/\1 /p' | while read -r word path; do
    if [ "$word" = include ]; then
      print_conf "$path" $(($2 - 1))
    elif [ -d "$path" ]; then
      path=${path%/}
      echo "conf_dir $path"
      # shellcheck disable=SC2012
      { ls -f "$path" 2>/dev/null || ls -a "$path" || echo /; } | while read -r name; do
        [ "$name" != / ] || echo "conf_unknown"
        [ ! -f "$path/$name" ] || print_conf "$path/$name" $(($2 - 1))
      done
    fi
  done
)
case $conf in /*:*) ;; /*) echo "conf_path $conf" && print_conf "$conf" 4 ;; esac
# Unless a property names a file, Java prefers the one in its own directory.
for pid in $(processes_with '^org[.]apache[.]zookeeper[.]server[.].*Main$'); do
  is_trusted_process "$pid" || continue
  java=$(readlink "/proc/$pid/exe") || continue
  for file in "${java%/bin/*}"/conf/security/krb5.conf "${java%/bin/*}"/lib/security/krb5.conf; do
    [ ! -f "$file" ] || cmp -s "$file" "$conf" || echo "conf_of_java $file"
  done
done
# As Java and MIT Kerberos do it: the name of the first address. getent exits with 2 if there is none.
if has getent && ip=$(timeout 3 getent ahosts "$address" | awk 'NR == 1 || (ip ~ /:/ && $1 !~ /:/) { ip = $1 } END { print ip }') &&
  [ -n "$ip" ]; then
  names=$(timeout 3 getent hosts "$ip")
  case $? in 0) printf '%s\n' "$names" | awk 'NR == 1 { print "canonical", $2 }' ;; 2) echo "canonical $address" ;; esac
fi
# A keytab of version 2 has entries with a length, which is negative for a hole. Each begins with its principal.
principals() {
  head -c 4000000 <"$1" | od -An -v -tu1 | awk -v login="$2" '
    function number(size,  value) { for (value = 0; size > 0; size--) value = value * 256 + byte[at++]; return value }
    function text(  size, out) {
      for (size = number(2); size > 0; size--) { out = out (byte[at] > 32 && byte[at] != 127 ? sprintf("%c", byte[at]) : "?"); at++ }
      return out
    }
    { for (i = 1; i <= NF; i++) byte[count++] = $i + 0 }
    END {
      at = 0
      version = number(2)
      if (version == 1281 || count >= 4000000) exit
      if (version != 1282) { print "keytab", login, "other"; exit }
      while (at + 4 <= count && (size = number(4)) != 0) {
        if (size >= 2147483648) { at += 4294967296 - size; continue }
        end = at + size
        parts = number(2)
        if (end > count || parts > 10) break
        realm = text()
        for (name = ""; parts > 0; parts--) name = name text() (parts > 1 ? "/" : "@")
        # In a corrupt entry, the name could reach into the key.
        at += 11
        key = number(2)
        if (at + key <= end && !seen[name realm]++) print "principal", login, name realm
        at = end
      }
      print "keytab", login, "listed"
    }'
}
# kinit would adopt the KDC's time, and so hide a clock skew.
try() {
  KRB5_CONFIG="/dev/fd/3:$conf" KRB5CCNAME=MEMORY:zkctl timeout 10 kinit -k -t "$1" -- "$2" 2>&1 </dev/null 3<<END
[libdefaults]
kdc_timesync = 0
END
}
login=0
while [ $# -gt 0 ]; do
  if ! may "$user" -r "$1"; then
    if [ -e "$1" ] || { [ -e "${1%/*}" ] && [ ! -x "${1%/*}" ]; }; then echo "keytab $login closed"; else echo "keytab $login missing"; fi
  elif [ ! -f "$1" ]; then
    echo "keytab $login other"
  elif [ -r "$1" ]; then
    has od && principals "$1" "$login"
    # A krb5.conf can name libraries for kinit to load.
    [ -z "$3" ] || ! is_protected "$conf" || { said=$(try "$1" "$2"); echo "kinit $login $? $(printf '%s\n' "$said" | tail -n 1)"; }
  fi
  shift 3
  login=$((login + 1))
done
