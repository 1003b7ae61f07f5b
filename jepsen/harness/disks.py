"""What the faults of disks have in common: a node's way back, and a new disk for one that was refused."""
import os
import shutil
import time

OWN_FAULT, FOREIGN, DAMAGED = 10, 11, 12  # exit statuses of a node because of its disk: see deploy/manual/reference/errors.md


def data(node):
    return os.path.join(node.mount, 'data')


def wrong(cluster, node, text):
    """A node did what it must not do: to the checker that is a crash."""
    cluster.log(f'node {node.number}: {text}')
    cluster.event(op='exit', node=node.number, code=-1, planned=False, text=text)


def verdicts(nodes, timeout_s=60):
    """Starts nodes and waits until each is ready, or has ended because of what it found on its disk; then it stays down.
    Returns {node: 0, its exit status, or None for one that did neither}."""
    said = {}
    for node in nodes:
        node.expect_exit(FOREIGN, DAMAGED)
        node.start()
    processes = {node: node.process for node in nodes}
    deadline = time.monotonic() + timeout_s
    while len(said) < len(nodes) and time.monotonic() < deadline:
        for node in nodes:
            if node in said:
                continue
            if processes[node].poll() is not None:
                node.kill()  # so that it is not started again on this disk
                said[node] = processes[node].returncode
            elif node.is_ready():
                said[node] = 0
        time.sleep(0.03)
    return {node: said.get(node) for node in nodes}


def bring_back(cluster, nodes):
    """Starts nodes and waits for full strength. Those that refuse their disk get an empty one and join anew, as an operator would do it; but never a
    majority, as that is how records are lost. Returns what verdicts() did."""
    said = verdicts(nodes)
    refused = [node for node in nodes if said[node] in (FOREIGN, DAMAGED)]
    if len(refused) > (len(cluster.nodes) - 1) // 2:
        wrong(cluster, refused[0], f'{len(refused)} of {len(cluster.nodes)} nodes refuse their disks: {refused[0].last_words(1)}')
    for node in nodes:
        if node in refused:
            cluster.log(f'node {node.number} refuses its disk with {said[node]}: {node.last_words(1)}')
            shutil.rmtree(data(node), ignore_errors=True)
        elif said[node] is None:
            wrong(cluster, node, f'is not ready a minute after its start: {node.last_words(1)}')
        node.start()
        node.expect_exit()
    full_strength(cluster)
    return said


def full_strength(cluster, timeout_s=60):
    """Waits until every shard has all its replicas again; if they do not come, that is told as an anomaly of the first node."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        status = cluster.ask('cluster', 'status')
        if status and status['under_replicated'] == 0 and status['shards_without_leader'] == 0:
            return
        time.sleep(0.1)
    wrong(cluster, cluster.nodes[0], f'shards lack replicas or leaders {timeout_s} s after the fault: {status}')
