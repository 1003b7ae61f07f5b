/* sluice bench report: runs the set of report_plan.c and writes a page.
 *
 * Every run is a `sluice bench ...` of its own, as it would be typed; its line goes to lines.jsonl with an id and the round, and report.html is made of these lines
 * after every round. Each round begins with the bare machine, so that ratios are of the same few minutes. */
#include "client/cli/bench/report.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/common/program_path.h"

enum { ARGS_MAX = 40, LINE_MAX_BYTES = 1 << 20, STREAM_WAIT_MS = 60000, NAME_MAX_LEN = 64 };

extern char **environ;
static volatile sig_atomic_t interrupted; /* the stream is deleted all the same */

struct report {
    struct cli *cli;
    const char *out, *dir, *only;
    bool quick;
    json_t *lines;
    FILE *raw;
    unsigned failed;
    uint32_t tag; /* in the names of this report's streams: another one may run on the same cluster */
};

static void interrupt(int signal)
{
    (void)signal;
    interrupted = 1;
}

static char *stream_name(const struct report *r, const struct report_test *t, char name[NAME_MAX_LEN])
{
    snprintf(name, NAME_MAX_LEN, "%s-%08x", t->stream, r->tag);
    return name;
}

static void note(struct report *r, json_t *line)
{
    char *text = json_dumps(line, JSON_COMPACT | JSON_REAL_PRECISION(9));
    fprintf(r->raw, "%s\n", text);
    fflush(r->raw);
    free(text);
    json_array_append_new(r->lines, line);
}

/* ---- one run --------------------------------------------------------------------------------------------------------------- */

/* Starts this program with the arguments; its output can be read from the file returned, which the caller closes. */
static FILE *start(char *const *argv, pid_t *pid)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return NULL;
    }
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    int code = posix_spawn(pid, PROGRAM_SELF, &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    FILE *f = code == 0 ? fdopen(ends[0], "r") : NULL;
    if (f == NULL) {
        close(ends[0]);
        errno = code != 0 ? code : errno;
    }
    return f;
}

static void take_line(struct report *r, const struct report_test *t, unsigned round, const char *command, const char *text)
{
    json_t *line = json_loads(text, 0, NULL);
    if (!json_is_object(line)) {
        json_decref(line);
        return;
    }
    char id[64];
    bool disk = strcmp(t->id, "disk") == 0; /* a line per pattern */
    if (disk) {
        snprintf(id, sizeof id, "disk-%lld", (long long)json_integer_value(json_object_get(line, "bytes")));
    } else {
        snprintf(id, sizeof id, "%s", t->id);
    }
    if (round > 1) {
        json_object_del(line, "rss_bytes_per_replica"); /* the nodes reuse what they held in the first round */
    }
    json_t *all = json_pack("{s:s, s:i, s:s, s:s}", "id", id, "round", (int)round, "title", t->title, "command", command);
    json_object_update(all, line);
    json_decref(line);
    note(r, all);
}

/* The arguments as one types them in a shell. The caller frees it. */
static char *typed(char *const *argv)
{
    char *text;
    size_t size;
    FILE *f = open_memstream(&text, &size);
    sluice_assert(f != NULL);
    for (size_t i = 0; argv[i] != NULL; i++) {
        const char *a = argv[i];
        bool plain = a[0] != '\0' && a[strspn(a, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./:,=@%+-")] == '\0';
        fputs(i > 0 ? " " : "", f);
        fputs(plain ? "" : "'", f);
        for (; *a != '\0'; a++) {
            if (*a == '\'') {
                fputs("'\\''", f);
            } else {
                fputc(*a, f);
            }
        }
        fputs(plain ? "" : "'", f);
    }
    fclose(f);
    return text;
}

static bool run(struct report *r, const struct report_test *t, unsigned round)
{
    char args[512], shards[16], name[NAME_MAX_LEN], *argv[ARGS_MAX], *save;
    unsigned n = 0;
    snprintf(args, sizeof args, "%s", r->quick ? t->quick : t->full);
    snprintf(shards, sizeof shards, "%u", t->shards);
    argv[n++] = (char *)(uintptr_t)"sluice";
    argv[n++] = (char *)(uintptr_t)"bench";
    for (char *a = strtok_r(args, " ", &save); a != NULL && n + 7 < ARGS_MAX; a = strtok_r(NULL, " ", &save)) {
        argv[n++] = a;
    }
    if (t->stream != NULL) {
        argv[n++] = (char *)(uintptr_t)"--stream";
        argv[n++] = stream_name(r, t, name);
        if (t->shards != 0) {
            argv[n++] = (char *)(uintptr_t)"--shards";
            argv[n++] = shards;
        }
    } else if (strncmp(t->id, "disk", 4) == 0) {
        argv[n++] = (char *)(uintptr_t)"--dir";
        argv[n++] = (char *)(uintptr_t)r->dir;
    }
    const char *known = getenv("SLUICE_ENDPOINTS"); /* the run has it, too */
    if (r->cli->endpoints != NULL && (known == NULL || strcmp(known, r->cli->endpoints) != 0)) {
        argv[n++] = (char *)(uintptr_t)"--endpoint";
        argv[n++] = (char *)(uintptr_t)r->cli->endpoints;
    }
    argv[n] = NULL;
    char *command = typed(argv);
    pid_t pid;
    FILE *f = start(argv, &pid);
    if (f == NULL) {
        cli_error("bench report: cannot start '%s': %s", command, strerror(errno));
        free(command);
        return false;
    }
    char *text = NULL;
    size_t size = 0;
    while (getline(&text, &size, f) > 0 && size < LINE_MAX_BYTES) {
        take_line(r, t, round, command, text);
    }
    free(text);
    free(command);
    fclose(f);
    int status;
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* ---- streams --------------------------------------------------------------------------------------------------------------- */

static int stream_drop(struct report *r, const struct report_test *t, bool quietly)
{
    char name[NAME_MAX_LEN];
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = stream_name(r, t, name);
    m.force = true; /* its records are generated */
    Sluice__StreamReply *reply = NULL;
    int code = cli_ask(r->cli, FRAME_STREAM_DELETE, &m.base, NULL, &reply, NULL, 0);
    cli_free(reply);
    return code == 0 || quietly ? 0 : cli_error("bench report: cannot delete '%s': %s", name, sluice_error_text(code));
}

/* A new stream without limits, all shards led. */
static int stream_make(struct report *r, const struct report_test *t)
{
    char name[NAME_MAX_LEN];
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = stream_name(r, t, name);
    m.shards = t->shards;
    Sluice__StreamUpdate u = SLUICE__STREAM_UPDATE__INIT;
    u.name = m.name;
    u.limits = SLUICE__STREAM_UPDATE__LIMITS__OFF;
    Sluice__StreamReply *reply;
    int status = cli_request(r->cli, FRAME_STREAM_CREATE, &m.base, NULL, &reply);
    if (status != 0) {
        return status;
    }
    cli_free(reply);
    if (!cli_wait_active(r->cli, name, STREAM_WAIT_MS)) {
        return cli_error("bench report: not every shard of '%s' has a leader", name);
    }
    status = cli_request(r->cli, FRAME_STREAM_UPDATE, &u.base, NULL, &reply);
    if (status == 0) {
        cli_free(reply);
    }
    return status;
}

/* ---- the set --------------------------------------------------------------------------------------------------------------- */

static bool is_named(const struct report_test *t, const char *name, size_t n) { return strlen(t->id) == n && strncmp(t->id, name, n) == 0; }

static bool chosen(const struct report *r, const struct report_test *t)
{
    const char *p = r->only;
    for (size_t n; p != NULL && *p != '\0'; p += n + (p[n] == ',')) {
        n = strcspn(p, ",");
        if (is_named(t, p, n)) {
            return true;
        }
    }
    return r->only == NULL;
}

/* False: one of --only is none; that is told. */
static bool all_known(const struct report *r)
{
    const char *p = r->only;
    for (size_t n; p != NULL && *p != '\0'; p += n + (p[n] == ',')) {
        n = strcspn(p, ",");
        size_t i = 0;
        while (i < report_tests_n && !is_named(&report_tests[i], p, n)) {
            i++;
        }
        if (i == report_tests_n) {
            fprintf(stderr, "sluice: bench report: unknown run '%.*s'. Available runs:", (int)n, p);
            for (i = 0; i < report_tests_n; i++) {
                fprintf(stderr, " %s", report_tests[i].id);
            }
            fputc('\n', stderr);
            return false;
        }
    }
    return true;
}

static int page(const struct report *r)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/report.html", r->out);
    FILE *f = fopen(path, "we");
    if (f == NULL) {
        return cli_error("bench report: cannot write '%s': %s", path, strerror(errno));
    }
    report_page(f, r->lines);
    bool bad = ferror(f) != 0;
    bad = fclose(f) != 0 || bad;
    return bad ? cli_error("bench report: cannot write '%s'", path) : 0;
}

static int run_round(struct report *r, unsigned round, unsigned rounds)
{
    const struct report_test *made = NULL; /* its stream is there now */
    int status = 0;
    size_t n = 0, at = 0;
    for (size_t i = 0; i < report_tests_n; i++) {
        n += chosen(r, &report_tests[i]);
    }
    for (size_t i = 0; i < report_tests_n && status == 0; i++) {
        const struct report_test *t = &report_tests[i];
        if (chosen(r, t)) {
            fprintf(stderr, "round %u of %u, %zu of %zu: %s\n", round, rounds, ++at, n, t->title);
            if (t->shards != 0 && made == NULL) {
                made = t;
                status = stream_make(r, t);
            }
            if (status == 0 && !interrupted && !run(r, t, round)) {
                r->failed++;
                if (t->stream != NULL && t->shards == 0) {
                    stream_drop(r, t, true); /* the run deletes it itself if it comes that far */
                }
            }
        }
        status = status == 0 && interrupted ? CLI_INTERRUPTED : status;
        if (made != NULL && (status != 0 || (t->last && t->stream != NULL && strcmp(made->stream, t->stream) == 0))) {
            int dropped = stream_drop(r, made, status != 0);
            status = status != 0 ? status : dropped;
            made = NULL;
        }
    }
    return status != 0 ? status : page(r);
}

static int measure(struct report *r, unsigned rounds)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/lines.jsonl", r->out);
    r->raw = fopen(path, "we");
    if (r->raw == NULL) {
        return cli_error("bench report: cannot write '%s': %s", path, strerror(errno));
    }
    r->tag = (uint32_t)env_random_u64(r->cli->env);
    const struct sigaction once = {.sa_handler = interrupt, .sa_flags = SA_RESTART};
    sigaction(SIGINT, &once, NULL);
    sigaction(SIGTERM, &once, NULL);
    json_t *machine = report_machine(r->dir);
    Sluice__Empty empty = SLUICE__EMPTY__INIT;
    Sluice__ClusterStatusReply *cluster;
    int status = cli_request(r->cli, FRAME_CLUSTER_STATUS, &empty.base, NULL, &cluster);
    if (status == 0) {
        json_object_set_new(machine, "nodes", json_integer((json_int_t)cluster->n_nodes));
        json_object_set_new(machine, "rounds", json_integer((json_int_t)rounds));
        json_object_set_new(machine, "quick", json_boolean(r->quick));
        cli_free(cluster);
    }
    note(r, machine);
    for (unsigned round = 1; round <= rounds && status == 0; round++) {
        status = run_round(r, round, rounds);
    }
    bool bad = fclose(r->raw) != 0;
    return status != 0 ? status : bad ? cli_error("bench report: cannot write '%s'", path) : 0;
}

/* The lines of an earlier report: its folder, or a file of them. */
static int load(struct report *r, const char *from)
{
    char path[4096];
    struct stat s;
    bool folder = stat(from, &s) == 0 && S_ISDIR(s.st_mode), results = false;
    snprintf(path, sizeof path, "%s%s", from, folder ? "/lines.jsonl" : "");
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        return cli_error("bench report: cannot read '%s': %s", path, strerror(errno));
    }
    char *text = NULL;
    size_t size = 0, n = 0;
    int status = 0;
    while (status == 0 && getline(&text, &size, f) > 0) {
        n++;
        json_t *line = json_loads(text, 0, NULL);
        if (!json_is_object(line)) {
            json_decref(line);
            status = cli_error("bench report: line %zu of '%s' is not a JSON object", n, path);
        } else {
            const char *id = report_string(line, "id");
            results = results || (id[0] != '\0' && strcmp(id, "machine") != 0);
            json_array_append_new(r->lines, line);
        }
    }
    free(text);
    fclose(f);
    return status != 0 || results
               ? status
               : cli_error("bench report: '%s' contains no report results", path);
}

static int report(struct cli *c)
{
    struct report r = {.cli = c, .out = cli_value(c, "out"), .dir = cli_value(c, "dir"), .only = cli_value(c, "only"), .quick = cli_flag(c, "quick")};
    uint64_t rounds;
    if (!cli_number(c, "rounds", r.quick ? 1 : 5, 1, 99, &rounds)) {
        return CLI_USAGE;
    }
    if (r.out == NULL) {
        return cli_usage(c, "--out DIR is required");
    }
    if (!all_known(&r)) {
        return CLI_USAGE;
    }
    r.dir = r.dir != NULL ? r.dir : r.out;
    r.lines = json_array();
    const char *from = cli_value(c, "from");
    int status = from != NULL ? load(&r, from) : 0;
    if (status == 0 && mkdir(r.out, 0777) != 0 && errno != EEXIST) {
        status = cli_error("bench report: cannot create '%s': %s", r.out, strerror(errno));
    }
    if (status == 0) {
        status = from != NULL ? page(&r) : cli_open(c) ? measure(&r, (unsigned)rounds) : CLI_FAILED;
    }
    if (status == 0) {
        printf("%s/report.html\n", r.out);
    }
    json_decref(r.lines);
    return status != 0 ? status : r.failed > 0 ? cli_error("bench report: %u runs had errors", r.failed) : CLI_DONE;
}

const struct cli_command cli_bench_report = {
    "bench",
    "report",
    "",
    0,
    0,
    "Run the benchmark suite and write a report. The output is a page with tables and plots "
    "(report.html) and the results of all runs (lines.jsonl). The suite takes several minutes. It "
    "creates streams named report-..., without throughput limits, and deletes them afterward.",
    {{"out", "DIR", "output directory; created if it does not exist"},
     {"quick", NULL, "use shorter runs and a single round"},
     {"rounds", "N", "number of rounds; results are medians over the rounds (default 5)"},
     {"only", "ID,ID",
      "perform only these runs, named as in lines.jsonl (disk, put-1k, latency, ...)"},
     {"dir", "DIR",
      "directory for the disk baseline. Use the file system that holds the nodes' data (default: "
      "the --out directory)"},
     {"from", "PATH",
      "rebuild the page from an earlier report's directory or lines.jsonl, without running "
      "benchmarks"}},
    report};
