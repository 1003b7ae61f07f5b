"""Workloads that run jobs on sluice-worker.

W7's deliveries are here and W8's queries are in queries.py. To add a kind of job, subclass Jobs.
"""

import json
import os
from collections.abc import Iterator

from .cluster import command
from .store import Object, Store
from .workers import Workers

RUN_JOBS = {
    'Version': '2012-10-17',
    'Statement': {'Effect': 'Allow', 'Action': 'sluice:RunJobs', 'Resource': '*'},
}
OBJECTS_PER_CALL = 200  # objects passed to one `sluice-workload values` process


class Jobs(Workers):
    """sluice-worker processes, running as a user whose only permission is to run jobs."""

    pause_s = (0.5, 12)  # job leases last 6 s
    every_s = (1, 5)  # each start costs a large fraction of a second of CPU time
    drain_s = 90
    user = 'worker'

    def prepare(self) -> None:
        if not self.cluster.credentials.plain:
            policy = os.path.join(self.cluster.folder, 'run-jobs')
            with open(policy, 'w', encoding='utf-8') as f:
                json.dump(RUN_JOBS, f)
            self.cluster.credentials.make_user(self.user)
            for words in (
                ('user', 'create', self.user),
                ('policy', 'set', 'run-jobs', policy),
                ('policy', 'attach', 'run-jobs', '--user', self.user),
            ):
                self.cluster.sluice(*words)
        self.create()

    def create(self) -> None:
        """Creates the jobs."""
        raise NotImplementedError

    def command(self, number: int) -> list[str]:
        words = [
            '--endpoints',
            self.cluster.endpoints,
            '--name',
            f'worker-{number}',
            '--metrics',
            '',
        ]
        if not self.cluster.credentials.plain:
            for option, name in (
                ('--ca', 'ca.pem'),
                ('--cert', f'user-{self.user}.pem'),
                ('--key', f'user-{self.user}.key'),
            ):
                words += [option, self.cluster.credentials.file(name)]
        return [self.cluster.program('sluice-worker'), *words]

    def environment(self) -> dict[str, str]:
        # SLUICE_* variables hold the administrator's credentials.
        return {key: value for key, value in os.environ.items() if not key.startswith('SLUICE_')}


class Deliveries(Jobs):
    """Two deliveries, to S3 and to an HTTP endpoint, both served by one fault-injecting Store.

    The HTTP delivery has a short retry period, after which it backs up failed records to S3.
    """

    applications = (4001, 4002)
    names = ('to-s3', 'to-http')

    def create(self) -> None:
        self.store = Store(self.cluster.seed)
        secret = os.path.join(self.cluster.folder, 'secret')
        with open(secret, 'w', encoding='utf-8') as f:
            f.write('none')
        for kind, path, words in (('s3', '', ('--user', 'anybody')), ('http', '/endpoint', ())):
            self.cluster.sluice(
                'connection',
                'create',
                kind,
                '--kind',
                kind,
                '--address',
                self.store.address + path,
                '--secret-file',
                secret,
                *words,
            )
        common = ('--from', self.cluster.stream, '--every', '1s', '--buffer', '1m')
        self.cluster.sluice(
            'delivery',
            'create',
            'to-s3',
            '--to',
            's3://records/',
            '--connection',
            's3',
            '--gzip',
            *common,
        )
        self.cluster.sluice(
            'delivery',
            'create',
            'to-http',
            '--to',
            'http',
            '--connection',
            'http',
            '--retry',
            '3s',
            '--backup',
            's3://failures/',
            '--backup-connection',
            's3',
            *common,
        )

    def classify_object(self, written: Object) -> tuple[int, bool]:
        """Returns the application that wrote an object, and whether it holds failed records."""
        return self.applications[written.bucket != 'records'], 'failed/' in written.name

    def done(self) -> bool:
        jobs = [self.cluster.ask('delivery', 'describe', name) for name in self.names]
        return all(job and job['records_behind'] == 0 for job in jobs)

    def histories(self) -> Iterator[bytes]:
        """Yields one history line for each stored object."""
        objects = self.store.objects()
        for first in range(0, len(objects), OBJECTS_PER_CALL):
            chunk, paths = objects[first : first + OBJECTS_PER_CALL], []
            for number, written in enumerate(chunk):
                paths.append(os.path.join(self.cluster.folder, f'object-{number}'))
                with open(paths[-1], 'wb') as f:
                    f.write(written.records)
            values = command(self.cluster.program('sluice-workload'), 'values', *paths).splitlines()
            for written, path, line in zip(chunk, paths, values, strict=True):
                os.remove(path)
                application, failures = self.classify_object(written)
                event = {
                    'op': 'object',
                    'app': application,
                    'name': f'{written.bucket}/{written.name}',
                    'at': written.at,
                    'writes': written.writes,
                    'changed': written.changed,
                    'failures': failures,
                }
                yield f'{json.dumps(event)[:-1]}, "vals": {line}}}\n'.encode()

    def finish(self) -> str:
        self.store.stop_faults()
        return super().finish()

    def close(self) -> None:
        super().close()
        self.store.close()
