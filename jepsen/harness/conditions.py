"""The network, disks, host names and shard counts that a seed draws for a cluster with zones.

They are no faults: they last for the whole run, and no checker's limit is suspended for them.
"""

import json
import random
from pathlib import Path

from .cluster import MOVED_ADDRESS, SPARE_MACHINE, Cluster, Node, command
from .switch import Switch

MB = 10**6
PORT_RATES = 12.5 * MB, 125 * MB  # all rates are in bytes per second
DISK_RATES = 40 * MB, 400 * MB
DELAYS_MS = 0.1, 5  # of a machine's link; a message between two nodes passes two links
SYNCS_S = 0.0002, 0.005
NAME_MAX = 250  # librdkafka truncates HOST:PORT after 255 characters
LABEL_MAX = 63
BURST_S, BURST_MIN_BYTES, QUEUE_MS = 0.02, 64_000, 30
MTU = 9000  # the switch takes processor time for each frame
MACHINES = [first + n for first in (0, SPARE_MACHINE) for n in range(1, MOVED_ADDRESS)]


def draw_scaled(rng: random.Random, low: float, high: float) -> float:
    """Returns a number in the range. Each order of magnitude is equally likely."""
    return float(low * (high / low) ** rng.random())


def set_port_rate(node: Node, rate: float) -> None:
    """Limits each direction of the node's link."""
    burst = max(BURST_MIN_BYTES, round(rate * BURST_S))
    bucket = 'root', 'tbf', 'rate', f'{rate:.0f}bps', 'burst', burst, 'latency', f'{QUEUE_MS}ms'
    command('tc', 'qdisc', 'replace', 'dev', node.link, *bucket)
    command('tc', '-n', node.netns, 'qdisc', 'replace', 'dev', 'eth0', *bucket)


def count_received_bytes(node: Node) -> int:
    """Returns the bytes of all frames that have passed the node's port toward the node."""
    (link,) = json.loads(command('ip', '-json', '-stats', 'link', 'show', node.link))
    return int(link['stats64']['tx']['bytes'])


class Conditions:
    """Must be created in the run's own mount namespace, whose name service it replaces."""

    def __init__(self, cluster: Cluster) -> None:
        rng = random.Random(f'conditions {cluster.seed}')
        self.shards = round(draw_scaled(rng, 4, 24))
        self.name_length = min(round(draw_scaled(rng, 12, 2 * NAME_MAX)), NAME_MAX)
        self._cluster = cluster
        self._wires: dict[str, Switch] = {}
        self._port_rates: dict[int, float] = {}
        self._addresses = {machine: f'10.77.0.{machine}' for machine in MACHINES}
        self._hosts = Path(cluster.folder, 'hosts')
        self._hosts.write_text('')
        self._write_hosts()
        sources = Path(cluster.folder, 'nsswitch.conf')
        sources.write_text('passwd: files\ngroup: files\nhosts: files\n')
        for path in self._hosts, sources:
            command('mount', '--bind', path, f'/etc/{path.name}')
        cluster.log(f'{self.shards} shards, host names of {self.name_length} characters')

    def host_name(self, machine: int) -> str:
        letters = list(f'n{machine}-'.ljust(self.name_length - len('.test'), 'x'))
        for position in range(LABEL_MAX, len(letters), LABEL_MAX):
            letters[position - 1] = '.'
        return ''.join(letters) + '.test'

    def _write_hosts(self) -> None:
        # The file keeps its size and is never truncated, so no lookup misses a name.
        lines = [f'{address:15} {self.host_name(m)}\n' for m, address in self._addresses.items()]
        with self._hosts.open('r+') as file:
            file.write('127.0.0.1 localhost\n' + ''.join(lines))

    def publish_address(self, node: Node) -> None:
        self._addresses[node.machine] = node.address
        self._write_hosts()

    def connect(self, node: Node) -> None:
        """Creates the node's link, which is a switch because not every kernel can delay frames."""
        program = self._cluster.program('sluice-switch')
        self._wires[node.link] = Switch([node], self._cluster.seed, program)

    def disconnect(self, node: Node) -> bool:
        """Deletes the node's link. Returns False if connect() has not created it."""
        wire = self._wires.pop(node.link, None)
        if wire:
            wire.close()
        return wire is not None

    def apply(self, node: Node) -> None:
        """Gives a new machine its speeds and its name."""
        rng = random.Random(f'machine {self._cluster.seed} {node.machine}')
        port, delay_ms = draw_scaled(rng, *PORT_RATES), draw_scaled(rng, *DELAYS_MS)
        disk, sync_s = draw_scaled(rng, *DISK_RATES), draw_scaled(rng, *SYNCS_S)
        command('ip', 'link', 'set', node.link, 'mtu', MTU)
        command('ip', '-n', node.netns, 'link', 'set', 'eth0', 'mtu', MTU)
        self._port_rates[node.machine] = port
        self.restore_port(node)
        wire = self._wires.get(node.link, self._cluster.switch)
        assert wire is not None and node.inject is not None
        wire.set(node, 'both', delay=delay_ms)
        node.inject.set_disk_speed(disk, sync_s)
        self.publish_address(node)
        self._cluster.log(
            f'machine {node.machine}: port {port / MB:.0f} MB/s, delay {delay_ms:.1f} ms, '
            f'disk {disk / MB:.0f} MB/s, sync {sync_s * 1000:.1f} ms'
        )

    def restore_port(self, node: Node) -> None:
        set_port_rate(node, self._port_rates[node.machine])
