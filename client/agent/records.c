#include "client/agent/records.h"

#include <inttypes.h>

#include "client/agent/container_names.h"
#include "client/agent/convert.h"
#include "client/agent/csv_header.h"
#include "proto/base.h"
#include "proto/internal_stream.h"

enum { KEY_BYTES = 32 };

static const char late_part_reason[] =
    "this is the rest of a record whose start was sent earlier; raise maxBufferAgeMillis";

size_t records_size_max(const struct flow_settings *s)
{
    return internal_stream_is(s->stream, INTERNAL_DIRECT_PUTS) ? DELIVERY_MAX
                                                               : RECORD_MAX - KEY_BYTES;
}

/* Counts and logs an issue of the record at offset `at` of the block. */
static void report_record(const struct record_block *b, size_t at, enum line_issue issue,
                          const char *reason)
{
    bool in_next = b->next != NULL && at >= b->next_at;
    b->flow->counts.issues[issue]++;
    line_report(in_next ? b->next : b->file, issue,
                in_next ? at - b->next_at : b->file->read.position + at, reason, b->now_ms);
}

/* ---- single records; b->scratch holds the record ---- */

static bool is_blank(const struct strbuf *t)
{
    return t->len == 0 || strspn(t->data, " \t\r\n") == t->len;
}

/* Applies the dataProcessingOptions. Returns false if they omit the record. */
static bool convert_record(const struct record_block *b, size_t at,
                           const struct container_record *container)
{
    struct convert *convert = b->flow->settings->convert;
    struct strbuf *t = b->scratch;
    struct logfile *c = b->next != NULL && at >= b->next_at ? b->next : b->file;
    const char *made;
    size_t n;
    if (is_blank(t)) {
        report_record(b, at, LINE_FILTERED, "the line is blank");
        return false;
    }
    const char *warning = NULL;
    enum csv_line kind = c->csv_header != NULL
                             ? csv_header_classify(c, c->read.position + at, t, &warning)
                             : CSV_LINE_ROW;
    if (kind == CSV_LINE_OMITTED) {
        report_record(b, at, LINE_FILTERED, warning);
        return false;
    }
    if (c->container_names == NULL && convert_needs_container(convert)) {
        c->container_names = container_names_json(c->name, c->target);
    }
    const struct record_origin origin = {.path = c->path,
                                         .container_names = c->container_names,
                                         .csv_layout =
                                             c->csv_header != NULL ? &c->csv_header->layout : NULL,
                                         .is_csv_title = kind == CSV_LINE_TITLE,
                                         .stream = container != NULL ? container->stream : NULL,
                                         .time = container != NULL ? container->time : NULL};
    switch (convert_text(convert, &origin, t->data, t->len, &made, &n)) {
    case CONVERT_DROPPED: /* not quoted: the filter may be there to remove secrets */
        report_record(b, at, LINE_FILTERED, "dataProcessingOptions omit the record");
        return false;
    case CONVERT_UNMATCHED:
        report_record(b, at, LINE_UNMATCHED,
                      kind == CSV_LINE_TITLE
                          ? warning
                          : "the record does not match the logFormat or matchPattern of LOGTOJSON");
        warning = kind == CSV_LINE_TITLE ? NULL : warning;
        break;
    case CONVERT_DONE:
        break;
    }
    warning = warning != NULL ? warning : convert_warning(convert);
    if (warning != NULL) {
        report_record(b, at, LINE_MALFORMED, warning);
    }
    strbuf_truncate(t, 0);
    strbuf_add(t, made, n);
    return true;
}

/* Adds the record to the batch, with `end` after it. One that exceeds the destination's size limit
 * is added in parts, or truncated if the flow has a truncatedRecordTerminator. `incomplete` means
 * that its line continues after the block. */
static void add_record_parts(const struct record_block *b, size_t at, const char *end,
                             bool incomplete)
{
    const struct flow_settings *s = b->flow->settings;
    struct strbuf *t = b->scratch, part = {0};
    const uint64_t position = b->file->read.position + at;
    const size_t joined = (size_t)s->aggregated_bytes, max = records_size_max(s);
    const bool truncates = s->terminator != NULL;
    strbuf_puts(t, end);
    if (t->len > max || incomplete) {
        report_record(b, at, truncates ? LINE_TRUNCATED : LINE_SPLIT,
                      "the line exceeds the maximum size of a record");
    }
    end = truncates ? s->terminator : end;
    size_t sent = 0;
    while (t->len - sent > max) {
        size_t n = max - strlen(end);
        for (int i = 0; i < 3 && ((unsigned char)t->data[sent + n] & 0xc0) == 0x80; i++) {
            n--; /* inside a character */
        }
        strbuf_truncate(&part, 0);
        strbuf_add(&part, t->data + sent, n);
        strbuf_puts(&part, end);
        send_batch_add(b->batch, part.data, part.len, position, joined, s->drop_line_ends);
        sent = truncates ? t->len : sent + n;
    }
    if (sent == 0) {
        send_batch_add(b->batch, t->data, t->len, position, joined, s->drop_line_ends);
    } else if (!truncates) {
        send_batch_add(b->batch, t->data + sent, t->len - sent, position, 0, false);
    }
    strbuf_free(&part);
}

/* Converts the record at offset `at` of the block, and adds it to the batch. Returns false if it is
 * omitted. `incomplete` means that its line continues after the block. */
static bool emit_record(const struct record_block *b, size_t at,
                        const struct container_record *container, bool incomplete)
{
    const struct flow_settings *s = b->flow->settings;
    b->flow->counts.lines++;
    if (s->convert != NULL && !convert_record(b, at, container)) {
        return false;
    }
    bool adds_end = !s->drop_line_ends && (!s->as_is || s->convert != NULL || container != NULL);
    add_record_parts(b, at, adds_end ? "\n" : "", incomplete);
    return true;
}

static void decode_record(const struct record_block *b, size_t at, const char *p, size_t n)
{
    strbuf_truncate(b->scratch, 0);
    const char *warning = split_decode_record(&b->flow->splitter, p, n, b->scratch);
    if (warning != NULL) {
        report_record(b, at, LINE_MISENCODED, warning);
    }
}

/* Returns true if the flow has multi-line records, and the line at p does not begin one. */
static bool continues_record(const struct record_splitter *splitter, const char *p, size_t n)
{
    size_t line = splitter->start != NULL ? split_line(splitter, p, n) : 0;
    return splitter->start != NULL && !split_begins_record(splitter, p, line > 0 ? line : n);
}

/* ---- container logs ---- */

struct container_block { /* the part of a block that is passed to container_log_split() */
    const struct record_block *block;
    size_t offset;
};

static void emit_container_record(void *user, const struct container_record *r)
{
    const struct container_block *part = user;
    const struct record_block *b = part->block;
    size_t at = part->offset + r->start;
    decode_record(b, at, r->text.data, r->text.len);
    if (r->stream == NULL) {
        report_record(b, at, LINE_MALFORMED,
                      "the line is not an entry of containerFormat, and is passed on whole");
    }
    if (r->split) {
        report_record(b, at, LINE_SPLIT,
                      "the rest of the record is too long or too late to be joined to it");
    }
    if (r->stream != NULL) {
        const struct record_splitter *splitter = &b->flow->splitter;
        bool *known = &b->file->split_known[strcmp(r->stream, "stderr") == 0];
        size_t line = charset_find(ENCODING_BYTES, r->text.data, r->text.len, '\n');
        if (!*known && continues_record(splitter, r->text.data, line)) {
            report_record(b, at, LINE_SPLIT, late_part_reason);
        }
        *known = r->split;
    }
    emit_record(b, at, r, false);
}

/* Returns the offset after the consumed records. */
static size_t emit_container_records(const struct record_block *b, size_t at)
{
    const struct flow *f = b->flow;
    struct container_block part = {b, at};
    size_t used = container_log_split(f->settings->container, &f->splitter, b->data + at, b->n - at,
                                      b->flush, emit_container_record, &part);
    if (at + used == 0 && b->n == RECORDS_BLOCK_MAX) {
        used = container_log_split(f->settings->container, &f->splitter, b->data, b->n, FLUSH_ALL,
                                   emit_container_record, &part);
    }
    return at + used;
}

/* ---- plain logs ---- */

/* Returns the number of NUL characters at p, in bytes. They appear after a crash, or when a program
 * keeps writing at its old offset after the file was truncated. */
static size_t skip_zeros(enum encoding_kind encoding, const char *p, size_t n)
{
    size_t i = 0, unit = charset_unit_size(encoding);
    while (i + unit <= n && charset_unit_is(encoding, p + i, '\0')) {
        i += unit;
    }
    return i;
}

/* Returns the multi-line record at offset `at`, which may still continue, if it should be sent now.
 * Otherwise returns an empty span. */
static struct record_span flush_multi_line_record(const struct record_block *b, size_t at)
{
    const struct record_splitter *splitter = &b->flow->splitter;
    size_t complete = split_complete_lines(splitter, b->data + at, b->n - at);
    bool due =
        (b->flush != FLUSH_NONE && at + complete == b->n) || (at == 0 && b->n == RECORDS_BLOCK_MAX);
    return due ? split_record(splitter, b->data + at, complete, true) : (struct record_span){0};
}

/* Returns the length of the incomplete character that ends the n bytes at p, or 0. */
static size_t measure_incomplete(const struct record_splitter *s, const char *p, size_t n)
{
    return s->as_is ? n % charset_unit_size(s->encoding)
                    : charset_measure_incomplete(s->charset, s->encoding, p, n);
}

/* Returns the length of the incomplete character that ends the block's unterminated last line, if
 * that line is due and its writer may still complete it. Otherwise returns 0. */
static size_t measure_held_bytes(const struct record_block *b, size_t at)
{
    const struct record_splitter *s = &b->flow->splitter;
    if (b->flush != FLUSH_END || b->file->rotated || b->file->unzip != NULL) {
        return 0;
    }
    at += split_complete_lines(s, b->data + at, b->n - at);
    return measure_incomplete(s, b->data + at, b->n - at);
}

/* Reports the record at offset `at` if it is only a part. `first` means that it is the first of the
 * block, and `cut` that the start of a character follows it. */
static void report_split(const struct record_block *b, size_t at, struct record_span span,
                         bool first, bool cut)
{
    bool *known = &b->file->split_known[0];
    if (first && !*known &&
        ((at == 0 && b->start == BLOCK_IN_LINE) ||
         continues_record(&b->flow->splitter, b->data + at, span.raw_len))) {
        report_record(b, at, LINE_SPLIT, late_part_reason);
    }
    if (span.split || cut) {
        report_record(b, at, LINE_SPLIT,
                      cut ? "the line ends inside a character, which waits for its other bytes"
                          : "the lines exceed the maximum size of a record; check "
                            "multiLineStartPattern");
    }
    *known = span.split || cut;
}

/* Returns the offset after the consumed records. */
static size_t emit_plain_records(const struct record_block *b, size_t at)
{
    struct flow *f = b->flow;
    struct logfile *c = b->file;
    const struct record_splitter *splitter = &f->splitter;
    const size_t end = b->n - measure_held_bytes(b, at), first = at;
    while (at < end && send_batch_bytes(b->batch) < SEND_BATCH_BYTES &&
           send_batch_records(b->batch) < SEND_BATCH_RECORDS) {
        bool is_first = at == first;
        at += splitter->as_is ? 0 : skip_zeros(c->encoding, b->data + at, end - at);
        const char *p = b->data + at;
        struct record_span span = split_record(splitter, p, end - at, b->flush == FLUSH_END);
        if (span.raw_len == 0 && splitter->start != NULL) {
            span = flush_multi_line_record(b, at);
        }
        if (span.raw_len == 0) {
            break;
        }
        /* decoding needs the terminator to recognize 8-bit text in a UTF-16 file */
        decode_record(b, at, p, splitter->as_is ? span.text : span.raw_len);
        if (!splitter->as_is && span.text < span.raw_len) {
            strbuf_truncate(b->scratch, b->scratch->len - 1);
        }
        if (f->footer != NULL && pattern_match(f->footer, b->scratch->data, b->scratch->len) == 1) {
            c->footer = true;
            agent_log("%s, byte %" PRIu64 ": fileFooterPattern matches; the rest is not read",
                      c->path, c->read.position + at);
            break;
        }
        report_split(b, at, span, is_first, span.text == end - at && end < b->n);
        if (splitter->as_is && !f->settings->drop_line_ends && f->settings->convert == NULL) {
            strbuf_add(b->scratch, p + span.text, span.raw_len - span.text);
        }
        emit_record(b, at, NULL, false);
        at += span.raw_len;
    }
    return at;
}

/* ---- blocks ---- */

/* Sets *at to the offset after the byte order mark and the header lines. Returns false if they are
 * not complete yet. */
static bool skip_header(const struct record_block *b, size_t *at)
{
    struct flow *f = b->flow;
    bool ended = b->flush == FLUSH_END || b->n == RECORDS_BLOCK_MAX;
    size_t mark;
    if (!logfile_detect_encoding(b->file, b->data, b->n, &mark) && !ended) {
        return false;
    }
    f->splitter.encoding = b->file->encoding;
    f->splitter.cr_ends_line = f->settings->container == CONTAINER_NONE &&
                               split_detect_cr(b->file->encoding, b->data, b->n);
    size_t start = f->splitter.as_is ? 0 : mark;
    b->file->split_known[0] = b->file->split_known[1] = true;
    *at = start;
    for (long i = 0; i < f->settings->header_lines; i++) {
        size_t line = split_line(&f->splitter, b->data + *at, b->n - *at);
        if (line == 0 && !ended) {
            return false;
        }
        b->file->split_known[0] = line > 0;
        *at = line > 0 ? *at + line : b->n;
    }
    while (start < *at) {
        size_t line = split_line(&f->splitter, b->data + start, *at - start);
        f->counts.lines++;
        report_record(b, start, LINE_FILTERED, "skipHeaderLines omits the line");
        start = line > 0 ? start + line : *at;
    }
    return true;
}

/* Returns the length of the terminator at the block's start, whose line has been sent already.
 * Returns 0 if there is none, or if the flow passes all bytes on. */
static size_t skip_late_terminator(const struct record_block *b)
{
    const struct flow_settings *s = b->flow->settings;
    struct record_splitter splitter = {.encoding = b->file->encoding};
    struct record_span line = split_record(&splitter, b->data, b->n, false);
    bool verbatim =
        s->as_is && !s->drop_line_ends && s->convert == NULL && s->container == CONTAINER_NONE;
    return line.text == 0 && !verbatim ? line.raw_len : 0;
}

size_t records_from_block(struct record_block *b)
{
    struct record_splitter *splitter = &b->flow->splitter;
    const struct logfile *c = b->file;
    bool plain = b->flow->settings->container == CONTAINER_NONE;
    size_t at = 0, unit = charset_unit_size(c->encoding);
    splitter->encoding = c->encoding;
    splitter->cr_ends_line = plain && b->start == BLOCK_AFTER_CR;
    if (c->read.position == 0 && !skip_header(b, &at)) {
        return 0;
    }
    if (!csv_header_load(b->flow, b->file)) {
        return 0;
    }
    if (b->in_long_line) {
        at = split_line(splitter, b->data, b->n);
        b->in_long_line = at == 0;
        if (b->in_long_line) {
            return b->n - b->n % unit;
        }
    } else if (plain && b->start == BLOCK_AFTER_CR && !splitter->as_is && b->n >= unit &&
               charset_unit_is(c->encoding, b->data, '\n')) {
        at = unit; /* the second half of a CRLF */
        splitter->cr_ends_line = false;
    } else if (b->start == BLOCK_IN_LINE) {
        at = skip_late_terminator(b);
    }
    at = plain ? emit_plain_records(b, at) : emit_container_records(b, at);
    if (at == 0 && b->n == RECORDS_BLOCK_MAX && !c->footer) {
        /* The line exceeds the largest block. Its rest is skipped only if the configuration omits
         * or truncates it. */
        at = b->n - measure_incomplete(splitter, b->data, b->n);
        decode_record(b, 0, b->data, at);
        b->in_long_line = !emit_record(b, 0, NULL, true) || b->flow->settings->terminator != NULL;
        b->file->split_known[0] = true;
    }
    return at;
}
