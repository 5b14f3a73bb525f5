<configuration>
  <property><name>hbase.zookeeper.quorum</name><value>${connectString}</value></property>
  <property><name>hbase.cluster.distributed</name><value>true</value></property>
  <property><name>hbase.master.wait.on.regionservers.mintostart</name><value>2</value></property>

  <!-- The logs of a dead region server are split through ZooKeeper. -->
  <property><name>hbase.split.wal.zk.coordinated</name><value>true</value></property>

  <!-- The local file system stands in for HDFS. -->
  <property><name>hbase.rootdir</name><value>file://${user.dir}/root</value></property>
  <property><name>fs.file.impl</name><value>org.apache.hadoop.fs.RawLocalFileSystem</value></property>
  <property><name>hbase.unsafe.stream.capability.enforce</name><value>false</value></property>
  <property><name>hbase.wal.provider</name><value>filesystem</value></property>

  <!-- All nodes share one host. -->
  <property><name>hbase.master.hostname</name><value>localhost</value></property>
  <property><name>hbase.master.port</name><value>${port}</value></property>
  <property><name>hbase.master.info.port</name><value>-1</value></property>
  <property><name>hbase.unsafe.regionserver.hostname</name><value>localhost</value></property>
  <property><name>hbase.regionserver.port</name><value>${port}</value></property>
  <property><name>hbase.regionserver.info.port</name><value>-1</value></property>
  <property><name>hbase.regionserver.handler.count</name><value>5</value></property>
  <property><name>hbase.envvars.logging.disabled</name><value>true</value></property>

  <!-- A write outlasts a failover on a busy machine. -->
  <property><name>hbase.client.retries.number</name><value>40</value></property>
</configuration>
