"""Makes mistakes with the Helm chart, and upgrades from the released charts.

Run by kubernetes_mistakes.sh.
"""

from checks import check, equal, finish, wait_for
from kubernetes_shell import (
    INSTALL,
    REPO,
    SLUICE,
    UPGRADE,
    attempt,
    check_cluster,
    get,
    list_nodes,
    list_pods,
    shell,
    uninstall,
)

RELEASES = ("3964c01", "f3b3ac6a", "4de02777", "23dabaa5", "638725863", "001bb7b34")


def check_refusal(command: str, advice: str) -> None:
    refusal = shell(command, status=1)
    check(f"{command} names the cause", advice in refusal, refusal)
    equal("no node was started", get("statefulset/sluice"), {})


shell(f"{INSTALL} --wait; {SLUICE} stream create orders --shards 12")

# ---- a worker that cannot connect ----------------------------------------------------------------

[working] = [pod["metadata"]["name"] for pod in list_pods("worker")]
shell(f"{UPGRADE} --set worker.settings.endpoints=wrong:4570 --wait --timeout 1m", status=1)
names = {pod["metadata"]["name"] for pod in list_pods("worker")}
check("the working worker remains", working in names, names)
[broken] = names - {working}
log = shell(f"kubectl logs {broken} -c worker")
check("the log has the cause", "cannot connect to wrong:4570: host not found" in log, log)
events = shell(f"kubectl describe pod {broken}")
check("the pod's events refer to it", "not connected to the cluster" in events, events)
shell(f"{SLUICE} sql --remote 'SELECT count(*) FROM orders'; helm rollback sluice --wait")
for address in ("127.0.0.1:9000", ""):
    shell(f"{UPGRADE} --set worker.settings.metrics={address} --wait")

# ---- upgrades that fail, and their rollbacks -----------------------------------------------------

shell(f"{UPGRADE} --set replicaCount=4,settings.log-level=invalid")
wait_for("a node is added, but cannot start", 30, lambda: len(list_nodes()) == 4)
shell("helm rollback sluice --wait")
check_cluster("after a failed scale-up", 3)

shell(f"{UPGRADE} --set settings.vault=passphrase,settings.vault-secret=/missing")
crashes = "sleep 2; kubectl logs sluice-2 -c sluice | grep /missing"
wait_for("a node cannot convert its vault", 30, lambda: attempt(crashes).returncode == 0)
shell("helm rollback sluice; kubectl rollout status statefulset/sluice")
check_cluster("after a failed change of the vault", 3)

shell(f"{UPGRADE} --set replicaCount=4 --wait")
shell(f"{UPGRADE} --set replicaCount=3,worker.nodeSelector.pool=none --wait --timeout 1m", status=1)
shell("helm rollback sluice --wait")
check_cluster("after a failed scale-down", 4)

# ---- fewer pods than the volumes have nodes ------------------------------------------------------

shell(f"{UPGRADE} --set replicaCount=5 --wait")
passphrase = get("secret/sluice-vault")["data"]
uninstall("sluice")
check_refusal(f"{INSTALL} --wait", "Set replicaCount=5")
shell(f"helm uninstall sluice; {INSTALL} --set replicaCount=5 --wait")
check_cluster("reinstalled", 5)
equal("with the same passphrase", get("secret/sluice-vault")["data"], passphrase)
shell(f"{UPGRADE} --set replicaCount=3 --timeout 10m")
uninstall("sluice")
shell(f"{INSTALL} --wait")
check_cluster("reinstalled without the removed nodes", 3)

shell(f"""{UPGRADE} --set replicaCount=4 --wait
kubectl delete statefulset sluice --cascade=foreground""")
check_refusal(f"{UPGRADE} --set replicaCount=3", "Set replicaCount=4")
uninstall("sluice")

# ---- upgrades from the released charts -----------------------------------------------------------

for commit in RELEASES:
    name = f"sluice-{commit}"
    shell(f"""git -C {REPO} archive --prefix={commit}/ {commit} deploy | tar -x
helm install {name} {commit}/deploy/kubernetes --wait \\
    --set replicaCount=1,image.tag=latest,worker.image.tag=latest
kubectl exec {name}-0 -c sluice -- sluice stream create kept
helm upgrade {name} deploy/kubernetes --reuse-values --wait
kubectl exec {name}-0 -c sluice -- sluice stream describe kept""")
    uninstall(name)
finish("kubernetes_mistakes")
