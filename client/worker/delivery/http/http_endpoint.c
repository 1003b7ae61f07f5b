/* http_endpoint.c: see http_endpoint.h. */
#include "client/worker/delivery/http/http_endpoint.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/objects/compress.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/delivery/shard/write_intent.h"
#include "proto/base.h"
#include "proto/crypt.h"
#include "proto/error.h"
#include "proto/util/secret_mask.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

enum { QUOTED_BYTES_MAX = 200, SEARCHED_BYTES_MAX = 16 << 10 };

bool http_endpoint_open(struct http_endpoint *e, const Sluice__Connection *c, bool basic,
                        char err[ERR_MAX])
{
    struct remote_options options = sink_remote_options(c);
    if (!basic) {
        options.user = options.secret = NULL;
    }
    const char *scheme_end = strstr(c->address, "://");
    const char *host = scheme_end != NULL ? scheme_end + 3 : c->address;
    const char *path = host + strcspn(host, "/?"), *query = path + strcspn(path, "?");
    *e = (struct http_endpoint){.secret = xstrdup(c->secret),
                                .path = xstrdup(path),
                                .query = xstrdup(query + (*query == '?'))};
    e->path[query - path] = '\0';
    const char *problem = "the secret contains a line break";
    bool ok =
        strpbrk(e->secret, "\r\n") == NULL && remote_open(&options, &e->remote, &problem) == 0;
    return ok || err_fail(err, "connection '%s': %s", c->name, problem);
}

void http_endpoint_close(struct http_endpoint *e)
{
    remote_close(e->remote);
    str_free_secret(e->secret);
    free(e->path);
    free(e->query);
}

static uint64_t get_position_in_record(const struct sink_record *r)
{
    return (uint64_t)r->part << 32 | r->sub;
}

static void derive_id(const struct sink_batch *b, const struct sink_record *first,
                      const struct sink_record *last, size_t n, char id[HTTP_REQUEST_ID_SIZE])
{
    const uint64_t numbers[] = {b->shard,
                                b->created_s,
                                b->planned_ms,
                                b->version,
                                first->offset,
                                get_position_in_record(first),
                                last->offset,
                                get_position_in_record(last),
                                n};
    const struct crypt_bytes parts[] = {{b->job, strlen(b->job) + 1},
                                        {b->stream, strlen(b->stream) + 1},
                                        {numbers, sizeof numbers}};
    http_endpoint_derive_uuid(parts, ARRAY_LEN(parts), id);
}

static struct sink_record make_position(struct sluice_consumer_position p)
{
    return (struct sink_record){.offset = p.offset, .sub = p.sub};
}

void http_endpoint_make_batch_id(const struct sink_batch *b, char id[HTTP_REQUEST_ID_SIZE])
{
    if (b->naming == NULL) {
        derive_id(b, &b->v[b->n - 1], &b->v[b->n - 1], 1, id);
        return;
    }
    const struct sink_record first = make_position(b->naming->first);
    const struct sink_record last = make_position(b->naming->last);
    derive_id(b, &first, &last, 0, id);
}

void http_endpoint_make_id(const struct sink_batch *b, size_t from, size_t n,
                           char id[HTTP_REQUEST_ID_SIZE])
{
    if (b->naming != NULL && !b->split) {
        http_endpoint_make_batch_id(b, id);
    } else {
        derive_id(b, &b->v[from], &b->v[from + n - 1], n, id);
    }
}

void http_endpoint_derive_uuid(const struct crypt_bytes *parts, size_t n,
                               char id[HTTP_REQUEST_ID_SIZE])
{
    uint8_t hash[CRYPT_HASH];
    char hex[33], *end;
    crypt_hash(parts, n, hash);
    hash[6] = (uint8_t)(0x80 | (hash[6] & 15));
    hash[8] = (uint8_t)(0x80 | (hash[8] & 63));
    end = hex_write(hex, hash, 16);
    *end = '\0';
    snprintf(id, HTTP_REQUEST_ID_SIZE, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12,
             hex + 16, hex + 20);
}

uint8_t *http_endpoint_gzip(const void *body, size_t *len)
{
    struct compressor *p = compressor_open(SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP, *len, "");
    uint8_t *compressed;
    compressor_add(p, body, *len);
    compressor_close(p, &compressed, len);
    return compressed;
}

/* Returns the length of the address's path or query with which `text` begins, or 0. */
static size_t match_secret(const struct http_endpoint *e, const char *text)
{
    const char *const secrets[] = {e->path, e->query};
    for (size_t i = 0; i < ARRAY_LEN(secrets); i++) {
        size_t len = strlen(secrets[i]);
        if (len >= SECRET_MASK_MIN && strncmp(text, secrets[i], len) == 0) {
            return len;
        }
    }
    return 0;
}

const char *http_endpoint_quote(const struct http_endpoint *e, struct sink_batch *b,
                                const char *text)
{
    char quoted[QUOTED_BYTES_MAX + 1];
    struct strbuf out = strbuf_fixed(quoted, sizeof quoted);
    char masked[SEARCHED_BYTES_MAX];
    snprintf(masked, sizeof masked, "%.*s", (int)sizeof masked - 1, text);
    remote_mask_secrets(e->remote, NULL, masked, strlen(masked));
    for (text = masked; *text != '\0' && out.dropped == 0;) {
        size_t secret_len = match_secret(e, text);
        strbuf_add(&out, secret_len > 0 ? "***" : text, secret_len > 0 ? 3 : 1);
        text += max_u64(secret_len, 1);
    }
    return sink_format_message(b, "%.*s", (int)out.len, quoted);
}

const char *http_endpoint_error_code(int code)
{
    return code == SLUICE_E_TIMEOUT           ? "HttpEndpoint.RequestTimeout"
           : code == SLUICE_E_TOO_LARGE       ? "HttpEndpoint.ResponseTooLarge"
           : code == SLUICE_E_UNAUTHENTICATED ? "HttpEndpoint.SSLHandshakeFailure"
                                              : "HttpEndpoint.ConnectionFailed";
}

enum sink_send_result http_endpoint_retry(struct sink_batch *b, const struct remote_response *a)
{
    b->retry_after_ms = a->retry_after_ms;
    return a->status == 429 || a->retry_after_ms > 0 ? SINK_SEND_BUSY : SINK_SEND_FAILED;
}

enum sink_test_result http_endpoint_test(const struct http_endpoint *e,
                                         const struct remote_header *headers, size_t n_headers,
                                         bool authenticated, const atomic_bool *cancel,
                                         char message[ERR_MAX])
{
    const struct remote_request q = {.method = "OPTIONS",
                                     .headers = headers,
                                     .n_headers = n_headers,
                                     .status_suffices = true,
                                     .timeout_ms = SINK_TEST_TIMEOUT_MS,
                                     .cancel = cancel};
    struct remote_response a;
    int code = remote_call(e->remote, &q, &a);
    remote_response_free(&a);
    if (code != 0) {
        return err_code(SINK_TEST_FAILED, message, "%s", a.error);
    }
    err_set(message, "the endpoint responds to OPTIONS with status %d", a.status);
    const char *problem = a.status / 100 == 3 ? "deliveries follow no redirect"
                          : (a.status == 401 && authenticated) || a.status == 407
                              ? "it rejects the credentials"
                          : a.status >= 502 && a.status <= 504 ? "it is unavailable"
                                                               : NULL;
    if (problem != NULL) {
        err_append(message, ": %s", problem);
        return SINK_TEST_FAILED;
    }
    /* Servers that only route POST respond with 403, 404, 405 or 501. */
    err_append(message, "; no record was sent");
    return a.status / 100 == 2 ? SINK_TEST_PASSED : SINK_TEST_INCONCLUSIVE;
}
