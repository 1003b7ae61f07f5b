/* index.c: the program of tests/bench/index. It drives a journal and one shard's batch log as a
 * node does, without Raft or a network.
 *
 *   bench-index DIR BATCHES BYTES          appends until the shard has BATCHES batches
 *   bench-index DIR [--no-index]           restarts, verifies samples and prints a JSON line */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "proto/base.h"
#include "storage/env_uv.h"
#include "storage/journal/journal_index.h"

enum {
    GROUP = 2,
    SNAPSHOT_ENTRIES = 16384, /* as in Raft */
    BYTES_MAX = 1024,
    SAMPLES = 1000,
    COLLECT_MS = 200,
    SETTLE_TICKS = 5
};

/* The entries up to a snapshot. Two windows are in flight. */
struct window {
    struct bench *bench;
    struct journal_append appends[SNAPSHOT_ENTRIES], snapshot;
    uint8_t bytes[SNAPSHOT_ENTRIES][BYTES_MAX];
    unsigned n;
};

struct bench {
    struct env *env;
    struct journal *journal;
    struct batch_log *batches;
    struct env_timer timer;
    uint64_t appended, snapshot, target, memory_peak, indexed_bytes;
    uint32_t batch_bytes;
    unsigned in_flight, quiet_ticks, samples;
    struct batch_read read;
};

static void fail(const char *message)
{
    fprintf(stderr, "bench-index: %s\n", message);
    exit(1);
}

static uint64_t index_memory(const struct bench *b)
{
    return batch_log_memory(b->batches) + journal_index_memory(b->journal);
}

static uint64_t resident_peak(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return (uint64_t)usage.ru_maxrss * 1024;
}

/* Batch i has offset i and time i / 25, and consists of copies of this byte. */
static uint8_t batch_byte(uint64_t offset)
{
    return (uint8_t)(offset * 0x9e3779b97f4a7c15ull >> 56);
}

static void on_needs(void *arg, uint64_t group, struct journal_needs *out)
{
    (void)group;
    out->entry_needed = ((struct bench *)arg)->snapshot + 1;
}

static void on_moved(void *arg, const struct journal_record *r, const struct place *from,
                     const struct place *to)
{
    batch_log_moved(((struct bench *)arg)->batches, r, from, to);
}

static void on_indexed(void *arg, struct index_offer *offer)
{
    batch_log_fold(((struct bench *)arg)->batches, offer);
}

static void open_shard(struct bench *b, const char *dir, bool index)
{
    struct journal_options o = {.env = b->env,
                                .dir = dir,
                                .node_id = 1,
                                .incarnation = env_wall_ms(b->env),
                                .cache_bytes = 128 << 20,
                                .index = index};
    struct recovered *rec;
    char err[256];
    if (journal_open(&b->journal, &o, &rec, err) != 0) {
        fail(err);
    }
    journal_set_owner(b->journal, b, on_needs, on_moved, NULL);
    journal_set_indexed(b->journal, on_indexed);
    b->batches = batch_log_open(b->journal, GROUP);
    uint64_t from, to;
    if (rec->n_groups > 0) {
        b->appended = b->snapshot = rec->groups[0].snapshot_index;
        if (batch_log_recover(b->batches, &rec->groups[0], 0, b->snapshot, &from, &to) != 0) {
            fail("batches are missing");
        }
    }
    journal_recovered_free(rec);
}

/* ---- generating ---- */

static void append_window(struct window *w);

static void on_window_durable(struct journal_append *a)
{
    struct window *w = container_of(a, struct window, snapshot);
    struct bench *b = w->bench;
    for (unsigned i = 0; i < w->n; i++) {
        const struct journal_append *e = &w->appends[i];
        batch_log_append(b->batches, &(struct locator){.offset = e->record.a,
                                                       .time_ms = e->record.c,
                                                       .place = e->place,
                                                       .count = 1});
    }
    b->snapshot = a->record.index;
    b->memory_peak = max_u64(b->memory_peak, index_memory(b));
    b->in_flight--;
    append_window(w);
}

static void append_window(struct window *w)
{
    struct bench *b = w->bench;
    for (w->n = 0; w->n < SNAPSHOT_ENTRIES && b->appended < b->target; w->n++) {
        uint64_t offset = b->appended++;
        memset(w->bytes[w->n], batch_byte(offset), b->batch_bytes);
        w->appends[w->n] = (struct journal_append){.record = {.kind = JOURNAL_ENTRY,
                                                              .group = GROUP,
                                                              .index = offset + 1,
                                                              .term = 1,
                                                              .a = offset,
                                                              .b = 1,
                                                              .c = 1 + offset / 25,
                                                              .data = w->bytes[w->n],
                                                              .len = b->batch_bytes}};
        journal_append(b->journal, &w->appends[w->n]);
    }
    if (w->n > 0) {
        w->snapshot = (struct journal_append){
            .record = {.kind = JOURNAL_SNAPSHOT, .group = GROUP, .index = b->appended, .term = 1},
            .done = on_window_durable};
        journal_append(b->journal, &w->snapshot);
        b->in_flight++;
    }
}

static void read_samples(struct bench *b);

/* Reads the samples once all batches are durable and no more index files are written. */
static void on_tick(struct env_timer *t)
{
    struct bench *b = container_of(t, struct bench, timer);
    struct journal_stats stats;
    journal_collect(b->journal);
    journal_stats(b->journal, &stats);
    bool quiet = b->in_flight == 0 && stats.index_written_bytes == b->indexed_bytes;
    b->indexed_bytes = stats.index_written_bytes;
    b->quiet_ticks = quiet ? b->quiet_ticks + 1 : 0;
    if (b->quiet_ticks == SETTLE_TICKS) {
        read_samples(b);
    } else {
        env_timer_start_ms(t, COLLECT_MS);
    }
}

static void run_until_verified(struct bench *b)
{
    if (env_timer_init(b->env, &b->timer, on_tick) != 0) {
        fail("cannot create a timer");
    }
    env_timer_start_ms(&b->timer, COLLECT_MS);
    env_uv_run(b->env);
}

static void generate(struct bench *b, const char *dir)
{
    static struct window windows[2];
    open_shard(b, dir, true);
    for (size_t i = 0; i < ARRAY_LEN(windows); i++) {
        windows[i].bench = b;
        append_window(&windows[i]);
    }
    run_until_verified(b);
    printf("{\"generated\": %" PRIu64 ", \"index_memory_peak\": %" PRIu64
           ", \"index_file_bytes\": %" PRIu64 "}\n",
           b->snapshot, b->memory_peak, b->indexed_bytes);
}

/* ---- restarting ---- */

static void check_sample(struct batch_read *r)
{
    if (r->status != 0 || r->next_offset != r->offset + 1 ||
        *(const uint8_t *)r->reads[0].data != batch_byte(r->offset)) {
        fail("a read returned the wrong batch");
    }
    batch_read_end(r);
}

static void on_sample_read(struct batch_read *r)
{
    check_sample(r);
    read_samples(container_of(r, struct bench, read));
}

static void read_samples(struct bench *b)
{
    while (b->samples++ < SAMPLES) {
        b->read = (struct batch_read){.offset = env_random_below(b->env, b->snapshot),
                                      .max_bytes = 1,
                                      .limit = UINT64_MAX,
                                      .done = on_sample_read};
        if (batch_read_begin(b->batches, &b->read) == 0) {
            return;
        }
        check_sample(&b->read);
    }
    env_stop(b->env);
}

static void restart(struct bench *b, const char *dir, bool index)
{
    uint64_t start = env_clock_ns(b->env);
    open_shard(b, dir, index);
    uint64_t opened = env_clock_ns(b->env), peak = resident_peak();
    if (b->snapshot == 0) {
        fail("the directory has no batches");
    }
    run_until_verified(b);
    printf("{\"batches\": %" PRIu64 ", \"index\": %s, \"restart_ms\": %" PRIu64
           ", \"restart_resident_peak\": %" PRIu64 ", \"index_memory\": %" PRIu64 "}\n",
           b->snapshot, index ? "true" : "false", (opened - start) / 1000000, peak,
           index_memory(b));
}

int main(int argc, char **argv)
{
    static struct bench b;
    if (argc < 2 || argc > 4 || (argc == 3 && strcmp(argv[2], "--no-index") != 0)) {
        fail("usage: bench-index DIR [BATCHES BYTES | --no-index]");
    }
    if (env_uv_open(&b.env) != 0) {
        fail("cannot create an event loop");
    }
    if (argc < 4) {
        restart(&b, argv[1], argc == 2);
        return 0;
    }
    b.target = strtoull(argv[2], NULL, 10);
    uint64_t bytes = strtoull(argv[3], NULL, 10);
    if (b.target == 0 || bytes == 0 || bytes > BYTES_MAX) {
        fail("BATCHES must be positive, and BYTES from 1 to 1024");
    }
    b.batch_bytes = (uint32_t)bytes;
    generate(&b, argv[1]);
    return 0;
}
