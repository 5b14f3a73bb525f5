# Three ZooKeeper servers, one per host.
#
#   zkctl deploy inventories/prod.yaml
#   zkctl status
#   zkctl add-observer zk4 --host 192.168.10.129

cluster: prod

ssh:
  user: root              # everything else comes from your own ~/.ssh/config and agent

paths:
  base: /data/server      # each node gets /data/server/NAME/{data,txlog,logs,...}

defaults:
  client_port: 2181
  quorum_port: 2182       # heartbeats and synchronization
  election_port: 2183

# Lines for every zoo.cfg; a node may have its own `config:` as well.
config:
  tickTime: 2000
  initLimit: 10
  syncLimit: 5

nodes:
  - { name: zk1, id: 1, host: 192.168.10.126 }
  - { name: zk2, id: 2, host: 192.168.10.127 }
  - { name: zk3, id: 3, host: 192.168.10.128 }
