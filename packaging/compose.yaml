# Three servers, with client ports 2181, 2182 and 2183 on this machine's loopback. Build the image first:
#
#   docker build -f packaging/Containerfile -t localhost/zkctl .
#   docker compose -f packaging/compose.yaml up -d
x-server: &server
  image: localhost/zkctl:latest
  restart: unless-stopped
  read_only: true
  # For `zkctl backup --to -`.
  tmpfs: [/tmp]
  user: "1000:1000"
  cap_drop: [ALL]
  healthcheck:
    test: [CMD, zkctl, health, --ready]
    interval: 5s

x-settings: &settings
  ZOO_SERVERS: server.1=zk1:2888:3888;2181 server.2=zk2:2888:3888;2181 server.3=zk3:2888:3888;2181
  ZOO_INIT_LIMIT: "10"
  ZOO_SYNC_LIMIT: "5"
  ZOO_AUTOPURGE_PURGEINTERVAL: "1"
  ZOO_4LW_COMMANDS_WHITELIST: ruok,mntr,conf

services:
  zk1:
    <<: *server
    environment: { <<: *settings, ZOO_MY_ID: "1" }
    ports: ["127.0.0.1:2181:2181"]
    volumes: ["data1:/data", "log1:/datalog"]
  zk2:
    <<: *server
    environment: { <<: *settings, ZOO_MY_ID: "2" }
    ports: ["127.0.0.1:2182:2181"]
    volumes: ["data2:/data", "log2:/datalog"]
  zk3:
    <<: *server
    environment: { <<: *settings, ZOO_MY_ID: "3" }
    ports: ["127.0.0.1:2183:2181"]
    volumes: ["data3:/data", "log3:/datalog"]

volumes: { data1: {}, data2: {}, data3: {}, log1: {}, log2: {}, log3: {} }
