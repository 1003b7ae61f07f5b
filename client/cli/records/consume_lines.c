/* The "lines" protocol, for programs that know nothing about streams. Each batch of a shard's
 * records is piped to a new process, one record per line. Exit status 0 marks the batch as
 * processed; otherwise it is redelivered.
 *
 * Each write holds whole lines and, where possible, at most PIPE_BUF bytes, so that it is atomic.
 * If this command is killed, the program does not mistake half a line for a record. */
#include "client/cli/records/consume.h"

#include <limits.h>
#include <stdlib.h>

#include "proto/util/strbuf.h"

struct line_writer {
    struct strbuf text;
    int to;
    bool broken;
};

static void flush_lines(struct line_writer *l)
{
    l->broken = l->broken || !cli_write(l->to, l->text.data, l->text.len);
    strbuf_truncate(&l->text, 0);
}

/* A `position` that is not empty precedes the data, with a tab. */
static void add_line(struct line_writer *l, const char *position, const void *data, size_t n)
{
    size_t prefix_len = position[0] != '\0' ? strlen(position) + 1 : 0;
    if (l->text.len > 0 && l->text.len + prefix_len + n + 1 > PIPE_BUF) {
        flush_lines(l);
    }
    if (prefix_len > 0) {
        strbuf_printf(&l->text, "%s\t", position);
    }
    strbuf_add(&l->text, data, n);
    strbuf_putc(&l->text, '\n');
}

int lines_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct consume_context *m = s->user;
    struct consume_child child;
    struct kafka_base storage;
    const struct kafka_base *base;
    struct strbuf decoded = {0};
    if (!consume_find_base(s, &storage, &base) ||
        (m->decoders != NULL && !consume_decode_batch(s, r, base, &decoded)) ||
        !child_start(&child, m, s, false)) {
        strbuf_free(&decoded);
        return 1;
    }
    struct line_writer l = {.to = child.input};
    for (size_t at = 0; at < decoded.len && !l.broken;) {
        size_t n = strcspn(decoded.data + at, "\n");
        add_line(&l, "", decoded.data + at, n);
        at += n + 1;
    }
    for (size_t i = 0; i < r->n && decoded.len == 0 && !l.broken; i++) {
        if (m->json) {
            struct batch_record v;
            struct sluice_records one;
            int64_t sub = consume_convert_record(s, &r->v[i], &v, &one);
            char *text = records_json(&one, 0, sub, base);
            add_line(&l, "", text, strlen(text));
            free(text);
        } else {
            char text[KAFKA_POSITION_TEXT_MAX];
            add_line(&l, base != NULL ? kafka_position_text(base, r->v[i].offset, text) : "",
                     r->v[i].data, r->v[i].data_len);
        }
    }
    if (l.text.len > 0) {
        flush_lines(&l);
    }
    strbuf_free(&l.text);
    strbuf_free(&decoded);
    /* a program that did not read all its input may still succeed */
    return child_finish(&child, m) ? 0 : 1;
}
