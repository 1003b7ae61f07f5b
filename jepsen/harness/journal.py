"""Where things stand in a journal's segments, for faults that damage them: the formats are in storage/README.md."""
import glob
import os
import struct

HEADER, FIRST_BLOCK = 4096, 8192
PACKED = b'\x02\x00'  # the version in a packed segment's header
ENTRY = 1  # kind of a directory entry: an entry of a Raft log


class Entry:
    """An entry of a group's log, key = (group, index, term): its bytes stand at `pos` of the file `path`. vouched: what was written behind it says that it had been synced."""

    def __init__(self, path, key, pos, length):
        self.path, self.key, self.pos, self.length, self.vouched = path, key, pos, length, False


def segments(folder):
    """The segment files below a data folder, oldest first."""
    return sorted(glob.glob(os.path.join(folder, 'lane-*', 'seg-*')))


def blocks(data):
    """(position, length) of each block of a segment's bytes."""
    salt, at = data[48:56], FIRST_BLOCK
    while data[at:at + 4] == b'SLBK' and data[at + 8:at + 16] == salt:
        length = struct.unpack_from('<I', data, at + 56)[0] if at + 60 <= len(data) else 0
        if length == 0 or at + length > len(data):  # the file was cut off, or this number damaged
            return
        yield at, length
        at += length


def written_length(data: bytes) -> int:
    """Returns how many of a segment file's bytes are in use. A packed file has no unused ones."""
    if data[8:10] == PACKED:
        return len(data)
    return max((at + length for at, length in blocks(data)), default=FIRST_BLOCK)


def entries(folder):
    """All Entry of the journals below a data folder that have bytes of their own."""
    found, ends, vouched = [], [], {}
    for path in segments(folder):
        lane = os.path.dirname(path)
        with open(path, 'rb') as file:
            data = file.read()
        for at, length in blocks(data):
            position, durable = struct.unpack_from('<QQ', data, at + 24)
            count, directory = struct.unpack_from('<II', data, at + 60)
            vouched[lane] = max(vouched.get(lane, 0), durable)
            if struct.unpack_from('<H', data, at + 76)[0] != 1 or directory + 72 * count > length:
                continue  # a footer lists again what the blocks have; and a damaged block says anything
            for n in range(count):
                base = at + directory + 72 * n
                key = struct.unpack_from('<QQQ', data, base)
                pos, size = struct.unpack_from('<II', data, base + 56)
                if data[base + 68] == ENTRY and size > 0:
                    found.append(Entry(path, key, pos, size))
                    ends.append((lane, position + length))
    for entry, (lane, end) in zip(found, ends):
        entry.vouched = end <= vouched[lane]
    return found
