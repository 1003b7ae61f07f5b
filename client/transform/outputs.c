#include "client/transform/outputs.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/record_extras.h"
#include "proto/util/array.h"

enum { OUTPUTS_MIN = 64, BYTES_MIN = 16 << 10, KEEP_BYTES = 1 << 20 };

static inline void reserve_bytes(struct transform_outputs *o, size_t len)
{
    if (o->len + len > o->bytes_cap) {
        size_t twice = o->bytes_cap > 0 ? 2 * o->bytes_cap : BYTES_MIN;
        o->bytes_cap = o->len + len > twice ? o->len + len : twice;
        o->bytes = xrealloc(o->bytes, o->bytes_cap);
    }
}

void outputs_add(struct transform_outputs *o, uint64_t position, const struct sluice_record *r,
                 const struct batch_extras *x)
{
    size_t len = r->key_len + r->data_len + extras_packed_size(x);
    ARRAY_GROW(o->v, o->n, o->cap, OUTPUTS_MIN);
    reserve_bytes(o, len);
    struct transform_output *p = &o->v[o->n++];
    *p = (struct transform_output){.position = position,
                                   .at = o->len,
                                   .key_len = (uint32_t)r->key_len,
                                   .data_len = (uint32_t)r->data_len,
                                   .extras_len = (uint32_t)extras_packed_size(x),
                                   .own_hash = r->hash != NULL};
    if (r->hash != NULL) {
        p->hash = *r->hash;
    } else {
        hash_key_of(r->key, r->key_len, &p->hash);
    }
    memcpy(o->bytes + o->len, r->key, r->key_len);
    if (r->data_len > 0) {
        memcpy(o->bytes + o->len + r->key_len, r->data, r->data_len);
    }
    extras_pack(x, o->bytes + o->len + r->key_len + r->data_len);
    o->len += len;
}

void outputs_set_kafka_key(struct transform_outputs *o, const void *key, size_t len)
{
    reserve_bytes(o, len);
    memcpy(o->bytes + o->len, key, len);
    o->len += len;
    o->v[o->n - 1].has_kafka_key = true;
    o->v[o->n - 1].kafka_key_len = (uint32_t)len;
}

void outputs_get_record(const struct transform_outputs *all, const struct transform_output *o,
                        bool by_partition, struct output_record *out)
{
    const uint8_t *key = all->bytes + o->at;
    const uint8_t *data = key + o->key_len;
    const uint8_t *extras = data + o->data_len;
    out->record =
        (struct sluice_record){key, o->key_len, data, o->data_len, o->own_hash ? &o->hash : NULL};
    bool valid = extras_unpack(extras, o->extras_len, &out->extras);
    sluice_assert(valid);
    if (by_partition && o->has_kafka_key) {
        sluice_record_set_kafka_key(&out->record, &out->extras, extras + o->extras_len,
                                    o->kafka_key_len, out->digest);
    }
}

void outputs_truncate(struct transform_outputs *o, size_t n)
{
    if (n < o->n) {
        o->len = o->v[n].at;
        o->n = n;
    }
    if (n == 0 && o->bytes_cap > KEEP_BYTES) {
        outputs_free(o);
    }
}

void outputs_free(struct transform_outputs *o)
{
    free(o->v);
    free(o->bytes);
    *o = (struct transform_outputs){0};
}
