"""Faults of the network between nodes (rows A1 to A13).

Cuts are rules of nftables upon the bridge: frames from one node's link to another's are dropped, in one direction or both. Clients still reach every node: a
leader that nobody follows any more but that clients ask is the harder case. Everything else is done by the wires of the user-space switch (switch.py).
"""
import collections
import os
import random
import re
import shutil
import subprocess
import threading

from .cluster import KINESIS
from .fault import Fault, fault


def nft(script, check_only=False):
    """Runs a script of nft; returns its complaint or None."""
    done = subprocess.run(['nft', *(['-c'] if check_only else []), '-f', '-'], input=script, capture_output=True, text=True)
    return None if done.returncode == 0 else done.stderr.strip().split('\n')[0]


def both_ways(pairs):
    return {way for a, b in pairs for way in ((a, b), (b, a))}


class Cut(Fault):
    """A fault that drops what goes from a to b, for all (a, b) in pairs()."""
    what = 'frames dropped'

    def missing(self):
        if os.geteuid() != 0:
            return 'only root may cut links'
        if not shutil.which('nft'):
            return 'nft is not installed (package nftables)'
        complaint = nft('add table bridge sluice_probe', check_only=True)
        return complaint and f'nftables cannot filter on a bridge: {complaint}'

    def pairs(self, cluster, nodes, rng):
        raise NotImplementedError

    def table(self, cluster):
        """Each fault of each cluster has a table of its own, so that several can be in force at once and each ends by itself."""
        return f'bridge cut_{cluster.first[0].link}_{self.name.replace("-", "_")}'

    def drop(self, cluster, pairs):
        """From now on this fault drops these and nothing else; in one step."""
        table = self.table(cluster)
        self.count(table)
        rules = '\n'.join(f'iifname "{a.link}" oifname "{b.link}" counter drop' for a, b in sorted(pairs, key=lambda pair: (pair[0].number, pair[1].number)))
        chain = f'table {table} {{\nchain forward {{\ntype filter hook forward priority 0\n{rules}\n}}\n}}\n' if pairs else ''
        complaint = nft(f'add table {table}\ndelete table {table}\n{chain}')
        if complaint:
            raise RuntimeError(f'nft: {complaint}')

    def count(self, table):
        """Adds up what the rules have dropped, which are then to go."""
        rules = subprocess.run(['nft', 'list', 'table', *table.split()], capture_output=True, text=True).stdout
        for a, b, frames in re.findall(r'iifname "(\S+)" oifname "(\S+)" counter packets ([0-9]+)', rules):
            self.dropped.update({a: int(frames), b: int(frames)})

    def begin(self, pairs):
        self.dropped = collections.Counter()  # by link
        self.ends = {node for pair in pairs for node in pair}
        return pairs

    def strike(self, cluster, nodes, rng):
        self.drop(cluster, self.begin(self.pairs(cluster, nodes, rng)))

    def seen(self, cluster, nodes, since):
        self.drop(cluster, ())
        return {node.number: self.dropped[node.link] for node in self.ends.intersection(nodes) or self.ends}

    def heal(self, cluster, nodes):
        self.drop(cluster, ())


def others(cluster, nodes):
    return [node for node in cluster.nodes if node not in nodes]


def circle(cluster, rng):
    """All nodes in an order that rng draws."""
    return rng.sample(cluster.nodes, len(cluster.nodes))


@fault
class Isolate(Cut):
    name = 'isolate'
    row = 'A1'
    text = 'each target is cut off from every other node'

    def pairs(self, cluster, nodes, rng):
        return both_ways((a, b) for a in nodes for b in cluster.nodes if a is not b)


@fault
class Halves(Cut):
    name = 'halves'
    row = 'A2'
    text = 'the targets on one side, all other nodes on the other; each side is whole in itself'
    targets = ('minority', 'majority', 'leader', 'controller')
    keeps_majority = True

    def pairs(self, cluster, nodes, rng):
        return both_ways((a, b) for a in nodes for b in others(cluster, nodes))


@fault
class Mute(Cut):
    name = 'mute'
    row = 'A3'
    text = 'nothing of what a target sends reaches another node, but it hears them all'

    def pairs(self, cluster, nodes, rng):
        return {(a, b) for a in nodes for b in cluster.nodes if a is not b}


@fault
class Deaf(Cut):
    name = 'deaf'
    row = 'A4'
    text = 'a target hears no other node, but all hear it'

    def pairs(self, cluster, nodes, rng):
        return {(b, a) for a in nodes for b in cluster.nodes if a is not b}


@fault
class Ring(Cut):
    name = 'ring'
    row = 'A5'
    text = 'all nodes in a circle, each sees only its two neighbours: five majorities, no two alike (with three nodes one link is cut)'
    targets = ('all',)
    disturbs = False  # every leader may keep a majority
    keeps_majority = True

    def pairs(self, cluster, nodes, rng):
        order = circle(cluster, rng)
        if len(order) <= 3:
            return both_ways([order[:2]])
        near = both_ways(zip(order, order[1:] + order[:1]))
        return {(a, b) for a in order for b in order if a is not b} - near


@fault
class Bridge(Cut):
    name = 'bridge'
    row = 'A6'
    text = 'two halves that only the first target sees both: majorities that overlap in one node'
    targets = ('follower', 'leader', 'controller')
    disturbs = False  # every leader may keep a majority
    keeps_majority = True

    def pairs(self, cluster, nodes, rng):
        order = [node for node in circle(cluster, rng) if node is not nodes[0]]
        half = len(order) // 2
        return both_ways((a, b) for a in order[:half] for b in order[half:])


@fault
class Flapping(Isolate):
    name = 'flapping'
    row = 'A7'
    text = 'the links of the targets go and come back, each time for 50 ms to 2 s'
    seconds = (5, 12)

    def __init__(self):
        self._over = threading.Event()
        self._thread = None

    def strike(self, cluster, nodes, rng):
        pairs = self.begin(self.pairs(cluster, nodes, rng))
        times = random.Random(rng.random())  # of the thread alone: what is drawn for other faults must not depend on how often it turned
        self._over.clear()

        def flap():
            cut = True
            while True:
                self.drop(cluster, pairs if cut else ())
                cut = not cut
                if self._over.wait(0.05 * 40 ** times.random()):
                    return

        self._thread = threading.Thread(target=flap, daemon=True)
        self._thread.start()

    def stop(self):
        self._over.set()
        if self._thread:
            self._thread.join()
            self._thread = None

    def seen(self, cluster, nodes, since):
        self.stop()
        return super().seen(cluster, nodes, since)

    def heal(self, cluster, nodes):
        self.stop()
        self.drop(cluster, ())


class Wire(Fault):
    """A fault by rules upon the targets' wires."""
    needs = ('switch',)
    targets = ('all', 'leader', 'follower', 'minority', 'controller')
    keeps_majority = True
    rules = {}
    disturbs = False  # TCP hides most of it, and all calls take longer alike
    counter, what = 'frames', 'frames under the rule'  # counter: of sluice-switch

    def count(self, cluster, node):
        return sum(cluster.switch.count(node, way)[self.counter] for way in ('in', 'out'))

    def seen(self, cluster, nodes, since):
        return {node.number: self.count(cluster, node) - self.before[node.number] for node in nodes}

    def missing(self):
        if os.geteuid() != 0:
            return 'only root may make network devices'
        return None if os.path.exists('/dev/net/tun') else 'there is no /dev/net/tun'

    def strike(self, cluster, nodes, rng):
        # What goes from one target to another passes two wires. If all are targets it must not meet the rules twice.
        way = 'out' if len(nodes) == len(cluster.nodes) else 'both'
        wired = [n for n in cluster.nodes if n in cluster.first]  # who joined during the run has a plain link
        nodes[:] = [n for n in nodes if n in wired] or [rng.choice(wired)]
        self.before = {node.number: self.count(cluster, node) for node in nodes}
        for node in nodes:
            cluster.switch.set(node, way, **self.rules)

    def heal(self, cluster, nodes):
        for node in nodes:
            cluster.switch.set(node, 'both')


@fault
class Delay(Wire):
    name = 'delay'
    row = 'A8'
    text = 'every frame comes 50 to 150 ms late'
    rules = {'delay': 100, 'jitter': 50}


@fault
class Loss1(Wire):
    name = 'loss-1'
    row = 'A9'
    text = '1 % of the frames are lost'
    counter, what = 'lost', 'frames lost'
    rules = {'loss': 1}


@fault
class Loss10(Wire):
    name = 'loss-10'
    row = 'A9'
    text = '10 % of the frames are lost'
    counter, what = 'lost', 'frames lost'
    rules = {'loss': 10}


@fault
class Loss30(Wire):
    name = 'loss-30'
    row = 'A9'
    text = '30 % of the frames are lost'
    counter, what = 'lost', 'frames lost'
    keeps_majority = False  # TCP waits for longer than an election takes: nothing can be promised
    rules = {'loss': 30}


@fault
class Duplicates(Wire):
    name = 'duplicates'
    row = 'A10'
    text = 'half of the frames come twice'
    counter, what = 'doubled', 'frames doubled'
    rules = {'dup': 50}


@fault
class Reorder(Wire):
    name = 'reorder'
    row = 'A11'
    text = 'a quarter of the frames are overtaken by those of the next 10 ms'
    counter, what = 'overtaken', 'frames overtaken'
    rules = {'reorder': 25}


@fault
class Rate(Wire):
    name = 'slow-line'
    row = 'A12'
    text = 'a line of 1 Mbit/s'
    rules = {'rate': 1000}


@fault
class Damage(Wire):
    name = 'damage'
    row = 'A13'
    text = "1 % of TCP's segments have a flipped bit that TCP's checksum does not show; not those of the Kinesis API, which without TLS has nothing against it"
    counter, what = 'damaged', 'segments damaged'
    rules = {'damage': 1, 'spare': KINESIS}
