"""Emulates as much of Kubernetes as the Helm chart needs, on one machine and without images.

A pod has its own network namespace and address, its volumes at their paths, a read-only root file
system, the chart's user and no capabilities. It gets a new address at each start. A hosts file
replaces DNS and Services (one ready pod at a time). The API serves the requests of the chart's
scripts if their roles allow them. Needs root and its own network namespace.
"""

from __future__ import annotations

import base64
import http.client
import json
import os
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import mock_http
import yaml
from checks import wait_for

Manifest = dict[str, Any]
ASSIGNED_USER = 1000680000  # for pods that specify no user, as on OpenShift


def run(*command: object, **options: Any) -> str:
    return str(
        subprocess.run(
            [str(word) for word in command],
            check=True,
            stdout=subprocess.PIPE,
            text=True,
            **options,
        ).stdout
    )


def open_network(ipv6: bool) -> None:
    """Sets up this process's network namespace, in which it has 10.9.0.1 and fd09::1."""
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "pods", "address", "02:00:00:00:09:01", "type", "bridge")
    run("ip", "addr", "add", "10.9.0.1/16", "dev", "pods")
    if ipv6:
        run("ip", "addr", "add", "fd09::1/64", "dev", "pods", "nodad")
    run("ip", "link", "set", "pods", "up")


def join_network(number: int, ipv6: bool) -> tuple[subprocess.Popen[bytes], str]:
    """Returns a process that holds a new network namespace, and the namespace's address."""
    holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
    own = os.readlink("/proc/self/ns/net")
    wait_for("a network", 5, lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != own)
    address = f"fd09::{number + 10}" if ipv6 else f"10.9.{number // 200}.{number % 200 + 10}"
    subnet = f"{address}/64 nodad" if ipv6 else f"{address}/16"
    run(
        "ip",
        "link",
        "add",
        f"pod{number}",
        "type",
        "veth",
        "peer",
        "name",
        "eth0",
        "netns",
        holder.pid,
    )
    run("ip", "link", "set", f"pod{number}", "master", "pods", "up")
    run(
        "nsenter",
        "-t",
        holder.pid,
        "--net",
        "sh",
        "-c",
        f"ip link set lo up; ip addr add {subnet} dev eth0; ip link set eth0 up",
    )
    return holder, address


class Pod:
    def __init__(
        self,
        kube: Kubernetes,
        name: str,
        spec: Manifest,
        labels: dict[str, str],
        node: str,
        claims: dict[str, Path],
    ) -> None:
        self.kube, self.name, self.spec, self.labels, self.node = kube, name, spec, labels, node
        self.ready = self.leaving = False
        self.process: subprocess.Popen[bytes] | None = None
        self.pid = 0
        self.user = spec["securityContext"].get("runAsUser", ASSIGNED_USER)
        self.group = spec["securityContext"].get("runAsGroup", 0)
        self.folder = kube.work / "pods" / f"{name}.{kube.next_number()}"
        self.folder.mkdir(parents=True)
        self.holder, self.address = join_network(kube.next_number(), kube.ipv6)
        self.volumes = {volume["name"]: self.volume(volume) for volume in spec["volumes"]} | claims
        for folder in claims.values():
            folder.mkdir(exist_ok=True)
            shutil.chown(folder, self.user, self.group)
        kube.pods[name] = self
        kube.write_names()

    def volume(self, volume: Manifest) -> Path:
        """Creates a volume's files as the kubelet would."""
        folder: Path = self.folder / volume["name"]
        folder.mkdir()
        account = self.spec.get("serviceAccountName", "default")
        for source in volume.get("projected", {}).get("sources", [volume]):
            files: dict[str, bytes] = {}
            if "serviceAccountToken" in source:
                files = {source["serviceAccountToken"]["path"]: self.kube.token(account)}
            elif "configMap" in source:
                files = self.kube.config_maps[source["configMap"]["name"]]
            elif "secret" in source:
                name = source["secret"].get("name") or source["secret"]["secretName"]
                if name not in self.kube.secrets and not source["secret"].get("optional"):
                    raise AssertionError(f"{self.name} needs the secret {name}")
                files = self.kube.secrets.get(name, {})
                if "items" in source["secret"]:
                    files = {
                        item["path"]: files[item["key"]]
                        for item in source["secret"]["items"]
                        if files
                    }
            for name, content in files.items():
                (folder / name).write_bytes(content)
        run("chown", "-R", f"{self.user}:{self.group}", folder)
        return folder

    def command(self, container: Manifest, command: list[str]) -> list[str]:
        mounts = {mount["mountPath"]: mount for mount in container["volumeMounts"]}
        words = [
            "nsenter",
            "-t",
            str(self.holder.pid),
            "--net",
            "bwrap",
            "--unshare-pid",
            "--as-pid-1",
            "--ro-bind",
            "/usr",
            "/usr",
        ]
        words += [
            "--symlink",
            "usr/bin",
            "/bin",
            "--symlink",
            "usr/lib",
            "/lib",
            "--symlink",
            "usr/lib64",
            "/lib64",
            "--proc",
            "/proc",
            "--dev",
            "/dev",
        ]
        words += [
            "--tmpfs",
            "/usr/local",
            "--dir",
            "/usr/local/bin",
            "--dir",
            "/etc",
            "--ro-bind",
            str(self.kube.names),
            "/etc/hosts",
        ]
        for program in ("sluiced", "sluice", "sluice-worker"):
            words += ["--ro-bind", str(self.kube.build / program), f"/usr/local/bin/{program}"]
        for file in self.kube.sql_files:
            words += ["--ro-bind", str(file), f"/usr/local/bin/{file.name}"]
        for path in sorted(mounts):
            for parent in reversed(Path(path).parents[:-1]):
                words += ["--dir", str(parent)]
            words += [
                "--ro-bind" if mounts[path].get("readOnly") else "--bind",
                str(self.volumes[mounts[path]["name"]]),
                path,
            ]
        words += [
            "--clearenv",
            "--setenv",
            "PATH",
            "/usr/local/bin:/usr/bin",
            "--setenv",
            "HOSTNAME",
            self.name,
        ]
        fields = {"metadata.name": self.name, "spec.nodeName": self.node}
        fields["status.podIP"] = fields["status.podIPs"] = self.address
        for variable in container.get("env", []):
            words += [
                "--setenv",
                variable["name"],
                fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
                if "valueFrom" in variable
                else variable.get("value", ""),
            ]
        words += [
            "--remount-ro",
            "/",
            "setpriv",
            f"--reuid={self.user}",
            f"--regid={self.group}",
            "--clear-groups",
            "--no-new-privs",
            "--bounding-set=-all",
            "--inh-caps=-all",
        ]
        return [*words, *command]

    def start(self) -> None:
        """Runs the init containers in order, then starts the main container."""
        for container in self.spec.get("initContainers", []):
            status = self.launch(container).wait()
            assert status == 0, f"{container['name']} of {self.name} ended with {status}"
        self.launch(self.spec["containers"][0])

    def launch(self, container: Manifest) -> subprocess.Popen[bytes]:
        reader, writer = os.pipe()
        words = self.command(container, container["command"])
        words[words.index("bwrap") + 1 : words.index("bwrap") + 1] = ["--info-fd", str(writer)]
        with self.log(container) as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log, pass_fds=[writer])
        os.close(writer)
        with os.fdopen(reader) as info:
            self.pid = json.loads(info.read())["child-pid"]
        return self.process

    def log(self, container: Manifest) -> Any:
        return (self.kube.work / "logs" / f"{self.name}.{container['name']}").open("ab")

    def exec(self, *command: str, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a command like `kubectl exec`."""
        return subprocess.run(
            self.command(self.spec["containers"][0], list(command)),
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
            **options,
        )

    def probe(self, kind: str) -> bool:
        container = self.spec["containers"][0]
        get = container[kind]["httpGet"]
        port = next(
            port["containerPort"] for port in container["ports"] if port["name"] == get["port"]
        )
        try:
            if get["scheme"] == "HTTPS":
                connection: http.client.HTTPConnection = http.client.HTTPSConnection(
                    self.address, port, timeout=3, context=ssl._create_unverified_context()
                )
            else:
                connection = http.client.HTTPConnection(self.address, port, timeout=3)
            connection.request("GET", get["path"])
            return 200 <= connection.getresponse().status < 400
        except OSError:
            return False

    def stop(self) -> None:
        """Runs preStop and sends SIGTERM. The node must exit cleanly within the grace period."""
        assert self.process is not None
        self.leaving = True
        self.kube.write_names()
        end = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        hook = self.spec["containers"][0].get("lifecycle", {}).get("preStop")
        if hook:
            said = self.exec(*hook["exec"]["command"])
            assert said.returncode == 0, said.stdout
        os.kill(self.pid, signal.SIGTERM)
        status = self.process.wait(max(1, end - time.monotonic()))
        assert status == 0, f"{self.name} ended with {status}"
        self.remove()

    def kill(self) -> None:
        """Simulates the loss of the pod's machine."""
        assert self.process is not None
        os.kill(self.pid, signal.SIGKILL)
        self.process.wait()
        self.remove()

    def remove(self) -> None:
        self.holder.kill()
        self.holder.wait()
        if self.kube.pods.get(self.name) is self:
            del self.kube.pods[self.name]
        self.kube.write_names()


class Kubernetes:
    """The emulated cluster. `zones` has the Kubernetes nodes and their labels."""

    def __init__(
        self, work: Path, build: Path, nodes: dict[str, dict[str, str]], ipv6: bool = False
    ) -> None:
        self.work, self.build, self.nodes, self.ipv6 = work, build, nodes, ipv6
        self.address = "fd09::1" if ipv6 else "10.9.0.1"
        self.sql_files: list[Path] = []  # sluice-query and its library, if the pods need them
        self.pods: dict[str, Pod] = {}
        self.secrets: dict[str, dict[str, bytes]] = {}
        self.config_maps: dict[str, dict[str, bytes]] = {}
        self.manifests: dict[tuple[str, str], Manifest] = {}
        self.lock = threading.RLock()
        self.number = 0
        self.names = work / "hosts"
        self.names.touch()
        for folder in ("pods", "logs", "claims", "api"):
            (work / folder).mkdir()
        open_network(ipv6)
        self.serve_api()
        threading.Thread(target=self.watch, daemon=True).start()

    def next_number(self) -> int:
        with self.lock:
            self.number += 1
            return self.number

    # ---- names -----------------------------------------------------------------------------------

    def write_names(self) -> None:
        """Updates the hosts file in one write of constant length, so no reader sees a part."""
        with self.lock:
            lines = ["127.0.0.1 localhost", f"{self.address} kubernetes.default.svc"]
            pods = list(self.pods.values())
            for (kind, name), service in self.manifests.items():
                if kind != "Service":
                    continue
                chosen = [
                    pod for pod in pods if service["spec"]["selector"].items() <= pod.labels.items()
                ]
                if service["spec"].get("clusterIP") == "None":
                    lines += [
                        f"{pod.address} {pod.name}.{name}.default.svc.cluster.local"
                        for pod in chosen
                    ]
                    continue
                ready = [pod for pod in chosen if pod.ready and not pod.leaving]
                if ready:
                    lines.append(
                        f"{random.choice(ready).address} {name} {name}.default.svc.cluster.local"
                    )
            with self.names.open("r+b") as file:
                os.pwrite(file.fileno(), "\n".join(lines).encode().ljust(4000, b"\n"), 0)

    def watch(self) -> None:
        """Runs the readiness probes, more often than the manifests specify."""
        while True:
            for pod in list(self.pods.values()):
                if pod.process is not None and "readinessProbe" in pod.spec["containers"][0]:
                    pod.ready = pod.probe("readinessProbe")
            self.write_names()
            time.sleep(0.2)

    # ---- the API ---------------------------------------------------------------------------------

    def token(self, account: str) -> bytes:
        return account.encode()

    def allowed(self, account: str, verb: str, resource: str, name: str) -> bool:
        for (kind, _), binding in list(self.manifests.items()):
            if kind not in ("RoleBinding", "ClusterRoleBinding") or all(
                subject["name"] != account for subject in binding["subjects"]
            ):
                continue
            role = self.manifests[binding["roleRef"]["kind"], binding["roleRef"]["name"]]
            for rule in role["rules"]:
                if (
                    verb in rule["verbs"]
                    and resource in rule["resources"]
                    and name in rule.get("resourceNames", [name])
                ):
                    return True
        return False

    def answer(self, method: str, path: str, account: str, body: bytes) -> tuple[int, Manifest]:
        words = path.split("?")[0].strip("/").split("/")
        found: Manifest
        if words[:3] == ["api", "v1", "nodes"]:
            resource, name, found = (
                "nodes",
                words[3],
                {"metadata": {"name": words[3], "labels": self.nodes.get(words[3])}},
            )
        elif words[-1] == "scale":
            resource, name = "statefulsets/scale", words[-2]
            size = sum(
                pod.labels.get("app.kubernetes.io/component") == "node"
                for pod in self.pods.values()
            )
            found = (
                {
                    "kind": "Scale",
                    "metadata": {"name": name},
                    "spec": {"replicas": size},
                    "status": {"replicas": size},
                }
                if size and ("StatefulSet", name) in self.manifests
                else {}
            )
        elif words[-2] == "statefulsets":
            resource, name = words[-2:]
            found = self.manifests.get(("StatefulSet", name), {})
        elif "secrets" in words:
            resource, name = "secrets", "" if words[-1] == "secrets" else words[-1]
            found = {"metadata": {"name": name}} if name in self.secrets else {}
        else:
            return 404, {}
        if not self.allowed(account, "create" if method == "POST" else "get", resource, name):
            return 403, {"message": f"{account} may not {method} {path}"}
        if method == "POST":
            secret = json.loads(body)
            if secret["metadata"]["name"] in self.secrets:
                return 409, {}
            self.secrets[secret["metadata"]["name"]] = {
                key: base64.b64decode(value) for key, value in secret["data"].items()
            }
            return 201, secret
        return (200, found) if found else (404, {"message": "not found"})

    def serve_api(self) -> None:
        kube = self

        class Handler(mock_http.Handler):
            protocol_version = "HTTP/1.0"

            def do_GET(self) -> None:
                status, found = kube.answer(
                    self.command,
                    self.path,
                    self.headers["Authorization"].removeprefix("Bearer "),
                    self.body,
                )
                self.respond(status, json.dumps(found, indent=2))

            do_POST = do_GET

            def log_message(self, format: str, *args: object) -> None:
                with (kube.work / "logs/api").open("a") as log:
                    log.write(format % args + "\n")

        class Server(mock_http.Server):
            address_family = socket.AF_INET6 if kube.ipv6 else socket.AF_INET

        certs = self.work / "api"
        run(self.build / "sluice", "cert", "authority", certs)
        run(self.build / "sluice", "cert", "node", certs, 1, "kubernetes.default.svc")
        self.config_maps["kube-root-ca.crt"] = {
            "ca.crt": re.sub(
                rb"-----BEGIN X509 CRL.*?END X509 CRL-----\n",
                b"",
                (certs / "ca.pem").read_bytes(),
                flags=re.DOTALL,
            )
        }
        wrap = mock_http.tls(certs / "node-1.pem", certs / "node-1.key")
        Server(Handler, 443, self.address, wrap).start()

    # ---- Helm and the controllers ----------------------------------------------------------------

    def apply(self, rendered: str, change: Callable[[], None] = lambda: None) -> None:
        """Applies the pre-hooks, the other manifests, and the post-hooks.

        `change` acts for the controllers before the post-hooks. The caller manages the pods.
        """
        event = "upgrade" if any(kind == "Service" for kind, _ in self.manifests) else "install"
        phases: dict[str, list[Manifest]] = {f"pre-{event}": [], "": [], f"post-{event}": []}
        for manifest in filter(None, yaml.safe_load_all(rendered)):
            for phase in (
                manifest["metadata"].get("annotations", {}).get("helm.sh/hook", "").split(",")
            ):
                if phase in phases:
                    phases[phase].append(manifest)
        for phase, manifests in phases.items():
            if phase.startswith("post"):
                change()
            for manifest in manifests:
                name = manifest["metadata"]["name"]
                self.manifests[manifest["kind"], name] = manifest
                if manifest["kind"] == "ConfigMap":
                    self.config_maps[name] = {
                        key: value.encode() for key, value in manifest["data"].items()
                    }
            for job in (manifest for manifest in manifests if manifest["kind"] == "Job"):
                template = job["spec"]["template"]
                pod = Pod(
                    self,
                    job["metadata"]["name"],
                    template["spec"],
                    template["metadata"]["labels"],
                    next(iter(self.nodes)),
                    {},
                )
                pod.start()
                assert pod.process is not None
                status = pod.process.wait()
                pod.remove()
                assert status == 0, f"the job {pod.name} ended with {status}"

    def create(self, kind: str, name: str, ordinal: int) -> Pod:
        """Creates a pod of a StatefulSet or Deployment, which starts in the background."""
        spec = self.manifests[kind, name]["spec"]
        template = spec["template"]
        claims: dict[str, Path] = {}
        for claim in spec.get("volumeClaimTemplates", []):
            folder = self.work / "claims" / f"{claim['metadata']['name']}-{name}-{ordinal}"
            claims[claim["metadata"]["name"]] = folder
        nodes = sorted(self.nodes)
        pod = Pod(
            self,
            f"{name}-{ordinal}",
            template["spec"],
            template["metadata"]["labels"],
            nodes[ordinal % len(nodes)],
            claims,
        )
        threading.Thread(target=pod.start, daemon=True).start()
        return pod
