"""`jepsen/run -- COMMAND`: runs a user's command while its cluster is under faults.

The command is an ordinary child process in the caller's namespaces, so it keeps its terminal, files
and network. A second child runs the cluster and the faults (user_cluster.py) in its own session,
which Ctrl-C does not reach. That child writes the clients' variables to a pipe once the cluster is
ready. When either child ends, this process ends the other.
"""

import contextlib
import json
import os
import pwd
import runpy
import shutil
import signal
import subprocess
import threading
import traceback
from argparse import Namespace
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NoReturn

from . import user_cluster, world
from .cluster import HarnessError
from .fault import Fault
from .user_cluster import report

HARNESS_FAILED, CANNOT_RUN, NOT_FOUND = 125, 126, 127  # as with env(1) and timeout(1)
INTERRUPTED = -signal.SIGINT  # Ctrl-C has ended the run
OPTIONS = ('faults', 'seed', 'nodes', 'fs', 'set', 'patience', 'dir', 'keep', 'build')
STOP_SIGNALS = {signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGHUP}
SI_KERNEL = 0x80  # the origin of a signal that the terminal has sent to its whole foreground group
STOP_S = 10
PR_SET_CHILD_SUBREAPER = 36
CALLER_PATH = os.environ.get('PATH', os.defpath)
FIXTURE = Path(__file__).resolve().parents[2] / 'client/python/sluice/testing.py'


def check_options(options: Namespace, words: list[str]) -> None:
    """Raises ValueError unless the options, which were parsed from `words`, suit a command."""
    if not options.command:
        raise ValueError('a command must follow --')
    for name in (word.partition('=')[0] for word in words if word.startswith('--')):
        if name[2:] not in OPTIONS:
            raise ValueError(f'{name} cannot be used with a command')
    if options.dir and Path(options.dir, 'run.log').exists():
        raise ValueError(f'{options.dir} has the files of another run; choose another --dir')
    tls = options.set.get('tls') == 'on'
    if options.set.get('auth') == 'on' and not tls:
        raise ValueError('--set auth=on needs --set tls=on')
    for fault in (item.fault for item in options.items):
        if 'zones' in fault.needs:
            raise ValueError(f"the operator's fault '{fault.name}' cannot be used with a command")
        if fault.name == 'damage' and not tls:
            raise ValueError("the fault 'damage' needs --set tls=on, so that clients can detect it")


def is_default_fault(fault: Fault) -> bool:
    """The default mix has the faults of networks, processes, disks and power."""
    return fault.row[0] in 'ABC' and fault.name != 'damage'


def find_sudo_caller() -> pwd.struct_passwd | None:
    uid = int(os.environ.get('SUDO_UID') or 0)
    return pwd.getpwuid(uid) if uid else None


def make_environment(cluster_variables: dict[str, str]) -> dict[str, str]:
    """Returns the caller's variables, changed as by the pytest fixture."""
    fixture = runpy.run_path(str(FIXTURE))  # importing its package would need the C extension
    foreign = {*fixture['_FOREIGN_VARIABLES'], 'SLUICE_DEV_CLUSTER'}
    url = cluster_variables['AWS_ENDPOINT_URL']
    return {
        **{k: v for k, v in os.environ.items() if k not in foreign},
        **{f'AWS_ENDPOINT_URL_{service}': url for service in fixture['_AWS_SERVICES']},
        **dict.fromkeys(fixture['_AWS_SWITCHES'], 'false'),
        **dict.fromkeys(('no_proxy', 'NO_PROXY'), fixture['_extend_no_proxy'](url)),
        **cluster_variables,
    }


def end_with_parent() -> None:
    world.libc.prctl(world.DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)


def exit_on_thread_error(error: threading.ExceptHookArgs) -> NoReturn:
    traceback.print_exception(error.exc_value)
    os._exit(HARNESS_FAILED)


def run_cluster(options: Namespace, pipe: int) -> NoReturn:
    """Runs the cluster in a forked child, until a signal or a failure ends it."""
    try:
        os.setsid()
        end_with_parent()
        world.enter(options.name)
        threading.excepthook = exit_on_thread_error
        cluster = user_cluster.UserCluster(options)
        os.write(pipe, json.dumps(cluster.start()).encode() + b'\n')
        user_cluster.inject_faults(cluster, options)
    except HarnessError as error:
        report(str(error))
    except Exception:  # noqa: BLE001 (the child must not return into its parent's code)
        traceback.print_exc()
    finally:
        os._exit(HARNESS_FAILED)


def start_command(words: list[str], variables: dict[str, str]) -> subprocess.Popen[bytes]:
    def prepare() -> None:
        end_with_parent()
        signal.pthread_sigmask(signal.SIG_SETMASK, ())

    identity: dict[str, Any] = {}
    if user := find_sudo_caller():
        groups = os.getgrouplist(user.pw_name, user.pw_gid)
        identity = {'user': user.pw_uid, 'group': user.pw_gid, 'extra_groups': groups}
        variables = variables | {'HOME': user.pw_dir, 'USER': user.pw_name, 'LOGNAME': user.pw_name}
    return subprocess.Popen(
        words,
        env=variables,
        close_fds=False,  # the caller's stay open, and the harness's are not inheritable
        preexec_fn=prepare,  # noqa: PLW1509 (this process has no threads)
        **identity,
    )


def list_children() -> set[int]:
    """Omits the cleaner of a nested `sluice dev`, which deletes its directory and then exits."""
    listing = Path('/proc/thread-self/children')  # an optional feature of the kernel
    pids = listing.read_text().split() if listing.exists() else []
    return {int(p) for p in pids if Path(f'/proc/{p}/comm').read_bytes() != b'sluice-cleaner\n'}


@contextlib.contextmanager
def adopt_orphans() -> Iterator[None]:
    """Kills the command's processes at the end. They would connect to the next run's cluster."""
    others = list_children()
    world.libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    yield
    while orphans := list_children() - others:
        for pid in orphans:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def supervise(words: list[str], variables: dict[str, str], cluster_pid: int) -> int:
    """Runs the command and forwards signals to it. Returns the exit status, or INTERRUPTED."""
    interrupted = False
    awaited = STOP_SIGNALS | {signal.SIGCHLD}
    signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    try:
        process = start_command(words, variables)
    except OSError as error:
        report(f"cannot run '{words[0]}': {error.strerror}")
        return NOT_FOUND if isinstance(error, FileNotFoundError) else CANNOT_RUN
    while not os.waitid(os.P_PID, cluster_pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
        if (code := process.poll()) is not None:
            status = 128 - code if code < 0 else code
            report(f'the command exited with status {status}')
            return INTERRUPTED if interrupted and status == 128 + signal.SIGINT else status
        for orphan in list_children() - {cluster_pid, process.pid}:
            os.waitpid(orphan, os.WNOHANG)
        got = signal.sigwaitinfo(awaited)
        typed = got.si_code == SI_KERNEL and got.si_signo != signal.SIGHUP
        interrupted |= typed
        if got.si_signo in STOP_SIGNALS and not typed:
            process.send_signal(got.si_signo)
    process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(STOP_S)
    process.kill()
    return HARNESS_FAILED


def run(options: Namespace, tidy: Callable[[int], None]) -> int:
    """Returns the exit status. Calls tidy(status), which keeps the logs of a failure."""
    path = f'{CALLER_PATH}:{options.build}'
    program = options.command[0]
    if not shutil.which(program, os.F_OK, path):
        hint = '; to keep your PATH, use: sudo -E env "PATH=$PATH" jepsen/run ...'
        report(f"cannot find '{program}'{hint if find_sudo_caller() else ''}")
        tidy(0)
        return NOT_FOUND
    if (user := find_sudo_caller()) and Path(options.dir).name.startswith(world.PREFIX):
        os.chown(options.dir, -1, user.pw_gid)  # for the logs and the CA certificate
        os.chmod(options.dir, 0o750)
    report(f'{options.nodes} nodes on {options.fs}, faults {options.text}, seed {options.seed}')
    reader, writer = os.pipe()
    cluster_pid = os.fork()
    if cluster_pid == 0:
        run_cluster(options, writer)
    os.close(writer)
    status = HARNESS_FAILED
    try:
        with open(reader, 'rb') as pipe:
            line = pipe.readline()
        if line:
            variables = make_environment(json.loads(line)) | {'PATH': path}
            with adopt_orphans():
                status = supervise(options.command, variables, cluster_pid)
    except KeyboardInterrupt:  # before the command has started
        status = INTERRUPTED
    finally:
        os.kill(cluster_pid, signal.SIGTERM)
        code = os.waitstatus_to_exitcode(os.waitpid(cluster_pid, 0)[1])
    # A failing cluster takes a moment to exit, so the command may have failed first because of it.
    if code not in (128 + signal.SIGTERM, -signal.SIGTERM):
        report('the harness or its cluster failed, so the result of the command is unknown')
        status = HARNESS_FAILED
    node_failed = user_cluster.summarize(options)
    tidy(HARNESS_FAILED if node_failed else 0 if status == INTERRUPTED else status)
    if status == INTERRUPTED:  # after an ordinary exit, a shell would continue its loop or script
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
        signal.raise_signal(signal.SIGINT)
    return status
