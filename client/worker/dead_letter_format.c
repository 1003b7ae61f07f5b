/* dead_letter_format.c: the JSON of a dead letter, which client/cli/jobs/dead_letter_parts.c reads.
 * The members are a released format. */
#include <inttypes.h>
#include <stdlib.h>

#include "client/worker/dead_letter.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/record_extras.h"
#include "proto/utf8.h"
#include "proto/util/json_escape.h"

enum { CODE_MAX = 100, MESSAGE_MAX = 1000 };

static void add_base64(struct strbuf *out, const char *name, const void *bytes, size_t len)
{
    strbuf_printf(out, ",\"%s\":", name);
    json_add_base64(out, bytes, len);
}

/* Adds at most `max` bytes of a string. If they are not UTF-8, non-ASCII bytes become '?'. */
static void add_string(struct strbuf *out, const char *name, const char *value, size_t max)
{
    value = value != NULL ? value : "";
    size_t len = utf8_cut(value, strlen(value), max);
    const struct json_style style = {.short_escapes = JSON_SHORT_ALL,
                                     .non_ascii = utf8_valid(value, len) ? NULL : "?"};
    strbuf_printf(out, ",\"%s\":", name);
    json_quote(byte_writer_strbuf(out), value, len, &style);
}

static void add_key(struct strbuf *out, const struct sluice_consumer_record *r)
{
    if (utf8_valid(r->key, r->key_len)) {
        strbuf_puts(out, ",\"partition_key\":");
        json_add_string(out, r->key, r->key_len);
    } else {
        add_base64(out, "partition_key_base64", r->key, r->key_len);
    }
}

/* Adds the extras within a range of the contents, and makes it a range of the data. */
static void add_extras(struct strbuf *out, const struct batch_extras *x, size_t *offset,
                       size_t *len)
{
    size_t size = extras_packed_size(x);
    size_t from = min_u64(*offset, size);
    size_t n = min_u64(*len, size - from);
    uint8_t *packed = xmalloc(size);
    extras_pack(x, packed);
    strbuf_printf(out, ",\"extras_size\":%zu,\"extras_offset\":%zu", size, from);
    add_base64(out, "extras_packed", packed + from, n);
    free(packed);
    *offset -= from;
    *len -= n;
}

void dead_letter_format(const struct dead_letter *d, const char *job, uint64_t failed_ms,
                        size_t offset, size_t len, struct strbuf *out)
{
    const struct sluice_consumer_record *r = &d->record;
    const uint8_t *data = r->data_len > 0 ? r->data : (const void *)"";
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){.shard_created_s = d->shard_created_s,
                                 .shard = d->shard,
                                 .offset = r->offset,
                                 .time_s = r->time_ms / 1000},
                 sequence);
    strbuf_puts(out, "{\"dead_letter\":1");
    add_string(out, "job", job, MESSAGE_MAX);
    add_string(out, "stream", d->stream, MESSAGE_MAX);
    strbuf_printf(out,
                  ",\"shard\":%" PRIu32
                  ",\"sequence_number\":\"%s\",\"sub_sequence_number\":%" PRIu32
                  ",\"arrival_ms\":%" PRIu64 ",\"failed_ms\":%" PRIu64 ",\"attempts\":%" PRIu32,
                  d->shard, sequence, r->sub, r->time_ms, failed_ms, d->attempts);
    add_string(out, "error_code", d->code, CODE_MAX);
    add_string(out, "error_message", d->message, MESSAGE_MAX);
    add_key(out, r);
    if (r->extras != NULL) {
        add_extras(out, r->extras, &offset, &len);
    }
    if (d->result != 0) {
        strbuf_printf(out, ",\"result\":%" PRIu32, d->result);
    }
    strbuf_printf(out, ",\"size\":%zu,\"crc32c\":%" PRIu32 ",\"offset\":%zu", r->data_len,
                  crc32c(0, data, r->data_len), offset);
    add_base64(out, "data", data + offset, len);
    strbuf_putc(out, '}');
}
