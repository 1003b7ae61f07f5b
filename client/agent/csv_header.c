#include "client/agent/csv_header.h"

#include <stdlib.h>

#include "client/agent/records.h"
#include "proto/base.h"

enum {
    FIRST_READ_BYTES = 16 << 10,
    TITLE_LINES_MAX = 20, /* lines between the skipped ones and the first header */
    SKIPPED_BYTES_MAX = 4096
};

/* Returns true if a line that is not skipped is a header. One name may be a value by chance. */
static bool is_header(const struct csv_layout *layout)
{
    return layout->by_name && layout->matched > 1;
}

/* Exchanges the current layout for another. The caller frees the former one. */
static void swap_layout(struct csv_header *h, struct csv_layout *layout)
{
    struct csv_layout former = h->layout;
    h->layout = *layout;
    *layout = former;
}

/* ---- reading headers from the file ---- */

struct header_reader { /* reads consecutive lines of a file */
    struct logfile *file;
    struct record_splitter splitter;
    struct strbuf data, line; /* the file's bytes from offset `from` on; the last line, decoded */
    uint64_t from;
    size_t used; /* bytes of `data` up to the end of the last line */
    bool failed;
};

/* Decodes the next line into r->line. Returns false if there is no complete line. */
static bool read_line(struct header_reader *r)
{
    size_t len;
    while (r->data.len == 0 ||
           (len = split_line(&r->splitter, r->data.data + r->used, r->data.len - r->used)) == 0) {
        size_t more = max_u64(r->data.len, FIRST_READ_BYTES);
        if (r->data.len >= RECORDS_BLOCK_MAX) {
            return false;
        }
        long n = logfile_read(r->file, r->from + r->data.len, strbuf_reserve(&r->data, more), more);
        r->failed = r->failed || n < 0;
        if (n <= 0) {
            return false;
        }
        strbuf_commit(&r->data, (size_t)n);
        if (r->from == 0 && r->used == 0) {
            encoding_detect(r->data.data, r->data.len, &r->used);
        }
        r->splitter.cr_ends_line = split_detect_cr(r->file->encoding, r->data.data, r->data.len);
    }
    strbuf_truncate(&r->line, 0);
    split_decode_record(&r->splitter, r->data.data + r->used, len, &r->line);
    strbuf_truncate(&r->line, r->line.len - 1);
    r->used += len;
    return true;
}

/* Reads the skipHeaderLines, and takes the one with the most names for the header. Returns true if
 * any of them has several columns. */
static bool read_skipped_lines(struct csv_header *h, struct header_reader *r, long lines)
{
    bool has_columns = false;
    for (long i = 0; i < lines && read_line(r); i++) {
        struct csv_layout layout = csv_layout_parse(h->step, r->line.data, r->line.len);
        has_columns = has_columns || layout.filled > 1;
        bool is_title = !is_header(&layout) && layout.filled < h->step->n_names;
        if (!is_title && layout.matched > h->layout.matched) {
            swap_layout(h, &layout);
        }
        if (h->skipped.len < SKIPPED_BYTES_MAX) {
            strbuf_add(&h->skipped, r->line.data, strlen(r->line.data) + 1);
        }
        free(layout.fields);
    }
    return has_columns;
}

static void read_first_header(struct csv_header *h, struct header_reader *r, long skipped_lines)
{
    bool only_titles = !read_skipped_lines(h, r, skipped_lines) && skipped_lines > 0;
    h->expected = skipped_lines > 0;
    h->complete = is_header(&h->layout);
    for (int titles = 0; !h->complete; titles++) {
        uint64_t position = r->used;
        if (!read_line(r)) {
            h->complete = r->data.len >= RECORDS_BLOCK_MAX;
            return;
        }
        struct csv_layout layout = csv_layout_parse(h->step, r->line.data, r->line.len);
        bool is_row = layout.filled >= h->step->n_names;
        h->complete = is_header(&layout) || is_row || titles == TITLE_LINES_MAX;
        if (is_header(&layout)) {
            swap_layout(h, &layout);
            h->titles_end = position;
            h->expected = true;
        } else if (is_row && only_titles && layout.filled > 1) {
            h->doubtful_row = position;
        }
        free(layout.fields);
    }
}

static void read_later_header(struct csv_header *h, struct header_reader *r, uint64_t position)
{
    r->from = position;
    r->used = 0;
    strbuf_truncate(&r->data, 0);
    if (read_line(r)) {
        struct csv_layout layout = csv_layout_parse(h->step, r->line.data, r->line.len);
        if (is_header(&layout)) { /* customFieldNames may have been edited */
            swap_layout(h, &layout);
        }
        free(layout.fields);
    }
}

static bool follows_reordered_file(const struct flow *f, const struct logfile *c)
{
    const struct logfile *other;
    TAILQ_FOREACH(other, &f->files, flow_link)
    {
        const struct csv_header *h = other->csv_header;
        if (h != NULL && ((h->layout.by_name && h->layout.moved) || h->follows_reordered) &&
            strcmp(other->name, c->name) == 0) {
            return true;
        }
    }
    return false;
}

bool csv_header_load(const struct flow *f, struct logfile *c)
{
    const struct flow_settings *s = f->settings;
    struct convert_step *step = convert_find_csv_step(s->convert);
    if (step == NULL || s->container != CONTAINER_NONE ||
        (c->csv_header != NULL && c->csv_header->complete)) {
        return true;
    }
    struct header_reader r = {.file = c, .splitter = f->splitter};
    csv_header_free(c->csv_header);
    struct csv_header *h = c->csv_header = xcalloc(1, sizeof *h);
    h->step = step;
    read_first_header(h, &r, s->header_lines);
    if (c->read.header_position > 0) {
        read_later_header(h, &r, c->read.header_position);
    }
    h->follows_reordered = h->layout.matched == 0 && follows_reordered_file(f, c);
    strbuf_free(&r.data);
    strbuf_free(&r.line);
    bool valid = !r.failed && logfile_is_intact(c);
    h->complete = h->complete && valid;
    return valid;
}

void csv_header_free(struct csv_header *h)
{
    if (h != NULL) {
        free(h->layout.fields);
        strbuf_free(&h->skipped);
        free(h);
    }
}

/* ---- checking records ---- */

static bool repeats_skipped_line(const struct csv_header *h, const struct strbuf *record)
{
    for (size_t at = 0, n; at < h->skipped.len; at += n + 1) {
        n = strlen(h->skipped.data + at);
        if (n == record->len && memcmp(h->skipped.data + at, record->data, n) == 0) {
            return true;
        }
    }
    return false;
}

enum csv_line csv_header_classify(struct logfile *c, uint64_t position, const struct strbuf *record,
                                  const char **reason)
{
    struct csv_header *h = c->csv_header;
    struct csv_layout layout = {0};
    bool is_above_header = position < h->titles_end;
    if (is_above_header || csv_layout_is_possible(h->step, record->data)) {
        layout = csv_layout_parse(h->step, record->data, record->len);
    }
    enum csv_line kind = CSV_LINE_OMITTED;
    if (is_header(&layout) && h->expected) {
        swap_layout(h, &layout);
        c->read.header_position = position;
        *reason = "the line is a CSV header";
    } else if (is_above_header && (layout.filled < 2 || layout.columns < h->layout.columns)) {
        kind = layout.filled > 0 ? CSV_LINE_TITLE : CSV_LINE_OMITTED;
        *reason = "the line is a title above the CSV header";
    } else if (repeats_skipped_line(h, record)) {
        *reason = "the line repeats one that skipHeaderLines omits";
    } else {
        kind = CSV_LINE_ROW;
        *reason = NULL;
        if (is_header(&layout)) {
            *reason = "the line looks like a header, but is sent as data and does not reorder the "
                      "columns, because the file does not start with one; check skipHeaderLines";
        } else if (layout.matched > 1) {
            *reason = "the line looks like a header, but is sent as data and does not reorder the "
                      "columns, because some names differ; check customFieldNames";
        } else if (is_above_header) {
            *reason = "the line is above the CSV header, but is sent because it has the columns of "
                      "a row; if it is a title, check skipHeaderLines";
        } else if (h->follows_reordered && h->layout.matched == 0) {
            *reason = "the file has no header, but an earlier one of this log had its columns in "
                      "another order; put customFieldNames in that order";
        } else if (position > 0 && position == h->doubtful_row) {
            *reason = "the skipped lines have no columns, so this line may be the header; check "
                      "skipHeaderLines";
        }
    }
    free(layout.fields);
    return kind;
}
