/* response.c: see response.h. */
#include "client/remote/response.h"

#include <ctype.h>
#include <stdlib.h>

#include "proto/base.h"

enum { HEADERS_MAX = 64 * 1024, RESERVE_MAX = 128 << 20 };

/* Returns the body's length according to the headers, or 0 if it is unknown or above the limit. */
static size_t announced_length(const struct response_builder *g)
{
    size_t n;
    const char *header = remote_response_header(g->a, "content-length", &n);
    unsigned long long length = header != NULL ? strtoull(header, NULL, 10) : 0;
    return length <= min_u64(g->max, RESERVE_MAX) ? (size_t)length : 0;
}

bool response_add_body(struct response_builder *g, const void *data, size_t n)
{
    struct remote_response *a = g->a;
    if (n > g->max - a->body_len - a->streamed) {
        g->too_large = true;
        return false;
    }
    if (g->sink != NULL && g->succeeded && n > 0) {
        g->sink->write(g->sink->user, a->streamed, data, n);
        a->streamed += n;
        return true;
    }
    if (a->body_len + n + 1 > g->body_capacity) {
        size_t guess = a->body_len == 0 && n > 0 ? announced_length(g) + 1 : 2 * g->body_capacity;
        g->body_capacity = max_u64(guess, a->body_len + n + 1);
        a->body = xrealloc(a->body, g->body_capacity);
    }
    memcpy(a->body + a->body_len, data, n);
    a->body_len += n;
    a->body[a->body_len] = '\0';
    return true;
}

/* Stores "Name: value\r\n" as "name: value\n". A status line discards the earlier headers, which
 * belong to an interim response such as 100. */
bool response_add_header(struct response_builder *g, const char *line, size_t n)
{
    if (n >= 5 && memcmp(line, "HTTP/", 5) == 0) {
        const char *space = memchr(line, ' ', n - 1);
        g->begun = true;
        g->succeeded = space != NULL && space[1] == '2';
        g->headers_len = 0;
        if (g->a->headers != NULL) {
            g->a->headers[0] = '\0';
        }
        return true;
    }
    while (n > 0 && (line[n - 1] == '\r' || line[n - 1] == '\n')) {
        n--;
    }
    const char *colon = n > 0 ? memchr(line, ':', n) : NULL;
    if (colon == NULL) {
        return true;
    }
    size_t needed = g->headers_len + n + 3;
    if (needed > HEADERS_MAX) {
        g->too_large = true;
        return false;
    }
    if (needed > g->headers_capacity) {
        g->headers_capacity = max_u64(2 * g->headers_capacity, needed);
        g->a->headers = xrealloc(g->a->headers, g->headers_capacity);
    }
    char *out = g->a->headers + g->headers_len;
    size_t name = (size_t)(colon - line), from = name + 1;
    while (from < n && (line[from] == ' ' || line[from] == '\t')) {
        from++;
    }
    for (size_t i = 0; i < name; i++) {
        *out++ = line[i] != '\0' && line[i] != '\n' ? (char)tolower((unsigned char)line[i]) : '?';
    }
    *out++ = ':';
    *out++ = ' ';
    for (; from < n; from++) {
        *out++ = line[from] != '\0' && line[from] != '\n' ? line[from] : ' ';
    }
    *out++ = '\n';
    *out = '\0';
    g->headers_len = (size_t)(out - g->a->headers);
    return true;
}
const char *remote_response_header(const struct remote_response *a, const char *name, size_t *len)
{
    size_t n = strlen(name);
    for (const char *line = a->headers; line != NULL && *line != '\0';) {
        const char *end = strchr(line, '\n');
        if (strncmp(line, name, n) == 0 && line[n] == ':') {
            *len = (size_t)(end - (line + n + 2));
            return line + n + 2;
        }
        line = end + 1;
    }
    return NULL;
}

void remote_response_free(struct remote_response *a)
{
    free(a->body);
    free(a->headers);
    a->body = NULL;
    a->headers = NULL;
}
