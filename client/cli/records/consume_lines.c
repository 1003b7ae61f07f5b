/* Records as lines for a program that knows nothing of streams: each portion of a shard's records goes
 * to a program of its own. If that ends with status 0, they are processed; else they come again.
 *
 * Whole lines are written at once, as far as the system promises that: a program whose input ends early,
 * since this one was killed, does not take half a line for a record. */
#include "client/cli/records/consume.h"

#include <limits.h>
#include <stdlib.h>

struct lines {
    char *text;
    size_t len, cap;
    int to;
    bool broken;
};

static void flush(struct lines *l)
{
    l->broken = l->broken || !cli_write(l->to, l->text, l->len);
    l->len = 0;
}

static void add(struct lines *l, const void *data, size_t n)
{
    if (l->len > 0 && l->len + n + 1 > PIPE_BUF) {
        flush(l);
    }
    if (l->text == NULL || l->len + n + 1 > l->cap) {
        l->cap = l->len + n + 1 > PIPE_BUF ? l->len + n + 1 : PIPE_BUF;
        l->text = xrealloc(l->text, l->cap);
    }
    memcpy(l->text + l->len, data, n);
    l->text[l->len + n] = '\n';
    l->len += n + 1;
}

int lines_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct consume *m = s->user;
    struct child child;
    if (!child_start(&child, m, s, false)) {
        return 1;
    }
    struct lines l = {.to = child.input};
    for (size_t i = 0; i < r->n && !l.broken; i++) {
        if (m->json) {
            struct batch_record v;
            struct sluice_records one;
            int64_t sub = consume_stored(s, &r->v[i], &v, &one);
            char *text = records_json(&one, 0, sub);
            add(&l, text, strlen(text));
            free(text);
        } else {
            add(&l, r->v[i].data, r->v[i].data_len);
        }
    }
    if (l.len > 0) {
        flush(&l);
    }
    free(l.text);
    return child_end(&child, m)
               ? 0
               : 1; /* one that did not want all of its input may still be content */
}
