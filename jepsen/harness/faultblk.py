"""A disk that loses what was not flushed, in any order, when its power is cut: sluice-faultblk, a loop device's file (jepsen/faultblk.c)."""
import os
import random
import subprocess
import time

from . import world


class Disk:
    """file: what to mount."""

    def __init__(self, program, store, folder, seed):
        """`store` is a file of the disk's size; `folder` is made, and gets the mount point and the log."""
        os.makedirs(os.path.join(folder, 'device'))
        self.file = os.path.join(folder, 'device', 'disk')
        self._random = random.Random(seed)
        # The program stays outside the run's mount namespace. As the last process to exit there, it
        # would unmount the file system on its own disk, and wait for itself in the kernel forever.
        with open(os.path.join(folder, 'log'), 'ab') as log, open('/dev/fuse', 'r+b', 0) as fuse:
            world.mount_fuse(fuse.fileno(), os.path.dirname(self.file))
            words = [*world.outside('mount'), program, store, f'/dev/fd/{fuse.fileno()}']
            self.process = subprocess.Popen(words, pass_fds=[fuse.fileno()],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + 20
        while not os.path.exists(self.file):
            if self.process.poll() is not None or time.monotonic() > deadline:
                with open(os.path.join(folder, 'log'), encoding='utf-8', errors='replace') as log:
                    raise OSError(f'sluice-faultblk does not start: {log.read().strip()}')
            time.sleep(0.01)

    def tell(self, line):
        """One of the lines that faultblk.c explains; it is obeyed on return."""
        with open(os.path.join(os.path.dirname(self.file), 'control'), 'wb', buffering=0) as control:
            control.write(line.encode())

    def cut(self):
        """Power off: a random half of the unflushed sectors is kept."""
        self.tell(f'cut {self._random.getrandbits(63)}')


def missing():
    """Why this machine cannot do it, as a sentence; None if it can."""
    if not os.path.exists('/dev/fuse'):
        return 'there is no /dev/fuse'
    if not os.path.exists('/usr/include/fuse3/fuse.h'):
        return 'sluice-faultblk is not built without the package libfuse3-dev'
    return None
