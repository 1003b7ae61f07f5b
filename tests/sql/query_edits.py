"""Edits, repairs and redeploys running queries at random, and compares them with PostgreSQL.

Usage: query_edits.py SLUICE DIRECTORY [--seeds 1-4] [--steps N] [--cluster PROGRAM]

Each seed is one query with several statements (query_edit_grammar.py). Records are put between all
steps. These properties must hold:

- Each updating target equals the batch result of the current SQL over all records.
- Each append-only target has each of its results exactly once.
- An edit does not delete a row that exists before and after it.
- An update does what its dry run announced. State that is announced as kept needs no records, which
  the last steps prove by trimming the source streams.
- In a second query, streams are trimmed and compacted between edits of its aggregates. The
  unchanged ones still equal the batch result over all records, and are not reported as incomplete.

With --cluster, which is deploy/cluster, workers and nodes are killed too. psql finds its server
through the environment.
"""

from __future__ import annotations

import argparse
import collections
import json
import os
import random
import re
import subprocess
import time
from pathlib import Path

import checks
import query_differential as differential
import query_edit_grammar as edits
import query_grammar as grammar
from checks import check, equal, until, until_equal
from query_results import WrongResult, apply_changes

SOURCES = ("orders", "payments", "accounts")
COLUMNS = ", ".join(f"{name} {grammar.TYPES[kind]}" for name, kind in grammar.COLUMNS.items())
NAMES = "names(k VARCHAR, label VARCHAR, f BIGINT)"
POLL_S = 0.5
OUTCOMES = {"keeps its state": "kept", "is rebuilt": "rebuilt", "starts empty": "starts_empty"}
PREVIEW = ("state", "discarded", "corrected", "sources", "loses_state", "unchanged")


class Cluster:
    """The command line, the workers and the nodes."""

    def __init__(self, options):
        self.options = options
        self.workers = [self.start_worker() for _ in range(2 if options.cluster else 1)]

    def __call__(self, *words, text=""):
        command = [self.options.sluice, *map(str, words)]
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        assert done.returncode == 0, (words, done.stderr)
        return done.stdout

    def json(self, *words):
        return json.loads(self("-o", "json", *words))

    def start_worker(self):
        names = ("endpoints", "ca", "cert", "key")
        flags = [f"--{n}={os.environ['SLUICE_' + n.upper()]}" for n in names]
        with open(f"{self.options.directory}/workers.log", "a", encoding="utf-8") as log:
            command = [self.options.sluice + "-worker", "--metrics", "", *flags]
            return subprocess.Popen(command, stderr=log)

    def kill_worker(self, number):
        self.workers[number].kill()
        self.workers[number].wait()
        self.workers[number] = self.start_worker()

    def control_node(self, verb, number):
        directory = f"{self.options.directory}/cluster"
        command = [self.options.cluster, verb, str(number), "--dir", directory]
        subprocess.run(command, check=True, capture_output=True)

    def stop(self):
        for process in self.workers:
            process.kill()
            process.wait()


class Run:
    """One seed: its streams, its query, and the model of both."""

    prefix, draw_query = "q", staticmethod(edits.draw_query)

    def __init__(self, sluice, seed):
        self.sluice, self.seed, self.r = sluice, seed, random.Random(seed)
        self.name = f"{self.prefix}{seed}"
        self.rows, self.history = [], []
        self.layout = edits.Layout()
        self.targets = 0
        self.saved = collections.defaultdict(list)  # records of deleted append-only targets
        self.counts = collections.Counter()
        for source in SOURCES:
            self.create_stream(f"{self.name}_{source}")
            sluice("stream", "columns", f"{self.name}_{source}", COLUMNS)
        self.parts = {self.create_target(): part for part in self.draw_query(self.r)}
        self.table = ("--table", f"{NAMES}={sluice.options.directory}/names.json")
        self.put()
        partitions = ("--partitions", self.r.randrange(1, 4))
        sluice("query", "create", self.name, *self.table, *partitions, "--", self.text())

    # ---- streams and the query ----

    def create_stream(self, name):
        self.sluice("stream", "create", name, "--shards", self.r.randrange(1, 3))

    def create_target(self):
        self.targets += 1
        self.create_stream(name := f"{self.name}_out{self.targets}")
        return name

    def put(self):
        for source in SOURCES:
            rows = grammar.rows_of(self.r, source, 12, len(self.rows), grammar.BEGIN_MS)
            for row in rows:
                row.deletes = source == "accounts" and self.r.random() < 0.25
            lines = (json.dumps({"key": r.key, "data": r.json(self.r).decode()}) for r in rows)
            self.sluice("put", f"{self.name}_{source}", "--format", "json", text="\n".join(lines))
            self.rows += rows

    def read(self, target):
        lines = self.sluice("get", target, "--format", "json").split("\n")[:-1]
        return [(r["key"].encode(), (r["data"] or "").encode()) for r in map(json.loads, lines)]

    def text(self, parts=None):
        texts = [p.statement().text.format(out=t) for t, p in (parts or self.parts).items()]
        text = self.layout.write(texts)
        for source in SOURCES:
            text = text.replace(source, f"{self.name}_{source}")
        return text

    def status(self):
        return self.sluice.json("query", "describe", self.name)

    def log(self):
        return self.sluice("query", "logs", self.name)

    def preview(self, parts):
        return self.sluice.json("query", "update", self.name, "--dry-run", "--", self.text(parts))

    def update(self, parts, *options):
        self.parts = parts
        self.history.append(self.text())
        done = self.sluice.json("query", "update", self.name, "--yes", *options, "--", self.text())
        self.counts.update(step["outcome"] for step in done["state"])
        return done

    # ---- the properties ----

    def compare(self, case, expected):
        """Returns the differences between the targets and the batch results."""
        wrong = []
        for i, (target, part) in enumerate(self.parts.items()):
            records = self.saved[target] + self.read(target)
            if part.only_grows and not all(data for _, data in records):
                wrong.append(f"{target} has a delete, although its rows never disappear")
            try:
                case.answers[i] = differential.rows_in(case.statements[i], records)
                if not differential.same(case.statements[i].kinds, case.answers[i], expected[i]):
                    wrong.append(f"{target}: {differential.tell(case, i, expected[i])}")
            except (WrongResult, ValueError, ArithmeticError) as error:  # earlier types
                wrong.append(f"{target}: {error!r}")
        return wrong

    def is_updating(self):
        status = self.status()
        return status["state"] != "running" or status["reason"].startswith(("updat", "rebuild"))

    def settle(self):
        """Waits until all targets are right. Raises AssertionError if they do not become so."""
        statements = [part.statement() for part in self.parts.values()]
        case = differential.Case(self.seed, statements, self.rows, {}, {})
        case.answers = {i: [] for i in range(len(statements))}
        expected = {i: rows for (_, i), rows in differential.postgres([case]).items()}
        wrong = []

        def is_right():
            wrong[:] = ["the query is not running"] if self.is_updating() else []
            wrong.extend(wrong or self.compare(case, expected))
            return not wrong

        assert until(self.sluice.options.timeout, is_right, POLL_S), "\n".join(wrong)
        checks.passed.append("the targets equal the batch results")

    def compare_with_log(self, announced, earlier_lines):
        def read_outcomes():
            lines = "\n".join(x for x in self.log().splitlines() if x not in earlier_lines)
            found = re.findall(rf"line (\d+): (.+?) ({'|'.join(OUTCOMES)})", lines)
            return {(int(line), operation, OUTCOMES[words]) for line, operation, words in found}

        expected = {(s["line"], s["operation"], s["outcome"]) for s in announced["state"]}
        equal("the worker does as announced", until_equal(5, read_outcomes, expected), expected)

    def update_quietly(self, parts):
        """Updates the idle query, and checks the announcement against what is written."""
        self.settle()
        before = {target: self.read(target) for target in parts}
        version, logged = self.status()["version"], set(self.log().splitlines())
        announced = self.preview(parts)
        equal("a dry run changes nothing", self.status()["version"], version)
        done = self.update(parts)
        equal(
            "an update repeats its dry run", *([x[k] for k in PREVIEW] for x in (done, announced))
        )
        if not done["unchanged"]:
            line = f"version {done['version']} is in effect"
            assert until(self.sluice.options.timeout, lambda: line in self.log(), POLL_S), line
        self.settle()
        if not done["unchanged"]:
            self.compare_with_log(done, logged)
        for target, earlier in before.items():
            records = self.read(target)
            written = collections.Counter(records) - collections.Counter(earlier)
            if target not in done["corrected"]:
                equal(f"{target} gets no records that were not announced", list(written), [])
            elif parts[target].statement().updating:
                living = apply_changes(earlier).keys() & apply_changes(records).keys()
                deleted = [key for key, data in written if not data and key in living]
                equal(f"no living row of {target} is deleted", deleted, [])
        return done

    # ---- edits ----

    def edited(self):
        """Returns the statements after a random edit."""
        parts = dict(self.parts)
        for target in self.r.sample(list(parts), self.r.choice((1, 1, 2, 4))):
            part = parts[target]
            parts[target] = self.r.choice((part.edit, part.edit, part.edit_result))(self.r)
        if self.r.random() < 0.2:  # the first three have fixed purposes
            if len(parts) > 4:
                del parts[self.r.choice(list(parts)[3:])]
            parts[self.create_target()] = edits.draw_part(self.r)
        return parts

    def check_all_kept(self, done):
        changed = [step for step in done["state"] if step["outcome"] != "kept"]
        changed += done["sources"] + done["corrected"] + done["discarded"]
        check("a redeployment keeps all state", done["state"] and not changed, done["summary"])

    def redeploy(self):
        done = self.update(self.parts, *self.table)
        self.check_all_kept(done)
        check("identical SQL changes nothing", done["unchanged"], done)

    def reformat(self):
        self.layout = edits.Layout.draw(self.r)
        self.check_all_kept(self.update_quietly(self.parts))

    def edit_quietly(self):
        done = self.update_quietly(self.edited())
        check("no record has expired", all(s["complete"] for s in done["sources"]), done)

    def edit_amid_records(self):
        self.update(self.edited())

    def edit_during_a_rebuild(self):
        for _ in range(self.r.choice((2, 3))):
            self.update(self.edited())
            self.put()
            time.sleep(self.r.uniform(0, 2))

    def edit_while_paused(self):
        self.sluice("query", "pause", self.name)
        self.edit_during_a_rebuild()
        self.sluice("query", "resume", self.name)

    def reshard(self):
        stream = f"{self.name}_{self.r.choice(SOURCES)}"
        shards = [s["shard"] for s in self.sluice.json("shard", "list", stream) if s["open"]]
        self.sluice("shard", "split", stream, self.r.choice(shards), "--force")
        self.put()
        self.update(self.edited())

    # ---- repairs and faults ----

    def await_checkpoints(self):
        def is_saved():
            return self.status()["records_behind"] == 0

        assert until(self.sluice.options.timeout, is_saved, POLL_S), "the checkpoints are behind"

    def replace_a_deleted_target(self):
        self.settle()
        old, new = self.r.choice(list(self.parts)), self.create_target()
        if not self.parts[old].statement().updating:
            self.saved[new] = self.saved[old] + self.read(old)
        # Results after the last checkpoint would be written again, to the new target.
        self.sluice("query", "pause", self.name)
        self.await_checkpoints()
        until(5, lambda: self.status()["ms_since_saved"] == 0, POLL_S)
        self.sluice("stream", "delete", old)
        self.sluice("query", "resume", self.name)
        self.put()
        time.sleep(self.r.uniform(0, 3))
        self.update({new if t == old else t: part for t, part in self.parts.items()})

    def repair_a_table(self):
        broken = ("--table", f"{NAMES}=postgres:SELECT * FROM missing", "--connection", "names=pg")
        self.update(self.parts, *broken)
        self.put()
        time.sleep(self.r.uniform(0, 3))
        self.update(self.r.choice((self.parts, None)) or self.edited(), *self.table)

    def kill_a_worker(self):
        self.update(self.edited())
        time.sleep(self.r.uniform(0, 2))
        self.sluice.kill_worker(self.r.randrange(2))

    def kill_a_node(self):
        self.update(self.edited())
        time.sleep(self.r.uniform(0, 1))
        self.sluice.control_node("kill", number := self.r.randrange(1, 4))
        self.put()
        self.settle()
        self.sluice.control_node("start", number)

    # ---- without the records ----

    def trim(self):
        self.settle()
        self.await_checkpoints()
        for source in SOURCES:
            self.sluice("stream", "trim", f"{self.name}_{source}", "--all")

    def edit_without_records(self):
        """Applies an edit that keeps its state, and only previews one that cannot."""
        totals, part = next(iter(self.parts.items()))
        regrouped = edits.Grouped(part.source, "", [("o.id % 11", "int")], [])
        lossy = self.preview(self.parts | {totals: regrouped})
        check("a rebuild from trimmed streams is announced as a loss", lossy["loses_state"], lossy)
        parts = dict(self.parts)
        for target, part in self.parts.items():
            candidate = parts | {target: part.edit_result(self.r)}
            if candidate != parts and not self.preview(candidate)["sources"]:
                parts = candidate
        check(
            "dropping an aggregate needs no records",
            parts[totals].aggregates == self.parts[totals].aggregates[1:],
        )
        self.layout = edits.Layout.draw(self.r)
        equal("no record is needed", self.update_quietly(parts)["sources"], [])

    def run(self, n_steps):
        steps = [self.edit_quietly, self.edit_amid_records, self.edit_during_a_rebuild]
        steps += [self.redeploy, self.reformat, self.edit_quietly, self.edit_while_paused]
        steps += [self.reshard, self.replace_a_deleted_target, self.repair_a_table]
        if self.sluice.options.cluster:
            steps += [self.kill_a_worker, self.kill_a_node]
        chosen = self.r.sample(steps * (n_steps // len(steps) + 1), n_steps)
        if only := self.sluice.options.only:
            chosen = [getattr(self, name) for name in only.split(",")]
        self.settle()
        for step in [*chosen, self.trim, self.edit_without_records]:
            print(f"seed {self.seed}: {step.__name__}", flush=True)
            self.history.append(f"-- {step.__name__}")
            self.put()
            step()
            if self.r.random() < 0.5:
                self.settle()
        self.put()
        self.settle()
        equal("no record has failed", self.status()["records_failed"], 0)


class AgingRun(Run):
    """A query that outlives its records. PostgreSQL remembers all of them."""

    prefix, draw_query = "a", staticmethod(edits.draw_aged_query)

    def compact(self):
        stream = f"{self.name}_accounts"
        self.settle()
        self.await_checkpoints()
        eager = ("--min-compaction-lag", "0s", "--max-compaction-lag", "1s")
        self.sluice("stream", "update", stream, "--yes", "--cleanup", "compact", *eager)

        def is_compacted():
            return len(records := self.read(stream)) == len(dict(records))

        assert until(60, is_compacted, 1), "the stream is not compacted"
        self.sluice("stream", "update", stream, "--yes", "--cleanup", "delete")

    def edit_aggregates(self):
        done = self.update({target: part.edit(self.r) for target, part in self.parts.items()})
        if self.sluice.options.cluster and self.r.random() < 0.3:
            self.sluice.kill_worker(self.r.randrange(2))
        self.put()
        line = f"version {done['version']} is in effect"
        assert until(self.sluice.options.timeout, lambda: line in self.log(), POLL_S), line
        self.settle()
        reason = self.status()["reason"]
        check("no unchanged column is incomplete", not re.search(r'\.c\d+"', reason), reason)
        self.counts["incomplete"] += ".new" in reason

    def run(self, n_steps):
        self.put()
        for lose in self.r.sample((self.trim, self.compact, self.trim), 3)[:n_steps]:
            print(f"seed {self.seed}: {lose.__name__}, and edit the aggregates", flush=True)
            lose()
            self.put()
            self.edit_aggregates()
        check("added columns are reported", self.counts["incomplete"] > 0)
        equal("no record has failed", self.status()["records_failed"], 0)


def run_seed(sluice, seed, kind):
    run, failures = kind(sluice, seed), len(checks.failures)
    try:
        run.run(sluice.options.steps)
    except AssertionError as error:
        check(f"seed {seed}", False, error)
    if len(checks.failures) > failures:
        Path(sluice.options.directory, f"{run.name}.sql").write_text("\n\n".join(run.history))
        print(f"The versions are in {run.name}.sql. {run.status()['reason']}\n{run.log()[-3000:]}")
    print(f"seed {seed}: {len(run.rows)} records, steps {dict(run.counts)}", flush=True)
    sluice("query", "delete", run.name)


def main():
    p = argparse.ArgumentParser()
    p.add_argument("sluice")
    p.add_argument("directory")
    p.add_argument("--seeds", default="1-4")
    p.add_argument("--steps", type=int, default=11, help="of each seed")
    p.add_argument("--only", help="these steps instead, separated by commas, or aging")
    p.add_argument("--timeout", type=float, default=18, help="seconds, on an idle machine")
    p.add_argument("--cluster", help="kills nodes with this program, and workers")
    options = p.parse_args()
    Path(options.directory, "names.json").write_bytes(differential.names_table())
    sluice = Cluster(options)
    try:
        first, _, last = options.seeds.partition("-")
        for seed in range(int(first), int(last or first) + 1):
            if options.only != "aging":
                run_seed(sluice, seed, Run)
            if options.only in (None, "aging"):
                run_seed(sluice, seed, AgingRun)
    finally:
        sluice.stop()
    checks.finish("edits")


if __name__ == "__main__":
    main()
