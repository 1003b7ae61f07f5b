/* meters.c: see meters.h. */
#include "server/lane/meters.h"

#include <stdio.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/util/hash_bytes.h"

struct meter_entry {
    struct meter_key key;
    struct history_stat v[METER_COUNT];
};

static const struct {
    const char *name, *unit;
} names[METER_COUNT] = {
#define X(field, text, measure) {text, measure},
    METERS(X)
#undef X
};

static bool keys_equal(const struct meter_key *a, const struct meter_key *b)
{
    return memcmp(a->stream, b->stream, sizeof a->stream) == 0 && a->consumer == b->consumer &&
           a->shard == b->shard && a->minute == b->minute;
}

struct history_stat *meters_at(struct meters *m, const struct meter_key *key)
{
    uint64_t hash = hash_bytes(key->stream, sizeof key->stream) ^
                    hash_mix(key->consumer * 31 + key->shard * 0x9e3779b9u + key->minute);
    struct meter_entry *e =
        ID_TABLE_FIND(&m->resources, hash, struct meter_entry, x, keys_equal(&x->key, key));
    if (e == NULL && m->resources.n == METERS_MAX) {
        m->dropped++;
        return m->spill;
    }
    if (e == NULL) {
        e = xcalloc(1, sizeof *e);
        e->key = *key;
        id_table_add(&m->resources, hash, e);
    }
    return e->v;
}

void meters_put(struct meters *m, const struct tenant *tenant, bool admitted, const char *key,
                const struct history_row *row)
{
    uint64_t hash = hash_bytes(key, strlen(key)) ^ hash_mix(row->at);
    struct meter_point *e = ID_TABLE_FIND(&m->custom, hash, struct meter_point, x,
                                          x->row.at == row->at && strcmp(x->key, key) == 0);
    if (e == NULL && !admitted) {
        m->points.refusals++;
        m->dropped++;
        return;
    }
    if (e == NULL) {
        e = xcalloc(1, sizeof *e);
        *e = (struct meter_point){.key = xstrdup(key), .row.at = row->at};
        e->share = fair_pool_take(&m->points, tenant, 1);
        id_table_add(&m->custom, hash, e);
    }
    history_stat_merge(&e->row.stat, &row->stat);
}

/* ---- draining ---- */

/* Fills in the account, namespace and dimensions for a key. Returns false if its stream or consumer
 * no longer exists or is not to be reported. */
static bool series_name(const struct meter_key *key, const struct map_stream *s,
                        struct history_name *name, char shard[32])
{
    if (s == NULL || map_stream_hidden(s) || (key->shard != METERS_NO_SHARD && s->metrics == 0)) {
        return false;
    }
    *name = (struct history_name){.account = s->account, .name_space = METERS_NAMESPACE};
    name->dimensions[name->n++] = (struct history_dimension){"StreamName", s->name};
    if (key->shard != METERS_NO_SHARD) {
        snprintf(shard, 32, "shardId-%012u", key->shard);
        name->dimensions[name->n++] = (struct history_dimension){"ShardId", shard};
    }
    if (key->consumer != 0) {
        const struct map_consumer *consumer = cluster_map_consumer_by_id(s, key->consumer);
        if (consumer == NULL) {
            return false;
        }
        name->dimensions[name->n++] = (struct history_dimension){"ConsumerName", consumer->name};
    }
    return true;
}

/* Converts the measurements of a delivery's hidden stream to the metrics of AWS/Firehose. */
static size_t direct_puts_to_points(const struct meter_entry *e, const struct map_stream *s,
                                    struct meter_point *out)
{
    static const struct {
        const char *name;
        enum meter meter;
        bool counts_samples;
    } renamed[] = {{"IncomingBytes", METER_INCOMING_BYTES, false},
                   {"IncomingRecords", METER_INCOMING_RECORDS, false},
                   {"IncomingPutRequests", METER_PUT_SUCCESS, false},
                   {"IncomingPutRequests", METER_PUTS_SUCCESS, false},
                   {"PutRecord.Bytes", METER_PUT_BYTES, false},
                   {"PutRecord.Latency", METER_PUT_LATENCY, false},
                   {"PutRecord.Requests", METER_PUT_SUCCESS, true},
                   {"PutRecordBatch.Bytes", METER_PUTS_BYTES, false},
                   {"PutRecordBatch.Latency", METER_PUTS_LATENCY, false},
                   {"PutRecordBatch.Records", METER_PUTS_TOTAL, false},
                   {"PutRecordBatch.Requests", METER_PUTS_SUCCESS, true},
                   {"ThrottledRecords", METER_WRITE_EXCEEDED, false}};
    struct history_name name = {.account = s->account, .name_space = "AWS/Firehose"};
    name.dimensions[name.n++] =
        (struct history_dimension){"DeliveryStreamName", internal_stream_key(s->name)};
    char key[HISTORY_KEY_MAX + 1];
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(renamed); i++) {
        struct history_stat stat = e->v[renamed[i].meter];
        if (renamed[i].counts_samples) {
            stat = (struct history_stat){stat.samples, stat.samples, 1, 1};
        }
        name.metric = renamed[i].name;
        name.unit = names[renamed[i].meter].unit;
        if (stat.samples > 0 && history_key_encode(&name, key)) {
            out[n++] = (struct meter_point){xstrdup(key), {e->key.minute, stat}, NULL};
        }
    }
    return n;
}

static size_t entry_to_points(const struct meter_entry *e, const struct cluster_map *map,
                              struct meter_point *out)
{
    struct history_name name;
    char shard[32];
    char key[HISTORY_KEY_MAX + 1];
    size_t n = 0;
    const struct map_stream *s = map != NULL ? cluster_map_stream_by_id(map, e->key.stream) : NULL;
    if (s != NULL && internal_stream_is(s->name, INTERNAL_DIRECT_PUTS) &&
        e->key.shard == METERS_NO_SHARD) {
        return direct_puts_to_points(e, s, out);
    }
    if (!series_name(&e->key, s, &name, shard)) {
        return 0;
    }
    uint32_t on = e->key.shard == METERS_NO_SHARD ? UINT32_MAX : s->metrics;
    for (unsigned i = 0; i < METER_COUNT; i++) {
        name.metric = names[i].name;
        name.unit = names[i].unit;
        if (e->v[i].samples > 0 && (i >= METERS_OF_SHARD || (on >> i & 1) != 0) &&
            history_key_encode(&name, key)) {
            out[n++] = (struct meter_point){xstrdup(key), {e->key.minute, e->v[i]}, NULL};
        }
    }
    return n;
}

struct meter_point *meters_drain(struct meters *m, const struct cluster_map *map, size_t *n)
{
    struct meter_point *all = xcalloc(m->custom.n + 1, sizeof *all);
    *n = 0;
    for (size_t i = 0; i < m->custom.cap; i++) {
        struct meter_point *e = m->custom.slots[i].value;
        if (e != NULL) {
            fair_pool_release(&m->points, e->share, 1);
            all[(*n)++] = *e;
            free(e);
        }
    }
    for (size_t i = 0; i < m->resources.cap; i++) {
        struct meter_entry *e = m->resources.slots[i].value;
        if (e != NULL) {
            all = xrealloc(all, (*n + METER_COUNT) * sizeof *all);
            *n += entry_to_points(e, map, all + *n);
            free(e);
        }
    }
    m->generation++;
    id_table_deinit(&m->custom);
    id_table_deinit(&m->resources);
    return all;
}

void meters_deinit(struct meters *m)
{
    size_t n;
    struct meter_point *all = meters_drain(m, NULL, &n);
    for (size_t i = 0; i < n; i++) {
        free(all[i].key);
    }
    free(all);
    fair_pool_deinit(&m->points);
}
