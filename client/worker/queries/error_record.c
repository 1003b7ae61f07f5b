/* error_record.c: see error_record.h. */
#include "client/worker/queries/error_record.h"

#include <inttypes.h>

#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/json_escape.h"

static void add_text(struct strbuf *out, const char *text, size_t len)
{
    const struct json_style style = {.short_escapes = JSON_SHORT_ALL,
                                     .non_ascii = utf8_valid(text, len) ? NULL : "\xef\xbf\xbd"};
    json_quote(byte_writer_strbuf(out), text, len, &style);
}

/* Adds the bytes as text, and also in base64 if the text is not exact. */
static void add_bytes(struct strbuf *out, const char *name, const char *bytes, size_t len)
{
    strbuf_printf(out, ",\"%s\":", name);
    add_text(out, bytes, len);
    if (!utf8_valid(bytes, len)) {
        strbuf_printf(out, ",\"%s_base64\":", name);
        json_add_base64(out, bytes, len);
    }
}

/* Returns the length of the longest start of at most `max` bytes that cuts no UTF-8 character. */
static size_t prefix_length(const char *bytes, size_t len, size_t max)
{
    size_t n = min_u64(len, max);
    for (int i = 0; i < 3 && n > 0 && n < len && ((unsigned char)bytes[n] & 0xc0) == 0x80; i++) {
        n--;
    }
    return n;
}

static void add_position(struct strbuf *out, const struct query_error *e)
{
    const struct sluice_consumer_record *r = &e->record;
    strbuf_puts(out, ",\"stream\":");
    add_text(out, e->stream, strlen(e->stream));
    strbuf_printf(out, ",\"shard_id\":\"shardId-%012" PRIu32 "\"", e->shard);
    if (e->expired) {
        strbuf_printf(out, ",\"expired\":true,\"offset\":%" PRIu64, r->offset);
    } else {
        char number[SEQNO_TEXT_MAX];
        seqno_format(&(struct seqno){.shard_created_s = e->shard_created_s,
                                     .shard = e->shard,
                                     .offset = r->offset,
                                     .time_s = r->time_ms / 1000},
                     number);
        strbuf_printf(out, ",\"sequence_number\":\"%s\"", number);
    }
    if (r->subs > 1 || r->sub > 0) {
        strbuf_printf(out, ",\"sub_sequence_number\":%" PRIu32, r->sub);
    }
}

static void add_contents(struct strbuf *out, const struct sluice_consumer_record *r,
                         size_t data_max)
{
    const char *data = r->data_len > 0 ? r->data : "";
    size_t len = prefix_length(data, r->data_len, data_max);
    if (r->key_len > 0 && r->key_len <= min_u64(data_max, BATCH_KEY_MAX)) {
        add_bytes(out, "partition_key", r->key, r->key_len);
    }
    add_bytes(out, "data", data, len);
    if (len < r->data_len) {
        strbuf_printf(out, ",\"truncated\":true,\"size\":%zu", r->data_len);
    }
}

void query_error_format(const struct query_error *e, size_t data_max, struct strbuf *out)
{
    strbuf_puts(out, "{\"reason\":");
    add_text(out, e->reason, strlen(e->reason));
    if (e->line != 0) {
        strbuf_printf(out, ",\"line\":%" PRIu32, e->line);
    }
    if (e->late) {
        strbuf_puts(out, ",\"late\":true");
    }
    if (e->stream != NULL) {
        add_position(out, e);
    }
    if (!e->expired) {
        add_contents(out, &e->record, data_max);
    }
    strbuf_putc(out, '}');
}
