/* Records as lines: data and a newline, or a JSON object. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/records/record_fields.h"
#include "client/cli/records/records.h"
#include "client/common/extras_json.h"
#include "proto/base64.h"

enum { OUT_BYTES = 256 << 10 };

void records_out_open(struct records_out *o, bool json)
{
    *o = (struct records_out){.text = xmalloc(OUT_BYTES), .json = json};
    o->terminal = isatty(STDOUT_FILENO) == 1;
}

void records_out_close(struct records_out *o)
{
    free(o->text);
    o->text = NULL;
}

static void out_write(struct records_out *o, const char *data, size_t n)
{
    if (!o->broken && !cli_write(STDOUT_FILENO, data, n)) {
        if (errno != EPIPE) {
            cli_error("cannot write the output: %s", strerror(errno));
        }
        o->broken = true;
    }
    o->written += n;
}

bool records_out_flush(struct records_out *o)
{
    size_t n = o->len;
    o->len = 0;
    out_write(o, o->text, n);
    return !o->broken;
}

static void out_add(struct records_out *o, const void *data, size_t n)
{
    if (o->len + n > OUT_BYTES) {
        records_out_flush(o);
    }
    if (n > OUT_BYTES) {
        out_write(o, data, n);
    } else if (n > 0) {
        memcpy(o->text + o->len, data, n);
        o->len += n;
    }
}

bool records_out_gone(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO};
    return poll(&out, 1, 0) == 1 && (out.revents & (POLLERR | POLLHUP)) != 0;
}

/* Text if it is valid UTF-8, else base64 under another name. */
static void json_bytes(json_t *j, const char *name, const char *name_base64, const uint8_t *data, size_t n)
{
    json_t *text = json_stringn((const char *)data, n);
    if (text != NULL) {
        json_object_set_new(j, name, text);
        return;
    }
    size_t len = base64_encoded_size(n);
    char *coded = xmalloc(len + 1);
    base64_encode(coded, data, n);
    json_object_set_new(j, name_base64, json_stringn(coded, len));
    free(coded);
}

char *records_json(const struct sluice_records *b, size_t i, int64_t sub_sequence,
                   const struct kafka_base *base)
{
    char sequence[SEQNO_TEXT_MAX];
    sluice_record_sequence(b, i, sequence);
    json_t *j = json_pack("{s:I, s:s, s:I, s:I}", "shard", (json_int_t)b->shard, "sequence", sequence, "offset", (json_int_t)b->v[i].offset, "time_ms",
                          (json_int_t)b->time_ms);
    if (base != NULL) {
        kafka_position_add_json(j, base, b->v[i].offset);
    }
    if (sub_sequence != RECORDS_PLAIN) {
        json_object_set_new(j, "sub_sequence", json_integer(sub_sequence));
    }
    json_bytes(j, "key", "key_base64", b->v[i].key, b->v[i].key_len);
    json_bytes(j, "data", "data_base64", b->v[i].data, b->v[i].data_len);
    extras_json_set_member(j, sluice_record_extras(b, i));
    char *text = json_dumps(j, JSON_COMPACT);
    json_decref(j);
    return text;
}

void records_begin_line(const struct sluice_records *b, size_t i, int64_t sub_sequence,
                        const struct kafka_base *base, bool json, struct strbuf *line)
{
    char position[KAFKA_POSITION_TEXT_MAX];
    if (json) {
        char *text = records_json(b, i, sub_sequence, base);
        strbuf_puts(line, text);
        free(text);
    } else if (base != NULL) {
        strbuf_printf(line, "%s\t", kafka_position_text(base, b->v[i].offset, position));
    }
}

void records_out_add_lines(struct records_out *o, const struct strbuf *lines)
{
    out_add(o, lines->data, lines->len);
}

/* Appends what precedes the data. Returns false after printing an error. */
static bool begin_line(const struct records_out *o, const struct sluice_records *b, size_t i,
                       int64_t sub_sequence, const struct kafka_base *base, struct strbuf *line)
{
    records_begin_line(b, i, sub_sequence, base, o->json, line);
    if (o->shows_key && !o->json && !record_fields_add_key(line, o->keys, b, i)) {
        return false;
    }
    if (o->shows_headers && !o->json) {
        record_fields_add_headers(line, b, i);
    }
    return true;
}

static bool out_add_decoded(struct records_out *o, const struct sluice_records *b, size_t i,
                            int64_t sub_sequence, const struct kafka_base *base)
{
    struct strbuf line = {0};
    bool decoded = begin_line(o, b, i, sub_sequence, base, &line) &&
                   record_decoder_format(o->decoder, b, i, &line);
    if (decoded) {
        strbuf_putc(&line, '\n');
        records_out_add_lines(o, &line);
    } else {
        records_out_flush(o);
    }
    strbuf_free(&line);
    return decoded && !o->broken;
}

bool records_out_add(struct records_out *o, const struct sluice_records *b, size_t i,
                     int64_t sub_sequence, const struct kafka_base *base)
{
    if (o->decoder != NULL) {
        return out_add_decoded(o, b, i, sub_sequence, base);
    }
    if (o->json) {
        char *text = records_json(b, i, sub_sequence, base);
        out_add(o, text, strlen(text));
        free(text);
    } else {
        const uint8_t *data = b->v[i].data;
        size_t len = b->v[i].data_len;
        if (base != NULL || o->shows_key || o->shows_headers) {
            struct strbuf start = {0};
            if (!begin_line(o, b, i, sub_sequence, base, &start)) {
                strbuf_free(&start);
                records_out_flush(o);
                return false;
            }
            records_out_add_lines(o, &start);
            strbuf_free(&start);
        }
        /* On a terminal, a record's own newline would be followed by an empty line. */
        bool ends_line = o->terminal && len > 0 && data[len - 1] == '\n';
        out_add(o, data, ends_line ? len - 1 : len);
    }
    out_add(o, "\n", 1);
    return !o->broken;
}
