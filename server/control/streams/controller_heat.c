/* controller_heat.c: converts a shard's write load (heat) to and from the message that the shard's
 * leader sends to the controller's leader. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/control/streams/streams.h"

void heat_fill_reply(const struct replica_heat *h, Sluice__ShardHeat *m, Sluice__HotKey *keys,
                     Sluice__HotKey **list)
{
    sluice__shard_heat__init(m);
    m->bytes_per_s = h->bytes_per_s;
    m->records_per_s = h->records_per_s;
    m->refused_bytes_per_s = h->refused_bytes_per_s;
    m->refused_records_per_s = h->refused_records_per_s;
    m->load_permille = h->load_permille;
    m->rest_permille = h->rest_permille;
    m->observed_ms = h->observed_ms;
    m->full = h->full;
    m->throttled_ms = h->throttled_ms;
    m->busy_ago_ms = h->busy_ago_ms;
    m->overload_permille = h->overload_permille;
    m->overload_s = h->overload_s;
    m->kafka_records_per_s = h->kafka_records_per_s;
    if (h->has_cuts) {
        m->cuts = (ProtobufCBinaryData){sizeof h->cuts, (uint8_t *)(uintptr_t)h->cuts};
    }
    if (h->has_half) {
        m->half = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)h->half.b};
    }
    m->keys = list;
    for (unsigned i = 0; i < h->n_keys; i++) {
        const struct replica_hot_key *k = &h->keys[i];
        sluice__hot_key__init(&keys[i]);
        keys[i].hash = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)k->hash.b};
        keys[i].name = (char *)(uintptr_t)k->name;
        keys[i].permille = k->permille;
        list[m->n_keys++] = &keys[i];
    }
}

void heat_take(const Sluice__ShardHeat *m, struct replica_heat *h)
{
    *h = (struct replica_heat){.bytes_per_s = m->bytes_per_s,
                               .records_per_s = m->records_per_s,
                               .refused_bytes_per_s = m->refused_bytes_per_s,
                               .refused_records_per_s = m->refused_records_per_s,
                               .observed_ms = m->observed_ms,
                               .load_permille = m->load_permille,
                               .rest_permille = m->rest_permille,
                               .throttled_ms = m->throttled_ms,
                               .busy_ago_ms = m->busy_ago_ms,
                               .overload_permille = m->overload_permille,
                               .overload_s = m->overload_s,
                               .kafka_records_per_s = m->kafka_records_per_s,
                               .has_cuts = m->cuts.len == sizeof h->cuts,
                               .has_half = m->half.len == 16,
                               .full = m->full};
    if (h->has_cuts) {
        memcpy(h->cuts, m->cuts.data, sizeof h->cuts);
    }
    if (h->has_half) {
        memcpy(h->half.b, m->half.data, 16);
    }
    for (size_t i = 0; i < m->n_keys && h->n_keys < REPLICA_HOT_KEYS; i++) {
        const Sluice__HotKey *k = m->keys[i];
        struct replica_hot_key *to = &h->keys[h->n_keys];
        if (k->hash.len == 16) {
            memcpy(to->hash.b, k->hash.data, 16);
            snprintf(to->name, sizeof to->name, "%s", k->name);
            to->permille = k->permille < 1000 ? k->permille : 1000;
            h->n_keys++;
        }
    }
}
