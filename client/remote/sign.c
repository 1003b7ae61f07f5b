/* sign.c: see sign.h. Outgoing requests are already in canonical form except for their headers,
 * which are sorted here. server/aws/aws_canonical.c canonicalizes arbitrary incoming requests. */
#include "client/remote/sign.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/sigv4.h"
#include "proto/util/calendar.h"
#include "proto/util/strbuf.h"

static void add_lower(struct strbuf *t, const char *s)
{
    for (; *s != '\0'; s++) {
        strbuf_putc(t, (char)tolower((unsigned char)*s));
    }
}

/* Appends a header value in canonical form: trimmed, with each run of whitespace reduced to one
 * space. */
static void add_value(struct strbuf *t, const char *v)
{
    const char *end = v + strlen(v);
    v += strspn(v, " \t");
    while (end > v && (end[-1] == ' ' || end[-1] == '\t')) {
        end--;
    }
    for (; v < end; v++) {
        if (*v != ' ' && *v != '\t') {
            strbuf_add(t, v, 1);
        } else if (v[1] != ' ' && v[1] != '\t') {
            strbuf_add(t, " ", 1);
        }
    }
}

static int compare_header_names(const void *a, const void *b)
{
    const struct remote_header *x = a, *y = b;
    return strcasecmp(x->name, y->name);
}

static void hash_to_hex(const void *p, size_t n, char out[SIGV4_HEX])
{
    uint8_t hash[CRYPT_HASH];
    crypt_hash(&(struct crypt_bytes){p, n}, 1, hash);
    *hex_write(out, hash, sizeof hash) = '\0';
}

bool sign_request(const struct sign_request *q, struct remote_header headers[SIGN_HEADERS],
                  char text[SIGN_TEXT])
{
    if (q->n_headers > SIGN_HEADERS_MAX) {
        return false;
    }
    char stamp[CALENDAR_BASIC_MAX], payload[SIGV4_HEX], hash[SIGV4_HEX], signature[SIGV4_HEX];
    calendar_format_basic(stamp, (int64_t)q->now_s);
    bool s3 = strcmp(q->service, "s3") == 0;
    if (s3 && (q->tls || q->unsigned_body)) {
        snprintf(payload, sizeof payload, "UNSIGNED-PAYLOAD");
    } else {
        hash_to_hex(q->body, q->body_len, payload);
    }

    struct remote_header all[SIGN_HEADERS_MAX + 4];
    size_t n = q->n_headers;
    if (n > 0) {
        memcpy(all, q->headers, n * sizeof all[0]);
    }
    all[n++] = (struct remote_header){"host", q->host};
    all[n++] = (struct remote_header){"x-amz-date", stamp};
    all[n++] = (struct remote_header){"x-amz-content-sha256", payload};
    if (q->session_token != NULL) {
        all[n++] = (struct remote_header){"x-amz-security-token", q->session_token};
    }
    qsort(all, n, sizeof all[0], compare_header_names);

    /* For S3 the canonical request has the path as sent; for other services it is encoded once
     * more. */
    struct strbuf canonical = {0}, names = {0};
    strbuf_puts(&canonical, q->method);
    strbuf_puts(&canonical, "\n");
    for (const char *p = q->path; *p != '\0'; p++) {
        char one[3];
        strbuf_add(&canonical, s3 ? p : one, s3 ? 1 : sigv4_encode(one, p, 1, true));
    }
    strbuf_puts(&canonical, "\n");
    strbuf_puts(&canonical, q->query);
    strbuf_puts(&canonical, "\n");
    for (size_t i = 0; i < n; i++) {
        add_lower(&canonical, all[i].name);
        strbuf_puts(&canonical, ":");
        add_value(&canonical, all[i].value);
        strbuf_puts(&canonical, "\n");
        strbuf_puts(&names, i > 0 ? ";" : "");
        add_lower(&names, all[i].name);
    }
    strbuf_puts(&canonical, "\n");
    strbuf_add(&canonical, names.data, names.len);
    strbuf_puts(&canonical, "\n");
    strbuf_puts(&canonical, payload);
    hash_to_hex(canonical.data, canonical.len, hash);
    free(canonical.data);

    uint8_t key[CRYPT_KEY];
    const struct sigv4_scope scope = {{stamp, 8}, crypt_text(q->region), crypt_text(q->service)};
    crypt_signing_key(crypt_text(q->secret), scope.date, scope.region, scope.service, key);
    sigv4_sign(SIGV4_ALGORITHM, crypt_text(stamp), &scope, hash, key, signature);
    explicit_bzero(key, sizeof key);

    int used = snprintf(text, SIGN_TEXT,
                        "%s%c%s%c" SIGV4_ALGORITHM
                        " Credential=%s/%.8s/%s/%s/aws4_request, SignedHeaders=%s, Signature=%s",
                        stamp, '\0', payload, '\0', q->user, stamp, q->region, q->service,
                        names.data, signature);
    free(names.data);
    headers[0] = (struct remote_header){"X-Amz-Date", text};
    headers[1] = (struct remote_header){"X-Amz-Content-Sha256", text + strlen(stamp) + 1};
    headers[2] =
        (struct remote_header){"Authorization", text + strlen(stamp) + 1 + strlen(payload) + 1};
    return used > 0 && used < SIGN_TEXT;
}
