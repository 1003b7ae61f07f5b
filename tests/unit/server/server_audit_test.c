/* The audit log: nobody but the node can have written it. What is changed, moved, put in, taken out or cut off is found where it is; crashes and full disks are none of that. */
#include "server/audit/audit_files.h"

#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/common/audit_folder.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "storage/sim/env_sim.h"

#define CHECK(cond) \
    do { \
        if (!(cond)) { \
            fprintf(stderr, "%s:%d: not true: %s\n", __FILE__, __LINE__, #cond); \
            fflush(stderr); \
            _exit(1); \
        } \
    } while (0)
#define MS 1000000ull
#define FOLDER "/audit"

struct world {
    struct sim *sim;
    struct sim_host *host;
    struct env *env;
    struct audit *audit;
    struct log log;
    uint64_t bytes_max;
    int rc;
    char err[256];
    unsigned written, failed;    /* as told */
    /* of the last look */
    struct audit_folder_sum sum;
    char found[4096];            /* "FILE:LINE: WHAT\n" each */
    uint64_t events, counted;    /* lines that events made, and what the counting ones say */
    char last[AUDIT_LINE_MAX];
};

static void node_main(struct env *env, void *arg)
{
    struct world *w = arg;
    w->env = env;
    w->log = (struct log){.env = env, .node = 1, .level = LOG_ERROR};
    w->rc = audit_open(&w->audit, &(struct audit_options){.env = env, .log = &w->log, .folder = FOLDER, .node = 1, .bytes_max = w->bytes_max}, w->err);
}

static void start(struct world *w)
{
    CHECK(sim_process_start(w->host, node_main, w) == 0);
    CHECK(w->rc == 0);
}

static struct world *world(uint64_t seed)
{
    struct world *w = xcalloc(1, sizeof *w);
    w->sim = sim_open(&(struct sim_options){.seed = seed, .disk = {.sync_ns = {1 * MS, 4 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000}}});
    w->host = sim_host_add(w->sim, "n1");
    w->bytes_max = 1 << 30;
    start(w);
    return w;
}

static void run_ms(struct world *w, uint64_t ms) { sim_run_until(w->sim, sim_now_ns(w->sim) + ms * MS); }

static void told(void *arg, int status)
{
    struct world *w = arg;
    w->written += status == 0;
    w->failed += status != 0;
}

static void change(void *arg)
{
    struct world *w = arg;
    const struct caller who = {.kind = CALLER_USER, .account = "000000000000", .user = "ann", .source = "10.0.0.1", .secure = true};
    audit_write(w->audit, &(struct audit_event){.action = "kinesis:CreateStream", .resource = "arn:aws:kinesis:us-east-1:000000000000:stream/s", .caller = &who, .outcome = AUDIT_DONE}, told, w);
}

/* In a turn of the node's loop. */
static void soon(struct world *w, void (*fn)(void *arg)) { sim_call(w->env, sim_now_ns(w->sim) + 1, fn, w); }

static void changes(struct world *w, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        soon(w, change);
        run_ms(w, 20);
    }
}

/* ---- looking ---- */

static void finding(void *arg, const char *file, uint64_t line, const char *what)
{
    struct world *w = arg;
    size_t n = strlen(w->found);
    snprintf(w->found + n, sizeof w->found - n, "%s:%" PRIu64 ": %s\n", file, line, what);
}

static void line(void *arg, const char *text, size_t n)
{
    struct world *w = arg;
    snprintf(w->last, sizeof w->last, "%.*s", (int)n, text);
    w->events += strstr(w->last, "\"action\":\"sluice:") == NULL;
    const char *count = strstr(w->last, "\"count\":");
    w->counted += count != NULL ? strtoull(count + 8, NULL, 10) : 0;
}

static void look(struct env *env, void *arg)
{
    struct world *w = arg;
    w->found[0] = w->last[0] = '\0';
    w->events = w->counted = 0;
    if (audit_folder_read(&(struct audit_folder_options){.env = env, .folder = FOLDER, .finding = finding, .line = line, .arg = w}, &w->sum, w->err) != 0) {
        fprintf(stderr, "%s\n", w->err);
        _exit(1);
    }
}

/* The node has ended: nothing in the log is wrong. */
static void check_clean(struct world *w)
{
    CHECK(!sim_process_up(w->host));
    CHECK(sim_process_start(w->host, look, w) == 0);
    if (w->sum.findings > 0) {
        fprintf(stderr, "%s", w->found);
    }
    CHECK(w->sum.findings == 0);
    sim_process_crash(w->host, SIM_CRASH_KILL);
}

/* ---- stories ---- */

static void closed(void *arg) { *(bool *)arg = true; }

static void story_life(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 3);
    soon(w, change); /* those of one moment are one write */
    soon(w, change);
    run_ms(w, 50);
    CHECK(w->written == 5 && w->failed == 0);
    bool over = false;
    audit_close(w->audit, closed, &over);
    CHECK(over);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    check_clean(w);
    CHECK(w->events == 5 && w->sum.lines == 6);
    CHECK(strstr(w->last, "\"user\":\"ann\"") != NULL && strstr(w->last, "\"outcome\":\"done\"") != NULL && strstr(w->last, "stream/s\"") != NULL);
    start(w);
    changes(w, 1);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    check_clean(w);
    CHECK(w->events == 6 && w->sum.lines == 7); /* in the same file */
}

/* Whenever the power fails, what was acknowledged is there, and nothing looks as if somebody had changed it. */
static void story_crash(uint64_t seed)
{
    struct world *w = world(seed);
    w->bytes_max = 1 << 20; /* 64 KiB a file, and 16 of them */
    for (unsigned life = 0; life < 12; life++) {
        unsigned n = (unsigned)(sim_random(w->sim) % 40);
        for (unsigned i = 0; i < n; i++) {
            soon(w, change);
            sim_run_until(w->sim, sim_now_ns(w->sim) + sim_random(w->sim) % (8 * MS));
        }
        unsigned acknowledged = w->written;
        sim_process_crash(w->host, sim_random(w->sim) % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
        start(w);
        changes(w, 1); /* its first line says what there is to say of the last life */
        CHECK(w->written == acknowledged + 1);
        sim_process_crash(w->host, SIM_CRASH_KILL);
        check_clean(w);
        CHECK(w->events >= w->written);
        start(w);
    }
}

/* Writes fail by chance: each line comes in the end, since the node keeps it. */
static void story_errors(uint64_t seed)
{
    struct world *w = world(seed);
    struct sim_disk disk = {.sync_ns = {1 * MS, 4 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000}, .write_error_ppm = 150000};
    sim_host_set_disk(w->host, &disk);
    changes(w, 60);
    char why[ERR_MAX];
    disk.write_error_ppm = 0;
    sim_host_set_disk(w->host, &disk);
    run_ms(w, 2500);
    CHECK(w->failed > 0 && w->written + w->failed == 60 && audit_usable(w->audit, why));
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->events == 60);
}

static void story_full(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 2);
    struct sim_disk disk = {.sync_ns = {1 * MS, 4 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000}, .capacity = 512 << 10};
    char why[ERR_MAX] = "";
    sim_host_set_disk(w->host, &disk);
    changes(w, 1);
    CHECK(w->failed == 0 && !audit_usable(w->audit, why) && strstr(why, "No space") != NULL);
    uint64_t room;
    CHECK(env_disk_free(w->env, FOLDER, &room) == 0);
    disk.capacity -= room;
    sim_host_set_disk(w->host, &disk);
    unsigned kept = 0; /* lines of changes that free room */
    while (audit_usable_to_free(w->audit)) {
        changes(w, 1);
        CHECK(w->failed == 0 && ++kept < 2000);
    }
    CHECK(kept > 100);
    while (w->failed == 0) {
        changes(w, 1);
        CHECK(++kept < 2000);
    }
    disk.capacity = 1 << 30;
    sim_host_set_disk(w->host, &disk);
    run_ms(w, 1500);
    CHECK(audit_usable(w->audit, why)); /* by itself */
    struct audit_stats stats;
    audit_stats(w->audit, &stats);
    CHECK(stats.failures > 0 && stats.events == 3 + kept);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->events == 3 + kept);
}

/* The oldest files go, and that is told. */
static void story_rotation(uint64_t seed)
{
    struct world *w = world(seed);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    w->bytes_max = 1 << 20;
    start(w);
    for (unsigned i = 0; i < 200; i++) {
        for (unsigned k = 0; k < 20; k++) {
            soon(w, change);
        }
        run_ms(w, 15);
    }
    CHECK(w->written == 4000);
    struct audit_stats stats;
    audit_stats(w->audit, &stats);
    CHECK(stats.bytes <= 1 << 20 && stats.bytes > 1 << 19);
    CHECK(sim_disk_size(w->host, FOLDER "/000000000001.log") < 0);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->events < 4000 && w->events > 1000);
}

static void refuse(void *arg)
{
    struct world *w = arg;
    for (unsigned i = 0; i < 1000; i++) {
        audit_write(w->audit, &(struct audit_event){.action = "kinesis:PutRecords", .outcome = i % 2 == 0 ? AUDIT_DENIED : AUDIT_UNAUTHENTICATED, .reason = "a \"name\"\n\xff\xc3\xa9"}, NULL, NULL);
    }
}

static void story_flood(uint64_t seed)
{
    struct world *w = world(seed);
    run_ms(w, 1500);
    soon(w, refuse);
    soon(w, change);
    run_ms(w, 2500);
    struct audit_stats stats;
    audit_stats(w->audit, &stats);
    CHECK(w->written == 1 && stats.denied == 500 && stats.unauthenticated == 500 && stats.suppressed == 900);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->events == 101 && w->counted == 900);
}

static void knock(void *arg)
{
    struct world *w = arg;
    char reason[1000] = "";
    memset(reason, 'x', sizeof reason - 1);
    for (unsigned i = 0; i < 100; i++) {
        audit_write(w->audit, &(struct audit_event){.action = "sluice:Connect", .outcome = AUDIT_UNAUTHENTICATED, .reason = reason}, NULL, NULL);
    }
    audit_write(w->audit, &(struct audit_event){.action = "kinesis:PutRecords", .outcome = AUDIT_DENIED, .reason = "a user's own"}, NULL, NULL);
}

/* Who has no credentials, and goes on for long, leaves little behind, and takes no line from those who have some. */
static void story_knocking(uint64_t seed)
{
    struct world *w = world(seed);
    run_ms(w, 1500);
    for (unsigned i = 0; i < 20; i++) {
        soon(w, knock);
        run_ms(w, 1000);
    }
    struct audit_stats stats;
    audit_stats(w->audit, &stats);
    uint64_t lines = stats.unauthenticated - stats.suppressed;
    CHECK(stats.denied == 20 && stats.unauthenticated == 2000 && lines >= 50 && lines <= 53);
    CHECK(sim_disk_size(w->host, FOLDER "/000000000001.log") < (int64_t)(lines + 40) * 900);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
}

static void flood_then_others(void *arg)
{
    struct world *w = arg;
    const struct caller bob = {.kind = CALLER_USER, .account = "1", .user = "bob"};
    const struct caller ann = {.kind = CALLER_USER, .account = "1", .user = "ann"};
    const struct caller near = {.source = "10.0.0.1"}, far = {.source = "10.0.0.2"};
    for (enum audit_outcome outcome = AUDIT_DONE; outcome <= AUDIT_UNAUTHENTICATED; outcome++) {
        bool user = outcome != AUDIT_UNAUTHENTICATED;
        struct audit_event e = {.action = "sluice:Flood", .outcome = outcome};
        e.caller = user ? &bob : &near;
        for (unsigned i = 0; i < (outcome == AUDIT_DONE ? 10000 : 100); i++) {
            audit_write(w->audit, &e, NULL, NULL);
        }
        e.action = "kinesis:PutRecords";
        e.caller = user ? &ann : &far;
        audit_write(w->audit, &e, NULL, NULL);
    }
}

static void story_shared(uint64_t seed)
{
    struct world *w = world(seed);
    soon(w, flood_then_others);
    run_ms(w, 5000);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->events == 4 && w->counted == (10000 - 7656) + 150 + 50);
}

static void write_long_content(void *arg)
{
    static char content[200000];
    struct world *w = arg;
    memset(content, 'x', sizeof content - 1);
    audit_write(w->audit, &(struct audit_event){.action = "iam:Put", .content = content}, told, w);
}

/* 128 KiB take 32 lines. A user who has had 1,000 further lines gets only first lines. */
static void story_content(uint64_t seed)
{
    struct world *w = world(seed);
    for (unsigned i = 0; i < 40; i++) {
        soon(w, write_long_content);
        run_ms(w, 50);
    }
    sim_process_crash(w->host, SIM_CRASH_POWER);
    check_clean(w);
    CHECK(w->written == 40 && w->events == 40 + 1000);
    CHECK(strstr(w->last, "\"content_bytes\":199999,\"content_offset\":0,") != NULL);
}

/* ---- somebody with the disk in his hands, but not the key ---- */

struct copy { char *data; size_t n; const char *lines[64]; size_t n_lines; };

static void load(struct world *w, struct copy *c)
{
    static const char path[] = FOLDER "/000000000001.log";
    int64_t size = sim_disk_size(w->host, path);
    CHECK(size > 0);
    c->n = (size_t)size;
    c->data = xcalloc(1, c->n + 1);
    CHECK(sim_disk_read(w->host, path, c->data, c->n, 0) == size);
    c->n_lines = 0;
    for (char *p = c->data; *p != '\0'; p = strchr(p, '\n') + 1) {
        c->lines[c->n_lines++] = p;
    }
    c->lines[c->n_lines] = c->data + c->n;
}

struct forgery { struct world *w; char *data; size_t n; };

static void put_back(struct env *env, void *arg)
{
    struct forgery *f = arg;
    struct env_file *file;
    CHECK(env_file_open(env, FOLDER "/000000000001.log", ENV_OPEN_WRITE, &file) == 0);
    CHECK(env_file_truncate(env, file, 0) == 0 && env_file_pwrite(env, file, f->data, f->n, 0) == 0 && env_file_sync(env, file) == 0);
    env_file_close(env, file);
    look(env, f->w);
}

/* The log with these lines of the copy in this order (from 1; 0 ends) is found out at `place`. */
static void found_out(struct world *w, const struct copy *c, const unsigned *order, const char *place)
{
    struct forgery f = {.w = w, .data = xcalloc(1, 2 * c->n)};
    for (const unsigned *i = order; *i != 0; i++) {
        size_t n = (size_t)(c->lines[*i] - c->lines[*i - 1]);
        memcpy(f.data + f.n, c->lines[*i - 1], n);
        f.n += n;
    }
    CHECK(sim_process_start(w->host, put_back, &f) == 0);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    if (strncmp(w->found, place, strlen(place)) != 0 || (place[0] == '\0') != (w->found[0] == '\0')) {
        fprintf(stderr, "expected '%s', found '%s'\n", place, w->found);
        CHECK(false);
    }
    free(f.data);
}

static void story_forged(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 7);
    run_ms(w, 100);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    struct copy c;
    load(w, &c);
    CHECK(c.n_lines == 8);
    found_out(w, &c, (const unsigned[]){1, 2, 3, 4, 5, 6, 7, 8, 0}, "");
    found_out(w, &c, (const unsigned[]){1, 2, 3, 5, 6, 7, 8, 0}, "000000000001.log:4: line 4 is missing before it");
    found_out(w, &c, (const unsigned[]){2, 3, 4, 5, 6, 7, 8, 0}, "000000000001.log:1:");
    found_out(w, &c, (const unsigned[]){1, 2, 4, 3, 5, 6, 7, 8, 0}, "000000000001.log:3: line 3 is missing before it\n000000000001.log:4: line 3 follows line 4");
    found_out(w, &c, (const unsigned[]){1, 2, 3, 4, 5, 2, 6, 7, 8, 0}, "000000000001.log:6: line 2 follows line 5");
    found_out(w, &c, (const unsigned[]){1, 2, 3, 4, 5, 6, 7, 0}, "000000000001.log:8: the log is truncated: lines 8 to 8 are missing");
    found_out(w, &c, (const unsigned[]){1, 2, 3, 4, 5, 6, 7, 8, 8, 0}, "000000000001.log:9: line 8 follows line 8");
    found_out(w, &c, (const unsigned[]){0}, "000000000001.log:1: the log is truncated: lines 1 to 8 are missing");
    /* Whatever byte it is. */
    for (size_t i = 0; i < c.n; i += 23) {
        char *p = &c.data[i], was = *p;
        unsigned at = 1;
        while (c.lines[at] <= p) {
            at++;
        }
        *p ^= 1;
        char here[64], next[64];
        snprintf(here, sizeof here, "000000000001.log:%u:", at);
        snprintf(next, sizeof next, "000000000001.log:%u:", at + 1); /* of a signature: the line behind it no longer fits */
        struct forgery f = {.w = w, .data = c.data, .n = c.n};
        CHECK(sim_process_start(w->host, put_back, &f) == 0);
        sim_process_crash(w->host, SIM_CRASH_KILL);
        CHECK(strncmp(w->found, here, strlen(here)) == 0 || strncmp(w->found, next, strlen(next)) == 0);
        *p = was;
    }
    /* A line written anew with all hashes right, from there to the end: only the signature tells. */
    struct audit_line l;
    struct audit_tail tail;
    char *forged = xcalloc(1, 2 * c.n);
    size_t n = (size_t)(c.lines[4] - c.data);
    memcpy(forged, c.data, n);
    CHECK(audit_line_parse(&l, c.lines[3], (size_t)(c.lines[4] - c.lines[3]) - 1));
    audit_line_tail(&l, &tail);
    const uint8_t other[CRYPT_KEY] = {1};
    for (unsigned i = 4; i < 8; i++) {
        CHECK(audit_line_parse(&l, c.lines[i], (size_t)(c.lines[i + 1] - c.lines[i]) - 1));
        char *body = forged + n;
        memcpy(body, l.text, l.body);
        char *user = memmem(body, l.body, "ann", 3);
        CHECK(user != NULL);
        user[0] = 'b';
        audit_line_close(&tail, l.number, body, l.body, &(struct crypt_pair){other, NULL});
        memcpy(body + l.body, tail.text, tail.n);
        n += l.body + tail.n;
        forged[n++] = '\n';
    }
    struct forgery f = {.w = w, .data = forged, .n = n};
    CHECK(sim_process_start(w->host, put_back, &f) == 0);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    CHECK(strncmp(w->found, "000000000001.log:5: line 5 is not signed", 40) == 0);
}

/* The log was cut while the node did not run: its next start finds out, goes on behind the gap, and says so for good. */
static void story_cut(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 7);
    run_ms(w, 100);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    struct copy c;
    load(w, &c);
    found_out(w, &c, (const unsigned[]){1, 2, 3, 4, 5, 0}, "000000000001.log:6: the log is truncated");
    start(w);
    changes(w, 2);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    CHECK(sim_process_start(w->host, look, w) == 0);
    CHECK(strstr(w->found, "000000000009.log:1: the node reported at startup: line 8, the last one, was gone or changed") != NULL);
    CHECK(strstr(w->found, "lines 6 to 8 are missing before it") != NULL && w->sum.findings == 2);
}

/* The last line has lost its end: the start says so, and goes on. */
static void story_last_rots(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 3);
    run_ms(w, 1100);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    CHECK(sim_disk_flip_bit(w->host, FOLDER "/000000000001.log", 8 * (uint64_t)(sim_disk_size(w->host, FOLDER "/000000000001.log") - 1)) == 0);
    start(w);
    changes(w, 1);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    CHECK(sim_process_start(w->host, look, w) == 0);
    CHECK(strstr(w->found, "the last one, was gone or changed") != NULL);
}

/* A key or a public key that rots keeps no node from starting; that another key came is told. */
static void story_rot(uint64_t seed)
{
    struct world *w = world(seed);
    changes(w, 3);
    run_ms(w, 1100);
    changes(w, 1);
    sim_process_crash(w->host, SIM_CRASH_POWER);
    CHECK(sim_disk_flip_bit(w->host, FOLDER "/key.pub", 8 * 5) == 0);
    start(w);
    changes(w, 1);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    check_clean(w);
    CHECK(w->events == 5);
    CHECK(sim_disk_flip_bit(w->host, FOLDER "/key", 8 * 5) == 0);
    start(w);
    changes(w, 1);
    sim_process_crash(w->host, SIM_CRASH_KILL);
    CHECK(sim_process_start(w->host, look, w) == 0);
    CHECK(w->events == 6 && strstr(w->found, "the node reported at startup: the key of the log was gone or damaged") != NULL);
}

static void run(void (*story)(uint64_t), uint64_t seeds)
{
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        fflush(NULL);
        pid_t pid = fork();
        assert_true(pid >= 0);
        if (pid == 0) { /* the memory of crashed processes is never freed */
            story(seed);
            _exit(0);
        }
        int status = 0;
        assert_true(waitpid(pid, &status, 0) == pid);
        if (!(WIFEXITED(status) && WEXITSTATUS(status) == 0)) {
            fail_msg("the story failed with seed %" PRIu64, seed);
        }
    }
}

static void test_life(void **state) { (void)state; run(story_life, 1); }
static void test_crash(void **state) { (void)state; run(story_crash, 8); }
static void test_errors(void **state) { (void)state; run(story_errors, 5); }
static void test_full(void **state) { (void)state; run(story_full, 1); }
static void test_rotation(void **state) { (void)state; run(story_rotation, 1); }
static void test_flood(void **state) { (void)state; run(story_flood, 1); }
static void test_knocking(void **state) { (void)state; run(story_knocking, 1); }
static void test_shared(void **state) { (void)state; run(story_shared, 1); }
static void test_content(void **state) { (void)state; run(story_content, 1); }
static void test_forged(void **state) { (void)state; run(story_forged, 1); }
static void test_cut(void **state) { (void)state; run(story_cut, 1); }
static void test_rot(void **state) { (void)state; run(story_rot, 1); }
static void test_last_rots(void **state) { (void)state; run(story_last_rots, 1); }

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_life), cmocka_unit_test(test_crash), cmocka_unit_test(test_errors), cmocka_unit_test(test_full), cmocka_unit_test(test_rotation),
        cmocka_unit_test(test_flood), cmocka_unit_test(test_knocking), cmocka_unit_test(test_forged), cmocka_unit_test(test_cut), cmocka_unit_test(test_rot), cmocka_unit_test(test_last_rots),
        cmocka_unit_test(test_shared), cmocka_unit_test(test_content),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
