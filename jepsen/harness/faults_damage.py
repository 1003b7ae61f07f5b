"""What is on a disk changes while its node is down (row C6), or the whole disk does (C7)."""
import collections
import os
import shutil

from . import disks, journal
from .fault import Fault, fault

SECTOR, CHUNK = 512, 4096


class Damage(Fault):
    """One to four places of the journal are harmed. The node finds them, has them mended by its peers, or refuses its disk and gets an empty one."""
    row = 'C6'
    loses = True
    targets = ('leader', 'follower', 'minority', 'controller')
    seconds = (0.1, 1)
    what = 'places changed'

    def harm(self, data, rng):
        """Changes `data`, the bytes of a segment."""
        raise NotImplementedError

    def strike(self, cluster, nodes, rng):
        self.changed = {node.number: 0 for node in nodes}
        for node in nodes:
            node.kill()
            for _ in range(rng.randint(1, 4)):
                paths = [p for p in journal.segments(disks.data(node)) if os.path.getsize(p) >= journal.FIRST_BLOCK]
                if not paths:  # a disk that was just replaced
                    break
                path = rng.choice(paths)
                with open(path, 'r+b') as file:
                    data = bytearray(file.read())
                    written = journal.written_length(data)
                    del data[written:]
                    whole = bytes(data)
                    self.harm(data, rng)
                    self.changed[node.number] += data != whole
                    file.seek(0)
                    file.write(data)
                    if len(data) < written:
                        file.truncate()

    def seen(self, cluster, nodes, since):
        return self.changed

    def heal(self, cluster, nodes):
        disks.bring_back(cluster, nodes)


@fault
class Flip(Damage):
    name, text = 'flip', 'the node is killed and single bits of its journal change'

    def harm(self, data, rng):
        data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)


@fault
class Zero(Damage):
    name, text = 'zero', 'the node is killed and sectors of its journal become zeros'

    def harm(self, data, rng):
        at = rng.randrange(len(data) // SECTOR) * SECTOR
        data[at:at + SECTOR] = bytes(SECTOR)


@fault
class Garbage(Damage):
    name, text = 'garbage', 'the node is killed and pages of its journal become noise'

    def harm(self, data, rng):
        at = rng.randrange(len(data) // CHUNK) * CHUNK
        data[at:at + CHUNK] = rng.randbytes(CHUNK)


@fault
class Misdirected(Damage):
    name, text = 'misdirect', 'the node is killed; pages of its journal stand where others should: writes went to the wrong place, or old ones were never overwritten'

    def harm(self, data, rng):
        of, to = (rng.randrange(len(data) // CHUNK) * CHUNK for _ in range(2))
        data[to:to + CHUNK] = data[of:of + CHUNK]


@fault
class CutOff(Damage):
    name, text = 'cut-off', 'the node is killed and a segment of its journal loses its end'

    def harm(self, data, rng):
        del data[rng.randrange(len(data)):]


@fault
class Helical(Fault):
    name, row = 'helical', 'C6'
    loses = True
    text = 'all nodes are killed and each loses other entries of every log, so that of each entry one undamaged copy is left; none may be lost'
    targets = ('all',)
    seconds = (0.1, 1)
    what = 'entries damaged'

    def strike(self, cluster, nodes, rng):
        self.harmed = {}
        for wait in (False, True):
            for node in nodes:
                node.kill(wait=wait)
        entries = {node: journal.entries(disks.data(node)) for node in nodes}
        owners = collections.defaultdict(list)  # a follower may not have had the last ones when it died
        for node in nodes:
            for key in {e.key for e in entries[node]}:
                owners[key].append(node)
        for node in nodes:
            # What nothing vouches for looks like a write that was under way: such an end is cut off and not asked for.
            harmed = [e for e in entries[node] if e.vouched and owners[e.key][e.key[1] % len(owners[e.key])] is not node]
            for entry in harmed:
                with open(entry.path, 'r+b') as file:
                    file.seek(entry.pos + rng.randrange(entry.length))
                    byte = file.read(1)
                    file.seek(-1, os.SEEK_CUR)
                    file.write(bytes([byte[0] ^ 0x10]))
            self.harmed[node.number] = len(harmed)

    def seen(self, cluster, nodes, since):
        return self.harmed

    def heal(self, cluster, nodes):
        disks.bring_back(cluster, nodes)


@fault
class Lost(Fault):
    name, row = 'lost-disk', 'C7'
    loses = True
    text = "the node is killed, its disk is gone and there is an empty one in its place"
    targets = ('leader', 'follower', 'minority', 'controller')
    seconds = (0.1, 3)

    def strike(self, cluster, nodes, rng):
        for node in nodes:
            node.kill()
            shutil.rmtree(disks.data(node))

    def heal(self, cluster, nodes):
        disks.bring_back(cluster, nodes)


@fault
class Old(Fault):
    name, row = 'old-disk', 'C7'
    loses = True
    text = 'a copy of the disk is made, the node goes on for a while and is killed, and the copy is put back: it must be refused'
    targets = ('follower', 'leader', 'minority', 'controller')
    seconds = (1, 8)

    def strike(self, cluster, nodes, rng):
        for node in nodes:
            node.kill()
            shutil.copytree(disks.data(node), os.path.join(node.home, 'copy'))
            node.start(wait=True)

    def heal(self, cluster, nodes):
        old = [node for node in nodes if os.path.exists(os.path.join(node.home, 'copy'))]
        for node in old:
            node.kill()
            shutil.rmtree(disks.data(node))
            shutil.move(os.path.join(node.home, 'copy'), disks.data(node))
        for node, said in disks.bring_back(cluster, nodes).items():
            if node in old and said != disks.FOREIGN:
                disks.wrong(cluster, node, f'an older copy of its disk was not refused: {said}')


@fault
class Swapped(Fault):
    name, row = 'swap-disks', 'C7'
    text = 'two nodes are killed and start with the disk of the other: they must refuse it; then each gets its own back'
    targets = ('majority',)
    seconds = (0, 0)

    def swap(self, nodes):
        one, two = (disks.data(node) for node in nodes[:2])
        os.rename(one, one + '.away')
        shutil.move(two, one)
        shutil.move(one + '.away', two)

    def strike(self, cluster, nodes, rng):
        for node in nodes[:2]:
            node.kill()
        self.swap(nodes)
        for node, said in disks.verdicts(nodes[:2], 20).items():
            if said != disks.FOREIGN:
                disks.wrong(cluster, node, f'the disk of another node was not refused: {said}')
            node.kill()
        self.swap(nodes)

    def heal(self, cluster, nodes):
        disks.bring_back(cluster, nodes)
