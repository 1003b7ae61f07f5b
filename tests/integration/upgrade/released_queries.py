"""The checks of released_jobs.py that concern continuous queries."""

import json

from checks import check, until

WINDOWS = (
    "INSERT INTO {} SELECT count(*) AS n, window_start "
    "FROM tumble(ticks, INTERVAL 5 MINUTE, time := t{}) GROUP BY window_start"
)


class StoredQueries:
    def __init__(self, old, new, start_worker):
        self.old, self.new, self.start_worker = old, new, start_worker

    def put_tick(self, time):
        self.old("put", "ticks", text=f'{{"t":"2020-01-01T{time}Z"}}\n')

    def describe(self, name, version=None):
        return json.loads((version or self.new)("-o", "json", "query", "describe", name))

    def counts(self, stream):
        """Returns the counts of the window that starts at 10:00."""
        lines = self.new("get", stream).splitlines()
        return [json.loads(line)["n"] for line in lines if "T10:" in line]

    def warns(self):
        return "--engine 2" in self.describe("stored")["reason"]

    def open_a_window(self):
        """Before the upgrade, a worker of the release saves a window with two rows."""
        for stream in "ticks", "stored", "modern", "copied":
            self.old("stream", "create", stream, "--shards", "1")
        self.old("stream", "columns", "ticks", "t TIMESTAMPTZ")
        self.old("query", "create", "stored", WINDOWS.format("stored", ""))
        worker = self.start_worker(self.old)
        self.put_tick("10:00:01")
        self.put_tick("10:00:02")

        def rejects_older_ticks():
            self.put_tick("09:00:00")
            return self.describe("stored", self.old)["records_late"] > 0

        assert until(18, rejects_older_ticks)  # so the partition has both rows
        self.old("query", "pause", "stored")
        worker.terminate()
        assert worker.wait(timeout=120) == 0
        self.put_tick("10:04:58")

    def check_old_worker_and_client(self):
        options = ("--close-when-idle", "--state-lifetime", "7d")
        self.new("query", "create", "modern", *options, WINDOWS.format("modern", ", delay := '0s'"))
        self.old("query", "update", "modern", "--memory", "128")
        q = self.describe("modern")
        kept = q["engine"], q["close_when_idle"], q["state_lifetime_ms"], q["memory_mib"]
        check("an old client's update keeps engine 2", kept == (2, True, 604800000, 128), kept)

        copy = "INSERT INTO copied SELECT 1 AS n, t FROM ticks"
        self.new("query", "create", "copied", "--engine", "1", copy)
        worker = self.start_worker(self.old)
        check("an old worker runs engine 1", until(18, lambda: self.counts("copied") == [1, 1, 1]))
        worker.terminate()
        assert worker.wait(timeout=120) == 0
        check("but has not started engine 2", self.new("query", "logs", "modern") == "")
        reason = self.describe("modern")["reason"]
        check("whose status explains that", "earlier releases" in reason, reason)

    def check_new_worker(self):
        edited = "/**/" + WINDOWS.format("stored", "")
        self.new("query", "update", "stored", "--yes", "--memory", "128", edited)
        self.new("query", "resume", "stored")
        check(
            "a stored query keeps its open window, and closes it while the input is idle",
            until(18, lambda: self.counts("stored") == [3]),
            self.counts("stored"),
        )
        check("it warns about that", until(18, self.warns))
        self.new("query", "update", "stored", "--memory", "256")
        version = self.describe("stored")["version"]
        assert until(18, lambda: f"version {version}" in self.new("query", "logs", "stored"))
        assert until(18, self.warns)
        log = self.new("query", "logs", "stored")
        check("once in its log", log.count("--engine 2") == 1, log)
        check("the new worker runs engine 2", until(18, lambda: self.counts("modern") == [3]))
        self.new("query", "update", "stored", "--yes", "--engine", "2")
        notice = self.describe("stored")["notice"]
        check("it keeps its routing until it is rebuilt", "rebuild" in notice, notice)
        check("engine 2 has no warning", until(18, lambda: not self.describe("stored")["reason"]))
