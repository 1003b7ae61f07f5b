/* hotspots.c: HOTSPOTS, which finds dense clusters among the latest rows of a stream.
 *
 * Two rows are neighbors if their distance is at most the radius. A connected component with enough
 * rows is a hotspot. Adjacency is stored as a bit matrix, so a new row costs one comparison with
 * each other row, and components are searched 64 rows at a time. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/functions/functions_state.h"
#include "proto/base.h"

enum { ROWS_MAX = 1000, WORDS = (ROWS_MAX + 63) / 64 };

struct row_hotspots {
    size_t inputs, rows, points_min;
    double radius;
    uint64_t seen;  /* number of rows so far; the next one goes to slot seen % rows */
    double *points; /* ring buffer of rows * inputs coordinates */
    uint64_t near[ROWS_MAX][WORDS]; /* bitmap of each row's neighbors */
    char *text;
    size_t len;
};

static void update_neighbors(struct row_hotspots *s, size_t slot, size_t n)
{
    const double *a = s->points + slot * s->inputs;
    for (size_t i = 0; i < s->rows; i++) {
        const double *b = s->points + i * s->inputs;
        double square = 0;
        for (size_t j = 0; j < s->inputs; j++) {
            square += (a[j] - b[j]) * (a[j] - b[j]);
        }
        uint64_t close = i < n && square <= s->radius * s->radius;
        s->near[i][slot / 64] &= ~(1ULL << (slot % 64));
        s->near[i][slot / 64] |= close << (slot % 64);
        s->near[slot][i / 64] &= ~(1ULL << (i % 64));
        s->near[slot][i / 64] |= close << (i % 64);
    }
}

struct row_hotspots *row_hotspots_open(const struct row_function *f, struct row_bytes *saved)
{
    struct row_hotspots *s = xcalloc(1, sizeof *s);
    s->inputs = f->n_inputs;
    s->rows = (size_t)f->options[0];
    s->radius = f->options[1];
    s->points_min = (size_t)f->options[2];
    s->points = xcalloc(s->rows * s->inputs, sizeof *s->points);
    if (saved != NULL &&
        (!row_bytes_read(saved, &s->seen, sizeof s->seen) ||
         !row_bytes_read(saved, s->points, s->rows * s->inputs * sizeof *s->points))) {
        row_hotspots_close(s);
        return NULL;
    }
    size_t n = (size_t)min_u64(s->seen, s->rows);
    for (size_t i = 0; i < n; i++) {
        update_neighbors(s, i, n);
    }
    return s;
}

void row_hotspots_close(struct row_hotspots *s)
{
    if (s != NULL) {
        free(s->points);
        free(s->text);
        free(s);
    }
}

void row_hotspots_save(const struct row_hotspots *s, FILE *out)
{
    fwrite(&s->seen, sizeof s->seen, 1, out);
    fwrite(s->points, sizeof *s->points, s->rows * s->inputs, out);
}

/* Sets `members` to the rows connected to the row `first`, and removes them from `rest`. Returns
 * their number. */
static size_t collect_component(const struct row_hotspots *s, size_t first, uint64_t rest[WORDS],
                                uint64_t members[WORDS])
{
    uint64_t next[WORDS] = {0};
    size_t n = 0;
    memset(members, 0, WORDS * sizeof *members);
    next[first / 64] = 1ULL << (first % 64);
    for (size_t word = 0; word < WORDS;) {
        if (next[word] == 0) {
            word++;
            continue;
        }
        size_t row = word * 64 + (size_t)__builtin_ctzll(next[word]);
        next[word] &= next[word] - 1;
        members[row / 64] |= 1ULL << (row % 64);
        rest[row / 64] &= ~(1ULL << (row % 64));
        n++;
        for (size_t i = 0; i < WORDS; i++) {
            next[i] |= s->near[row][i] & rest[i];
            word = i < word && next[i] != 0 ? i : word;
        }
    }
    return n;
}

static void put_values(const struct row_hotspots *s, const uint64_t members[WORDS], bool most,
                       double *values, FILE *out)
{
    for (size_t j = 0; j < s->inputs; j++) {
        double v = most ? -INFINITY : INFINITY;
        for (size_t i = 0; i < s->rows; i++) {
            if ((members[i / 64] >> (i % 64) & 1) != 0) {
                double one = s->points[i * s->inputs + j];
                v = most ? fmax(v, one) : fmin(v, one);
            }
        }
        values[j] = v;
        fprintf(out, "%s%.17g", j == 0 ? "" : ",", v);
    }
}

/* Adds a row, and outputs the current hotspots as
 * {"hotspots":[{"minValues":[1,2],"maxValues":[3,4],"density":5},...]} */
void row_hotspots_next(struct row_hotspots *s, const double *v, struct row_result *out)
{
    size_t slot = s->seen % s->rows;
    memcpy(s->points + slot * s->inputs, v, s->inputs * sizeof *v);
    s->seen++;
    size_t n = (size_t)min_u64(s->seen, s->rows);
    update_neighbors(s, slot, n);
    free(s->text);
    FILE *text = open_memstream(&s->text, &s->len);
    sluice_assert(text != NULL);
    uint64_t rest[WORDS] = {0}, members[WORDS];
    for (size_t i = 0; i < n; i++) {
        rest[i / 64] |= 1ULL << (i % 64);
    }
    const char *separator = "{\"hotspots\":[";
    for (size_t i = 0; i < n; i++) {
        bool left = (rest[i / 64] >> (i % 64) & 1) != 0;
        size_t count = left ? collect_component(s, i, rest, members) : 0;
        if (count < s->points_min) {
            continue;
        }
        double low[30], high[30], size = 1;
        fprintf(text, "%s{\"minValues\":[", separator);
        put_values(s, members, false, low, text);
        fputs("],\"maxValues\":[", text);
        put_values(s, members, true, high, text);
        for (size_t j = 0; j < s->inputs; j++) { /* a side of length 0 counts as the radius */
            size *= high[j] > low[j] ? high[j] - low[j] : s->radius;
        }
        fprintf(text, "],\"density\":%.17g}", fmin((double)count / size, 1e300));
        separator = ",";
    }
    fputs(separator[0] == ',' ? "]}" : "{\"hotspots\":[]}", text);
    fclose(text);
    out[0] = (struct row_result){.text = s->text};
}
