/* destination_webhook.c: deliveries that post records to a URL, without Firehose's envelope. */
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/webhook.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { HEADER_NAME_MAX = 64, HEADER_VALUE_MAX = 1024 };

static const char *const bodies[] = {"record", "json-array", "ndjson", NULL};

static const struct job_option options[] = {
    {"body", "FORMAT", "request body format (one record, or several JSON objects)",
     "delivery.webhook.body", .type = &job_type_choice, .title = "the body", .words = bodies},
    {"request-records", "N", "maximum number of records per request",
     "delivery.webhook.request_records", .type = &job_type_number, .min = 1, .max = 100000,
     .title = "the number of records per request",
     .default_number = WEBHOOK_DEFAULT_REQUEST_RECORDS},
    {"request-size", "SIZE", "maximum size of a request with several records, before compression",
     "delivery.webhook.request_bytes", .type = &job_type_size, .min = 1 << 10, .max = 64 << 20,
     .title = "the request size", .unit = "bytes", .default_number = WEBHOOK_DEFAULT_REQUEST_BYTES},
    {"gzip", NULL, "compress the requests with gzip", "delivery.webhook.gzip",
     .type = &job_type_flag},
    {"headers", "NAME=VALUE,...", "additional headers; do not use them for secrets",
     "delivery.webhook.headers", .type = &job_type_pairs},
    {0},
};

/* These headers frame or route a request, are set by the sink, or give a request a meaning for
 * proxies, Sluice's own APIs or a cloud's metadata service. */
static bool is_reserved_header(const char *name)
{
    static const char *const names[] = {"Connection",
                                        "Content-Encoding",
                                        "Content-Length",
                                        "Cookie",
                                        "Expect",
                                        "Forwarded",
                                        "Host",
                                        "Idempotency-Key",
                                        "Keep-Alive",
                                        "Origin",
                                        "TE",
                                        "Trailer",
                                        "Transfer-Encoding",
                                        "Upgrade",
                                        "X-Real-IP"};
    static const char *const prefixes[] = {"Metadata",     "Proxy-",        "Sec-",
                                           "Webhook-",     "X-Amz-",        "X-Aws-",
                                           "X-Forwarded-", "X-HTTP-Method", "X-Method",
                                           "X-Original-",  "X-Sluice",      "X-Google-Metadata"};
    bool reserved = str_in_list_ignoring_case(name, names, ARRAY_LEN(names));
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        reserved = reserved || strncasecmp(name, prefixes[i], strlen(prefixes[i])) == 0;
    }
    return reserved;
}

static bool check_header_name(const char *name, char err[ERR_MAX])
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    size_t len = strlen(name);
    if (len == 0 || len > HEADER_NAME_MAX || strspn(name, allowed) != len) {
        return err_fail(err, "a header name must have 1 to %d characters from a-z A-Z 0-9 - _",
                        HEADER_NAME_MAX);
    }
    return !is_reserved_header(name) || err_fail(err, "the header %s cannot be set", name);
}

static bool check_webhook(const Sluice__Delivery *d, char err[ERR_MAX])
{
    size_t n = d->webhook != NULL ? d->webhook->n_headers : 0;
    if (n > WEBHOOK_HEADERS_MAX) {
        return err_fail(err, "a webhook can have at most %d headers", WEBHOOK_HEADERS_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        const Sluice__Tag *header = d->webhook->headers[i];
        if (!check_header_name(header->key, err) ||
            !job_text_ok("a header's value", header->value, HEADER_VALUE_MAX, err)) {
            return false;
        }
        if (strcasecmp(header->key, "Authorization") == 0) {
            return err_fail(err, "a delivery's settings are not secret; store the token in the "
                                 "connection, which sends the Authorization header");
        }
        if (ARRAY_HAS_BY(strcasecmp, d->webhook->headers, i, ->key, header->key)) {
            return err_fail(err, "the header %s is set twice", header->key);
        }
    }
    return true;
}

enum webhook_auth webhook_parse_auth(const char *auth, const char **header)
{
    static const char prefix[] = "header:";
    *header = "";
    if (strncmp(auth, prefix, strlen(prefix)) == 0) {
        *header = auth + strlen(prefix);
        return WEBHOOK_AUTH_HEADER;
    }
    return auth[0] == '\0' || strcmp(auth, "authorization") == 0 ? WEBHOOK_AUTH_AUTHORIZATION
           : strcmp(auth, "signature") == 0                      ? WEBHOOK_AUTH_SIGNATURE
                                                                 : WEBHOOK_AUTH_UNKNOWN;
}

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    const char *header;
    enum webhook_auth auth = webhook_parse_auth(c->auth, &header);
    if (auth == WEBHOOK_AUTH_UNKNOWN) {
        return err_fail(err, "--auth must be authorization, signature or header:NAME");
    }
    if (auth != WEBHOOK_AUTH_AUTHORIZATION && c->user[0] != '\0') {
        return err_fail(err, "--user requires --auth authorization");
    }
    return auth != WEBHOOK_AUTH_HEADER || check_header_name(header, err);
}

const struct job_destination destination_webhook = {
    .kind = SLUICE__CONNECTION__KIND__WEBHOOK,
    .noun = "webhook",
    .title = "webhooks",
    .feature_level = 10,
    .target = {"to", "webhook", "send requests to the URL in the connection's address",
               "delivery.webhook", "", .type = &destination_type_plain},
    .options = options,
    .check = check_webhook,
    .address = DESTINATION_URL,
    .url_has_secret = true,
    .auth_level = 10,
    .check_connection = check_connection,
};
