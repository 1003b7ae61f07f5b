/* records_decode.c: see records_decode.h. */
#include "server/console/records_decode.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/json_values.h"
#include "proto/message.h"
#include "proto/record_formats.h"
#include "proto/unpack.h"
#include "server/state/map/map_columns.h"
#include "server/work/work.h"

enum { RECORDS_MAX = 2000, BYTES_MAX = 3 << 20 }; /* of one task, which is one message */

struct records_decoding {
    struct console_call *call;
    Sluice__RecordsDecode *request;
    size_t bytes;
    json_t *objects; /* of the request's records, in their order */
    json_t *response;
    struct work_call *work;
    records_decoded_cb *done;
    void *arg;
};

static struct records_decoding *open_decoding(struct console_call *k, const char *account,
                                              const char *stream,
                                              const Sluice__RecordFormats *formats,
                                              uint32_t shown_bytes)
{
    Sluice__RecordsDecode *m = xmalloc(sizeof *m);
    sluice__records_decode__init(m);
    m->account = xstrdup(account);
    m->stream = xstrdup(stream);
    m->formats = message_clone(&formats->base);
    m->records = xcalloc(RECORDS_MAX, sizeof *m->records);
    m->shown_bytes = shown_bytes;
    struct records_decoding *d = xmalloc(sizeof *d);
    *d = (struct records_decoding){.call = k, .request = m, .objects = json_array()};
    return d;
}

struct records_decoding *records_decoding_open(struct console_call *k, const struct map_stream *s,
                                               uint32_t shown_bytes)
{
    Sluice__StreamDeclaration *declared =
        s->columns != NULL
            ? sluice__stream_declaration__unpack(unpack_memory(), s->columns->n, s->columns->bytes)
            : NULL;
    struct records_decoding *d = NULL;
    if (declared != NULL && !record_formats_are_plain(declared->formats)) {
        d = open_decoding(k, s->account, s->name, declared->formats, shown_bytes);
    }
    sluice__stream_declaration__free_unpacked(declared, NULL);
    return d;
}

struct records_decoding *records_decoding_open_like(const struct records_decoding *d,
                                                    uint32_t shown_bytes)
{
    const Sluice__RecordsDecode *m = d->request;
    return open_decoding(d->call, m->account, m->stream, m->formats, shown_bytes);
}

const Sluice__RecordFormats *records_decoding_get_formats(const struct records_decoding *d)
{
    return d != NULL ? d->request->formats : NULL;
}

void records_decoding_close(struct records_decoding *d)
{
    if (d == NULL) {
        return;
    }
    if (d->work != NULL) {
        work_cancel(d->work);
    }
    sluice__records_decode__free_unpacked(d->request, NULL);
    json_decref(d->objects);
    json_decref(d->response);
    free(d);
}

static ProtobufCBinaryData copy_bytes(const uint8_t *p, size_t n)
{
    return (ProtobufCBinaryData){n, n > 0 ? memcpy(xmalloc(n), p, n) : NULL};
}

bool records_decoding_add(struct records_decoding *d, json_t *object, const struct batch_record *r,
                          const struct batch_extras *x)
{
    static const struct batch_extras none;
    Sluice__RecordsDecode *m = d->request;
    uint32_t key_len;
    const uint8_t *key = batch_kafka_key(r, x != NULL ? x : &none, &key_len);
    size_t bytes = (size_t)key_len + r->data_len;
    if (m->n_records == RECORDS_MAX || d->bytes + bytes > BYTES_MAX) {
        json_object_set_new(object, "decode_error",
                            json_string("the console decodes at most 3 MiB or 2,000 records at a "
                                        "time: read fewer records, or use 'sluice get'"));
        return false;
    }
    Sluice__RecordsDecode__Record *record = xmalloc(sizeof *record);
    sluice__records_decode__record__init(record);
    record->key = copy_bytes(key, key_len);
    record->null_key = key == NULL;
    record->value = copy_bytes(r->data, r->data_len);
    record->null_value = r->data_len == 0;
    m->records[m->n_records++] = record;
    d->bytes += bytes;
    json_array_append(d->objects, object);
    return true;
}

void records_decoding_remove(struct records_decoding *d, const json_t *object)
{
    for (size_t i = 0; d != NULL && i < d->request->n_records; i++) {
        Sluice__RecordsDecode__Record **at = &d->request->records[i];
        if (json_array_get(d->objects, i) == object) {
            d->bytes -= (*at)->key.len + (*at)->value.len;
            protobuf_c_message_free_unpacked(&(*at)->base, NULL);
            memmove(at, at + 1, (--d->request->n_records - i) * sizeof *at);
            json_array_remove(d->objects, i);
            return;
        }
    }
}

bool records_decoding_exceeds(const struct records_decoding *d, size_t records, size_t bytes)
{
    return d->request->n_records > records || d->bytes > bytes;
}

static void on_work_done(void *arg, struct work_result *r)
{
    struct records_decoding *d = arg;
    d->work = NULL;
    d->done(d->arg, r, d->objects);
}

bool records_decoding_submit(struct records_decoding *d, records_decoded_cb *done, void *arg)
{
    const struct work_request task = {.decode = d->request, .caller = &d->call->caller};
    d->done = done;
    d->arg = arg;
    if (d->request->n_records > 0) {
        d->work = work_submit(d->call->console->lane, &task, on_work_done, d);
    }
    return d->request->n_records > 0;
}

static void set_unless_empty(json_t *object, const char *name, const char *text)
{
    if (text[0] != '\0') {
        json_object_set_new(object, name, json_lenient(text));
    }
}

static void send_response(struct records_decoding *d)
{
    json_t *response = d->response;
    d->response = NULL;
    console_reply(d->call, response);
}

/* Without a worker or the permission for the registry, the original bytes are still shown. */
static void on_decoded(void *arg, const struct work_result *r, const json_t *objects)
{
    struct records_decoding *d = arg;
    const Sluice__RecordsDecodeReply *reply = (const Sluice__RecordsDecodeReply *)r->reply;
    for (size_t i = 0; i < json_array_size(objects); i++) {
        json_t *object = json_array_get(objects, i);
        if (r->code != 0 || i >= reply->n_records) {
            set_unless_empty(object, "decode_error",
                             r->err[0] != '\0' ? r->err : "the worker did not decode the record");
            continue;
        }
        set_unless_empty(object, "decoded_key", reply->records[i]->key);
        if (!d->request->records[i]->null_value) {
            set_unless_empty(object, "decoded_data", reply->records[i]->value);
        }
        set_unless_empty(object, "decode_error", reply->records[i]->error);
        if (reply->records[i]->truncated) {
            json_object_set_new(object, "decoded_truncated", json_true());
        }
    }
    send_response(d);
}

void records_decoding_reply(struct records_decoding *d, json_t *response)
{
    d->response = response;
    if (!records_decoding_submit(d, on_decoded, d)) {
        send_response(d);
    }
}
