"""Runs the commands of the manual's Kubernetes page. Run by tests/integration/kubernetes_page.sh.

Usage: kubernetes_page.py BUILD DUCKDB WORK, in the top directory of the source tree.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

from checks import check, equal, finish, until_equal, wait_for
from control_plane import ControlPlane

RELEASES = ("3964c01", "f3b3ac6a", "4de02777", "23dabaa5", "638725863")
# These functions replace the commands that need a registry or a real kubelet.
STAND_INS = """
docker() { [ "$1" != push ] || echo "$2" >>registry; }
kubectl() {
    [ "$1" != port-forward ] || { command kubectl get "$2" -o yaml | grep "port: $3$"; return; }
    [ "$1" = exec ] || { command kubectl "$@"; return; }
    [ "$2" != -i ] || shift
    [ "$3 $4 $5" = "-c sluice --" ] && sh "exec/$2" "${@:6}"
}
"""
SLUICE = "kubectl exec sluice-0 -c sluice -- sluice"
UPGRADE = "helm upgrade sluice deploy/kubernetes --reuse-values"

build, duckdb, work = map(Path, sys.argv[1:])
repo = Path.cwd()
page = (repo / "deploy/manual/install/kubernetes.md").read_text()
# The blocks that have not been used yet, as (heading, language, content).
blocks = [
    (section.split("\n")[0], *block)
    for section in page.split("\n## ")
    if not section.startswith("Scale the workers automatically")  # see kubernetes_autoscaler.py
    for block in re.findall(r"^```(\w*)\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
]


def shell(commands: str, status: int = 0) -> str:
    print("$", commands.strip(), flush=True)
    done = subprocess.run(
        ["timeout", "600", "bash", "-eo", "pipefail", "-c", STAND_INS + commands],
        cwd=work,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, f"status {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def next_block(heading: str, language: str = "") -> str:
    block = next(block for block in blocks if block[:2] == (heading, language))
    blocks.remove(block)
    return str(block[2])


def list_nodes() -> list[list[str]]:
    lines = kube.pods["sluice-0"].exec("sluice", "node", "list").stdout.splitlines()
    return [line.split() for line in lines if line[:1].isdigit()]


def check_cluster(what: str, size: int) -> None:
    """Checks that exactly `size` nodes are members and alive, and that all shards work."""
    alive = ["alive"] * size
    equal(f"{what}: nodes", until_equal(20, lambda: [n[1] for n in list_nodes()], alive), alive)
    records.extend(f"{what} {n}" for n in range(1, 201))
    shell(f"seq -f '{what} %g' 200 | {SLUICE} put orders")
    equal(f"{what}: records", sorted(shell(f"{SLUICE} get orders").splitlines()), sorted(records))


def uninstall(release: str) -> None:
    shell(f"helm uninstall {release}")
    wait_for("all pods have ended", 30, lambda: not kube.objects("pods"))


(work / "deploy").symlink_to(repo / "deploy")
zones = {f"host-{zone}": {"topology.kubernetes.io/zone": zone} for zone in "abc"}
kube = ControlPlane(work, build, zones)
kube.sql_files = [build / "sluice-query", duckdb]

# ---- the page, in a namespace with a quota and the strictest security standard -------------------

shell("""kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl create quota test --hard=requests.cpu=4,requests.memory=16Gi,limits.memory=20Gi
kubectl wait quota/test --for=jsonpath=.status.used --timeout=2m""")
shell(next_block("Install"))
counted = shell(next_block("Install"))
check("SQL counts the record", re.search(r"^\W*1\W*$", counted, re.MULTILINE), counted)
records = ["hello"]
check_cluster("installed", 3)
shell(f"{SLUICE} sql --remote 'SELECT count(*) FROM orders'")
check("a client gets a key", "AWS_SECRET_ACCESS_KEY=" in shell(next_block("Clients")))
shell("cmp ca.pem <(kubectl exec sluice-0 -c sluice -- cat /run/sluice/ca.pem)")

key = dict(re.findall(r"^AWS_(\w+)=(.*)", shell(next_block("Open the console")), re.MULTILINE))
login = json.dumps({"access_key": key["ACCESS_KEY_ID"], "secret": key["SECRET_ACCESS_KEY"]})
shell(f"""curl -sS --fail-with-body --cacert ca.pem -H 'X-Sluice: 1' -d '{login}' \
    --connect-to ::{kube.pods["sluice-0"].address}: https://localhost:4571/api/session""")

(work / "vault.yaml").write_text(next_block("Protect the vault", "yaml"))
vault = kube.pods["sluice-0"].volumes["data"] / "data/vault"
unprotected = vault.read_bytes()
shell(next_block("Protect the vault"))
check("the vault is converted", vault.read_bytes() != unprotected)
shell(next_block("Protect the vault"))
equal("no volume has an access key", list(work.glob("claims/*/data/administrator")), [])
check_cluster("with a passphrase", 3)

lost = kube.pods["sluice-1"].volumes["data"]
shell(next_block("Replace a lost volume"))
check("the node has a new volume", kube.pods["sluice-1"].volumes["data"] != lost)
check_cluster("after a lost volume", 3)

shell(next_block("Scale"))
check_cluster("scaled", 5)
wait_for("the new nodes have replicas", 60, lambda: all(int(n[-1]) > 3 for n in list_nodes()))
shell(next_block("Roll back"))
check_cluster("rolled back", 3)

shell("for image in sluice{,-worker}; do docker push registry.example/$image:2; done")
shell(next_block("Upgrade"))
shell(next_block("Enlarge the volumes"))
check_cluster("upgraded", 3)

# ---- upgrades that fail, and their rollbacks -----------------------------------------------------

shell(f"{UPGRADE} --set replicaCount=4,settings.log-level=invalid")
wait_for("a node is added, but cannot start", 30, lambda: len(list_nodes()) == 4)
shell("helm rollback sluice --wait")
check_cluster("after a failed scale-up", 3)

shell(f"{UPGRADE} --set replicaCount=4 --wait")
shell(f"{UPGRADE} --set replicaCount=3,worker.nodeSelector.pool=none --wait --timeout 1m", status=1)
shell("helm rollback sluice --wait")
check_cluster("after a failed scale-down", 4)
uninstall("sluice")

# ---- upgrades from the released charts, whose pods no quota admits -------------------------------

shell("kubectl delete quota test; docker push sluice:test; docker push sluice-worker:test")
SMALL = "--set replicaCount=1,image.tag=test,worker.image.tag=test --wait"
for commit in RELEASES:
    name = f"sluice-{commit}"
    shell(f"""git -C {repo} archive --prefix={commit}/ {commit} deploy | tar -x
helm install {name} {commit}/deploy/kubernetes {SMALL}
kubectl exec {name}-0 -c sluice -- sluice stream create kept
helm upgrade {name} deploy/kubernetes --reuse-values --wait
kubectl exec {name}-0 -c sluice -- sluice stream describe kept""")
    uninstall(name)

# ---- the page's values, on tainted machines ------------------------------------------------------

(work / "values.yaml").write_text(next_block("Pods", "yaml") + next_block("Clients", "yaml"))
shell(f"""kubectl taint nodes --all dedicated=streams:NoSchedule
kubectl label node host-b pool=streams
helm install other deploy/kubernetes -f values.yaml --set kafka.nodeServices.type=ClusterIP {SMALL}
helm upgrade other deploy/kubernetes --reuse-values -f values.yaml""")
equal("pods use the selected machine", {pod.node for pod in kube.pods.values()}, {"host-b"})
equal("every block of the page was used", blocks, [])
finish("kubernetes_page")
