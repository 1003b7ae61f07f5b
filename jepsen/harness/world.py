"""A world of the run's own: process ids, mounts and network apart from the machine's, so that the kernel itself takes a run down.

enter() forks. The child is process 1 of new namespaces; when it ends, however it ends, the kernel kills every process that the run started, and with the
last of them go its mounts, loop devices, network namespaces and interfaces. The parent hands signals on and removes what outlives processes: files and
cgroups. If the parent itself is killed the child dies with it, and the files and cgroups are removed by the next run (sweep()).
"""
import contextlib
import ctypes
import fcntl
import glob
import os
import shutil
import signal
import sys
import tempfile

PREFIX = 'sluice-jepsen.'
OWNERS = '/run/sluice-jepsen'  # a file for each run, locked by its owner; the folder that is to go with it stands in it
NEW_MOUNTS, NEW_PIDS, NEW_NETWORK = 0x00020000, 0x20000000, 0x40000000
PRIVATE, RECURSIVE = 1 << 18, 1 << 14
DEATH_SIGNAL = 1  # prctl(): which signal comes when the parent ends

libc = ctypes.CDLL(None, use_errno=True)
_outer = {}  # descriptors of the namespaces that enter() has left


def _call(name, *arguments):
    if getattr(libc, name)(*arguments) != 0:
        code = ctypes.get_errno()
        raise OSError(code, f'{name}: {os.strerror(code)}')


def missing():
    """Why this machine cannot do it, as a sentence; None if it can."""
    if os.geteuid() != 0:
        return 'network namespaces and mounts need root'
    child = os.fork()
    if child == 0:
        os._exit(libc.unshare(NEW_MOUNTS | NEW_PIDS | NEW_NETWORK) != 0)
    if os.waitpid(child, 0)[1] != 0:
        return 'this machine forbids namespaces of mounts, processes and networks'
    if not os.path.exists('/dev/loop-control'):
        return 'there are no loop devices, which the file systems of the nodes need'
    return None


def claim(folder=None):
    """Makes this process the owner of a run, which ends with it; returns the run's name, which its cgroups begin with. `folder`: to be removed if the owner is killed."""
    os.makedirs(OWNERS, exist_ok=True)
    with _registry():
        descriptor, path = tempfile.mkstemp(prefix=PREFIX, dir=OWNERS)
        fcntl.flock(descriptor, fcntl.LOCK_EX)  # until this process and its child are gone: the descriptor stays open
        os.write(descriptor, os.fsencode(folder or ''))
    return os.path.basename(path)


def sweep():
    """Removes the files and cgroups of runs whose owner was killed."""
    os.makedirs(OWNERS, exist_ok=True)
    with _registry():
        for path in glob.glob(os.path.join(OWNERS, PREFIX + '*')):
            with open(path, 'rb') as f:
                try:
                    fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    continue
                _forget(os.path.basename(path), os.fsdecode(f.read()))


@contextlib.contextmanager
def _registry():
    """One at a time looks at the list of owners, or changes it."""
    with open(os.path.join(OWNERS, 'lock'), 'w') as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        yield


def _forget(name, folder=''):
    for group in sorted(glob.glob(f'/sys/fs/cgroup/*/{name}*') + glob.glob(f'/sys/fs/cgroup/{name}*'), reverse=True):
        try:
            os.rmdir(group)
        except OSError:
            return  # a process in it has not quite ended: the next run removes it
    if folder:
        shutil.rmtree(folder, ignore_errors=True)
    os.remove(os.path.join(OWNERS, name))


def outside(kind):
    """Returns the words that run a program in the 'mount' or 'net' namespace from before enter()."""
    return ['nsenter', f'--{kind}=/proc/{os.getpid()}/fd/{_outer[kind]}'] if _outer else []


def mount_fuse(descriptor, folder):
    options = b'fd=%d,rootmode=40000,user_id=0,group_id=0' % descriptor
    _call('mount', b'none', os.fsencode(folder), b'fuse', 0, options)


def enter(name, after=lambda status: None):
    """Returns in the child, as process 1 of a new world. The parent calls after(exit status) when that has ended, and ends with the same status. `name`: of
    claim()."""
    sys.stdout.flush()
    sys.stderr.flush()
    signals = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    _call('unshare', NEW_PIDS)
    child = os.fork()
    if child == 0:
        _call('prctl', DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)
        for kind, file in (('mount', 'mnt'), ('net', 'net')):
            _outer[kind] = os.open(f'/proc/self/ns/{file}', os.O_RDONLY)
        _call('unshare', NEW_MOUNTS | NEW_NETWORK)
        _call('mount', b'none', b'/', None, RECURSIVE | PRIVATE, None)
        _call('mount', b'proc', b'/proc', b'proc', 0, None)
        os.makedirs('/run/netns', exist_ok=True)
        _call('mount', b'none', b'/run/netns', b'tmpfs', 0, None)  # where ip keeps the names of network namespaces
        for number in signals:
            # Nothing to tidy up here: the end of this process ends all others.
            signal.signal(number, lambda got, frame: os._exit(128 + got))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, signals)
        return
    for number in signals:
        signal.signal(number, lambda got, frame: os.kill(child, got))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, signals)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    status = 128 - status if status < 0 else status
    for number in signals:
        signal.signal(number, signal.SIG_IGN)
    after(status)
    with _registry():
        _forget(name)
    sys.stdout.flush()
    os._exit(status)
