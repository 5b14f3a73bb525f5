# An init script from a tutorial for CentOS. It has no LSB header, so `update-rc.d` refuses it, and its links were made by hand.
archive /opt/zookeeper && zoo_cfg /opt/zookeeper/conf/zoo.cfg /var/lib/zookeeper admin.enableServer=false
put /etc/init.d/zookeeper <<'END'
#!/bin/bash
#chkconfig:2345 20 90
#description:zookeeper
#processname:zookeeper
su -s /bin/sh zookeeper -c "/opt/zookeeper/bin/zkServer.sh $1"
END
for level in 2 3 4 5; do ln -s ../init.d/zookeeper "/etc/rc$level.d/S20zookeeper"; done
systemctl daemon-reload && systemctl start zookeeper
bystander_unit
