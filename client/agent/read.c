/* From what is new in a file to records on their way. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/convert.h"
#include "client/agent/flow.h"
#include "proto/base.h"

enum {
    BLOCK = 64 << 10,
    BLOCK_MAX = 4 << 20, /* holds a record of RECORD_MAX in any encoding */
    ROTATED_MS =
        5000, /* a last line without its end is sent after so long, if its file was rotated */
    OPEN_RECORD_MS = 1000, /* the last record of several lines after so long without another line */
    QUIET_MS = 10000,      /* then a file is looked at every second alone */
    CLOSE_MS = 60000,      /* then it is closed, if it can be found again */
    LET_GO_MS = 3600000,   /* then it is closed in any case */
    DAMAGED_MS = 60000,    /* a compressed file that cannot be read is tried again for so long */
    KEY_BYTES = 32
};

/* ---- single records ------------------------------------------------------------------------------- */

/* Puts a record into the parcel, cut to what a stream takes. */
static void add(struct flow *f, struct parcel *p, struct strbuf *t)
{
    const struct flow_settings *s = f->settings;
    size_t most = s->stream[0] == '>' ? DELIVERY_MAX : RECORD_MAX - KEY_BYTES;
    if (t->len > most) {
        const char *end = s->terminator != NULL ? s->terminator : s->no_ends ? "" : "\n";
        size_t kept = most - strlen(end);
        while (kept > 0 && ((unsigned char)t->data[kept] & 0xc0) == 0x80) { /* inside a character */
            kept--;
        }
        strbuf_truncate(t, kept);
        strbuf_puts(t, end);
        f->counts.truncated++;
    }
    parcel_add(p, t->data, t->len, (size_t)s->aggregated_bytes);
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

/* Tells of a line that could not be converted well, but not of each. */
static void tell(struct flow *f, const struct content *c, const struct strbuf *t, const char *why,
                 uint64_t now_ms)
{
    if (f->told_line_ms == 0 || now_ms - f->told_line_ms > 60000) {
        f->told_line_ms = now_ms;
        say("%s: %s. The line: %.*s", c->path, why, (int)min_u64(t->len, 200), t->data);
    }
}

/* A record of the file. False: it is the line that ends the file. */
static bool take(struct flow *f, struct parcel *p, const struct content *c, const char *raw,
                 struct cut cut, struct strbuf *t, uint64_t now_ms)
{
    const char *made;
    size_t n;
    strbuf_truncate(t, 0);
    cut_text(&f->cutter, raw, f->cutter.as_is && !f->settings->no_ends ? cut.raw : cut.text, t);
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
            tell(f, c, t,
                 "LOGTOJSON left out what is not built as its logFormat or matchPattern says",
                 now_ms);
            return true;
        case CONVERT_DONE:
            break;
        }
        const char *doubt = convert_doubt(f->settings->convert);
        if (doubt != NULL) {
            tell(f, c, t, doubt, now_ms);
        }
        strbuf_truncate(t, 0);
        strbuf_add(t, made, n);
    }
    if (!f->settings->no_ends && (!f->cutter.as_is || f->settings->convert != NULL)) {
        strbuf_add(t, "\n", 1);
    }
    add(f, p, t);
    return true;
}

/* ---- the bytes of a block ---------------------------------------------------------------------------- */

/* What stands before the first record: a byte order mark, and header lines. false: not all of it is there. */
static bool skip_begin(struct flow *f, struct content *c, const char *p, size_t n, bool ended,
                       size_t *at)
{
    size_t mark;
    if (!content_encoding(c, p, n, &mark) && !ended) {
        return false;
    }
    f->cutter.encoding = c->encoding;
    *at = f->cutter.as_is ? 0 : mark;
    for (long i = 0; i < f->settings->header_lines; i++) {
        size_t line = cut_line(&f->cutter, p + *at, n - *at);
        if (!cut_is_whole(&f->cutter, p + *at, line) && !ended && n < BLOCK_MAX) {
            return false;
        }
        *at += line;
    }
    return true;
}

/* Zeros before a line: a program wrote on at its old place after the file had been cut. */
static size_t skip_zeros(const struct content *c, const char *p, size_t n)
{
    size_t i = 0;
    while (c->encoding <= ENCODING_UTF8 && i < n && p[i] == '\0') {
        i++;
    }
    return i;
}

/* Makes records of the n bytes that begin at c's place. Returns how many it used up. */
static size_t take_block(struct flow *f, struct reader *r, struct parcel *parcel, struct content *c,
                         size_t n, bool ended, bool *in_long_line, uint64_t now_ms)
{
    const char *p = r->block;
    size_t at = 0;
    f->cutter.encoding = c->encoding;
    if (c->read.position == 0 && !skip_begin(f, c, p, n, ended, &at)) {
        return 0;
    }
    while (at < n && !c->footer && parcel_bytes(parcel) < PARCEL_BYTES &&
           parcel_records(parcel) < PARCEL_RECORDS) {
        if (*in_long_line) {
            size_t line = cut_line(&f->cutter, p + at, n - at);
            *in_long_line = !cut_is_whole(&f->cutter, p + at, line);
            at += line;
            continue;
        }
        at += f->cutter.as_is ? 0 : skip_zeros(c, p + at, n - at);
        struct cut cut = cut_record(&f->cutter, p + at, n - at, ended);
        if (cut.raw == 0) {
            break;
        }
        c->footer = !take(f, parcel, c, p + at, cut, &r->plain, now_ms);
        at += c->footer ? 0 : cut.raw;
    }
    if (at == 0 && n == BLOCK_MAX) { /* no end in sight: its beginning is sent, the rest left out */
        take(f, parcel, c, p, (struct cut){n, n}, &r->plain, now_ms);
        *in_long_line = true;
        return n;
    }
    return at;
}

/* ---- a file ---------------------------------------------------------------------------------------------- */

/* Nothing is new. */
static void rest(struct flow *f, struct content *c, const struct stat *st, uint64_t now_ms)
{
    uint64_t quiet = now_ms - c->grew_ms;
    c->look_ms = now_ms + (quiet > QUIET_MS ? SCAN_MS : (uint64_t)f->settings->poll_ms);
    if (c->parcels > 0) {
        return;
    }
    c->finished = c->rotated && quiet > QUIET_MS;
    if (quiet > LET_GO_MS || (quiet > CLOSE_MS && (st->st_nlink == 0 || c->matched)) ||
        c->unzip != NULL) {
        c->size = c->unzip != NULL ? c->read.position : c->size;
        c->finished = c->rotated;
        content_close(c);
        c->look_ms = UINT64_MAX; /* scan.c sees when it grows */
    }
}

/* Does nothing follow the n bytes at c's place that end the file now? */
static bool is_ended(const struct flow *f, const struct reader *r, const struct content *c,
                     size_t n, uint64_t now_ms)
{
    uint64_t quiet = now_ms - c->grew_ms;
    return c->unzip != NULL || quiet >= (uint64_t)f->settings->age_ms ||
           (c->rotated && quiet >= ROTATED_MS) ||
           (f->cutter.start != NULL && quiet >= OPEN_RECORD_MS && r->block[n - 1] == '\n');
}

static void make_room(struct reader *r, size_t room)
{
    if (r->room != room) {
        free(r->block);
        strbuf_free(&r->plain);
        r->block = xmalloc(room);
        r->room = room;
    }
}

static struct place place_behind(const struct content *c, const char *block, size_t used,
                                 bool in_long_line)
{
    size_t known = min_u64(used, CONTENT_BEFORE);
    return (struct place){.position = c->read.position + used,
                          .before = print_make(block + used - known, known),
                          .in_long_line = in_long_line};
}

/* Was the open file, of which all is read, cut since it had the size before? It may be as long again. */
static bool was_cut(struct content *c, uint64_t before, uint64_t changed_ns)
{
    if (c->size < c->read.position || c->size < before) {
        return true;
    }
    if (changed_ns <= c->time_ns) {
        return false;
    }
    c->time_ns = changed_ns;
    return c->read.position == 0 || !content_holds(c);
}

bool flow_read(struct flow *f, struct reader *r, struct content *c, uint64_t now_ms)
{
    struct stat st;
    if (now_ms < c->look_ms || (f->way.bytes > 0 && f->way.bytes + PARCEL_BYTES > r->way_bytes)) {
        return false;
    }
    bool opened = c->fd < 0;
    uint64_t size = c->size;
    if (content_open(c) != 0 || fstat(c->fd, &st) != 0) {
        c->look_ms = now_ms + SCAN_MS; /* scan.c finds out where it is */
        return false;
    }
    if (opened && (st.st_ino != c->ino || st.st_dev != c->dev)) {
        flow_replaced(f, c, now_ms);
        return true;
    }
    uint64_t changed_ns = (uint64_t)st.st_mtim.tv_sec * 1000000000u + (uint64_t)st.st_mtim.tv_nsec;
    uint64_t seen_ns = c->time_ns;
    if (c->unzip == NULL && (uint64_t)st.st_size != c->size) {
        c->grew_ms = now_ms;
        c->size = (uint64_t)st.st_size;
        c->time_ns = max_u64(c->time_ns, changed_ns);
    }
    if (c->unzip == NULL && c->size <= c->read.position && !opened) {
        if (was_cut(c, size, changed_ns)) {
            c->size = size; /* of what is read, not of what is there now */
            c->time_ns = seen_ns;
            flow_replaced(f, c, now_ms);
            return true;
        }
        rest(f, c, &st, now_ms);
        return false;
    }
    make_room(r, max_u64(r->room, BLOCK));
    long n = content_read(c, c->read.position, r->block, r->room);
    if (!content_holds(c)) {
        c->size = size;
        c->time_ns = seen_ns;
        flow_replaced(f, c, now_ms);
        return true;
    }
    if (c->read.position == 0 && n > 0) { /* the file may have other text by now */
        c->head = print_make(r->block, min_u64((uint64_t)n, CONTENT_HEAD));
    }
    /* After the bytes were read: so what was there before them has its copy by now. */
    if (c->unzip == NULL && c->read.position == 0 && n > 0 && changed_ns > seen_ns) {
        c->time_ns = changed_ns;
        if (flow_missed(f, c, now_ms)) {
            return true;
        }
    }
    if (n < 0 && c->unzip != NULL && now_ms - c->grew_ms < DAMAGED_MS) {
        content_close(c); /* it may not be whole yet */
        c->look_ms = now_ms + SCAN_MS;
        return false;
    }
    if (n < 0 && c->unzip != NULL && c->parcels == 0) {
        say("%s is damaged: what follows the first %llu bytes of its text is left out", c->path,
            (unsigned long long)c->read.position);
    }
    if (n <= 0 || c->footer) {
        rest(f, c, &st, now_ms);
        return false;
    }
    bool at_end = (size_t)n < r->room, in_long_line = c->read.in_long_line;
    struct parcel *p = parcel_new();
    size_t used = take_block(f, r, p, c, (size_t)n, at_end && is_ended(f, r, c, (size_t)n, now_ms),
                             &in_long_line, now_ms);
    if (used == 0) {
        parcel_free(p);
        if (!at_end &&
            !c->footer) { /* a long record: again, at once, since others use the same block */
            make_room(r, min_u64(r->room * 4, BLOCK_MAX));
            return flow_read(f, r, c, now_ms);
        }
        c->look_ms = now_ms + (uint64_t)f->settings->poll_ms;
        return false;
    }
    struct place end = place_behind(c, r->block, used, in_long_line);
    c->read = end;
    c->finished = false;
    f->counts.bytes += used;
    content_learn(c);
    way_send(&f->way, p, c, &end);
    make_room(r, BLOCK);
    if (at_end && used == (size_t)n) {
        c->look_ms = now_ms + (uint64_t)f->settings->poll_ms;
        return false;
    }
    return true;
}

struct parcel *flow_sample(struct flow *f, struct reader *r, const char *path, int *code)
{
    struct stat st = {0};
    struct content *c = content_new(path, &st);
    struct parcel *p = parcel_new();
    bool in_long_line = false;
    make_room(r, BLOCK_MAX);
    *code = content_open(c);
    long n = *code == 0 ? content_read(c, 0, r->block, r->room) : 0;
    if (n > 0) {
        take_block(f, r, p, c, (size_t)n, (size_t)n < r->room, &in_long_line, 0);
    }
    content_free(c);
    return p;
}
