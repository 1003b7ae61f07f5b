/* sink_http.c: POST requests as Amazon Data Firehose sends them to HTTP endpoints, so whoever takes those
 * takes these.
 *
 *   {"requestId":"UUID","timestamp":1700000000000,"records":[{"data":"aGVsbG8="}]}
 *
 * The answer must have the status 200 and the same requestId. That id is made of what is in the request, so
 * it is the same whenever the same records are sent again, also by another worker: endpoints can leave out
 * what they have. 413 makes smaller requests of it; a single record that is still too large is refused. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/fate.h"
#include "client/worker/delivery/pack.h"
#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/base64.h"
#include "proto/crypt.h"
#include "proto/error.h"
#include "proto/util/err.h"

enum {
    BODY_MAX = 64 << 20,   /* Firehose's own */
    ANSWER_MS = 180000,    /* an endpoint has 3 minutes */
    ATTRIBUTES_MAX = 8192, /* servers take headers of this size */
    ID = 37,               /* a UUID and its end */
    SHOWN = 200            /* of an answer that is no good, in messages */
};

#define PIECE "{\"data\":\"\"},"

struct http {
    struct remote *remote;
    char *key;        /* "": none */
    char *attributes; /* "": none */
    char *account, *region;
    bool gzip;
};

/* ---- opening ------------------------------------------------------------------------------------ */

static void http_close(void *sink)
{
    struct http *h = sink;
    remote_close(h->remote);
    explicit_bzero(h->key, strlen(h->key));
    free(h->key);
    free(h->attributes);
    free(h->account);
    free(h->region);
    free(h);
}

/* {"commonAttributes":{"name":"value"}}, in ASCII. */
static char *write_attributes(const Sluice__DeliveryHttp *o)
{
    json_t *all = json_object();
    for (size_t i = 0; o != NULL && i < o->n_attributes; i++) {
        json_object_set_new(all, o->attributes[i]->key, json_string(o->attributes[i]->value));
    }
    json_t *root = json_pack("{s:o}", "commonAttributes", all);
    char *text = json_dumps(root, JSON_COMPACT | JSON_ENSURE_ASCII);
    json_decref(root);
    return text;
}

static void *http_open(const struct sink_options *o, char why[ERR_MAX])
{
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    const Sluice__DeliveryHttp *settings = o->delivery->http;
    if (c == NULL) {
        err_set(why, "there is no connection '%s'", o->delivery->connection);
        return NULL;
    }
    struct remote_options options = fate_remote(c);
    const char *wrong = NULL;
    options.user = NULL; /* the access key has a header of its own */
    options.secret = NULL;
    options.timeout_ms = ANSWER_MS;
    struct http *h = xcalloc(1, sizeof *h);
    h->key = xstrdup(c->secret);
    h->account = xstrdup(c->account);
    h->region = xstrdup(o->region);
    h->gzip = settings != NULL && settings->gzip;
    h->attributes =
        settings != NULL && settings->n_attributes > 0 ? write_attributes(settings) : xstrdup("");
    if (h->attributes == NULL || strlen(h->attributes) > ATTRIBUTES_MAX) {
        wrong = "the common attributes are no UTF-8, or have more than 8,192 bytes";
        h->attributes = h->attributes != NULL ? h->attributes : xstrdup("");
    } else if (strpbrk(h->key, "\r\n") != NULL) {
        wrong = "the access key has a line feed in it";
    } else if (remote_open(&options, &h->remote, &wrong) == 0) {
        return h;
    }
    err_set(why, "connection '%s': %s", c->name, wrong);
    http_close(h);
    return NULL;
}

/* ---- a request ---------------------------------------------------------------------------------- */

/* From all that tells these records from others: a version 8 UUID (RFC 9562). */
static void make_id(const struct sink_batch *b, size_t from, size_t n, char id[ID])
{
    const struct sink_record *first = &b->v[from], *last = &b->v[from + n - 1];
    const uint64_t numbers[] = {b->shard,   b->created_s, b->planned_ms, b->version, first->offset,
                                first->sub, last->offset, last->sub,     n};
    const struct crypt_bytes parts[] = {{b->job, strlen(b->job) + 1},
                                        {b->stream, strlen(b->stream) + 1},
                                        {numbers, sizeof numbers}};
    uint8_t hash[CRYPT_HASH];
    char hex[33], *end;
    crypt_hash(parts, ARRAY_LEN(parts), hash);
    hash[6] = (uint8_t)(0x80 | (hash[6] & 15));
    hash[8] = (uint8_t)(0x80 | (hash[8] & 63));
    end = hex_write(hex, hash, 16);
    *end = '\0';
    snprintf(id, ID, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16, hex + 20);
}

static char *make_body(const struct sink_batch *b, size_t from, size_t n, const char *id,
                       size_t *len)
{
    size_t size = 128;
    for (size_t i = from; i < from + n; i++) {
        size += base64_encoded_size(b->v[i].len) + strlen(PIECE);
    }
    char *body = xmalloc(size);
    size_t at =
        (size_t)snprintf(body, size, "{\"requestId\":\"%s\",\"timestamp\":%llu,\"records\":[", id,
                         (unsigned long long)b->planned_ms);
    for (size_t i = from; i < from + n; i++) {
        static const char before[] = "{\"data\":\"", behind[] = "\"},";
        memcpy(body + at, before, sizeof before - 1);
        at += sizeof before - 1;
        base64_encode(body + at, b->v[i].data, b->v[i].len);
        at += base64_encoded_size(b->v[i].len);
        memcpy(body + at, behind, sizeof behind - 1);
        at += sizeof behind - 1;
    }
    body[at - 1] = ']'; /* over the last comma */
    body[at] = '}';
    *len = at + 1;
    return body;
}

/* Is it the answer that this request should have? */
static bool acknowledged(const struct remote_answer *a, const char *id)
{
    json_t *root = json_loadb((const char *)a->body, a->body_len, 0, NULL);
    const char *text = json_string_value(json_object_get(root, "requestId"));
    bool same = text != NULL && strcmp(text, id) == 0;
    json_decref(root);
    return same;
}

/* What the endpoint says of a failure. */
static const char *its_words(struct sink_batch *b, const struct remote_answer *a)
{
    json_t *root = json_loadb((const char *)a->body, a->body_len, 0, NULL);
    const char *text = json_string_value(json_object_get(root, "errorMessage"));
    const char *kept = fate_text(b, "%.*s", SHOWN, text != NULL ? text : (const char *)a->body);
    json_decref(root);
    return kept;
}

static const char *code_of(int e)
{
    return e == SLUICE_E_TIMEOUT           ? "HttpEndpoint.RequestTimeout"
           : e == SLUICE_E_TOO_LARGE       ? "HttpEndpoint.ResponseTooLarge"
           : e == SLUICE_E_UNAUTHENTICATED ? "HttpEndpoint.SSLHandshakeFailure"
                                           : "HttpEndpoint.ConnectionFailed";
}

/* Sends them in one request. */
static enum fate_sent send_records(void *sink, struct sink_batch *b, size_t from, size_t n)
{
    struct http *h = sink;
    char id[ID], source[512];
    size_t len;
    make_id(b, from, n, id);
    snprintf(source, sizeof source, "arn:%s:firehose:%s:%s:deliverystream/%s",
             aws_partition(h->region), h->region, h->account, b->job);
    void *body = make_body(b, from, n, id, &len);
    if (h->gzip) {
        struct pack *p = pack_open(SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP, len, "");
        uint8_t *packed;
        pack_add(p, body, len);
        free(body);
        pack_close(p, &packed, &len);
        body = packed;
    }
    struct remote_header headers[8] = {{"Content-Type", "application/json"},
                                       {"X-Amz-Firehose-Protocol-Version", "1.0"},
                                       {"X-Amz-Firehose-Request-Id", id},
                                       {"X-Amz-Firehose-Source-Arn", source}};
    size_t n_headers = 4;
    if (h->key[0] != '\0') {
        headers[n_headers++] = (struct remote_header){"X-Amz-Firehose-Access-Key", h->key};
    }
    if (h->attributes[0] != '\0') {
        headers[n_headers++] =
            (struct remote_header){"X-Amz-Firehose-Common-Attributes", h->attributes};
    }
    if (h->gzip) {
        headers[n_headers++] = (struct remote_header){"Content-Encoding", "gzip"};
    }
    const struct remote_request q = {.method = "POST",
                                     .headers = headers,
                                     .n_headers = n_headers,
                                     .body = body,
                                     .body_len = len,
                                     .cancel = b->cancel};
    struct remote_answer a;
    int e = remote_call(h->remote, &q, &a);
    free(body);
    enum fate_sent sent = FATE_SENT;
    if (e != 0) {
        fate_tell(b, from, n, SINK_AGAIN, code_of(e), fate_text(b, "%s", a.error));
        sent = FATE_STOP;
    } else if (a.status == 200 && acknowledged(&a, id)) {
        ; /* written */
    } else if (a.status == 200) {
        fate_tell(b, from, n, SINK_AGAIN, "HttpEndpoint.InvalidResponseFromDestination",
                  fate_text(b,
                            "the endpoint answers 200 without the requestId, as if it were none "
                            "for Firehose: %s",
                            its_words(b, &a)));
        sent = FATE_STOP;
    } else if (a.status == 413 && n > 1) {
        sent = FATE_TOO_LARGE;
    } else {
        bool never = a.status == 413;
        fate_tell(
            b, from, n, never ? SINK_REFUSED : SINK_AGAIN, "HttpEndpoint.DestinationException",
            fate_text(b, "the endpoint answers %d%s: %s", a.status,
                      a.status >= 300 && a.status < 400 ? ", a redirect, which is not followed"
                                                        : "",
                      its_words(b, &a)));
        b->retry_after_ms = a.retry_after_ms;
        sent = never ? FATE_SENT : FATE_STOP;
    }
    remote_answer_free(&a);
    return sent;
}

static void http_write(void *sink, struct sink_batch *b)
{
    static const struct fate_pieces pieces = {
        .max = BODY_MAX - 128, .more = sizeof PIECE, .thirds = 4, .send = send_records};
    fate_in_pieces(&pieces, sink, b);
}

const struct sink sink_http = {.kind = SLUICE__CONNECTION__KIND__HTTP,
                               .open = http_open,
                               .write = http_write,
                               .close = http_close,
                               .failure = "http-endpoint-failed"};
