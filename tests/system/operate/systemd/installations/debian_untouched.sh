# shellcheck shell=bash
# Debian's package before anybody has configured it, with the example's zoo.cfg and myid.
unpack zookeeperd
mkdir /etc/zookeeper && cp -rL /usr/share/zookeeper-conf /etc/zookeeper/conf
chown zookeeper: /var/lib/zookeeper && ln -s /etc/zookeeper/conf/myid /var/lib/zookeeper/
update-rc.d zookeeper defaults && systemctl daemon-reload
