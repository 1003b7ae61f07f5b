/* scaling_pause.c: see scaling_pause.h. */
#include "server/control/streams/scaling_pause.h"

#include <inttypes.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"
#include "server/state/controller_entry.h"

enum { MIB = 1 << 20 };

bool scaling_pause_holds_back(const struct scaling_shard *x)
{
    return x->overload_permille != 0 && !scaling_held_by_key(x);
}

/* Returns the shards that the load calls for, within the maximum, or 0 if the load is unknown. */
static uint64_t count_advised_shards(const struct scaling_input *load, uint64_t max)
{
    return load != NULL ? min_u64(2 * max_u64(scaling_current_demand(load), load->n), max) : 0;
}

static void write_remedy(struct scaling_pause *p, const struct map_stream *s,
                         const struct scaling_input *load)
{
    struct strbuf text = strbuf_fixed(p->remedy, sizeof p->remedy);
    uint32_t max = map_scaling_limits(s->scaling).max_shards;
    if (max != 0 && s->n_open >= max) {
        strbuf_puts(&text, "raise --max-shards, and ");
        max = 0;
    }
    uint64_t shards = count_advised_shards(load, max != 0 ? max : STREAM_SHARDS_MAX);
    if (p->message.keyed_writes) {
        strbuf_printf(&text, "run 'kafka-topics.sh --alter --topic %s --partitions ", s->name);
    } else {
        strbuf_printf(&text, "run 'sluice stream update %s --warm ", s->name);
    }
    /* Rounding down keeps the warm throughput within the maximum. */
    uint64_t n = p->message.keyed_writes || load == NULL
                     ? shards
                     : min_u64(shards * load->limits.bytes_per_s / MIB, STREAM_SHARDS_MAX);
    if (n == 0) {
        strbuf_putc(&text, 'N');
    } else {
        strbuf_printf(&text, "%" PRIu64, n);
    }
    strbuf_puts(&text, p->message.keyed_writes
                           ? "', which moves keys"
                           : "' or set --kafka-splits automatic; both move keys");
}

bool scaling_pause_describe(struct scaling_pause *out, const struct map_stream *s, uint64_t now_ms,
                            const struct scaling_input *load)
{
    if (!s->on_demand || now_ms >= map_scaling_pause_end_ms(s)) {
        return false;
    }
    Sluice__ScalingPause *m = &out->message;
    sluice__scaling_pause__init(m);
    m->until_ms = map_scaling_pause_end_ms(s);
    m->keyed_writes = now_ms < s->scaling_paused_until_ms;
    m->reads = now_ms < map_scaling_read_pause_end_ms(s->scaling);
    m->cause = (char *)(!m->reads          ? "Kafka writes with keys"
                        : !m->keyed_writes ? "Kafka reads"
                                           : "Kafka writes with keys, and Kafka reads");
    for (unsigned i = 0; load != NULL && i < load->n; i++) {
        m->overloaded_shards += scaling_pause_holds_back(&load->shards[i]);
    }
    write_remedy(out, s, load);
    m->remedy = out->remedy;
    return true;
}
