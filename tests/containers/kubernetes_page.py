"""Runs the commands of the manual's Kubernetes page. Run by kubernetes_page.sh."""

import json
import re
import subprocess
from pathlib import Path

from checks import check, equal, finish, wait_for
from kubernetes_shell import (
    PAGE,
    REPO,
    SLUICE,
    UPGRADE,
    check_cluster,
    find_volume,
    get,
    list_nodes,
    list_pods,
    records,
    shell,
    uninstall,
)

# The blocks that have not been used yet, as (heading, language, content).
blocks = [
    (section.split("\n")[0], *block)
    for section in PAGE.split("\n## ")
    if not section.startswith("Scale the workers automatically")  # see kubernetes_autoscaler.py
    for block in re.findall(r"^```(\w*)\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
]
FUNCTION = """
import os, boto3
def handler(event, context):
    kinesis = boto3.client("kinesis", endpoint_url=os.environ["AWS_ENDPOINT_URL_KINESIS"])
    kinesis.put_record(StreamName="orders", PartitionKey="a", Data=event["data"])
    return {"uid": os.getuid(), "has_key": os.access("/run/sluice/user-worker.key", os.R_OK)}
"""


def next_block(heading: str, language: str = "") -> str:
    block = next(block for block in blocks if block[:2] == (heading, language))
    blocks.remove(block)
    return str(block[2])


def is_locked(pod: str) -> bool:
    return (find_volume(pod) / "data/vault").read_bytes()[13] == 2  # the provider `passphrase`


def list_node_uids() -> list[str]:
    return [pod["metadata"]["uid"] for pod in list_pods("node")]


def invoke(data: str) -> dict[str, int]:
    """Calls the function on the current worker, and returns its user ID and what it can read."""
    workers = "pods -l app.kubernetes.io/component=worker"
    wait_for("the previous worker has ended", 30, lambda: len(get(workers)["items"]) == 1)
    records.append(data)
    event = json.dumps({"data": data})
    return dict(json.loads(shell(f"{SLUICE} function invoke writer --event '{event}'")))


# ---- the page, in a namespace with a quota and the strictest security standard -------------------

shell("""kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl create quota test --hard=requests.cpu=4,requests.memory=16Gi,limits.memory=20Gi
kubectl wait quota/test --for=jsonpath=.status.used --timeout=2m""")
shell(next_block("Install"))
counted = shell(next_block("Install"))
check("SQL counts the record", re.search(r"^\W*1\W*$", counted, re.MULTILINE), counted)
records.append("hello")
check_cluster("installed", 3)
shell(f"{SLUICE} sql --remote 'SELECT count(*) FROM orders'")
check("a client gets a key", "AWS_SECRET_ACCESS_KEY=" in shell(next_block("Clients")))
shell("cmp ca.pem <(kubectl exec sluice-0 -c sluice -- cat /run/sluice/ca.pem)")

*commands, forward = next_block("Open the console").splitlines()
key = dict(re.findall(r"^AWS_(\w+)=(.*)", shell("\n".join(commands)), re.MULTILINE))
login = json.dumps({"access_key": key["ACCESS_KEY_ID"], "secret": key["SECRET_ACCESS_KEY"]})
forwarding = subprocess.Popen(forward.split())
shell(f"""curl -sS --fail-with-body --retry 8 --retry-connrefused --cacert ca.pem \\
    -H 'X-Sluice: 1' -d '{login}' https://localhost:4571/api/session""")
forwarding.terminate()

# ---- functions ----

Path("app.py").write_text(FUNCTION)
functions = next_block("Functions")
shell(functions.replace("=protected", "=unprotected"))
shell(f"""{SLUICE} role create writer --for function
{SLUICE} role attach writer AmazonKinesisFullAccess
python3 -m zipfile -c app.zip app.py
kubectl exec -i sluice-0 -c sluice -- tee /dev/shm/app.zip <app.zip >/dev/null
echo AWS_EC2_METADATA_DISABLED=true | kubectl exec -i sluice-0 -c sluice -- tee /dev/shm/env
{SLUICE} function create writer --runtime python3.12 --handler app.handler --role writer \\
    --zip /dev/shm/app.zip --timeout 60s --memory 256MiB --env-file /dev/shm/env""")
equal("an unprotected function is the worker", invoke("unprotected"), {"uid": 570, "has_key": True})
shell(next_block("Functions") + functions)
sandboxed = invoke("protected")
check("a sandbox has its own user", sandboxed["uid"] not in (0, 570), sandboxed)
check("and lacks the worker's key", not sandboxed["has_key"])
shell(f"""{SLUICE} sql --remote 'SELECT count(*) FROM orders'
{UPGRADE} --set worker.functions=off --wait
kubectl label namespace default --overwrite pod-security.kubernetes.io/enforce=restricted""")

# ---- the vault ----

shell(next_block("Protect the vault"))
mounted = shell("kubectl exec sluice-0 -c sluice -- cat /chart-passphrase/passphrase")
equal("the nodes' passphrase is saved", Path("passphrase").read_text(), mounted)
check("its vault is locked", is_locked("sluice-0"))
equal("no volume has an access key", list(Path("../volumes").glob("*/data/administrator")), [])
protect_older_release = next_block("Protect the vault")  # runs at the end
uids = list_node_uids()
for values in ("", ",extraEnvFrom[0].configMapRef.name=other"):
    refusal = shell(f"{UPGRADE} --set 'settings.vault=file{values}'", status=1)
    check("an upgrade names the cause", "is locked by 'passphrase'" in refusal, refusal)
shell(f"{UPGRADE} --set worker.replicaCount=1")
equal("no node was restarted", list_node_uids(), uids)
check_cluster("with a passphrase", 3)

# ---- the other procedures ----

lost = find_volume("sluice-1")
shell(next_block("Replace a lost volume"))
check("the node has a new volume", find_volume("sluice-1") != lost)
check_cluster("after a lost volume", 3)

shell(next_block("Scale"))
check_cluster("scaled", 5)
wait_for("the new nodes have replicas", 60, lambda: all(int(n[-1]) > 3 for n in list_nodes()))
shell(next_block("Roll back"))
check_cluster("rolled back", 3)

shell("for image in sluice{,-functions}; do docker tag $image registry.example/$image:2; done")
shell(next_block("Upgrade"))
shell(next_block("Enlarge the volumes"))
check_cluster("upgraded", 3)
uninstall("sluice")

# ---- the vaults of a release from before 0.7.0 ---------------------------------------------------

shell(f"""kubectl delete pvc --all && kubectl delete secret sluice-vault
git -C {REPO} archive --prefix=released/ 001bb7b34 deploy | tar -x
helm install sluice released/deploy/kubernetes --wait --set image.tag=latest,worker.image.tag=latest
{UPGRADE} --wait""")
equal("an upgrade creates no passphrase", get("secret/sluice-vault"), {})
check("and converts no vault", not is_locked("sluice-0"))
shell(protect_older_release)
check("the vault is converted", is_locked("sluice-0"))
equal("its access key is deleted", list(find_volume("sluice-0").glob("data/administrator")), [])
refusal = shell("helm rollback sluice 1", status=1)
check("a rollback names the cause", "is locked by 'passphrase'" in refusal, refusal)
shell(re.findall(r"run '(.*?)' to cancel it", refusal)[0])
uninstall("sluice")

# ---- the page's values, on a tainted machine -----------------------------------------------------

Path("values.yaml").write_text(next_block("Pods", "yaml") + next_block("Clients", "yaml"))
shell("""kubectl taint node machine dedicated=streams:NoSchedule
kubectl label node machine pool=streams
helm install other deploy/kubernetes -f values.yaml --wait \\
    --set replicaCount=1,kafka.nodeServices.type=ClusterIP
helm upgrade other deploy/kubernetes --reuse-values -f values.yaml""")
selectors = [pod["spec"]["nodeSelector"] for pod in list_pods("node") + list_pods("worker")]
equal("pods select the machine", selectors, [{"pool": "streams"}] * 2)
equal("every block of the page was used", blocks, [])
finish("kubernetes_page")
