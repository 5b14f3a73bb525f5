# Flink.java adds the directories and the settings of the ZooKeeper client.
high-availability.type: zookeeper
execution.target: remote
execution.checkpointing.interval: 1s
parallelism.default: 1
jobmanager.rpc.address: 127.0.0.1
rest.address: 127.0.0.1
taskmanager.host: 127.0.0.1
pekko.ask.timeout: 60s
zookeeper.sasl.disable: true
# Flink's start scripts would compute these.
taskmanager.cpu.cores: 1
taskmanager.numberOfTaskSlots: 1
taskmanager.memory.framework.heap.size: 128m
taskmanager.memory.framework.off-heap.size: 128m
taskmanager.memory.jvm-metaspace.size: 256m
taskmanager.memory.jvm-overhead.max: 192m
taskmanager.memory.jvm-overhead.min: 192m
taskmanager.memory.managed.size: 16m
taskmanager.memory.network.max: 32m
taskmanager.memory.network.min: 32m
taskmanager.memory.task.heap.size: 128m
taskmanager.memory.task.off-heap.size: 0b
