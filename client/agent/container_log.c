#include "client/agent/container_log.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/calendar.h"

/* An open record holds back the later records of the other stream. It is closed once the log has
 * moved on by these times, according to the entries' timestamps. */
enum { PARTIAL_WAIT_MS = 5000, MULTI_LINE_WAIT_MS = 1000 };

static const char *const stream_names[] = {"stdout", "stderr"};

struct container_entry { /* one line of the runtime's log */
    const char *text, *time;
    size_t text_len, time_len;
    size_t stream; /* index into stream_names */
    bool partial;
    int64_t time_ms;
};

struct container_stream { /* the open record of stdout or stderr */
    bool open;
    bool partial; /* its last line is incomplete */
    size_t record;
    int64_t line_ms; /* time at which its last line began */
};

struct container_joiner {
    const struct record_splitter *splitter;
    struct container_record *records;
    size_t n, capacity;
    struct container_stream streams[ARRAY_LEN(stream_names)];
    int64_t last_ms;    /* time of the last entry */
    size_t last_stream; /* stream of the last entry */
};

/* ---- entries: each function returns false if its input is malformed ---- */

static bool parse_stream_and_time(struct container_entry *e, const char *stream, size_t n)
{
    int64_t seconds;
    uint32_t us;
    e->stream = n == 6 && memcmp(stream, "stderr", n) == 0;
    if (n != 6 || memcmp(stream, stream_names[e->stream], n) != 0 ||
        e->time_len >= CONTAINER_TIME_MAX ||
        !calendar_parse_iso(e->time, e->time_len, ISO_LEAP_SECOND, &seconds, &us)) {
        return false;
    }
    e->time_ms = seconds * 1000 + us / 1000;
    return true;
}

static bool parse_cri_entry(struct container_entry *e, const char *p, size_t n)
{
    const char *fields[3]; /* time, stream and tags */
    size_t lengths[3];
    for (size_t i = 0; i < 3; i++) {
        fields[i] = p;
        lengths[i] = charset_find(ENCODING_BYTES, p, n, ' ');
        size_t skipped = min_u64(lengths[i] + 1, n);
        p += skipped;
        n -= skipped;
    }
    const char *tags = fields[2];
    if (lengths[2] == 0 || (tags[0] != 'P' && tags[0] != 'F') ||
        (lengths[2] > 1 && tags[1] != ':')) {
        return false;
    }
    *e = (struct container_entry){.text = p,
                                  .text_len = n,
                                  .time = fields[0],
                                  .time_len = lengths[0],
                                  .partial = tags[0] == 'P'};
    return parse_stream_and_time(e, fields[1], lengths[1]);
}

/* The entry points into `object`. */
static bool parse_docker_entry(struct container_entry *e, const json_t *object)
{
    const json_t *log = json_object_get(object, "log"), *time = json_object_get(object, "time"),
                 *stream = json_object_get(object, "stream");
    if (!json_is_string(log) || !json_is_string(time) || !json_is_string(stream)) {
        return false;
    }
    *e = (struct container_entry){.text = json_string_value(log),
                                  .text_len = json_string_length(log),
                                  .time = json_string_value(time),
                                  .time_len = json_string_length(time)};
    e->partial = e->text_len == 0 || e->text[e->text_len - 1] != '\n';
    e->text_len -= !e->partial;
    return parse_stream_and_time(e, json_string_value(stream), json_string_length(stream));
}

/* ---- joining ---- */

static struct container_record *append_record(struct container_joiner *j, size_t start)
{
    ARRAY_GROW(j->records, j->n, j->capacity, 64);
    j->records[j->n] = (struct container_record){.start = start};
    return &j->records[j->n++];
}

static void join_entry(struct container_joiner *j, const struct container_entry *e, size_t start,
                       size_t end)
{
    const struct record_splitter *splitter = j->splitter;
    struct container_stream *s = &j->streams[e->stream];
    struct container_record *r = s->open ? &j->records[s->record] : NULL;
    if (r != NULL && !s->partial && split_begins_record(splitter, e->text, e->text_len)) {
        r = NULL;
    }
    if (r != NULL && splitter->joined_max > 0 &&
        r->text.len + e->text_len >= splitter->joined_max) {
        r->split = true;
        r = NULL;
    }
    if (r == NULL) {
        s->record = j->n;
        s->partial = false;
        r = append_record(j, start);
        r->stream = stream_names[e->stream];
        snprintf(r->time, sizeof r->time, "%.*s", (int)e->time_len, e->time);
    } else if (!s->partial) {
        strbuf_putc(&r->text, '\n');
    }
    strbuf_add(&r->text, e->text, e->text_len);
    if (!e->partial && !splitter->as_is && r->text.len > 0 &&
        r->text.data[r->text.len - 1] == '\r') {
        strbuf_truncate(&r->text, r->text.len - 1);
    }
    r->end = end;
    s->line_ms = s->partial ? s->line_ms : e->time_ms;
    s->partial = e->partial;
    s->open = e->partial || splitter->start != NULL;
    j->last_ms = e->time_ms;
    j->last_stream = e->stream;
}

/* Adds the line of n bytes at offset `start` of the block; `end` is the offset of the next line. */
static void join_line(struct container_joiner *j, enum container_format format, const char *line,
                      size_t n, size_t start, size_t end)
{
    struct container_entry e;
    bool docker = format == CONTAINER_DOCKER || (format == CONTAINER_AUTO && line[0] == '{');
    json_t *object = docker ? json_loadb(line, n, JSON_ALLOW_NUL, NULL) : NULL;
    if (docker ? parse_docker_entry(&e, object) : parse_cri_entry(&e, line, n)) {
        join_entry(j, &e, start, end);
    } else {
        struct container_record *r = append_record(j, start);
        strbuf_add(&r->text, line, n);
        r->end = end;
    }
    json_decref(object);
}

/* Closes the open records that should wait no longer. The others then extend beyond the block. */
static void close_streams(struct container_joiner *j, enum record_flush flush)
{
    for (size_t i = 0; i < ARRAY_LEN(j->streams); i++) {
        const struct container_stream *s = &j->streams[i];
        if (!s->open) {
            continue;
        }
        bool flushed = flush >= (s->partial ? FLUSH_ALL : FLUSH_LINES);
        bool overdue =
            j->last_stream != i &&
            j->last_ms - s->line_ms > (s->partial ? PARTIAL_WAIT_MS : MULTI_LINE_WAIT_MS);
        if (flushed || overdue) {
            j->records[s->record].split = s->partial;
        } else {
            j->records[s->record].end = SIZE_MAX;
        }
    }
}

/* Returns the number of leading records that end before the next record starts. */
static size_t count_separable_records(const struct container_joiner *j, size_t parsed)
{
    size_t count = 0, end = 0;
    for (size_t i = 0; i < j->n; i++) {
        end = max_u64(end, j->records[i].end);
        count = end <= (i + 1 < j->n ? j->records[i + 1].start : parsed) ? i + 1 : count;
    }
    return count;
}

size_t container_log_split(enum container_format format, const struct record_splitter *splitter,
                           const char *p, size_t n, enum record_flush flush,
                           container_visitor *visit, void *user)
{
    struct container_joiner j = {.splitter = splitter};
    size_t at = 0;
    while (at < n) {
        if (p[at] == '\0') { /* a hole after a crash or truncation */
            at++;
            continue;
        }
        size_t len = charset_find(ENCODING_BYTES, p + at, n - at, '\n');
        if (at + len == n && flush != FLUSH_END) {
            break;
        }
        size_t end = min_u64(at + len + 1, n);
        join_line(&j, format, p + at, len, at, end);
        at = end;
    }
    close_streams(&j, flush);
    size_t count = count_separable_records(&j, at);
    size_t used = count < j.n ? j.records[count].start : at;
    for (size_t i = 0; i < j.n; i++) {
        if (i < count) {
            visit(user, &j.records[i]);
        }
        strbuf_free(&j.records[i].text);
    }
    free(j.records);
    return used;
}
