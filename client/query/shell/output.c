/* output.c: see output.h. A table's column widths are computed from its first rows; later rows are
 * written as they arrive. */
#include "client/query/shell/output.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/util/json_scan.h"
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/csv.h"
#include "proto/util/strbuf.h"

enum { FIRST_ROWS = 1000, CELL_MAX = 60, HELD_BYTES = 1 << 20 };

struct output_cell {
    char *text; /* NULL for SQL NULL */
    size_t width;
};
struct result_writer {
    enum output_format format;
    bool cut, alone, begun;
    FILE *to;          /* current stream: a memory buffer at first, then `destination` */
    FILE *destination; /* the caller's output stream */
    char *held;
    size_t held_len;
    size_t n;
    struct output_cell *names;
    size_t *widths;
    bool *numbers; /* for each column, whether the first rows are all numbers, to align it right */
    struct output_cell *waiting;
    size_t n_waiting; /* number of rows buffered in `waiting` */
    uint64_t rows;
};

/* ---- cells ---- */

/* Formats a value for display. Control characters are escaped, so that a record's contents cannot
 * control the terminal. */
static struct output_cell format_cell(const struct result_writer *o, const char *p, size_t n)
{
    struct output_cell c = {NULL, 0};
    if (p == NULL) {
        return c;
    }
    size_t len;
    FILE *out = open_memstream(&c.text, &len);
    sluice_assert(out != NULL);
    for (size_t i = 0; i < n; i++) {
        uint8_t b = (uint8_t)p[i];
        bool first = (b & 0xc0) != 0x80;
        if (first && o->cut && c.width == CELL_MAX - 1) {
            fputs("…", out);
            c.width++;
            break;
        }
        if (b == '\n' || b == '\t' || b == '\r') {
            fprintf(out, "\\%c", b == '\n' ? 'n' : b == '\t' ? 't' : 'r');
            c.width += 2;
        } else if (b < 0x20 || b == 0x7f || (b == 0xc2 && i + 1 < n && (uint8_t)p[i + 1] < 0xa0)) {
            /* ASCII and C1 control characters */
            i += b == 0xc2;
            fprintf(out, "\\x%02x", (uint8_t)p[i]);
            c.width += 4;
        } else {
            fputc(b, out);
            c.width += first;
        }
    }
    fclose(out);
    return c;
}

static bool is_number(const char *text)
{
    size_t n = strspn(text, "0123456789+-.eE");
    return n > 0 && text[n] == '\0' && strpbrk(text, "0123456789") != NULL;
}

static void pad(FILE *to, size_t n)
{
    fprintf(to, "%*s", (int)n, "");
}

static void write_cell(const struct result_writer *o, size_t column, const struct output_cell *c,
                       bool right)
{
    size_t padding = c->width < o->widths[column] ? o->widths[column] - c->width : 0;
    fputs(column > 0 ? " | " : " ", o->to);
    if (right) {
        pad(o->to, padding);
    }
    fputs(c->text != NULL ? c->text : "", o->to);
    if (!right && column + 1 < o->n) {
        pad(o->to, padding);
    }
}

static void write_row(const struct result_writer *o, const struct output_cell *cells, bool head)
{
    for (size_t i = 0; i < o->n; i++) {
        write_cell(o, i, &cells[i], !head && o->numbers[i]);
    }
    fputc('\n', o->to);
}

/* ---- tables ---- */

static void write_head(const struct result_writer *o)
{
    write_row(o, o->names, true);
    for (size_t i = 0; i < o->n; i++) {
        fputs(i > 0 ? "+-" : "-", o->to);
        for (size_t k = 0; k <= o->widths[i]; k++) {
            fputc('-', o->to);
        }
    }
    fputc('\n', o->to);
}

static void begin_table(struct result_writer *o)
{
    if (o->begun) {
        return;
    }
    o->begun = true;
    for (size_t i = 0; i < o->n; i++) {
        o->widths[i] = o->names[i].width;
        o->numbers[i] = o->n_waiting > 0;
        for (size_t r = 0; r < o->n_waiting; r++) {
            const struct output_cell *c = &o->waiting[r * o->n + i];
            o->widths[i] = max_u64(o->widths[i], c->width);
            o->numbers[i] = o->numbers[i] && (c->text == NULL || is_number(c->text));
        }
    }
    if (!o->alone) {
        write_head(o);
    }
    for (size_t r = 0; r < o->n_waiting; r++) {
        write_row(o, &o->waiting[r * o->n], false);
    }
}

static void free_cells(struct output_cell *cells, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(cells[i].text);
    }
}

static void table_row(struct result_writer *o, const struct row_text *values)
{
    struct output_cell *cells = &o->waiting[o->begun ? 0 : o->n_waiting * o->n];
    if (o->begun) {
        free_cells(cells, o->n);
    }
    for (size_t i = 0; i < o->n; i++) {
        cells[i] = format_cell(o, values[i].p, values[i].n);
    }
    if (o->begun) {
        write_row(o, cells, false);
    } else if (++o->n_waiting == FIRST_ROWS) {
        begin_table(o);
    }
}

static void list_row(struct result_writer *o, const struct row_text *values)
{
    size_t width = 0;
    for (size_t i = 0; i < o->n; i++) {
        width = max_u64(width, o->names[i].width);
    }
    fprintf(o->to, "-[ %llu ]\n", (unsigned long long)o->rows);
    for (size_t i = 0; i < o->n; i++) {
        struct output_cell c = format_cell(o, values[i].p, values[i].n);
        fputs(o->names[i].text, o->to);
        pad(o->to, width - o->names[i].width);
        fprintf(o->to, " | %s\n", c.text != NULL ? c.text : "");
        free(c.text);
    }
}

/* ---- CSV and JSON ---- */

static bool has_suffix(const char *path, const char *suffix)
{
    size_t n = strlen(path);
    return n > strlen(suffix) && strcasecmp(path + n - strlen(suffix), suffix) == 0;
}

enum output_format output_format_for_file(const char *path, const enum output_format *requested)
{
    if (requested != NULL) {
        return *requested == OUTPUT_CSV ? OUTPUT_CSV_FILE : *requested;
    }
    if (has_suffix(path, ".json") || has_suffix(path, ".jsonl") || has_suffix(path, ".ndjson")) {
        return OUTPUT_JSON;
    }
    return has_suffix(path, ".csv")   ? OUTPUT_CSV_FILE
           : has_suffix(path, ".tsv") ? OUTPUT_TSV_FILE
                                      : OUTPUT_TABLE;
}

static bool is_csv(enum output_format format)
{
    return format == OUTPUT_CSV || format == OUTPUT_CSV_FILE || format == OUTPUT_TSV_FILE;
}

/* Returns true if a spreadsheet could evaluate the value. A negative number is harmless. */
static bool resembles_formula(const char *p, size_t n)
{
    return n > 0 && *p != '\0' && strchr("=+-@\t\r", *p) != NULL &&
           json_number_end(p, p + n) != p + n;
}

/* Writes one CSV field. SQL NULL becomes an empty field; an empty string becomes "". In a file,
 * semicolons and tabs are quoted too, because a spreadsheet may split fields there. */
static void write_csv(const struct result_writer *o, size_t column, const char *p, size_t n)
{
    bool is_file = o->format != OUTPUT_CSV;
    const struct byte_writer to = byte_writer_file(o->to);
    if (column > 0) {
        fputc(o->format == OUTPUT_TSV_FILE ? '\t' : ',', o->to);
    }
    if (p == NULL) {
        return;
    }
    struct strbuf text = {0};
    if (is_file && resembles_formula(p, n)) {
        strbuf_putc(&text, '\'');
        strbuf_add(&text, p, n++);
        p = text.data;
    }
    if (memchr(p, '\0', n) != NULL ||
        (is_file && (memchr(p, ';', n) != NULL || memchr(p, '\t', n) != NULL))) {
        quoted_write(to, p, n, '"');
    } else {
        csv_write_field(to, p, n);
    }
    strbuf_free(&text);
}

static void csv_row(const struct result_writer *o, const struct row_text *values)
{
    for (size_t i = 0; i < o->n; i++) {
        write_csv(o, i, values[i].p, values[i].n);
    }
    fputs("\r\n", o->to);
}

/* ---- the sink ---- */

static void flush_held(struct result_writer *o)
{
    if (o->to != o->destination) {
        fclose(o->to);
        fwrite(o->held, 1, o->held_len, o->destination);
        free(o->held);
        o->to = o->destination;
    }
}

static bool output_begin(void *user, const char *const *names, size_t n)
{
    struct result_writer *o = user;
    o->n = n;
    o->names = xcalloc(n + 1, sizeof *o->names);
    o->widths = xcalloc(n + 1, sizeof *o->widths);
    o->numbers = xcalloc(n + 1, sizeof *o->numbers);
    o->waiting = xcalloc((size_t)FIRST_ROWS * (n + 1), sizeof *o->waiting);
    for (size_t i = 0; i < n; i++) {
        o->names[i] = format_cell(o, names[i], strlen(names[i]));
        if (is_csv(o->format) && !o->alone) {
            write_csv(o, i, names[i], strlen(names[i]));
        }
    }
    if (is_csv(o->format) && !o->alone) {
        fputs("\r\n", o->to);
    }
    return true;
}

static bool output_row(void *user, const struct row_text *values, size_t n)
{
    struct result_writer *o = user;
    o->rows++;
    switch (o->format) {
    case OUTPUT_TABLE:
        table_row(o, values);
        break;
    case OUTPUT_LIST:
        list_row(o, values);
        break;
    case OUTPUT_CSV:
    case OUTPUT_CSV_FILE:
    case OUTPUT_TSV_FILE:
        csv_row(o, values);
        break;
    case OUTPUT_JSON:
        if (n > 0 && values[0].p != NULL) {
            fwrite(values[0].p, 1, values[0].n, o->to);
        }
        fputc('\n', o->to);
        break;
    }
    if (o->to != o->destination && ftell(o->to) >= HELD_BYTES) {
        flush_held(o);
    }
    return !ferror(o->destination);
}

struct result_writer *output_open(enum output_format format, bool cut, bool alone, FILE *to)
{
    struct result_writer *o = xcalloc(1, sizeof *o);
    o->format = format;
    o->cut = cut && format == OUTPUT_TABLE;
    o->alone = alone;
    o->destination = to;
    o->to = open_memstream(&o->held, &o->held_len);
    sluice_assert(o->to != NULL);
    return o;
}

void output_close(struct result_writer *o)
{
    if (o->n > 0 && o->format == OUTPUT_TABLE) {
        begin_table(o);
    }
    if (o->n > 0 && o->format == OUTPUT_TABLE && !o->alone) {
        fprintf(o->to, "(%llu row%s)\n", (unsigned long long)o->rows, o->rows == 1 ? "" : "s");
    }
    flush_held(o);
    fflush(o->destination);
    output_discard(o);
}

void output_discard(struct result_writer *o)
{
    if (o->to != o->destination) {
        fclose(o->to);
        free(o->held);
    }
    if (o->names != NULL) {
        free_cells(o->names, o->n);
        free_cells(o->waiting, (size_t)FIRST_ROWS * o->n);
    }
    free(o->names);
    free(o->waiting);
    free(o->widths);
    free(o->numbers);
    free(o);
}

struct rows_sink output_sink(struct result_writer *o)
{
    return (struct rows_sink){.begin = output_begin, .row = output_row, .user = o};
}

bool output_written(const struct result_writer *o)
{
    return o->to == o->destination;
}

uint64_t output_size(const struct result_writer *o)
{
    return (uint64_t)ftello(o->to);
}
