/* catch_up.c: see catch_up.h. */
#include "server/control/catch_up.h"

#include "raft/links_timing.h"
#include "server/control/controller_impl.h"
#include "server/settings_cluster.h"

enum { SAMPLE_INTERVAL_MS = 1000, STEADY_SAMPLES = 4 };

/* Returns true if the sum falls far faster than before, as when records are deleted or trimmed. */
static bool is_sudden_drop(const struct catch_up *x, uint64_t bytes)
{
    uint64_t earlier = x->samples[STEADY_SAMPLES].bytes, last = x->samples[0].bytes;
    return earlier > last && last > bytes && last - bytes > 2 * (earlier - last);
}

void catch_up_add_sample(struct catch_up *x, struct catch_up_sample sample)
{
    if (sample.bytes == 0 || is_sudden_drop(x, sample.bytes)) {
        *x = (struct catch_up){.samples = {sample}};
        return;
    }
    memmove(&x->samples[1], &x->samples[0], (CATCH_UP_SAMPLES - 1) * sizeof sample);
    x->samples[0] = sample;
}

uint64_t catch_up_bytes(const struct catch_up *x)
{
    return x->samples[0].bytes;
}

/* The rate counts from the highest sample, since the sum rises until all leaders have reported. */
uint64_t catch_up_seconds(const struct catch_up *x)
{
    const struct catch_up_sample *now = &x->samples[0], *peak = now;
    for (unsigned i = 1; i < CATCH_UP_SAMPLES; i++) {
        peak = x->samples[i].bytes >= peak->bytes ? &x->samples[i] : peak;
    }
    uint64_t bytes_per_s = (peak->bytes - now->bytes) * 1000 / max_u64(now->at_ms - peak->at_ms, 1);
    return bytes_per_s > 0 ? (now->bytes + bytes_per_s - 1) / bytes_per_s : 0;
}

static void sum_by_node(const struct controller *c, uint64_t bytes[NODES_MAX])
{
    for (size_t i = 0; i < c->actual.cap; i++) {
        const struct actual_group *a = c->actual.slots[i].id != 0 ? c->actual.slots[i].value : NULL;
        for (unsigned k = 0; a != NULL && k < a->n_peers; k++) {
            const struct group_peer *p = &a->peers[k];
            const struct actual_node *n =
                p->catch_up_bytes > 0 ? actual_node(c, raft_id_node(p->raft_id)) : NULL;
            if (n != NULL && cluster_map_shard_by_group(c->map, a->group) != NULL) {
                bytes[n - c->actual_nodes] += p->catch_up_bytes;
            }
        }
    }
}

void catch_up_tick(struct controller *c)
{
    uint64_t now = controller_now(c);
    if (!c->any_catches_up || now - c->catch_up_sampled_ms < SAMPLE_INTERVAL_MS) {
        return;
    }
    c->catch_up_sampled_ms = now;
    c->any_catches_up = false;
    uint64_t bytes[NODES_MAX] = {0};
    sum_by_node(c, bytes);
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        struct actual_node *n = &c->actual_nodes[i];
        if (bytes[i] > 0 && bytes[i] < catch_up_bytes(&n->catch_up)) {
            n->copy_progress_ms = now; /* a copy is not stuck while it waits for its turn */
        }
        catch_up_add_sample(&n->catch_up, (struct catch_up_sample){now, bytes[i]});
        c->any_catches_up |= bytes[i] > 0;
    }
}

bool catch_up_limit_note(const struct controller *c, char note[ERR_MAX])
{
    unsigned limited = 0;
    for (unsigned i = 0; c->map != NULL && i < c->map->n_nodes; i++) {
        limited += links_node_is(groups_links(c->o.groups), c->map->nodes[i].id, LINK_AT_COPY_RATE);
    }
    if (limited == 0 || c->settings->copy_rate == 0) {
        return false;
    }
    char value[SETTING_VALUE_MAX];
    settings_format(c->settings, "copy-rate", value);
    err_set(note,
            "copy-rate = %s holds back the copies of %u node%s: lift the limit with 'sluice "
            "cluster config set copy-rate 0'",
            value, limited, limited == 1 ? "" : "s");
    return true;
}
