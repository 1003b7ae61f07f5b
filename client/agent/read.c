/* read.c: reads new data from log files, converts it to records and sends them. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/convert.h"
#include "client/agent/flow.h"
#include "proto/base.h"

enum {
    BLOCK = 64 << 10,
    BLOCK_MAX = 4 << 20, /* large enough for a record of RECORD_MAX bytes in any encoding */
    ROTATED_MS = 5000,   /* idle time after which a rotated file's unterminated last line is sent */
    OPEN_RECORD_MS = 1000, /* idle time after which the last multi-line record is sent */
    IDLE_MS = 10000,       /* idle time after which a file is polled only once per second */
    /* idle time after which a file is closed, if it is deleted or a scan can find it again */
    CLOSE_MS = 60000,
    FORCE_CLOSE_MS = 3600000, /* idle time after which any file is closed */
    DAMAGED_MS = 60000,       /* how long an unreadable compressed file is retried */
    KEY_BYTES = 32
};

/* ---- single records ---- */

/* Adds a record to the batch, truncated to the destination's size limit. */
static void add_record(struct flow *f, struct send_batch *p, struct strbuf *t)
{
    const struct flow_settings *s = f->settings;
    size_t most = s->stream[0] == '>' ? DELIVERY_MAX : RECORD_MAX - KEY_BYTES;
    if (t->len > most) {
        const char *end = s->terminator != NULL ? s->terminator : s->drop_line_ends ? "" : "\n";
        size_t kept = most - strlen(end);
        while (kept > 0 && ((unsigned char)t->data[kept] & 0xc0) == 0x80) { /* inside a character */
            kept--;
        }
        strbuf_truncate(t, kept);
        strbuf_puts(t, end);
        f->counts.truncated++;
    }
    send_batch_add(p, t->data, t->len, (size_t)s->aggregated_bytes);
}

static bool is_blank(const struct strbuf *t)
{
    for (size_t i = 0; i < t->len; i++) {
        if (strchr(" \t\r\n", t->data[i]) == NULL || t->data[i] == '\0') {
            return false;
        }
    }
    return true;
}

/* Logs a conversion problem together with the line, at most once a minute per flow. */
static void warn_about_line(struct flow *f, const struct logfile *c, const struct strbuf *t,
                            const char *err, uint64_t now_ms)
{
    if (f->line_logged_ms == 0 || now_ms - f->line_logged_ms > 60000) {
        f->line_logged_ms = now_ms;
        agent_log("%s: %s. The line: %.*s", c->path, err, (int)min_u64(t->len, 200), t->data);
    }
}

/* Decodes and converts one record, and adds it to the batch unless it is filtered out. Returns
 * false if it is the footer line that ends the file. */
static bool process_record(struct flow *f, struct send_batch *p, const struct logfile *c,
                           const char *raw, struct record_span span, struct strbuf *t,
                           uint64_t now_ms)
{
    const char *made;
    size_t n;
    strbuf_truncate(t, 0);
    split_decode_record(
        &f->splitter, raw,
        f->splitter.as_is && !f->settings->drop_line_ends ? span.raw_len : span.text, t);
    if (f->footer != NULL && pattern_match(f->footer, t->data, t->len) == 1) {
        return false;
    }
    f->counts.lines++;
    if (f->settings->convert != NULL) {
        if (is_blank(t)) {
            f->counts.dropped++;
            return true;
        }
        switch (convert_text(f->settings->convert, c->path, t->data, t->len, &made, &n)) {
        case CONVERT_DROPPED:
            f->counts.dropped++;
            return true;
        case CONVERT_UNMATCHED:
            f->counts.unmatched++;
            warn_about_line(
                f, c, t,
                "LOGTOJSON left out what is not built as its logFormat or matchPattern says",
                now_ms);
            return true;
        case CONVERT_DONE:
            break;
        }
        const char *warning = convert_warning(f->settings->convert);
        if (warning != NULL) {
            warn_about_line(f, c, t, warning, now_ms);
        }
        strbuf_truncate(t, 0);
        strbuf_add(t, made, n);
    }
    if (!f->settings->drop_line_ends && (!f->splitter.as_is || f->settings->convert != NULL)) {
        strbuf_add(t, "\n", 1);
    }
    add_record(f, p, t);
    return true;
}

/* ---- blocks ---- */

/* Sets *at to the offset after the byte order mark and the header lines. Returns false if they are
 * not complete yet. */
static bool skip_header(struct flow *f, struct logfile *c, const char *p, size_t n, bool ended,
                        size_t *at)
{
    size_t mark;
    if (!logfile_detect_encoding(c, p, n, &mark) && !ended) {
        return false;
    }
    f->splitter.encoding = c->encoding;
    *at = f->splitter.as_is ? 0 : mark;
    for (long i = 0; i < f->settings->header_lines; i++) {
        size_t line = split_line(&f->splitter, p + *at, n - *at);
        if (!split_ends_in_newline(&f->splitter, p + *at, line) && !ended && n < BLOCK_MAX) {
            return false;
        }
        *at += line;
    }
    return true;
}

/* Returns the number of NUL bytes at p. They appear when a program keeps writing at its old offset
 * after the file was truncated. */
static size_t skip_zeros(const struct logfile *c, const char *p, size_t n)
{
    size_t i = 0;
    while (c->encoding <= ENCODING_UTF8 && i < n && p[i] == '\0') {
        i++;
    }
    return i;
}

/* Adds to the batch the records in the first n bytes of r->block, which were read at the read
 * position of c. Returns the number of bytes consumed. */
static size_t process_block(struct flow *f, struct flow_reader *r, struct send_batch *batch,
                            struct logfile *c, size_t n, bool ended, bool *in_long_line,
                            uint64_t now_ms)
{
    const char *p = r->block;
    size_t at = 0;
    f->splitter.encoding = c->encoding;
    if (c->read.position == 0 && !skip_header(f, c, p, n, ended, &at)) {
        return 0;
    }
    while (at < n && !c->footer && send_batch_bytes(batch) < SEND_BATCH_BYTES &&
           send_batch_records(batch) < SEND_BATCH_RECORDS) {
        if (*in_long_line) {
            size_t line = split_line(&f->splitter, p + at, n - at);
            *in_long_line = !split_ends_in_newline(&f->splitter, p + at, line);
            at += line;
            continue;
        }
        at += f->splitter.as_is ? 0 : skip_zeros(c, p + at, n - at);
        struct record_span span = split_record(&f->splitter, p + at, n - at, ended);
        if (span.raw_len == 0) {
            break;
        }
        c->footer = !process_record(f, batch, c, p + at, span, &r->decoded, now_ms);
        at += c->footer ? 0 : span.raw_len;
    }
    if (at == 0 && n == BLOCK_MAX) {
        /* the record exceeds the largest block: send its start and skip the rest */
        process_record(f, batch, c, p, (struct record_span){n, n}, &r->decoded, now_ms);
        *in_long_line = true;
        return n;
    }
    return at;
}

/* ---- files ---- */

/* Handles a log file without new data: schedules the next poll, and finishes or closes the file if
 * it has been idle long enough. */
static void handle_idle_file(struct flow *f, struct logfile *c, const struct stat *st,
                             uint64_t now_ms)
{
    uint64_t quiet = now_ms - c->changed_ms;
    c->poll_due_ms = now_ms + (quiet > IDLE_MS ? SCAN_MS : (uint64_t)f->settings->poll_ms);
    if (c->batches_in_flight > 0) {
        return;
    }
    c->finished = c->rotated && quiet > IDLE_MS;
    if (quiet > FORCE_CLOSE_MS || (quiet > CLOSE_MS && (st->st_nlink == 0 || c->matched)) ||
        c->unzip != NULL) {
        c->size = c->unzip != NULL ? c->read.position : c->size;
        c->finished = c->rotated;
        logfile_close(c);
        c->poll_due_ms = UINT64_MAX; /* scan.c detects when the closed file grows */
    }
}

/* Returns true if the n bytes in r->block, which end at the current end of the file, should be sent
 * without waiting for more data. */
static bool should_flush_tail(const struct flow *f, const struct flow_reader *r,
                              const struct logfile *c, size_t n, uint64_t now_ms)
{
    uint64_t quiet = now_ms - c->changed_ms;
    return c->unzip != NULL || quiet >= (uint64_t)f->settings->age_ms ||
           (c->rotated && quiet >= ROTATED_MS) ||
           (f->splitter.start != NULL && quiet >= OPEN_RECORD_MS && r->block[n - 1] == '\n');
}

static void resize_block(struct flow_reader *r, size_t capacity)
{
    if (r->capacity != capacity) {
        free(r->block);
        strbuf_free(&r->decoded);
        r->block = xmalloc(capacity);
        r->capacity = capacity;
    }
}

static struct read_position position_after(const struct logfile *c, const char *block, size_t used,
                                           bool in_long_line)
{
    size_t known = min_u64(used, LOGFILE_BEFORE_BYTES);
    return (struct read_position){.position = c->read.position + used,
                                  .before = fingerprint_make(block + used - known, known),
                                  .in_long_line = in_long_line};
}

/* Returns true if the open, fully read file was truncated since it had the size `before`, even if
 * it has grown back to the same size. */
static bool was_truncated(struct logfile *c, uint64_t before, uint64_t changed_ns)
{
    if (c->size < c->read.position || c->size < before) {
        return true;
    }
    if (changed_ns <= c->mtime_ns) {
        return false;
    }
    c->mtime_ns = changed_ns;
    return c->read.position == 0 || !logfile_is_intact(c);
}

bool flow_read(struct flow *f, struct flow_reader *r, struct logfile *c, uint64_t now_ms)
{
    struct stat st;
    if (now_ms < c->poll_due_ms ||
        (f->queue.bytes > 0 && f->queue.bytes + SEND_BATCH_BYTES > r->queue_bytes_max)) {
        return false;
    }
    bool opened = c->fd < 0;
    uint64_t size = c->size;
    if (logfile_open(c) != 0 || fstat(c->fd, &st) != 0) {
        c->poll_due_ms = now_ms + SCAN_MS; /* scan.c locates the moved file */
        return false;
    }
    if (opened && (st.st_ino != c->ino || st.st_dev != c->dev)) {
        flow_handle_replaced(f, c, now_ms);
        return true;
    }
    uint64_t changed_ns = (uint64_t)st.st_mtim.tv_sec * 1000000000u + (uint64_t)st.st_mtim.tv_nsec;
    uint64_t seen_ns = c->mtime_ns;
    if (c->unzip == NULL && (uint64_t)st.st_size != c->size) {
        c->changed_ms = now_ms;
        c->size = (uint64_t)st.st_size;
        c->mtime_ns = max_u64(c->mtime_ns, changed_ns);
    }
    if (c->unzip == NULL && c->size <= c->read.position && !opened) {
        if (was_truncated(c, size, changed_ns)) {
            c->size = size; /* keep the size of the old data, not that of its replacement */
            c->mtime_ns = seen_ns;
            flow_handle_replaced(f, c, now_ms);
            return true;
        }
        handle_idle_file(f, c, &st, now_ms);
        return false;
    }
    resize_block(r, max_u64(r->capacity, BLOCK));
    long n = logfile_read(c, c->read.position, r->block, r->capacity);
    if (!logfile_is_intact(c)) {
        c->size = size;
        c->mtime_ns = seen_ns;
        flow_handle_replaced(f, c, now_ms);
        return true;
    }
    if (c->read.position == 0 && n > 0) {
        /* the file may have been rewritten since it was fingerprinted */
        c->head = fingerprint_make(r->block, min_u64((uint64_t)n, LOGFILE_HEAD_BYTES));
    }
    /* Check only after the read, so that any data that was in the file earlier has been copied by
     * now. */
    if (c->unzip == NULL && c->read.position == 0 && n > 0 && changed_ns > seen_ns) {
        c->mtime_ns = changed_ns;
        if (flow_find_missed_copy(f, c, now_ms)) {
            return true;
        }
    }
    if (n < 0 && c->unzip != NULL && now_ms - c->changed_ms < DAMAGED_MS) {
        logfile_close(c); /* compression may still be in progress */
        c->poll_due_ms = now_ms + SCAN_MS;
        return false;
    }
    if (n < 0 && c->unzip != NULL && c->batches_in_flight == 0) {
        agent_log("%s is damaged: what follows the first %llu bytes of its text is left out",
                  c->path, (unsigned long long)c->read.position);
    }
    if (n <= 0 || c->footer) {
        handle_idle_file(f, c, &st, now_ms);
        return false;
    }
    bool at_end = (size_t)n < r->capacity, in_long_line = c->read.in_long_line;
    struct send_batch *p = send_batch_new();
    size_t used = process_block(f, r, p, c, (size_t)n,
                                at_end && should_flush_tail(f, r, c, (size_t)n, now_ms),
                                &in_long_line, now_ms);
    if (used == 0) {
        send_batch_free(p);
        if (!at_end && !c->footer) {
            /* long record: retry at once with a larger block, since other files share the block */
            resize_block(r, min_u64(r->capacity * 4, BLOCK_MAX));
            return flow_read(f, r, c, now_ms);
        }
        c->poll_due_ms = now_ms + (uint64_t)f->settings->poll_ms;
        return false;
    }
    struct read_position end = position_after(c, r->block, used, in_long_line);
    c->read = end;
    c->finished = false;
    f->counts.bytes += used;
    logfile_update_fingerprints(c);
    send_queue_add(&f->queue, p, c, &end);
    resize_block(r, BLOCK);
    if (at_end && used == (size_t)n) {
        c->poll_due_ms = now_ms + (uint64_t)f->settings->poll_ms;
        return false;
    }
    return true;
}

struct send_batch *flow_sample(struct flow *f, struct flow_reader *r, const char *path, int *code)
{
    struct stat st = {0};
    struct logfile *c = logfile_new(path, &st);
    struct send_batch *p = send_batch_new();
    bool in_long_line = false;
    resize_block(r, BLOCK_MAX);
    *code = logfile_open(c);
    long n = *code == 0 ? logfile_read(c, 0, r->block, r->capacity) : 0;
    if (n > 0) {
        process_block(f, r, p, c, (size_t)n, (size_t)n < r->capacity, &in_long_line, 0);
    }
    logfile_free(c);
    return p;
}
