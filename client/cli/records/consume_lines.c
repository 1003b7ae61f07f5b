/* The "lines" protocol, for programs that know nothing about streams. Each batch of a shard's
 * records is piped to a new process, one record per line. Exit status 0 marks the batch as
 * processed; otherwise it is redelivered.
 *
 * Each write holds whole lines and, where possible, at most PIPE_BUF bytes, so that it is atomic.
 * If this command is killed, the program does not mistake half a line for a record. */
#include "client/cli/records/consume.h"

#include <limits.h>
#include <stdlib.h>

struct line_writer {
    char *text;
    size_t len, cap;
    int to;
    bool broken;
};

static void flush_lines(struct line_writer *l)
{
    l->broken = l->broken || !cli_write(l->to, l->text, l->len);
    l->len = 0;
}

static void add_line(struct line_writer *l, const void *data, size_t n)
{
    if (l->len > 0 && l->len + n + 1 > PIPE_BUF) {
        flush_lines(l);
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
    struct consume_context *m = s->user;
    struct consume_child child;
    if (!child_start(&child, m, s, false)) {
        return 1;
    }
    struct line_writer l = {.to = child.input};
    for (size_t i = 0; i < r->n && !l.broken; i++) {
        if (m->json) {
            struct batch_record v;
            struct sluice_records one;
            int64_t sub = consume_convert_record(s, &r->v[i], &v, &one);
            char *text = records_json(&one, 0, sub);
            add_line(&l, text, strlen(text));
            free(text);
        } else {
            add_line(&l, r->v[i].data, r->v[i].data_len);
        }
    }
    if (l.len > 0) {
        flush_lines(&l);
    }
    free(l.text);
    /* a program that did not read all its input may still succeed */
    return child_finish(&child, m) ? 0 : 1;
}
