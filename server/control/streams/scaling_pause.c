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

/* Returns true if a single key needs more than the nominal limits. */
static bool has_hot_key(const struct scaling_input *load)
{
    bool found = false;
    for (unsigned i = 0; load != NULL && i < load->n; i++) {
        const struct scaling_shard *x = &load->shards[i];
        found |= (uint64_t)x->key_permille * x->load_permille / 1000 > SCALING_LIMIT_PERMILLE;
    }
    return found;
}

static void write_count(struct strbuf *text, uint64_t n)
{
    if (n == 0) {
        strbuf_putc(text, 'N'); /* the load is unknown */
    } else {
        strbuf_printf(text, "%" PRIu64, min_u64(n, STREAM_SHARDS_MAX));
    }
}

/* The open shards share the maximum, so a hot key keeps its limit only if that grows with them. */
static void write_remedy(struct scaling_pause *p, const struct map_stream *s,
                         const struct scaling_input *load)
{
    struct strbuf text = strbuf_fixed(p->remedy, sizeof p->remedy);
    uint64_t max = map_scaling_limits(s->scaling).max_shards;
    uint64_t shards = load != NULL ? 2 * max_u64(scaling_current_demand(load), load->n) : 0;
    bool hot = has_hot_key(load);
    if (max != 0 && (s->n_open >= max || hot)) {
        strbuf_puts(&text, "raise --max-shards to ");
        write_count(&text, max_u64(shards, max * shards / max_u64(s->n_open, 1)));
        strbuf_puts(&text, ", and ");
    } else if (max != 0) {
        shards = min_u64(shards, max);
    }
    if (p->message.keyed_writes) {
        strbuf_printf(&text, "run 'kafka-topics.sh --alter --topic %s --partitions ", s->name);
        write_count(&text, shards);
    } else {
        strbuf_printf(&text, "run 'sluice stream update %s --warm ", s->name);
        /* Rounding down keeps the warm throughput within the maximum. */
        write_count(&text, load != NULL ? shards * load->limits.bytes_per_s / MIB : 0);
    }
    if (p->message.compacted) {
        strbuf_puts(&text, p->message.keyed_writes ? "" : " --force");
        strbuf_puts(&text, "', after which deleted keys can return");
        return;
    }
    strbuf_puts(&text, p->message.keyed_writes || hot
                           ? "', which moves keys"
                           : "' or set --kafka-splits automatic; both move keys");
}

bool scaling_pause_describe(struct scaling_pause *out, const struct map_stream *s,
                            const struct settings *settings, uint64_t now_ms,
                            const struct scaling_input *load)
{
    if (!s->on_demand || now_ms >= map_scaling_pause_end_ms(s, settings)) {
        return false;
    }
    Sluice__ScalingPause *m = &out->message;
    sluice__scaling_pause__init(m);
    m->until_ms = map_scaling_pause_end_ms(s, settings);
    m->keyed_writes = now_ms < map_scaling_keyed_pause_end_ms(s, settings);
    m->reads = now_ms < map_scaling_read_pause_end_ms(s->scaling);
    m->compacted = s->settings.cleanup != CLEANUP_DELETE;
    m->cause = (char *)(m->compacted       ? "compaction"
                        : !m->reads        ? "Kafka writes with keys"
                        : !m->keyed_writes ? "Kafka reads"
                                           : "Kafka writes with keys, and Kafka reads");
    for (unsigned i = 0; load != NULL && i < load->n; i++) {
        m->overloaded_shards += scaling_pause_holds_back(&load->shards[i]);
    }
    write_remedy(out, s, load);
    m->remedy = out->remedy;
    return true;
}
