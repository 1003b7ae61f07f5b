/* fate.c: see fate.h. */
#include "client/worker/delivery/fate.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/utf8.h"

enum { TEXT_MAX = 1024 };

/* Stores answer anything. People read it, and JSON gets it: UTF-8 on one line. */
static size_t make_readable(char *text, size_t n)
{
    for (unsigned cut = 0; cut < 4 && cut <= n;
         cut++) { /* perhaps only its last character is in part */
        if (utf8_valid(text, n - cut)) {
            n -= cut;
            break;
        }
    }
    bool valid = utf8_valid(text, n);
    for (size_t i = 0; i < n; i++) {
        unsigned char c = (unsigned char)text[i];
        text[i] = c < ' ' || c == 0x7f ? ' ' : c >= 0x80 && !valid ? '?' : text[i];
    }
    while (n > 0 && text[n - 1] == ' ') {
        n--;
    }
    return n;
}

const char *fate_text(struct sink_batch *b, const char *format, ...)
{
    char text[TEXT_MAX];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    size_t len = n < 0 ? 0 : n < TEXT_MAX ? (size_t)n : TEXT_MAX - 1;
    len = make_readable(text, len);
    char *kept = b->keep(b, len + 1);
    memcpy(kept, text, len);
    kept[len] = '\0';
    return kept;
}

void fate_tell(struct sink_batch *b, size_t from, size_t n, enum sink_fate fate, const char *code,
               const char *message)
{
    for (size_t i = from; i < from + n; i++) {
        b->v[i].fate = fate;
        b->v[i].code = code;
        b->v[i].message = message;
    }
    if (fate == SINK_AGAIN) {
        snprintf(b->trouble, sizeof b->trouble, "%s", message);
    }
}

void fate_in_pieces(const struct fate_pieces *p, void *sink, struct sink_batch *b)
{
    size_t most = b->n; /* records of a request: less while the store finds them too large */
    for (size_t from = 0; from < b->n;) {
        size_t n = 0, size = 0;
        while (from + n < b->n && n < most) {
            size += b->v[from + n].len / 3 * p->thirds + p->thirds + p->more;
            if (size > p->max && n > 0) {
                break;
            }
            n++;
        }
        switch (p->send(sink, b, from, n)) {
        case FATE_SENT:
            from += n;
            most = min_u64(2 * most, b->n);
            break;
        case FATE_TOO_LARGE:
            sluice_assert(n > 1);
            most = n / 2;
            break;
        case FATE_STOP:
            while (b->v[from].fate != SINK_AGAIN) { /* perhaps it took some */
                from++;
                n--;
                sluice_assert(n > 0);
            }
            fate_tell(b, from + n, b->n - from - n, SINK_AGAIN, b->v[from].code,
                      b->v[from].message);
            return;
        }
    }
}

struct remote_options fate_remote(const Sluice__Connection *c)
{
    return (struct remote_options){.address = c->address,
                                   .user = c->user,
                                   .secret = c->secret,
                                   .region = c->region,
                                   .ca = c->ca,
                                   .no_verify = c->tls == SLUICE__CONNECTION__TLS__NO_VERIFY};
}
