/* client_transform_fixture.h: helpers that create streams in a simulated cluster and read them to
 * the end. */
#ifndef SLUICE_CLIENT_TRANSFORM_FIXTURE_H
#define SLUICE_CLIENT_TRANSFORM_FIXTURE_H

#include "client/sluice.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

static inline void stream_made(const struct sluice_result *r, void *user)
{
    CHECK(r->code == 0);
    *(bool *)user = true;
}

static inline void stream_make(struct world *w, struct sluice_client *c, const char *name,
                               uint32_t shards)
{
    bool there = false;
    CHECK(sluice_stream_create(c, name, shards, 0, 3, stream_made, &there) == 0);
    for (unsigned i = 0; i < 200 && !there; i++) {
        run_ms(w, 100);
    }
    CHECK(there);
}

struct stream_reading {
    void (*records)(struct sluice_reader *r, const struct sluice_records *batch, void *user);
    void *user;
    uint32_t shards[64];
    unsigned n;
    bool done;
};

static inline void stream_described(const struct sluice_result *r, void *user)
{
    struct stream_reading *g = user;
    CHECK(r->code == 0);
    const Sluice__StreamInfo *s = ((const Sluice__StreamReply *)r->reply)->stream;
    CHECK(s->n_shards <= ARRAY_LEN(g->shards));
    for (size_t i = 0; i < s->n_shards; i++) {
        g->shards[g->n++] = s->shards[i]->shard;
    }
    g->done = true;
}

static inline void stream_records(struct sluice_reader *r, const struct sluice_records *batch,
                                  void *user)
{
    struct stream_reading *g = user;
    g->records(r, batch, g->user);
}

static inline void stream_ended(struct sluice_reader *r, const struct sluice_read_end *end,
                                void *user)
{
    CHECK(end->code == 0);
    ((struct stream_reading *)user)->done = true;
    sluice_reader_close(r);
}

static inline void stream_await(struct world *w, struct stream_reading *g)
{
    for (unsigned i = 0; i < 600 && !g->done; i++) {
        run_ms(w, 100);
    }
    CHECK(g->done);
    g->done = false;
}

/* Passes all records of the stream to `records`. Reads the shards in creation order, so parents
 * come before their children. */
static inline void stream_read(struct world *w, struct sluice_client *c, const char *name,
                               void (*records)(struct sluice_reader *r,
                                               const struct sluice_records *batch, void *user),
                               void *user)
{
    struct stream_reading g = {.records = records, .user = user};
    CHECK(sluice_stream_describe(c, name, stream_described, &g) == 0);
    stream_await(w, &g);
    for (unsigned i = 0; i < g.n; i++) {
        CHECK(i == 0 || g.shards[i - 1] < g.shards[i]);
        struct sluice_reader *r;
        const struct sluice_position start = {.kind = SLUICE_TRIM_HORIZON};
        const struct sluice_reader_options o = {.no_follow = true,
                                                .fresh = true,
                                                .records = stream_records,
                                                .ended = stream_ended,
                                                .user = &g};
        CHECK(sluice_reader_open(c, name, g.shards[i], &start, &o, &r) == 0);
        stream_await(w, &g);
    }
}

#endif
