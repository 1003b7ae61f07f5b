/* record_decoder.c: see record_decoder.h. */
#include "client/cli/records/record_decoder.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/common/stream_schemas.h"
#include "client/formats/decoded_record.h"
#include "client/formats/key_decoder.h"
#include "proto/message.h"
#include "proto/util/json_escape.h"

#define PLAIN SLUICE__RECORD_FORMATS__ENCODING__PLAIN

enum { ATTEMPTS = 3 }; /* a second apart, for a worker that is just reconnecting */

struct record_decoder {
    struct record_decoder_options options;
    char *stream;
    Sluice__RecordFormats *formats;
    struct format_decoder *decoder; /* NULL with options.keys */
    struct key_decoder keys;
    struct sluice *client; /* opened for the first schema */
    uint64_t failed;
};

bool record_decoder_open(const struct record_decoder_options *o, const Sluice__StreamInfo *stream,
                         struct record_decoder **out)
{
    const Sluice__RecordFormats *f = stream->formats;
    *out = NULL;
    if (o->keys ? !record_keys_are_decoded(f)
                : !record_formats_are_encoded(f) || (!o->json && f->values == PLAIN)) {
        return true;
    }
    char err[ERR_MAX];
    const struct format_spec spec = format_spec_for_display(f);
    struct record_decoder *d = xmalloc(sizeof *d);
    *d = (struct record_decoder){
        .options = *o, .stream = xstrdup(stream->name), .formats = message_clone(&f->base)};
    if (!record_formats_check(f, err) ||
        !(o->keys ? key_decoder_open(&d->keys, f, err)
                  : (d->decoder = format_decoder_open(&spec, err)) != NULL)) {
        cli_error("cannot decode stream '%s': %s%s", stream->name, err, o->advice);
        record_decoder_close(d);
        return false;
    }
    *out = d;
    return true;
}

void record_decoder_close(struct record_decoder *d)
{
    if (d == NULL) {
        return;
    }
    if (d->failed > 0) {
        cli_error("warning: %llu of the records of '%s' could not be decoded; see \"decode_error\"",
                  (unsigned long long)d->failed, d->stream);
    }
    if (d->client != NULL) {
        sluice_disconnect(d->client);
    }
    format_decoder_close(d->decoder);
    key_decoder_close(&d->keys);
    sluice__record_formats__free_unpacked(d->formats, NULL);
    free(d->stream);
    free(d);
}

/* ---- schemas ---- */

static enum schema_result request_schema(struct record_decoder *d, uint32_t id,
                                         Sluice__Schema **out, char err[ERR_MAX])
{
    int code = d->client == NULL ? sluice_connect(d->options.endpoints, &d->client) : 0;
    if (code != 0) {
        return err_code(SCHEMA_UNAVAILABLE, err, "%s", sluice_error_text(code));
    }
    const struct stream_schemas source = {d->client, d->stream, d->formats, .last_code = &code};
    for (unsigned attempt = 1;; attempt++) {
        enum schema_result result = stream_schemas_get(&source, id, out, err);
        bool passes = code == SLUICE_E_REFUSED || sluice_error_retry(code) != SLUICE_RETRY_NEVER;
        if (result != SCHEMA_UNAVAILABLE || !passes ||
            (attempt == ATTEMPTS && d->options.will_wait == NULL)) {
            return result;
        }
        if (attempt == ATTEMPTS) {
            d->options.will_wait(d->options.arg);
            cli_error("waiting: %s", err);
        }
        sleep(1);
    }
}

static void exit_interrupted(int signal_number)
{
    (void)signal_number;
    _exit(CLI_INTERRUPTED);
}

static enum schema_result get_schema(void *arg, uint32_t id, Sluice__Schema **out,
                                     char err[ERR_MAX])
{
    struct record_decoder *d = arg;
    if (!d->options.exits_on_interrupt) {
        return request_schema(d, id, out, err);
    }
    struct sigaction previous;
    sigaction(SIGINT, &(struct sigaction){.sa_handler = exit_interrupted}, &previous);
    enum schema_result result = request_schema(d, id, out, err);
    sigaction(SIGINT, &previous, NULL);
    return result;
}

bool record_decoder_get_key(struct record_decoder *d, struct record_key *key)
{
    if (d == NULL) {
        return true;
    }
    const struct format_schema_source source = {get_schema, d};
    struct format_record input;
    struct key_decoding decoded;
    char err[ERR_MAX];
    decoded_record_get_input(
        (struct text_span){(const char *)key->record->key, key->record->key_len},
        (struct text_span){0}, key->extras, &input);
    if (!key_decoder_decode(&d->keys, &source, input.key, &decoded, err)) {
        cli_error("cannot decode the keys of stream '%s': %s%s", d->stream, decoded.reason,
                  d->options.advice);
        return false;
    }
    key->displayed = decoded.displayed;
    key->converted = decoded.converted;
    return true;
}

/* ---- output ---- */

/* JSON has line breaks only as whitespace. */
static void add_on_one_line(struct strbuf *line, struct text_span json)
{
    size_t start = line->len;
    strbuf_add(line, json.p, json.n);
    for (size_t i = start; i < line->len; i++) {
        if (line->data[i] == '\n' || line->data[i] == '\r') {
            line->data[i] = ' ';
        }
    }
}

static void add_member(struct strbuf *line, const char *name, struct text_span json)
{
    strbuf_printf(line, "%s\"%s\":", line->data[line->len - 1] != '{' ? "," : "", name);
    add_on_one_line(line, json.p != NULL ? json : (struct text_span){"null", strlen("null")});
}

static void add_decoded(const struct record_decoder *d, const struct format_result *result,
                        struct strbuf *line)
{
    strbuf_puts(line, "\"decoded\":{");
    if (d->formats->keys != PLAIN) {
        add_member(line, "key", result->key);
    }
    if (d->formats->values != PLAIN) {
        add_member(line, "data", result->value);
    }
    strbuf_putc(line, '}');
}

static void add_error(const struct record_decoder *d, const struct batch_record *r,
                      const char *reason, struct strbuf *line)
{
    strbuf_puts(line, "\"decode_error\":");
    json_add_string(line, reason, strlen(reason));
    if (!d->options.json) {
        strbuf_puts(line, ",\"data_base64\":");
        json_add_base64(line, r->data, r->data_len);
    }
}

bool record_decoder_format(struct record_decoder *d, const struct sluice_records *b, size_t i,
                           struct strbuf *line)
{
    static const struct batch_extras none;
    const struct batch_record *r = &b->v[i];
    const struct batch_extras *x = sluice_record_extras(b, i);
    struct format_record record = {
        .value = {r->data_len > 0 ? (const char *)r->data : NULL, r->data_len}};
    if (d->options.json) {
        uint32_t len;
        record.key.p = (const char *)batch_kafka_key(r, x != NULL ? x : &none, &len);
        record.key.n = len;
    }
    char err[ERR_MAX];
    struct format_result result;
    const struct format_schema_source source = {get_schema, d};
    enum format_outcome outcome = format_decode_from(d->decoder, &source, &record, &result, err);
    if (outcome == FORMAT_NEEDS_SCHEMA) {
        cli_error("cannot decode the record at offset %llu of shard %u: %s%s",
                  (unsigned long long)r->offset, b->shard, result.reason, d->options.advice);
        return false;
    }
    bool failed = outcome != FORMAT_ROW && outcome != FORMAT_DELETE;
    d->failed += failed;
    if (d->options.json) {
        line->data[line->len - 1] = ',';
    } else if (failed) {
        strbuf_putc(line, '{');
    } else {
        add_on_one_line(line, result.value.p != NULL ? result.value : (struct text_span){"", 0});
        return true;
    }
    if (failed) {
        add_error(d, r, result.reason, line);
    } else {
        add_decoded(d, &result, line);
    }
    strbuf_putc(line, '}');
    return true;
}
