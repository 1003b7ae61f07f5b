/* extras.c: records with headers, producer timestamps, null values and Kafka keys. */
#include <stdio.h>

#include "client/lib/producer_impl.h"

void sluice_record_set_kafka_key(struct sluice_record *r, struct batch_extras *x, const void *key,
                                 size_t key_len, char digest[BATCH_DIGEST_KEY])
{
    struct batch_record stored = {0};
    batch_set_kafka_key(&stored, x, key, key_len, digest);
    r->key = stored.key;
    r->key_len = stored.key_len;
}

const struct batch_extras *sluice_record_extras(const struct sluice_records *r, size_t i)
{
    return r->extras != NULL ? extras_or_null(&r->extras[i]) : NULL;
}

size_t batches_strip_extras(uint8_t *data, size_t len)
{
    size_t kept = 0;
    for (size_t at = 0; at < len;) {
        uint8_t *batch = data + at;
        size_t stored = get_u32(batch + 4);
        size_t stripped = batch_is_extended(batch) ? batch_strip(batch) : stored;
        if (kept != at) {
            memmove(data + kept, batch, stripped);
        }
        kept += stripped;
        at += stored;
    }
    return kept;
}

const char *put_error_message(const struct blob *batch, const struct answer *a)
{
    bool lacks_extras =
        a->code == SLUICE_E_NOT_SUPPORTED && batch != NULL && batch_is_extended(batch->data);
    return lacks_extras ? "the batch has headers, timestamps, null values or Kafka keys, which "
                          "need feature level 13: upgrade all nodes first"
                        : a->message;
}

/* The shard makes these checks too, but would reject the other records of the batch as well. */
int producer_check_extras(struct sluice_producer *p, const struct sluice_record *r,
                          const struct batch_extras *x)
{
    int code = SLUICE_E_INVALID;
    const char *reason = extras_check(x, r->key, r->key_len, r->data_len);
    int64_t latest_ms = (int64_t)env_wall_ms(p->client->env) + BATCH_TIMESTAMP_AHEAD_MS;
    if (reason == NULL && x->has_timestamp && x->timestamp_ms > latest_ms) {
        code = SLUICE_E_TIMESTAMP;
        reason = sluice_error_text(code);
    }
    if (reason == NULL) {
        return 0;
    }
    snprintf(p->error_text, sizeof p->error_text, "%s", reason);
    return code;
}

int sluice_producer_put_extras(struct sluice_producer *p, const struct sluice_record *r,
                               const struct batch_extras *x, sluice_put_cb cb, void *user)
{
    return producer_put(p, r, extras_or_null(x), NULL, cb, user, env_now_ns(p->client->env));
}

int builder_add_with_extras(struct batch_builder *b, const struct sluice_record *r,
                            const struct batch_extras *x, const struct hash128 *hash)
{
    const struct batch_record stored = {.key = r->key,
                                        .data = r->data,
                                        .key_len = (uint32_t)r->key_len,
                                        .data_len = (uint32_t)r->data_len,
                                        .has_hash = r->hash != NULL,
                                        .hash = *hash};
    return batch_builder_add_extras(b, &stored, x);
}
