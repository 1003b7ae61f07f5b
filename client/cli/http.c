/* HTTP/1.1 over struct env (see http.h). An answer is told when it is whole and the request has left; if the connection ends with it, when the connection is closed. */
#include "client/cli/http.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/calendar.h"
#include "proto/util/err.h"
#include "storage/tls/env_tls_conn.h"

bool http_url_parse(const char *text, size_t n, struct http_url *out)
{
    *out = (struct http_url){.tls = n > 8 && strncmp(text, "https://", 8) == 0};
    size_t scheme = out->tls ? 8 : 7;
    if (n <= scheme || (!out->tls && strncmp(text, "http://", 7) != 0)) {
        return false;
    }
    text += scheme;
    n -= scheme;
    n -= text[n - 1] == '/';
    if (n == 0 || n >= sizeof out->authority || memchr(text, '/', n) != NULL || memchr(text, '@', n) != NULL || memchr(text, '?', n) != NULL) {
        return false;
    }
    memcpy(out->authority, text, n);
    const char *end = text + n, *close = text[0] == '[' ? memchr(text, ']', n) : NULL, *from = close != NULL ? text + 1 : text;
    const char *colon = memchr(close != NULL ? close : text, ':', (size_t)(end - (close != NULL ? close : text)));
    const char *host_end = close != NULL ? close : colon != NULL ? colon : end;
    if (host_end == from || (size_t)(host_end - from) >= sizeof out->host || (close != NULL && close + 1 != (colon != NULL ? colon : end))) {
        return false;
    }
    memcpy(out->host, from, (size_t)(host_end - from));
    out->port = out->tls ? 443 : 80;
    if (colon != NULL) {
        unsigned port = 0;
        for (const char *p = colon + 1; p < end; p++) {
            if (*p < '0' || *p > '9' || (port = port * 10 + (unsigned)(*p - '0')) > 65535) {
                return false;
            }
        }
        if (port == 0) {
            return false;
        }
        out->port = (uint16_t)port;
    }
    return true;
}

void http_client_close(struct http_client *h, const char *why)
{
    if (!h->closing) {
        h->closing = true;
        err_set(h->why, "%s", why);
        env_conn_close(&h->conn);
    }
}

/* ---- sending -------------------------------------------------------------------------------------------------------------------- */

static void written(struct env_write *w);

void http_client_send(struct http_client *h, const struct iovec *iov, unsigned n_iov)
{
    sluice_assert(h->ready && !h->asked);
    h->asked = true;
    if (!h->closing) {
        h->write = (struct env_write){.iov = iov, .n_iov = n_iov};
        h->writing = true;
        env_conn_write(&h->conn, &h->write, written);
    }
}

/* ---- receiving ------------------------------------------------------------------------------------------------------------------ */

/* The value of a header in the head, or NULL. */
static const char *header(const struct http_client *h, const char *name)
{
    size_t n = strlen(name);
    for (const char *line = memmem(h->in, h->head_n, "\r\n", 2); line != NULL;) {
        line += 2;
        size_t left = (size_t)(h->in + h->head_n - line);
        if (left > n && strncasecmp(line, name, n) == 0 && line[n] == ':') {
            return line + n + 1 + strspn(line + n + 1, " \t");
        }
        line = memmem(line, left, "\r\n", 2);
    }
    return NULL;
}

/* The head has arrived: how long is the body? False: closed, as something is wrong. */
static bool head_read(struct http_client *h)
{
    char why[ERR_MAX] = "";
    h->status = 0;
    if (h->head_n >= 13 && memcmp(h->in, "HTTP/1.", 7) == 0 && h->in[8] == ' ') {
        h->status = (unsigned)strtoul(h->in + 9, NULL, 10); /* ends at the blank or the line's end at the latest */
    }
    if (h->status < 200 || h->status > 999) {
        http_client_close(h, "the server does not support HTTP/1.1");
        return false;
    }
    const char *length = header(h, "Content-Length"), *connection = header(h, "Connection");
    h->last = h->in[7] != '1' || (connection != NULL && strncasecmp(connection, "close", 5) == 0);
    char *end = NULL;
    unsigned long n = length != NULL && length[0] >= '0' && length[0] <= '9' ? strtoul(length, &end, 10) : 0;
    if (end == NULL || *end != '\r') {
        err_set(why, "the response (status %u) has no Content-Length", h->status);
    } else if (n > HTTP_BODY_MAX) {
        err_set(why, "the response is too large (%lu bytes)", n);
    }
    if (why[0] != '\0') {
        http_client_close(h, why);
        return false;
    }
    h->body_n = n;
    return true;
}

/* "Tue, 22 Dec 2026 05:02:44 GMT" */
static uint64_t date_ms(const struct http_client *h)
{
    const char *text = header(h, "Date");
    int64_t seconds;
    bool valid = text != NULL && calendar_parse_http(text, strcspn(text, "\r\n"), &seconds);
    return valid ? (uint64_t)seconds * 1000 : 0;
}

static bool whole(const struct http_client *h) { return h->head_n > 0 && h->in_n == h->head_n + h->body_n; }

static void tell(struct http_client *h)
{
    const struct http_answer a = {.status = h->status, .body = h->in + h->head_n, .n = h->body_n, .date_ms = date_ms(h), .last = h->last};
    h->asked = false;
    h->in_n = h->head_n = 0; /* the bytes stay where they are during the call: nothing is read within it */
    h->ops->answer(h, &a);
}

static void tell_if_whole(struct http_client *h)
{
    if (!whole(h) || h->writing || h->closing) {
        return;
    }
    if (h->last) {
        http_client_close(h, "the server closed the connection");
    } else {
        tell(h);
    }
}

static void written(struct env_write *w)
{
    struct http_client *h = container_of(w, struct http_client, write);
    h->writing = false;
    tell_if_whole(h);
}

/* Once the body's length is known, the buffer grows to hold all of it. */
static size_t on_buffer(struct env_conn *conn, void **base)
{
    struct http_client *h = conn->user;
    size_t needed = (h->head_n > 0 ? h->head_n + h->body_n : h->in_n) + TLS_RECORD_BYTES;
    if (needed > h->in_cap) {
        h->in_cap = max_u64(h->in_cap * 2, needed);
        h->in = xrealloc(h->in, h->in_cap);
    }
    *base = h->in + h->in_n;
    return h->in_cap - h->in_n - 1;
}

static void take(struct http_client *h, size_t n)
{
    if (!h->asked) {
        http_client_close(h, "the server sent an unsolicited response");
        return;
    }
    h->in_n += n;
    h->in[h->in_n] = '\0';
    if (h->head_n == 0) {
        const char *end = memmem(h->in, h->in_n, "\r\n\r\n", 4);
        if (end == NULL && h->in_n <= HTTP_HEAD_MAX) {
            return;
        }
        if (end == NULL) {
            http_client_close(h, "the response headers are not terminated");
            return;
        }
        h->head_n = (size_t)(end - h->in) + 4;
        if (!head_read(h)) {
            h->head_n = 0;
            return;
        }
    }
    if (h->in_n > h->head_n + h->body_n) {
        h->head_n = 0;
        http_client_close(h, "the server sent data after the response");
        return;
    }
    tell_if_whole(h);
}

/* TLS may know more than the system. */
static void broken(struct http_client *h, int status)
{
    const char *tls = tls_conn_error(&h->conn);
    http_client_close(h, tls[0] != '\0' ? tls : env_net_error(status));
}

static void on_read(struct env_conn *conn, void *data, ssize_t n)
{
    struct http_client *h = conn->user;
    (void)data;
    if (n > 0) {
        take(h, (size_t)n);
        return;
    }
    h->last = true;
    if (n == 0) {
        http_client_close(h, "the server closed the connection");
    } else {
        broken(h, (int)n);
    }
}

/* ---- opening and closing ---------------------------------------------------------------------------------------------------------- */

static void on_connected(struct env_conn *conn, int status)
{
    struct http_client *h = conn->user;
    if (status != 0) {
        broken(h, status);
        return;
    }
    env_conn_read(conn, true);
    h->ready = true;
    h->ops->ready(h);
}

static void on_closed(struct env_conn *conn)
{
    struct http_client *h = conn->user;
    if (h->asked && whole(h)) {
        h->last = true;
        tell(h);
    }
    h->open = h->ready = false;
    h->ops->gone(h, h->why);
}

static const struct env_conn_ops conn_ops = {
    .connected = on_connected, .buffer = on_buffer, .read = on_read, .closed = on_closed};

int http_client_open(struct http_client *h, struct env *env, const struct http_url *url, struct tls_context *tls)
{
    h->in_n = h->head_n = 0;
    h->ready = h->writing = h->asked = h->closing = h->last = false;
    h->why[0] = '\0';
    h->conn = (struct env_conn){.ops = &conn_ops, .user = h};
    if (url->tls && tls != NULL) {
        tls_conn_connect(&h->conn, tls, NULL, 0);
    }
    int code = env_connect(env, &h->conn, url->host, url->port);
    h->open = code == 0;
    return code;
}

void http_client_deinit(struct http_client *h)
{
    free(h->in);
    h->in = NULL;
    h->in_cap = 0;
}
