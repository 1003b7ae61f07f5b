#!/bin/bash
# sluice-faultblk, the disk below the file systems of jepsen/run: what was flushed outlives a power cut, of the rest a random half; its other faults do what they say.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
build=${SLUICE_BUILD:-$root/build}
. "$root/tests/lib/checks.bash"
[ "$(id -u)" = 0 ] || { echo "skipped: mounts need root"; exit 77; }
[ -e /dev/fuse ] || { echo "skipped: there is no /dev/fuse"; exit 77; }
[ -e /dev/loop-control ] || { echo "skipped: there are no loop devices"; exit 77; }
[ -x "$build/sluice-faultblk" ] || { echo "skipped: sluice-faultblk is not built without libfuse3-dev"; exit 77; }
unshare -m true 2>/dev/null || { echo "skipped: namespaces of mounts are forbidden"; exit 77; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The mounts are in a namespace of their own: they end with the program.
timeout 60 unshare -m --propagation private python3 - "$root" "$build" "$work" <<'PYTHON'
import ctypes, errno, fcntl, os, subprocess, sys, time
root, build, work = sys.argv[1:]
sys.path.insert(0, os.path.join(root, 'jepsen'))
from harness.faultblk import Disk
from checks import check, finish
store = os.path.join(work, 'store')
with open(store, 'wb') as f:
    f.truncate(32 << 20)
disk = Disk(os.path.join(build, 'sluice-faultblk'), store, os.path.join(work, 'device'), 1)
try:
    N = 1000
    file = os.open(disk.file, os.O_RDWR)
    sectors = lambda: [os.pread(file, 512, i * 512) for i in range(N)]
    old, new = b'o' * 512, b'n' * 512
    os.pwrite(file, old * N, 0)
    os.fsync(file)
    os.pwrite(file, new * N, 0)
    check('what was written is read', sectors() == [new] * N)
    disk.cut()
    os.pwrite(file, b'x' * 512, 0)
    disk.tell('on')
    found = sectors()
    check('after a cut each sector is old or new, and what came later is lost', set(found) == {old, new})
    check(f'a random half is new, not {found.count(new)} of {N}', 400 < found.count(new) < 600)
    os.pwrite(file, old * N, 0)
    os.fsync(file)
    disk.cut()
    disk.tell('on')
    check('what was flushed outlives a cut', sectors() == [old] * N)
    disk.tell('lie 1')
    os.pwrite(file, new * N, 0)
    os.fsync(file)
    disk.cut()
    disk.tell('on')
    disk.tell('lie 0')
    check('a disk that lies about a flush loses some of it', old in sectors())
    disk.tell('delay 300000000')
    began = time.monotonic()
    os.fsync(file)
    check('a flush is delayed', time.monotonic() - began >= 0.3)
    disk.tell('delay 0')
    os.pwrite(file, old * N, 0)
    disk.tell('flip 1')
    os.pwrite(file, new, 0)
    check('one bit is flipped', sum(bin(a ^ b).count('1') for a, b in zip(os.pread(file, 512, 0), new)) == 1)
    disk.tell('misdirect 1')
    os.pwrite(file, b'm' * 4096, 0)
    check('a write goes to another place', os.pread(file, 4096, 0) != b'm' * 4096 and b'm' * 4096 in os.pread(file, 2 << 20, 0))
    disk.tell('error 5')
    try:
        os.pread(file, 512, 0)
        check('a read fails', False)
    except OSError as error:
        check('with the errno that was asked for', error.errno == errno.EIO)
    disk.tell('error 0')
    os.close(file)

    # A file system above it, through a loop device.
    mount = os.path.join(work, 'mount')
    os.mkdir(mount)
    subprocess.run(['mkfs.ext4', '-q', '-F', '-E', 'lazy_itable_init=0,nodiscard', disk.file], check=True)
    subprocess.run(['mount', '-o', 'loop', disk.file, mount], check=True)
    file = os.open(os.path.join(mount, 'file'), os.O_RDWR | os.O_CREAT)
    for i in range(50):
        os.pwrite(file, b'%06d..' % i * 512, i * 4096)
        os.fdatasync(file)
    os.close(file)
    place = os.open(mount, os.O_RDONLY)
    fcntl.ioctl(place, 0x8004587D, ctypes.c_uint32(2))  # the file system stops at once
    os.close(place)
    disk.cut()
    subprocess.run(['umount', mount], check=True)
    disk.tell('on')
    subprocess.run(['mount', '-o', 'loop', disk.file, mount], check=True)
    with open(os.path.join(mount, 'file'), 'rb') as f:
        data = f.read()
    check('ext4 above it has all that was synced', all(data[i * 4096:i * 4096 + 4096] == b'%06d..' % i * 512 for i in range(50)))
    subprocess.run(['umount', mount], check=True)
finally:
    subprocess.run(['umount', os.path.dirname(disk.file)])
    disk.process.wait(10)
finish('jepsen_faultblk')
PYTHON
