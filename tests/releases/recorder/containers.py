"""Runs a release's image and Helm chart on a one-node Kubernetes, and keeps their volumes and ConfigMaps. Needs root."""

import ctypes
import gzip
import json
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any

from .stored import list_znodes, write_znodes

Json = Any
# Small log files, and a snapshot within a few hundred txns.
SMALL = {"preAllocSize": 64, "snapCount": 100}
# The variables and the mount points of a container in each dialect.
DIALECTS = {
    "official": ({}, ["/data", "/datalog"]),
    "confluent": ({"ZOOKEEPER_CLIENT_PORT": "2181"}, ["/var/lib/zookeeper/data", "/var/lib/zookeeper/log"]),
    "bitnami": ({"ALLOW_ANONYMOUS_LOGIN": "yes", "ZOO_PRE_ALLOC_SIZE": "64", "ZOO_SNAPCOUNT": "100"}, ["/bitnami/zookeeper"]),
}
TIMEOUT = "--timeout=600s"


class Cluster:
    def __init__(self, state: Path, tools: Path) -> None:
        self.state = state
        self.environment = {"PATH": str(tools), "HOME": str(state), "KUBECONFIG": str(state / "kubeconfig")}

    def run(self, *command: str, stdin: str = "") -> str:
        return subprocess.run(command, env=self.environment, input=stdin, stdout=PIPE, text=True, check=True).stdout

    def get(self, *arguments: str) -> Json:
        return json.loads(self.run("kubectl", "get", *arguments, "-o", "json"))

    def fill(self, namespace: str, pod: str, listing: Path) -> None:
        """Writes znodes through a pod, and lists them in a file."""
        self.run("kubectl", "-n", namespace, "wait", "--for=condition=Ready", TIMEOUT, f"pod/{pod}")
        server = (self.get("-n", namespace, f"pod/{pod}")["status"]["podIP"], 2181)
        write_znodes(server, "/in-snapshot", True)
        write_znodes(server, "/in-log", True)
        listing.write_text(list_znodes(server))


def pack(directories: dict[str, Path], archive: Path) -> None:
    def undated(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.mtime, entry.uname, entry.gname = 0, "", ""
        return entry

    with gzip.GzipFile(archive, "wb", mtime=0) as file, tarfile.open(fileobj=file, mode="w") as tar:
        for name, directory in directories.items():
            tar.add(directory, name, filter=undated)


def record_dialect(cluster: Cluster, dialect: str, directory: Path) -> None:
    """`image/DIALECT.tar.gz` has the volumes of a single server, at their mount points."""
    variables, mounts = DIALECTS[dialect]
    variables = variables | {"JAVA_TOOL_OPTIONS": " ".join(f"-Dzookeeper.{k}={v}" for k, v in SMALL.items())}
    volumes = {f"v{number}": cluster.state / dialect / mount[1:] for number, mount in enumerate(mounts)}
    container = {
        "name": "zookeeper",
        "image": "localhost/zkctl:latest",
        "imagePullPolicy": "Never",
        "env": [{"name": name, "value": value} for name, value in variables.items()],
        "volumeMounts": [{"name": name, "mountPath": mount} for name, mount in zip(volumes, mounts, strict=True)],
        "readinessProbe": {"exec": {"command": ["zkctl", "health", "--ready"]}, "periodSeconds": 2, "timeoutSeconds": 10},
    }
    sources = [{"name": name, "hostPath": {"path": str(path), "type": "DirectoryOrCreate"}} for name, path in volumes.items()]
    spec = {"containers": [container], "volumes": sources, "enableServiceLinks": False}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": dialect}, "spec": spec}
    # The default namespace allows neither root nor host paths.
    cluster.run("kubectl", "-n", "kube-public", "create", "-f", "-", stdin=json.dumps(pod))
    cluster.fill("kube-public", dialect, directory / f"{dialect}.txt")
    cluster.run("kubectl", "-n", "kube-public", "delete", "pod", dialect)
    pack({mount[1:]: cluster.state / dialect / mount[1:] for mount in mounts}, directory / f"{dialect}.tar.gz")


def objects(text: str) -> Iterator[Json]:
    """The JSON objects that follow each other in a text."""
    while text := text.lstrip():
        value, end = json.JSONDecoder().raw_decode(text)
        yield value
        text = text[end:]


def record_chart(cluster: Cluster, chart: Path, directory: Path) -> None:
    """Each state of the ConfigMap `zk-ensemble`, the pods' zoo.cfg and release, and the volumes after an uninstall."""
    watch = ["kubectl", "get", "configmaps", "--field-selector=metadata.name=zk-ensemble", "--watch", "-o", "json"]
    values = ["fullnameOverride=zk", "resources.requests.cpu=10m", *(f"config.{k}={v}" for k, v in SMALL.items())]
    with Popen(watch, env=cluster.environment, stdout=PIPE, text=True) as watcher:
        try:
            cluster.run("helm", "install", "zk", str(chart), "--wait", "--wait-for-jobs", TIMEOUT, "--set", ",".join(values))
            cluster.fill("default", "zk-0", directory / "znodes.txt")
            for pod in ("zk-1", "zk-2"):
                list_znodes((cluster.get(f"pod/{pod}")["status"]["podIP"], 2181))
            (directory / "zoo.cfg").write_text(cluster.get("configmap/zk-config")["data"]["zoo.cfg"])
            variables = cluster.get("pod/zk-0")["spec"]["containers"][0]["env"]
            release = next(each["value"] for each in variables if each["name"] == "ZKCTL_HELM_RELEASE")
            (directory / "release.json").write_text(release + "\n")
            cluster.run("helm", "uninstall", "zk", "--wait", "--cascade=foreground", TIMEOUT)
        finally:
            watcher.terminate()
        states = [state for state in objects(watcher.communicate()[0]) if state["kind"] == "ConfigMap"]
    (directory / "configmaps.json").write_text(json.dumps(states, indent=2) + "\n")
    claims = {f"zk-{pod}": cluster.get(f"pvc/data-zk-{pod}")["spec"]["volumeName"] for pod in range(3)}
    pack({pod: cluster.state / "volumes" / volume for pod, volume in claims.items()}, directory / "volumes.tar.gz")


def record(binary: Path, sources: Path, installed: Path, directory: Path) -> None:
    """`installed` is the target directory of `tests/install-deps kubernetes`. This process stays in the cluster's network."""
    (sources / "target").mkdir(exist_ok=True)
    for name in ("kubernetes", "image"):
        if not (sources / "target" / name).exists():
            (sources / "target" / name).symlink_to(installed / name)
    # The cluster builds the image without cargo, so the image's notices must be cached.
    if (sources / "packaging/notices").exists():
        subprocess.run([sources / "packaging/notices", "--cached", binary], stdout=subprocess.DEVNULL, check=True)
    for name in ("image", "chart"):
        (directory / name).mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as temporary:
        state = Path(temporary)
        scripts = [*sources.glob("tests/**/kubernetes-node"), *sources.glob("tests/**/kubernetes/node")]
        command = [scripts[0], state, binary, state / "images"]
        with Popen(command, stdin=PIPE, stdout=PIPE, text=True) as node:
            pid = next(iter(node.stdout or []), "").strip()
            if not pid:
                raise SystemExit("the cluster did not start; see above")
            with Path(f"/proc/{pid}/ns/net").open() as network:
                if ctypes.CDLL(None).setns(network.fileno(), 0) != 0:
                    raise SystemExit("the cluster's network cannot be entered")
            cluster = Cluster(state, installed / "kubernetes/bin")
            record_chart(cluster, sources / "packaging/helm/zkctl", directory / "chart")
            for dialect in DIALECTS:
                record_dialect(cluster, dialect, directory / "image")
            # The cluster ends when its stdin is closed, and must still find its stdout.
            node.communicate()
