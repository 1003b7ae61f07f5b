/* strbuf.h: a string builder that either grows on the heap or fills a caller's array.
 *
 * A zeroed strbuf is empty and grows with xrealloc(), so appending cannot fail. Release it with
 * strbuf_free() or strbuf_detach().
 *
 * A strbuf from strbuf_fixed() never allocates. Like snprintf(), it keeps the bytes that fit and
 * counts the rest in `dropped`.
 *
 * The contents may include NUL bytes. Every function that changes them writes a terminating NUL. */
#ifndef SLUICE_UTIL_STRBUF_H
#define SLUICE_UTIL_STRBUF_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

struct strbuf {
    char *data;     /* NULL until a growing buffer is first appended to */
    size_t len;     /* bytes in use, without the terminating NUL */
    size_t cap;     /* size of `data`, including the terminating NUL */
    size_t dropped; /* bytes that did not fit into a fixed buffer */
    bool fixed;
};

/* Returns an empty builder that writes to `array`. If size is 0, it only counts. */
struct strbuf strbuf_fixed(char *array, size_t size);

/* Appends n bytes, which must not point into the buffer itself. */
void strbuf_add(struct strbuf *b, const void *bytes, size_t n);
void strbuf_puts(struct strbuf *b, const char *s);
void strbuf_putc(struct strbuf *b, char c);
void strbuf_printf(struct strbuf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
void strbuf_vprintf(struct strbuf *b, const char *format, va_list args)
    __attribute__((format(printf, 2, 0)));

/* Returns space for n bytes and a NUL at the end of the contents. Write to it, then call
 * strbuf_commit(). A fixed buffer must have that much space left. */
char *strbuf_reserve(struct strbuf *b, size_t n);
/* Appends the first n bytes of the space from strbuf_reserve(). */
void strbuf_commit(struct strbuf *b, size_t n);

/* Shortens the contents to len bytes and resets `dropped`. Keeps the memory. */
void strbuf_truncate(struct strbuf *b, size_t len);
/* Returns the contents of a growing buffer, never NULL, and leaves the buffer empty. The caller
 * frees the result. */
char *strbuf_detach(struct strbuf *b);
/* Releases the memory of a growing buffer and leaves the buffer empty. */
void strbuf_free(struct strbuf *b);

#endif
