"""Generated znodes in the layouts of Kafka and Solr."""

import json
from collections.abc import Iterator
from pathlib import PurePosixPath

PARTITIONS = {"__consumer_offsets": 50, "clickstream": 48, "inventory": 12, "orders": 3, "payments": 24, "shipments": 12}


def kafka() -> Iterator[tuple[str, object]]:
    yield "/kafka/controller", {"version": 2, "brokerid": 1, "kraftControllerEpoch": -1}
    yield "/kafka/controller_epoch", 7
    for broker in (1, 2, 3):
        host = f"kafka{broker}.example.com"
        yield f"/kafka/brokers/ids/{broker}", {"version": 5, "host": host, "port": 9092, "endpoints": [f"PLAINTEXT://{host}:9092"]}
    for topic, count in PARTITIONS.items():
        assignment = {partition: [(partition + offset) % 3 + 1 for offset in range(3)] for partition in range(count)}
        yield f"/kafka/brokers/topics/{topic}", {"version": 3, "partitions": assignment}
        yield f"/kafka/config/topics/{topic}", {"version": 1, "config": {"min.insync.replicas": "2"}}
        for partition, replicas in assignment.items():
            state = {"controller_epoch": 7, "leader": replicas[0], "version": 1, "leader_epoch": 12, "isr": replicas}
            yield f"/kafka/brokers/topics/{topic}/partitions/{partition}/state", state


def solr() -> Iterator[tuple[str, object]]:
    yield "/solr/clusterprops.json", {"urlScheme": "https"}
    for name in ("products", "reviews"):
        shards = {"shard1": {"range": "80000000-ffffffff", "state": "active"}, "shard2": {"range": "0-7fffffff", "state": "active"}}
        yield f"/solr/collections/{name}/state.json", {name: {"configName": name, "replicationFactor": 2, "shards": shards}}


def shell_script() -> str:
    """Input for `zkctl shell` that creates the tree."""
    values = {path: json.dumps(value, separators=(",", ":")) for path, value in (*kafka(), *solr())}
    parents = {str(parent): "" for path in values for parent in PurePosixPath(path).parents[:-1]}
    return "".join(f"create {path} '{value}'\n" for path, value in sorted((parents | values).items()))
