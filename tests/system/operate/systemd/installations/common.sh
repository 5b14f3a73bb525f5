# Precedes the script of each installation. `$members` are the `server.N` lines, and `$id` is this host's number.
set -e
useradd --system --home-dir /var/lib/zookeeper --create-home zookeeper
ln -s "$(find /usr/lib/jvm/ -path '*/bin/java' | head -n 1)" /usr/bin/java
flags='-Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1'
main=org.apache.zookeeper.server.quorum.QuorumPeerMain

# Writes file $1 from stdin.
put() { install -D -m 755 /dev/stdin "$1"; }
unit() { install -m 644 /dev/stdin "/etc/systemd/system/$1.service" && printf '[Install]\nWantedBy=multi-user.target\n' >>"/etc/systemd/system/$1.service"; }
unpack() { dpkg-deb --fsys-tarfile /originals/debian/"$1"_*.deb | tar -x --keep-directory-symlink -C /; }
# Writes zoo.cfg $1 with dataDir $2 and the further lines.
zoo_cfg() {
  mkdir -p "$(dirname "$1")" && install -d -o zookeeper "$2" && echo "$id" >"$2/myid"
  printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 preAllocSize=1024 "dataDir=$2" clientPort=2181 "$members" "${@:3}" >"$1"
}
# Apache's archive in $1, with its zkServer.sh and the jars of release $2, or of 3.9.
archive() {
  install -d -o zookeeper "$1/logs" && install -D /usr/share/zookeeper/bin/zkServer.sh "$1/bin/zkServer.sh"
  ln -s "/originals/zookeeper-${2:-3.9}" "$1/lib"
  printf 'log4j.rootLogger=INFO, C\nlog4j.appender.C=org.apache.log4j.ConsoleAppender\nlog4j.appender.C.layout=org.apache.log4j.SimpleLayout\n' |
    put "$1/conf/log4j.properties"
  put "$1/bin/zkEnv.sh" <<END
ZOOCFGDIR=\${ZOOCFGDIR:-\$ZOOBINDIR/../conf}
[ ! -f \$ZOOCFGDIR/zookeeper-env.sh ] || . \$ZOOCFGDIR/zookeeper-env.sh
ZOOCFG=\$ZOOCFGDIR/zoo.cfg ZOO_LOG_DIR=\${ZOO_LOG_DIR:-\$ZOOBINDIR/../logs} JAVA=java
[ ! -f \$ZOOCFGDIR/java.env ] || . \$ZOOCFGDIR/java.env
for jar in "\$ZOOBINDIR"/../lib/*.jar; do CLASSPATH=\$jar:\$CLASSPATH; done
CLASSPATH=\$ZOOCFGDIR:\$CLASSPATH
export SERVER_JVMFLAGS="$flags \$SERVER_JVMFLAGS"
END
}
# A broker that depends on unit $1 by the setting $2.
broker() {
  printf '[Unit]\n%s=%s\nAfter=%s\n[Service]\nExecStart=/bin/sleep infinity\n' "$2" "$1" "$1" | unit broker
  systemctl enable --now broker
}
# The bystander is known by its command line.
put /usr/local/bin/bystander <<'END'
#!/bin/bash
exec -a bystander sleep infinity
END
bystander_unit() { printf '[Service]\nExecStart=/usr/local/bin/bystander\n' | unit bystander && systemctl enable --now bystander; }
