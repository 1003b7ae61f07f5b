#include "proto/util/strbuf.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"

struct strbuf strbuf_fixed(char *array, size_t size)
{
    if (size > 0) {
        array[0] = '\0';
    }
    return (struct strbuf){.data = array, .cap = size, .fixed = true};
}

/* Returns the number of bytes that can be appended without growing. */
static size_t free_space(const struct strbuf *b)
{
    return b->cap > 0 ? b->cap - b->len - 1 : 0;
}

char *strbuf_reserve(struct strbuf *b, size_t n)
{
    if (b->cap - b->len <= n) {
        sluice_assert(!b->fixed);
        sluice_assert(n < SIZE_MAX / 2 - b->len);
        b->cap = max_u64(b->len + n + 1, b->cap + b->cap / 2 + 64);
        b->data = xrealloc(b->data, b->cap);
        b->data[b->len] = '\0';
    }
    return b->data + b->len;
}

void strbuf_commit(struct strbuf *b, size_t n)
{
    sluice_assert(n < b->cap - b->len);
    b->len += n;
    b->data[b->len] = '\0';
}

void strbuf_add(struct strbuf *b, const void *bytes, size_t n)
{
    if (b->fixed) {
        size_t kept = min_u64(n, free_space(b));
        b->dropped += n - kept;
        n = kept;
        if (n == 0) {
            return;
        }
    }
    char *end = strbuf_reserve(b, n);
    if (n > 0) {
        memcpy(end, bytes, n);
    }
    strbuf_commit(b, n);
}

void strbuf_puts(struct strbuf *b, const char *s)
{
    strbuf_add(b, s, strlen(s));
}

void strbuf_putc(struct strbuf *b, char c)
{
    if (free_space(b) == 0) {
        strbuf_add(b, &c, 1);
        return;
    }
    b->data[b->len++] = c;
    b->data[b->len] = '\0';
}

void strbuf_vprintf(struct strbuf *b, const char *format, va_list args)
{
    va_list first;
    va_copy(first, args);
    int result = vsnprintf(b->cap > 0 ? b->data + b->len : NULL, b->cap - b->len, format, first);
    va_end(first);
    sluice_assert(result >= 0);
    size_t n = (size_t)result;
    if (n < b->cap - b->len) {
        b->len += n;
    } else if (b->fixed) {
        size_t kept = free_space(b);
        b->dropped += n - kept;
        b->len += kept;
    } else {
        vsnprintf(strbuf_reserve(b, n), n + 1, format, args);
        b->len += n;
    }
}

void strbuf_printf(struct strbuf *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    strbuf_vprintf(b, format, args);
    va_end(args);
}

void strbuf_truncate(struct strbuf *b, size_t len)
{
    sluice_assert(len <= b->len);
    b->len = len;
    b->dropped = 0;
    if (b->cap > 0) {
        b->data[len] = '\0';
    }
}

char *strbuf_detach(struct strbuf *b)
{
    sluice_assert(!b->fixed);
    strbuf_reserve(b, 0);
    char *data = b->data;
    *b = (struct strbuf){0};
    return data;
}

void strbuf_free(struct strbuf *b)
{
    sluice_assert(!b->fixed);
    free(b->data);
    *b = (struct strbuf){0};
}
