/* See shard_put_kafka.h. */
#include "server/shard/shard_put_kafka.h"

#include <stdlib.h>

#include "server/codec/kafka_batch.h"

enum {
    DRAW_RAW_MAX = 2 << 20, /* a larger batch would take the lane too long */
    DIGESTS_SIZE = BATCH_DRAWS * BATCH_DIGEST_KEY,
    DEFAULT_LIMIT = 1 << 20,
    LOG_OVERHEAD = 12 /* Kafka's default limit is that much above 1 MiB */
};

/* Draws at even steps along the batch, like batch_check_and_draw(). Half of a record's length is
 * its part of the bytes, and half its part of the count. */
static void draw_records(struct kafka_record_reader reader, const struct batch_header *h,
                         char *digests, struct batch_draws *draws)
{
    uint64_t step = 2 * (uint64_t)h->raw_len * h->record_count, at = 0;
    uint64_t next = (uint64_t)((unsigned __int128)draws->random * step >> 64);
    while (reader.index < h->record_count && draws->n < BATCH_DRAWS) {
        struct kafka_record_reader start = reader;
        uint64_t length = BATCH_DRAWS * (kafka_record_skip(&reader) * h->record_count + h->raw_len);
        at += length;
        if (at <= next) {
            continue;
        }
        struct batch_record r;
        struct batch_extras x;
        char *digest = digests + (size_t)draws->n * BATCH_DIGEST_KEY;
        if (!kafka_record_read_native(&start, h, &r, &x, digest)) {
            return;
        }
        uint64_t times = (at - next - 1) / step + 1;
        next += times * step;
        float records = (float)(times * step) / (float)length;
        draws->draws[draws->n++] = (struct batch_draw){
            r.hash, r.key, r.key_len, records * (float)(r.key_len + r.data_len), records};
    }
}

/* The keys of the draws point into the lane's scratch memory or into the batch. */
static void draw_from_batch(struct lane *l, const struct kafka_batch *k,
                            const struct batch_header *h, struct batch_draws *draws)
{
    size_t size = DIGESTS_SIZE + (k->codec != KAFKA_CODEC_NONE ? (size_t)h->raw_len + 1 : 0);
    if (l->scratch_size < size) {
        free(l->scratch);
        l->scratch = malloc(size);
        l->scratch_size = l->scratch != NULL ? size : 0;
    }
    struct kafka_record_reader reader = {0};
    if (l->scratch != NULL &&
        kafka_batch_records(k, h, (uint8_t *)l->scratch + DIGESTS_SIZE, &reader.in) == 0) {
        draw_records(reader, h, l->scratch, draws);
    }
}

int shard_check_kafka_batch(struct shard *s, struct request *r, struct batch_draws *draws,
                            const char **err)
{
    struct put *put = &r->u.put;
    struct batch_header *h = &put->header;
    struct kafka_batch k;
    int code = batch_header_decode(h, r->payload, r->payload_len, true, err);
    if (code != 0) {
        return code;
    }
    if (!r->from_front || put->kafka_bytes == 0) {
        *err = "only a node's Kafka front may write a batch in Kafka's format";
        return SLUICE_E_NOT_SUPPORTED;
    }
    if (!batch_body_ok(r->payload, r->payload_len) || !kafka_batch_open(&k, h, r->payload)) {
        *err = "the body of a batch in Kafka's format is damaged";
        return SLUICE_E_CORRUPT;
    }
    h->kib = put->kib;
    h->put_units = put->put_units;
    if (!k.append_time) {
        h->n_timestamps = h->record_count;
        h->max_timestamp_ms = k.max_timestamp_ms > 0 ? (uint64_t)k.max_timestamp_ms : 0;
    }
    if (draws != NULL && h->raw_len <= DRAW_RAW_MAX) {
        draw_from_batch(s->lane, &k, h, draws);
    }
    return 0;
}

/* Kafka limits the compressed batch. A larger one is also accepted if each of its records is within
 * the limit, as it is from other writers and by earlier releases. */
int shard_check_kafka_size(const struct shard *s, const struct put *put, const char **err)
{
    uint32_t limit = s->state.settings.record_max;
    uint32_t batch_limit = limit == DEFAULT_LIMIT ? limit + LOG_OVERHEAD : limit;
    if (put->kafka_bytes <= batch_limit || put->largest_record <= limit) {
        return 0;
    }
    *err = "the batch is larger than the topic's max.message.bytes";
    return SLUICE_E_TOO_LARGE;
}
