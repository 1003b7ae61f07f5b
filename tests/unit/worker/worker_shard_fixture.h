/* worker_shard_fixture.h: a store, a clock and a cluster that a test plays for the way of a shard's records. */
#ifndef WORKER_SHARD_FIXTURE_H
#define WORKER_SHARD_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/worker/delivery/shard.h"
#include "proto/base.h"

enum { RECORDS = 1000, OBJECTS = 200 };

/* What survives a worker: the stream, the store, the checkpoint with its note. */
struct object {
    char name[128];
    char *data;
    size_t records;
};

struct scene {
    struct delivery delivery;
    const struct delivery *earlier; /* as it was before it was changed; NULL: not known */
    const char *prefix;             /* of the objects that are written now */
    struct sink sink, other;
    struct memory memory;
    atomic_bool cancel;
    struct shard_world world;
    struct delivery_shard *shard;

    size_t n; /* records in the stream */
    uint64_t first_kept;
    uint64_t ms;
    size_t given;  /* up to here the worker was given records */
    size_t failed; /* a call did not end, and comes again with as many */
    struct sluice_consumer_position saved;
    bool ended;
    uint8_t note[64];
    size_t note_len;

    struct object store[OBJECTS], backup[OBJECTS];
    size_t n_store, n_backup;
    unsigned rewritten, writes;
    unsigned verbatim_writes; /* of batches with verbatim_values */

    bool away;             /* the store takes nothing */
    bool other_away;       /* nor does the place for failures */
    size_t reason_bytes;   /* what the store says of each record that it refuses */
    size_t uncounted;      /* the most that lines and their object took beyond the bound's count */
    unsigned refuse_every; /* never takes each n-th record */
    unsigned again_every;  /* takes each n-th record only the second time */
    bool fail_note, fail_save; /* the cluster cannot be reached */
    bool lease_over;           /* another worker may have the shard */
    char log[4096];
};

/* ---- the world --------------------------------------------------------------------------------- */

static inline int note(void *user, const void *data, size_t len)
{
    struct scene *g = user;
    if (g->fail_note) {
        return SLUICE_E_TIMEOUT;
    }
    assert_true(len <= sizeof g->note);
    memcpy(g->note, data, len);
    g->note_len = len;
    return 0;
}

static inline int checkpoint(void *user, const struct sluice_consumer_record *last)
{
    struct scene *g = user;
    if (g->fail_save) {
        return SLUICE_E_TIMEOUT;
    }
    if (last == NULL) {
        assert_int_equal(g->saved.offset, g->n);
        g->ended = true;
        return 0;
    }
    assert_true(last->offset >= g->saved.offset && last->offset < g->given);
    g->saved = last->sub + 1 < last->subs
                   ? (struct sluice_consumer_position){last->offset, last->sub + 1}
                   : (struct sluice_consumer_position){last->offset + 1, 0};
    g->note_len = 0;
    return 0;
}

static inline bool holds(void *user)
{
    return !((struct scene *)user)->lease_over;
}

static inline uint64_t now_ms(void *user)
{
    return ((struct scene *)user)->ms;
}
static inline uint64_t wall_ms(void *user)
{
    return 1700000000000 + ((struct scene *)user)->ms;
}
static inline uint64_t retention_ms(void *user)
{
    (void)user;
    return 3600000;
}
static inline const struct delivery *earlier(void *user, uint64_t version)
{
    const struct scene *g = user;
    return g->earlier != NULL && g->earlier->version == version ? g->earlier : NULL;
}
static inline void log_line(void *user, const char *line)
{
    struct scene *g = user;
    size_t n = strlen(g->log);
    snprintf(g->log + n, sizeof g->log - n, "%s\n", line);
}

/* ---- the store ----------------------------------------------------------------------------------- */

static inline void put(struct scene *g, struct object *v, size_t *n, const struct sink_batch *b)
{
    struct object o = {0};
    size_t len = 0;
    FILE *out = open_memstream(&o.data, &len);
    for (size_t i = 0; i < b->n; i++) {
        if (b->v[i].fate == SINK_WRITTEN) {
            if (o.records++ == 0) {
                snprintf(o.name, sizeof o.name, "%s%s%llu-%llu-%llu", g->prefix,
                         b->failure != NULL ? b->failure : "", (unsigned long long)b->version,
                         (unsigned long long)b->planned_ms, (unsigned long long)b->v[i].offset);
            }
            fwrite(b->v[i].data, 1, b->v[i].len, out);
        }
    }
    fclose(out);
    for (size_t i = 0; i < *n; i++) {
        if (strcmp(v[i].name, o.name) == 0) {
            assert_string_equal(v[i].data, o.data); /* the same bytes under the same name */
            g->rewritten++;
            free(o.data);
            return;
        }
    }
    assert_true(*n < OBJECTS);
    v[(*n)++] = o;
}

static inline void write_store(void *sink, struct sink_batch *b)
{
    struct scene *g = sink;
    g->writes++;
    g->verbatim_writes += b->verbatim_values;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        if (g->away ||
            (g->again_every != 0 && r->offset % g->again_every == 0 && g->writes % 2 == 1)) {
            r->fate = SINK_AGAIN;
            snprintf(b->trouble, sizeof b->trouble, "the store is away");
        } else if (g->refuse_every != 0 && r->offset % g->refuse_every == 0) {
            r->fate = SINK_REFUSED;
            r->code = "400";
            r->message = "no \"such\" field";
            if (g->reason_bytes > 0) {
                char *why = b->keep(b, g->reason_bytes + 1);
                memset(why, 'w', g->reason_bytes);
                why[g->reason_bytes] = '\0';
                r->message = why;
            }
        }
    }
    if (!g->away) {
        put(g, g->store, &g->n_store, b);
    }
}

static inline void write_elsewhere(void *sink, struct sink_batch *b)
{
    struct scene *g = sink;
    g->prefix = "elsewhere/";
    write_store(sink, b);
    g->prefix = "";
}

static inline void write_backup(void *sink, struct sink_batch *b)
{
    struct scene *g = sink;
    size_t lines = 0, counted = atomic_load(&g->memory.used);
    for (size_t i = 0; i < b->n; i++) {
        lines += b->v[i].len;
        if (g->other_away) {
            b->v[i].fate = SINK_AGAIN;
            snprintf(b->trouble, sizeof b->trouble, "this one is away, too");
        }
    }
    g->uncounted = max_u64(g->uncounted, 2 * lines > counted ? 2 * lines - counted : 0);
    if (!g->other_away) {
        put(g, g->backup, &g->n_backup, b);
    }
}

/* ---- the worker ----------------------------------------------------------------------------------- */

static inline struct scene *scene_open(void)
{
    struct scene *g = xcalloc(1, sizeof *g);
    g->ms = 1000;
    g->prefix = "";
    g->memory.max = 1 << 20;
    g->sink = (struct sink){.write = write_store, .failure = "http-endpoint-failed"};
    g->other = (struct sink){.write = write_backup};
    g->delivery = (struct delivery){.job = "logs",
                                    .stream = "orders",
                                    .version = 1,
                                    .buffer_bytes = 1000,
                                    .buffer_ms = 60000,
                                    .retry_ms = 300000,
                                    .to = {&g->sink, g},
                                    .memory = &g->memory,
                                    .cancel = &g->cancel};
    g->world = (struct shard_world){note,         checkpoint, holds,    now_ms, wall_ms,
                                    retention_ms, earlier,    log_line, g};
    return g;
}

static inline void worker_start(struct scene *g)
{
    g->shard = delivery_shard_open(&g->delivery, &g->world, 0, g->note, g->note_len);
    delivery_shard_created(g->shard, 1600000000);
    g->given = max_u64(g->saved.offset, g->first_kept);
    g->failed = 0;
}

static inline void worker_dies(struct scene *g)
{
    delivery_shard_close(g->shard, NULL);
    assert_int_equal(atomic_load(&g->memory.used), 0);
    worker_start(g);
}

static inline enum shard_answer give(struct scene *g, size_t n)
{
    struct sluice_consumer_record v[RECORDS];
    char data[RECORDS][24];
    size_t from = g->given;
    n = min_u64(max_u64(n, g->failed), g->n - from);
    for (size_t i = 0; i < n; i++) {
        int len = snprintf(data[i], sizeof data[i], "%zu,", from + i);
        v[i] = (struct sluice_consumer_record){.key = "k",
                                               .key_len = 1,
                                               .data = data[i],
                                               .data_len = (size_t)len,
                                               .offset = from + i,
                                               .time_ms = 1700000000000 + from + i,
                                               .subs = 1};
    }
    g->given = from + n;
    enum shard_answer a = delivery_shard_take(
        g->shard,
        &(struct sluice_consumer_records){
            .n = n, .v = v, .expired = from == g->first_kept ? from - g->saved.offset : 0});
    g->failed = a == SHARD_AGAIN ? n : 0;
    if (a != SHARD_DONE) {
        g->given = from;
        g->ms += 1000;
    }
    return a;
}

static inline void run(struct scene *g)
{
    while (g->saved.offset < g->n) {
        if (give(g, 70) == SHARD_ANEW) {
            worker_dies(g);
        }
        g->ms += g->given == g->n ? g->delivery.buffer_ms : 10;
    }
}

static inline void count(const struct object *v, size_t n, unsigned *seen)
{
    for (size_t i = 0; i < n; i++) {
        for (char *at = v[i].data; *at != '\0'; at = strchr(at, ',') + 1) {
            seen[strtoul(at, NULL, 10)]++;
        }
    }
}

static inline void all_there_once(struct scene *g)
{
    unsigned seen[RECORDS] = {0};
    count(g->store, g->n_store, seen);
    for (size_t i = 0; i < g->n; i++) {
        assert_int_equal(seen[i], 1);
    }
}

static inline void scene_close(struct scene *g)
{
    delivery_shard_close(g->shard, NULL);
    assert_int_equal(atomic_load(&g->memory.used), 0);
    for (size_t i = 0; i < g->n_store; i++) {
        free(g->store[i].data);
    }
    for (size_t i = 0; i < g->n_backup; i++) {
        free(g->backup[i].data);
    }
    free(g);
}

#endif
