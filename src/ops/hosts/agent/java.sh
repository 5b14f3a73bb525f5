# `find_java GIVEN BASE` prints the version and home of the Java for the nodes below `BASE`: `GIVEN`
# if it is not empty, else the one those nodes already use, else the first that is new enough. If none is new enough,
# it prints an older one.
# It follows the prelude.

# Runs the Java $1. If another user can change it, root lets the server's account or `nobody` do that.
java_version() {
  java_uid=$(id -u "${server_users:-nobody}" 2>/dev/null) && [ "$java_uid" != 0 ] || java_uid=65534
  if is_protected "$1"; then "$1" -version; else run_as "$java_uid" "$1" -version; fi
}
# Whether $1 holds a Java that is new enough.
has_java() {
  [ -n "$1" ] && [ -x "$1/bin/java" ] || return 1
  real=$(readlink -f "$1/bin/java") version=
  for file in "${real%/bin/java}/release" "${real%/jre/bin/java}/release"; do
    [ -n "$version" ] || version=$(sed -n 's/^JAVA_VERSION="\(1\.\)\{0,1\}\([0-9]*\).*/\2/p' "$file" 2>/dev/null)
  done
  [ -n "$version" ] || version=$(java_version "$1/bin/java" 2>&1 | sed -n 's/.* version "\(1\.\)\{0,1\}\([0-9]*\).*/\2/p' | head -n 1)
  java="${version:-0} $1"
  [ "${version:-0}" -ge 8 ]
}
look_for_java() {
  if [ -n "$1" ]; then has_java "$1"; return; fi
  for file in "$2"/*/conf/java.env; do
    is_record "$file" && has_java "$(sed -n "s/^JAVA_HOME='\(.*\)'\$/\1/p" "$file" 2>/dev/null)" && return
  done
  login=$(timeout 2 bash -lc 'echo "home $JAVA_HOME"; echo "program $(command -v java)"' 2>/dev/null)
  has_java "$(printf '%s\n' "$login" | sed -n 's/^home //p')" && return
  has_java "$(printf '%s\n' "$login" | sed -n 's|^program \(.*\)/bin/java$|\1|p')" && return
  for home in /usr/lib/jvm/*; do has_java "$home" && return; done
}
find_java() {
  java=
  look_for_java "$1" "$2"
  echo "$java"
}
