/* See held_shards.h. */
#include "client/lib/held_shards.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/util/lower_bound.h"
#include "storage/env_uv.h"

enum { PROBE_TIMEOUT_MS = 5000, PROBES_IN_FLIGHT_MAX = 64 };

struct held_search {
    struct sluice_client *client;
    struct env *env;
    const char *stream;
    size_t in_flight;
};

struct held_probe {
    struct held_search *search;
    Sluice__ShardInfo *shard;
    bool confirms; /* only the leader may reply, because a follower can lack the last END */
};

static void send_probe(struct held_probe *p);

static void on_probe_reply(const struct sluice_result *r, void *user)
{
    struct held_probe *p = user;
    if (r->code == 0) {
        p->shard->unstable = ((const Sluice__PositionReply *)r->reply)->unstable;
    }
    if (p->shard->unstable > 0 && !p->confirms) {
        p->confirms = true;
        send_probe(p);
    }
    p->search->in_flight--;
    env_stop(p->search->env);
}

static void send_probe(struct held_probe *p)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.shard = p->shard->shard;
    m.kind = p->confirms ? SLUICE__POSITION__KIND__LATEST : SLUICE__POSITION__KIND__AT_OFFSET;
    m.offset = p->shard->ended_offset;
    m.log_only = true;
    const struct sluice_call_options o = {
        .stream = p->search->stream, .shard = m.shard, .timeout_ms = PROBE_TIMEOUT_MS};
    p->search->in_flight +=
        sluice_call(p->search->client, FRAME_POSITION, &m.base, &o, on_probe_reply, p) == 0;
}

static void probe_closed_shards(struct held_search *search, const Sluice__StreamInfo *s)
{
    struct held_probe *probes = xcalloc(s->n_shards, sizeof *probes);
    for (size_t i = 0; i < s->n_shards || search->in_flight > 0;) {
        if (i == s->n_shards || search->in_flight >= PROBES_IN_FLIGHT_MAX) {
            env_uv_run(search->env);
            continue;
        }
        probes[i] = (struct held_probe){.search = search, .shard = s->shards[i]};
        if (!s->shards[i]->open) {
            send_probe(&probes[i]);
        }
        i++;
    }
    free(probes);
}

static int compare_shard_numbers(const void *a, const void *b)
{
    uint32_t x = (*(Sluice__ShardInfo *const *)a)->shard;
    uint32_t y = (*(Sluice__ShardInfo *const *)b)->shard;
    return (x > y) - (x < y);
}

static bool holds_children(const Sluice__StreamInfo *s, uint32_t shard)
{
    size_t at = LOWER_BOUND(i, s->n_shards, s->shards[i]->shard < shard);
    return at < s->n_shards && s->shards[at]->shard == shard && s->shards[at]->unstable > 0;
}

void held_shards_find(struct sluice_client *c, struct env *env, Sluice__StreamReply *description)
{
    const Sluice__StreamInfo *s = description->stream;
    if (s == NULL || s->n_shards == 0) {
        return;
    }
    qsort((void *)s->shards, s->n_shards, sizeof(Sluice__ShardInfo *), compare_shard_numbers);
    if (description->feature_level >= TRANSACTIONS_FEATURE_LEVEL) {
        probe_closed_shards(&(struct held_search){.client = c, .env = env, .stream = s->name}, s);
    }
}

bool held_shards_omit_descendants(const Sluice__StreamInfo *s)
{
    bool any = false;
    for (size_t i = 0; i < s->n_shards; i++) { /* a child's number is above its parents' */
        for (size_t k = 0; k < s->shards[i]->n_parents; k++) {
            if (holds_children(s, s->shards[i]->parents[k])) {
                s->shards[i]->unstable = HELD_BY_ANCESTOR;
                any = true;
            }
        }
    }
    return any;
}
