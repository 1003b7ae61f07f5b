/* check_items.c: the rules for records, applied to items. Each item is written once. */
#include <inttypes.h>

#include "server/shard/shard_entry.h"
#include "tests/sim/disaster/disaster_impl.h"

/* Items have no offsets, so a survivor's overwritten entries excuse the whole shard. */
static bool may_be_displaced(const struct disaster_shard *s)
{
    return s->diverged_from != NO_OFFSET && !s->divergence_known &&
           s->report.lost_from != NO_OFFSET;
}

static int compare_versions(const void *a, const void *b)
{
    const struct observation *x = a, *y = b;
    if (x->offset != y->offset) {
        return x->offset < y->offset ? -1 : 1;
    }
    return (x->at > y->at) - (x->at < y->at);
}

static void check_missing_item(struct disaster *d, const struct disaster_stream *stream,
                               const struct observation *o)
{
    const struct disaster_shard *s = stream->shards;
    const char *problem = NULL;
    if (o->at < s->backed_before) {
        problem = "the backup had it";
    } else if (d->writes[o->write].held) {
        problem = "a survivor had it";
    } else if (s->report.lost_from == NO_OFFSET) {
        problem = "no loss was reported";
    } else if (SIM_WALL_START_MS + o->at / MS < s->report.last_ms && !may_be_displaced(s)) {
        problem = "it is older than the reported time";
    }
    if (problem != NULL) {
        operator_fail(&d->op, ANOMALY_LOST, "item %u of %s, of %.3f s, is missing, although %s",
                      o->write, stream->name, (double)o->at / 1e9, problem);
    }
    disaster_count(d, DISASTER_LOST_WRITES, 1);
}

/* The observations are sorted by version, and then by time. */
static void check_application(struct disaster *d, const struct disaster_stream *stream,
                              const struct observation *all, size_t n)
{
    const struct disaster_shard *s = stream->shards;
    bool *present = xcalloc(d->n_writes + 1, sizeof *present);
    for (const struct observation *o = all; o < all + n; o++) {
        present[o->write] = present[o->write] || o->observer == BY_FINAL_READ;
        if (o == all || o[-1].offset != o->offset || o[-1].write == o->write) {
            continue;
        }
        if (!may_be_displaced(s) || o->at < s->recovered_at ||
            o->offset >= SHARD_RECOVERY_VERSION_JUMP) {
            operator_fail(&d->op, ANOMALY_TWO_VALUES,
                          "items %u and %u of %s have had the version %" PRIu64, o[-1].write,
                          o->write, stream->name, o->offset);
        }
        disaster_count(d, DISASTER_DISPLACED, 1);
    }
    for (const struct observation *o = all; o < all + n; o++) {
        if (!present[o->write]) {
            check_missing_item(d, stream, o);
        }
    }
    free(present);
}

void check_recovered_items(struct disaster *d)
{
    struct observation *all = xmalloc(d->n_observations * sizeof *all);
    for (unsigned stream = RECORD_STREAMS; stream < ALL_STREAMS; stream++) {
        size_t n = 0;
        for (size_t i = 0; i < d->n_observations; i++) {
            if (d->writes[d->observations[i].write].stream == stream) {
                all[n++] = d->observations[i];
            }
        }
        qsort(all, n, sizeof *all, compare_versions);
        check_application(d, &d->streams[stream], all, n);
    }
    free(all);
}
