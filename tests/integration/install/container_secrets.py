"""Runs the containers of the Compose file and the Helm chart as processes, each in a root directory
with the volumes and variables that those files give it. Run by container_secrets.sh.

Usage: container_secrets.py BUILD HELM WORK
"""

import base64
import json
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import yaml
from checks import check, equal, finish, wait_for

Manifest = dict[str, Any]
DEPLOY = Path(__file__).resolve().parents[3] / "deploy"
build, helm, work = (Path(word) for word in sys.argv[1:])
IMAGE_VARIABLES = {
    "PATH": "/usr/local/bin:/usr/sbin:/usr/bin",
    "SLUICE_DATA": "/var/lib/sluice/data",
    "SLUICE_LANES": "1",
    "AWS_EC2_METADATA_DISABLED": "true",
}
# The Kubernetes API, for the `curl` of files/lib.sh. An object is a file in /api.
CURL = """#!/bin/sh
while [ $# -gt 1 ]; do
    case $1 in -o) out=$2 ;; --data-binary) body=${2#@} ;; esac
    shift
done
name=${1%%\\?*} && name=${name##*/}
: >"$out"
if [ -n "${body:-}" ]; then
    cp -n "$body" "/api/$name-$(sed 's/.*"metadata": {"name": "\\([^"]*\\).*/\\1/' "$body")"
    printf 201
else
    case $1 in *=sluice/removed) ;; *) cp "/api/$name" "$out" 2>/dev/null || missing=404 ;; esac
    printf "${missing:-200}"
fi
"""
programs = work / "programs"
programs.mkdir()
for name in ("sluice", "sluiced", "sluice-worker"):
    (programs / name).symlink_to(f"/build/{name}")
(programs / "curl").write_text(CURL)
(programs / "curl").chmod(0o755)
hosts = [f"127.0.0.{n} node-{n}" for n in (1, 2, 3)]
hosts += ["127.0.0.1 localhost sluice-0.sluice-headless.default.svc.cluster.local"]
(work / "hosts").write_text("\n".join(hosts) + "\n")


class Container:
    def __init__(self, host: str, volumes: dict[str, Path], variables: dict[str, str]) -> None:
        self.host, self.volumes, self.variables = host, volumes, variables
        self.log = work / f"{host}.log"

    def wrap(self, command: str) -> list[str]:
        root = tempfile.mkdtemp(dir=work)
        mounts = {path: Path(path) for path in ("/usr", "/etc", "/dev", "/proc")}
        mounts |= {"/build": build, "/usr/sbin": programs, "/usr/local/bin": DEPLOY / "container"}
        lines = [f"hostname {self.host}", f"mount -t tmpfs none {root}", f"cd {root}"]
        lines += ["ln -s usr/bin usr/lib usr/lib64 .", "mkdir tmp"]
        for path, source in sorted((mounts | self.volumes).items()):
            source.mkdir(parents=True, exist_ok=True)
            lines += [f"mkdir -p .{path}", f"mount --rbind {source} .{path}"]
        variables = [f"{k}={v}" for k, v in (IMAGE_VARIABLES | self.variables).items()]
        lines += [f"mount --bind {work}/hosts etc/hosts"]
        lines += [shlex.join(["exec", "chroot", ".", "env", "-i", *variables, *command.split()])]
        unshare = ["unshare", "--mount", "--uts", "--pid", "--kill-child"]
        return [*unshare, "sh", "-ec", "\n".join(lines)]

    def run(self, command: str, text: str = "") -> tuple[int, str]:
        done = subprocess.run(
            self.wrap(command), input=text, capture_output=True, text=True, timeout=120, check=False
        )
        return done.returncode, done.stdout + done.stderr

    @contextmanager
    def running(self, command: str) -> Iterator[None]:
        with self.log.open("w") as log:
            process = subprocess.Popen(self.wrap(command), stdout=log, stderr=log)
        try:
            yield
        finally:
            children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            subprocess.run(["kill", "-KILL", *children], check=False)
            process.wait()

    def await_log(self, text: str) -> None:
        wait_for(self.log.read_text, 60, lambda: text in self.log.read_text())


def is_locked(volume: Path) -> bool:
    return (volume / "data/vault").read_bytes()[13] == 2  # the provider `passphrase`


def read_all(directory: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in directory.iterdir()}


# ---- Compose ----

SERVICES = yaml.safe_load((DEPLOY / "container/compose.yaml").read_text())["services"]
NODES = ("node-1", "node-2", "node-3")
CLI = "entry sluice"
volumes = work / "compose"


def make_service(name: str) -> Container:
    mounts = {v.split(":")[1]: volumes / v.split(":")[0] for v in SERVICES[name]["volumes"]}
    variables = {key: str(value) for key, value in SERVICES[name]["environment"].items()}
    if name in NODES:
        ports = {"LISTEN": 4570, "KINESIS": 4567, "ADMIN": 4571}
        variables |= {f"SLUICE_{k}": f"127.0.0.{name[-1]}:{port}" for k, port in ports.items()}
    return Container(name, mounts, variables)


@contextmanager
def compose_up(*containers: Container) -> Iterator[None]:
    with ExitStack() as stack:
        for container in containers:
            stack.enter_context(container.running("entry node"))
        for container in containers:
            container.await_log("is ready")
        yield


nodes = [make_service(name) for name in NODES]
worker = make_service("worker")
with worker.running("entry worker --functions off"), compose_up(*nodes):
    worker.await_log("connected to the cluster")
    nodes[0].run(f"{CLI} stream create orders")
    equal("a record is put", nodes[0].run(f"{CLI} put orders", "tea")[0], 0)
files = sorted(file.name for volume in worker.volumes.values() for file in volume.iterdir())
equal("the worker's files", files, ["ca.pem", "user-worker.key", "user-worker.pem"])
check("the log names the secret", "Back up the volume" in nodes[0].log.read_text())
check("all vaults are locked", all(is_locked(volumes / f"data-{n}") for n in (1, 2, 3)))
equal("no data has an access key", list(volumes.glob("data-*/data/administrator")), [])

saved = read_all(volumes / "secrets")
(volumes / "secrets").rename(work / "backup")
status, output = nodes[0].run("entry node")
check("a moved volume needs its secret", status == 2 and "restore the node's" in output, output)
equal("and gets no new one", read_all(volumes / "secrets"), {})
(work / "backup").replace(volumes / "secrets")
with compose_up(*nodes):
    equal("with it, the record is there", nodes[0].run(f"{CLI} get orders"), (0, "tea\n"))
equal("a restart changes no secret", read_all(volumes / "secrets"), saved)

shutil.rmtree(volumes)
node = make_service("node-1")
del node.variables["SLUICE_CLUSTER"]
former = {path: source for path, source in node.volumes.items() if source.name != "secrets"}
for container in (Container(node.host, former, node.variables), node):
    with compose_up(container):
        check("a node from before this volume keeps its vault", not is_locked(volumes / "data-1"))
equal("and gets no secret", read_all(volumes / "secrets"), {})

# ---- the chart ----

api, volumes = work / "api", work / "kubernetes"
api.mkdir()


def set_claims(*names: str) -> None:
    claims = {"items": [{"metadata": {"name": name, "uid": "1"}} for name in names]}
    (api / "persistentvolumeclaims").write_text(json.dumps(claims, indent=2))


def render(values: str) -> dict[str, Manifest]:
    """Returns the chart's pod specifications by the names of their owners."""
    values = f"replicaCount=1,rackAwareness.enabled=false,{values}"
    text = subprocess.check_output(
        [helm, "template", "sluice", DEPLOY / "kubernetes", "-n", "default", "--set", values],
        stderr=subprocess.DEVNULL,
    )
    owners = [m for m in yaml.safe_load_all(text) if m and "template" in m.get("spec", {})]
    return {m["metadata"]["name"]: m["spec"]["template"]["spec"] for m in owners}


def make_volume(pod: Manifest, name: str) -> Path:
    volume: Manifest = next((v for v in pod["volumes"] if v["name"] == name), {})
    if "configMap" in volume:
        return DEPLOY / "kubernetes/files"
    path = volumes / name
    for source in volume.get("projected", {}).get("sources", [volume]):
        if secret := source.get("secret"):
            shutil.rmtree(path, ignore_errors=True)
            path.mkdir(parents=True)
            stored = api / f"secrets-{secret.get('name') or secret['secretName']}"
            data = json.loads(stored.read_text())["data"] if stored.exists() else {}
            for key, value in data.items():
                (path / key).write_bytes(base64.b64decode(value))
    return path


def make_container(pod: Manifest, kind: str = "containers") -> tuple[Container, str]:
    spec = pod[kind][0]
    mounts = {m["mountPath"]: make_volume(pod, m["name"]) for m in spec["volumeMounts"]}
    variables = {v["name"]: v.get("value", "") for v in spec["env"]}
    variables |= {"POD_NAME": "sluice-0", "SLUICE_ENDPOINTS": "127.0.0.1:4570"}
    variables |= {"PATH": "/usr/sbin:/usr/bin"}
    return Container("sluice-0", mounts | {"/api": api}, variables), " ".join(spec["command"])


def run_hook(values: str = "") -> tuple[int, str]:
    container, command = make_container(render(values)["sluice-before"])
    result = container.run(command)
    shutil.rmtree(volumes / "run")
    return result


def prepare_node(values: str = "") -> tuple[Container, str]:
    pod = render(values)["sluice"]
    container, command = make_container(pod, "initContainers")
    status, output = container.run(command)
    assert status == 0, output
    return make_container(pod)


@contextmanager
def pod_up(values: str = "") -> Iterator[Container]:
    node, command = prepare_node(values)
    with node.running(command):
        node.await_log("is ready")
        yield node
    shutil.rmtree(volumes / "run")


secret = api / "secrets-sluice-vault"
check("no worker has the passphrase", "sluice-vault" not in json.dumps(render("")["sluice-worker"]))
set_claims()
run_hook("settings.vault=https://kms.example/key,settings.vault-secret=/kms")
check("another vault needs no passphrase", not secret.exists())
(api / "secrets-sluice-authorities").unlink()
status, output = run_hook()
check("a new release names its secret", status == 0 and "back up the secret" in output, output)
with pod_up() as node:
    node.run("sluice stream create orders")
    equal("a record is put", node.run("sluice put orders", "tea")[0], 0)
check("the vault is locked", is_locked(volumes / "data"))
check("the volume has no access key", not (volumes / "data/data/administrator").exists())

set_claims("data-sluice-0")
original = secret.read_bytes()
secret.unlink()
status, output = run_hook()
check("a kept volume gets no new secret", not secret.exists() and "restore it" in output, output)
node, command = prepare_node()
status, output = node.run(command)
check("its node names the cause", status == 2 and "restore the node's" in output, output)
secret.write_bytes(original)
equal("a reinstallation with the secret", run_hook()[0], 0)
with pod_up() as node:
    equal("has the record", node.run("sluice get orders"), (0, "tea\n"))

started = {"spec": render("")["sluice"], "status": {"containerStatuses": [{"started": True}]}}
(api / "sluice-0").write_text(json.dumps(started, indent=2))
status, output = run_hook("settings.vault=file")
check("another type is refused", status == 78 and "locked by 'passphrase'" in output, output)
equal("the same type is accepted", run_hook("settings.vault=passphrase")[0], 0)

secret.unlink()
shutil.rmtree(volumes / "data")
with pod_up():
    check("an older release has no passphrase", not is_locked(volumes / "data"))
secret.write_bytes(original)
with pod_up():
    check("a secret alone converts no vault", not is_locked(volumes / "data"))
with pod_up("settings.vault=passphrase"):
    check("the manual's setting does", is_locked(volumes / "data"))
finish("container_secrets")
