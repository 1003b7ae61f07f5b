"""The measurements of jepsen_switch.sh, which gives this program namespaces of its own: five nodes on a switch and a bridge, a socket in each."""
import contextlib
import ctypes
import os
import pathlib
import random
import select
import socket
import struct
import subprocess
import sys
import time

from checks import check, finish

root = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / 'jepsen'))
from harness import faults_network  # noqa: E402
from harness.fault import FAULTS  # noqa: E402
from harness.switch import Switch  # noqa: E402

CLONE_NEWNET = 0x40000000
SO_RCVBUFFORCE = 33
SO_TIMESTAMPNS = 35
libc = ctypes.CDLL(None, use_errno=True)


def ip(*words):
    subprocess.run(['ip', *words], check=True)


class Node:
    def __init__(self, number):
        self.number, self.link, self.netns, self.address = number, f'link{number}', f'node{number}', f'10.0.0.{number}'
        ip('netns', 'add', self.netns)

    def connect_bridge(self):
        ip('link', 'set', self.link, 'master', 'bridge', 'up')
        ip('-n', self.netns, 'addr', 'add', f'{self.address}/24', 'dev', 'eth0')
        ip('-n', self.netns, 'link', 'set', 'eth0', 'up')
        self.udp = self.socket(socket.SOCK_DGRAM)
        self.udp.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
        self.udp.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        self.udp.bind((self.address, 7))
        self.udp.setblocking(False)

    def socket(self, kind):
        """A socket that lives in the node's namespace."""
        with open('/proc/self/ns/net') as here, open(f'/run/netns/{self.netns}') as there:
            assert libc.setns(there.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
            made = socket.socket(socket.AF_INET, kind)
            assert libc.setns(here.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        return made


class Cluster:
    def __init__(self):
        self.nodes = self.first = [Node(i) for i in range(1, 6)]
        self.switch = Switch(self.nodes, program=pathlib.Path(os.environ['SLUICE_BUILD']) / 'sluice-switch')
        ip('link', 'add', 'bridge', 'type', 'bridge')
        ip('link', 'set', 'bridge', 'up')
        for node in self.nodes:
            node.connect_bridge()


def received(node, quiet_s=0.1):
    """All that comes until nothing has come for a while: [(seconds from its sending to its arrival, number)]. The kernel notes the arrival."""
    got = []
    last = time.monotonic()
    while time.monotonic() - last < quiet_s:
        with contextlib.suppress(BlockingIOError):
            data, control, _, _ = node.udp.recvmsg(2000, 100)
            last = time.monotonic()
            words = data.split()
            seconds, ns = struct.unpack('qq', control[0][2])
            got.append((seconds + ns / 1e9 - float(words[0]), int(words[1])))
            continue
        time.sleep(0.0002)
    return got


def send(a, b, count, size=50, gap_s=0.00005):
    """The gap is there because the kernel's queues are short: what it would drop is not what is measured."""
    for i in range(count):
        a.udp.sendto(b'%.9f %d ' % (time.time(), i) + b'.' * (size - 30), (b.address, 7))
        time.sleep(gap_s)


def reach(cluster):
    """Who hears whom: 'ab' says that b hears a."""
    for a in cluster.nodes:
        for b in cluster.nodes:
            if a is not b:
                a.udp.sendto(b'%.9f %d' % (time.time(), a.number), (b.address, 7))
    return {f'{number}{b.number}' for b in cluster.nodes for _, number in received(b, 0.03)}


def round_trips(a, b):
    """500 of them in seconds, the shortest first."""
    trips = []
    for _ in range(500):
        start = time.monotonic()
        for x, y in ((a, b), (b, a)):
            x.udp.sendto(b'0 0', (y.address, 7))
            # A sleeping process is scheduled at once on a busy machine; one that spins is not.
            assert select.select([y.udp], [], [], 30)[0], 'a frame was lost'
            y.udp.recv(100)
        trips.append(time.monotonic() - start)
    return sorted(trips)


def burst(a, b, n):
    """Sends n frames of 1 kB. Returns those that arrive, and how many seconds the sending took."""
    start = time.monotonic()
    send(a, b, n, size=1000)
    sending_s = time.monotonic() - start
    return received(b, quiet_s=0.5), sending_s


def rules(cluster):
    a, b = cluster.nodes[:2]
    switch = cluster.switch

    # Resolves addresses before anything is measured.
    reach(cluster)
    trips = round_trips(a, b)
    check('round trip at rest', trips[250] < 0.002, f'{trips[250] * 1e6:.0f} us at the median, {trips[495] * 1e6:.0f} us at p99')

    switch.set(a, 'out', delay=60, jitter=20)
    send(a, b, 200, gap_s=0.001)
    got = received(b)
    late = [seconds for seconds, _ in got]
    check('delay', len(got) == 200 and 0.04 <= min(late) and sorted(late)[100] < 0.12, f'{min(late) * 1000:.0f} to {max(late) * 1000:.0f} ms')
    check('jitter keeps the order', [number for _, number in got] == list(range(200)) and max(late) - min(late) > 0.01, f'{len(got)} frames')
    send(b, a, 50)
    check('the other way is as before', sorted(seconds for seconds, _ in received(a))[25] < 0.03, 'at once')

    switch.set(a, 'out')
    switch.set(b, 'in', loss=30)
    send(a, b, 2000)
    lost = 2000 - len(received(b))
    check('loss of 30 %', 500 < lost < 700, f'{lost} of 2000')
    counted = switch.count(b, 'in')['lost']  # the kernel's own frames too, those of IPv6
    check('what was lost is counted', lost <= counted < lost + 30, counted)

    switch.set(b, 'in', dup=50)
    send(a, b, 2000)
    got = [number for _, number in received(b)]
    check('duplicates of 50 %', 2850 < len(got) < 3150 and len(set(got)) == 2000, f'{len(got)} of 2000')

    switch.set(b, 'in', reorder=25)
    send(a, b, 1000, gap_s=0.0005)
    got = [number for _, number in received(b)]
    overtaken = sum(x > y for x, y in zip(got, got[1:]))
    check('reordering', overtaken > 50 and sorted(got) == list(range(1000)), f'{overtaken} times a later one came first')

    switch.set(b, 'in', rate=1000)
    # The queue drains by one frame in 8 ms while the sender, which may be preempted, still sends.
    got, sending_s = burst(a, b, 40)
    on_time = len(got) == 40 and 0.3 < sending_s + got[-1][0] and got[-1][0] < 0.8
    check('1 Mbit/s', on_time, f'40 frames of 1 kB took {sending_s + got[-1][0]:.2f} s')
    got, sending_s = burst(a, b, 200)
    check('its queue is bounded', 40 <= len(got) < 60 + sending_s / 0.008, f'{len(got)} of 200')

    switch.clear()
    send(a, b, 1000)
    got = received(b)
    check('clear', [number for _, number in got] == list(range(1000)), f'{len(got)} of 1000')


def damage(cluster):
    """TCP delivers data with flipped bits, and as much as was sent."""
    a, b = cluster.nodes[:2]
    data = random.Random(1).randbytes(300_000)
    for what, rules, harmed in (('no damage', {}, False), ('damage', {'damage': 100}, True), ('damage that spares a port', {'damage': 100, 'spare': 8}, False)):
        cluster.switch.set(a, 'out', **rules)
        with a.socket(socket.SOCK_STREAM) as sender, b.socket(socket.SOCK_STREAM) as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind((b.address, 8))
            listener.listen()
            sender.connect((b.address, 8))
            receiver, _ = listener.accept()
            receiver.settimeout(10)
            got = b''
            for at in range(0, len(data), 30_000):
                sender.sendall(data[at:at + 30_000])
                while len(got) < at + 30_000:
                    got += receiver.recv(1 << 20)
            receiver.close()
        wrong = (int.from_bytes(got, 'big') ^ int.from_bytes(data, 'big')).bit_count()
        check(what, len(got) == len(data) and (150 < wrong < 500 if harmed else wrong == 0), f'{wrong} bits')
    cluster.switch.clear()


def cuts(cluster):
    whole = {f'{a}{b}' for a in range(1, 6) for b in range(1, 6) if a != b}
    one, two = cluster.nodes[:1], cluster.nodes[:2]

    def seen(name, nodes):
        fault = FAULTS[name]
        assert fault.missing() is None, fault.missing()
        fault.strike(cluster, nodes, random.Random(5))
        try:
            return whole - reach(cluster)
        finally:
            fault.heal(cluster, nodes)

    def expect(name, nodes, gone):
        lost = seen(name, nodes)
        check(name, lost == set(gone.split()), f'lost {" ".join(sorted(lost))}')

    check('the whole network', reach(cluster) == whole, 'all hear all')
    expect('isolate', two, '12 13 14 15 21 23 24 25 31 32 41 42 51 52')
    expect('halves', two, '13 14 15 23 24 25 31 32 41 42 51 52')
    expect('mute', one, '12 13 14 15')
    expect('deaf', one, '21 31 41 51')

    # Which nodes are neighbours is drawn; the shape is not.
    def degrees(lost):
        return sorted(sum(pair[0] == str(i) for pair in whole - lost) for i in range(1, 6))

    lost = seen('ring', cluster.nodes)
    check('ring', degrees(lost) == [2] * 5 and all(b + a in lost for a, b in lost), f'lost {" ".join(sorted(lost))}')
    lost = seen('bridge', one)
    check('bridge', degrees(lost) == [2, 2, 2, 2, 4] and not any('1' in pair for pair in lost), f'lost {" ".join(sorted(lost))}')

    flapping = FAULTS['flapping']
    flapping.strike(cluster, one, random.Random(5))
    states = []
    end = time.monotonic() + 20
    while time.monotonic() < end and len(states) < 5:
        now = '12' in reach(cluster)
        if not states or states[-1] != now:
            states.append(now)
    flapping.heal(cluster, one)
    check('flapping', len(states) == 5, 'goes and comes back')
    check('after all cuts', reach(cluster) == whole, 'all hear all')


assert faults_network  # defines FAULTS
cluster = Cluster()
rules(cluster)
damage(cluster)
cuts(cluster)
cluster.switch.close()
finish('jepsen_switch')
