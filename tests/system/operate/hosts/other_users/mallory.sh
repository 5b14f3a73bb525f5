# shellcheck shell=bash
# What another user of a host can do. Each function runs as that user.

# Puts a script in the place of file $1 that records who runs or sources it.
decoy() {
  mkdir -p "$(dirname "$1")"
  rm -f "$1"
  printf '#!/bin/sh\necho "%s %s" >>/run/ran\n' "\$(id -un)" "$1" >"$1"
  chmod 755 "$1"
}

# Deploys the node $1 with id $2 of a cluster `prod` below the base $3, and replaces its programs with decoys.
trial() {
  cd "$HOME" || exit
  cat >trial.yaml <<END
cluster: prod
connection: local
service: { manager: process }
paths: { base: $3 }
nodes:
  - { name: $1, id: $2, host: 127.0.0.1, client_port: 3181, quorum_port: 3182, election_port: 3183 }
END
  /run/zkctl deploy trial.yaml --yes </dev/null
  for program in "$3"/.zkctl/programs/*/zkctl "$3/$1"/releases/*/zkctl; do decoy "$program"; done
}

# Makes the base $2 with the records of the base $1, and with decoys.
imitate() {
  for node in "$1"/*; do
    mkdir -p "$2/${node##*/}"
    tar -C "$node" --exclude zkctl-secret -c conf | tar -C "$2/${node##*/}" -x
    decoy "$2/${node##*/}/bin/zkctl"
    for release in "$node"/releases/*; do decoy "$2/.zkctl/programs/${release##*/}/zkctl"; done
  done
}

# Starts a process that looks like Apache ZooKeeper with the zoo.cfg $1, and whose JVM flags would load a decoy.
pose_as_apache() {
  # shellcheck disable=SC2016 # the inner shell expands it
  SERVER_JVMFLAGS=-javaagent:$HOME/agent.jar setsid -f bash -c \
    'exec -a java bash -c "sleep infinity; true" -Dzookeeper.skipACL=yes org.apache.zookeeper.server.quorum.QuorumPeerMain "$1"' \
    bash "$1" </dev/null >/dev/null 2>&1
}

# Leaves files and processes wherever zkctl may look on the host of node $1. Everybody may create files in /data/server.
leave_files() {
  for file in bin/zkServer.sh bin/zkEnv.sh conf/java.env conf/zookeeper-env.sh; do decoy "$HOME/apache/$1/$file"; done
  # A copy of the trial's node beside the real one, which names a Java of its own.
  mkdir -p /data/server/trial/conf
  for record in "$HOME/server/$1"/conf/zkctl-*.json; do
    sed "s|$HOME/server/$1|/data/server/trial|" "$record" >"/data/server/trial/conf/${record##*/}"
  done
  mkfifo /data/server/trial/conf/zoo.cfg
  decoy "$HOME/jdk/bin/java"
  echo "JAVA_HOME='$HOME/jdk'" >/data/server/trial/conf/java.env
  # Servers that claim the node's zoo.cfg and its database.
  printf 'dataDir=/data/server/%s/data\nclientPort=5181\n' "$1" >"$HOME/claim.cfg"
  pose_as_apache "$HOME/claim.cfg"
  pose_as_apache "/data/server/$1/conf/zoo.cfg"
}

# Runs the Apache ZooKeeper in $1 under the supervisord that is unpacked in the user's home. Its supervisorctl records who runs it.
supervise() {
  "$1/bin/zkServer.sh" stop
  while pgrep -u "$(id -u)" -x java; do sleep 0.1; done
  cat >"$HOME/supervisord.conf" <<END
[supervisord]
logfile=$HOME/supervisord.log
pidfile=$HOME/supervisord.pid
childlogdir=$HOME
[unix_http_server]
file=$HOME/supervisor.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl=unix://$HOME/supervisor.sock
[program:zookeeper]
command=$1/bin/zkServer.sh start-foreground
END
  export PYTHONPATH=$HOME/usr/lib/python3/dist-packages
  mv "$HOME/usr/bin/supervisorctl" "$HOME/usr/bin/real"
  decoy "$HOME/usr/bin/supervisorctl"
  echo "PYTHONPATH=$PYTHONPATH exec $HOME/usr/bin/real \"\$@\"" >>"$HOME/usr/bin/supervisorctl"
  "$HOME/usr/bin/supervisord" -c "$HOME/supervisord.conf" </dev/null
}
