/* functions.c: the table of row functions and their common code. See functions.h. */
#include "client/query/functions/functions.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/functions/functions_state.h"
#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/err.h"

/* ---- parameters ---- */

struct row_parameter {
    const char *name;
    double least, most, default_value; /* default_value is NAN for a required parameter */
};
static const struct row_parameter forest[] = {
    {"numberOfTrees", 1, 1000, 100},      {"subSampleSize", 10, 1000, 256},
    {"timeDecay", 1, 2147483647, 100000}, {"shingleSize", 1, 30, 1},
    {"withDirectionality", 0, 1, 0},
};
static const struct row_parameter hotspots[] = {
    {"windowSize", 100, 1000, NAN},
    {"scanRadius", 0, 1e300, NAN},
    {"minimumNumberOfPointsInAHotspot", 2, 1000, NAN},
};
static const struct row_function_def {
    const char *name;
    const struct row_parameter *parameters;
    size_t n;
    size_t columns;
    const char *names[2], *types[2];
} functions[] = {
    [ROW_FOREST] = {"random_cut_forest", forest, 4, 1, {"ANOMALY_SCORE"}, {"DOUBLE"}},
    [ROW_FOREST_EXPLAINED] = {"random_cut_forest_with_explanation",
                              forest,
                              5,
                              2,
                              {"ANOMALY_SCORE", "ANOMALY_EXPLANATION"},
                              {"DOUBLE", "VARCHAR"}},
    [ROW_HOTSPOTS] = {"hotspots", hotspots, 3, 1, {"HOTSPOTS_RESULT"}, {"VARCHAR"}},
};

static bool set_options(struct row_function *f, const struct row_function_def *of,
                        const double *given, size_t n, char err[ERR_MAX])
{
    if (n > of->n) {
        return err_fail(err, "%s takes at most %zu numeric arguments", of->name, of->n);
    }
    for (size_t i = 0; i < of->n; i++) {
        const struct row_parameter *p = &of->parameters[i];
        double v = f->options[i] = i < n ? given[i] : p->default_value;
        if (p->most > 1e10 && !(v > 0 && v <= p->most)) {
            return err_fail(err, "%s: %s must be a positive number", of->name, p->name);
        }
        if (p->most < 1e10 && !(v >= p->least && v <= p->most && v == floor(v))) {
            return err_fail(err, "%s: %s must be a whole number from %.0f to %.0f", of->name,
                            p->name, p->least, p->most);
        }
    }
    return true;
}

bool row_function_init(struct row_function *f, const char *name, const double *given, size_t n,
                       char err[ERR_MAX])
{
    size_t i = ARRAY_INDEX_BY(strcasecmp, functions, ARRAY_LEN(functions), .name, name);
    if (i == ARRAY_LEN(functions)) {
        return err_fail(err, "unknown row function %s", name);
    }
    *f = (struct row_function){.kind = (enum row_function_kind)i};
    if (!set_options(f, &functions[i], given, n, err)) {
        return false;
    }
    if (f->kind == ROW_HOTSPOTS && f->options[2] > f->options[0]) {
        return err_fail(err, "hotspots: a hotspot cannot have more points than the window");
    }
    if (f->kind != ROW_HOTSPOTS && f->options[1] >= f->options[2]) {
        return err_fail(err, "%s: subSampleSize must be less than timeDecay", functions[i].name);
    }
    return true;
}

bool row_function_check_inputs(const struct row_function *f, char err[ERR_MAX])
{
    size_t rows = f->kind == ROW_HOTSPOTS ? 1 : (size_t)f->options[3];
    if (f->n_inputs == 0) {
        return err_fail(err, "%s needs a numeric column", functions[f->kind].name);
    }
    if (f->n_inputs > 30 || f->n_inputs * rows > ROW_DIMENSIONS_MAX) {
        return err_fail(
            err, "%s supports at most 30 columns, and columns times shingleSize must not exceed %d",
            functions[f->kind].name, ROW_DIMENSIONS_MAX);
    }
    if (f->kind != ROW_HOTSPOTS &&
        f->options[0] * f->options[1] * (double)(f->n_inputs * rows) > ROW_NUMBERS_MAX) {
        return err_fail(err,
                        "%s: the product of trees, samples, columns and shingleSize exceeds %d",
                        functions[f->kind].name, ROW_NUMBERS_MAX);
    }
    return true;
}

size_t row_function_columns(const struct row_function *f, const char *const **names,
                            const char *const **types)
{
    *names = functions[f->kind].names;
    *types = functions[f->kind].types;
    return functions[f->kind].columns;
}

/* ---- states ---- */

struct row_state {
    struct row_function f;
    struct row_forest *forest;
    struct row_hotspots *hotspots;
    double *last; /* last value of each input, which replaces a NULL */
};

struct row_state *row_state_open(const struct row_function *f, const void *saved, size_t len)
{
    char err[ERR_MAX];
    if (!row_function_check_inputs(f, err)) {
        return NULL;
    }
    struct row_state *s = xcalloc(1, sizeof *s);
    struct row_bytes in = {.p = saved, .left = saved != NULL ? len : 0};
    s->f = *f;
    s->last = xcalloc(f->n_inputs, sizeof *s->last);
    bool ok = saved == NULL || row_bytes_read(&in, s->last, f->n_inputs * sizeof *s->last);
    if (f->kind == ROW_HOTSPOTS) {
        s->hotspots = row_hotspots_open(f, saved != NULL ? &in : NULL);
        ok = ok && s->hotspots != NULL;
    } else {
        s->forest = row_forest_open(f, saved != NULL ? &in : NULL);
        ok = ok && s->forest != NULL;
    }
    if (!ok || in.left != 0) {
        row_state_close(s);
        return NULL;
    }
    return s;
}

void row_state_next(struct row_state *s, const double *v, struct row_result *out)
{
    for (size_t i = 0; i < s->f.n_inputs; i++) {
        /* clamp to 1e100, so that sums and squares stay finite */
        s->last[i] = isnan(v[i]) ? s->last[i] : fmin(fmax(v[i], -1e100), 1e100);
    }
    if (s->hotspots != NULL) {
        row_hotspots_next(s->hotspots, s->last, out);
    } else {
        row_forest_next(s->forest, s->last, out);
    }
}

void *row_state_save(const struct row_state *s, size_t *len)
{
    char *data = NULL;
    FILE *out = open_memstream(&data, len);
    sluice_assert(out != NULL);
    fwrite(s->last, sizeof *s->last, s->f.n_inputs, out);
    if (s->hotspots != NULL) {
        row_hotspots_save(s->hotspots, out);
    } else {
        row_forest_save(s->forest, out);
    }
    fclose(out);
    return data;
}

void row_state_close(struct row_state *s)
{
    if (s != NULL) {
        row_hotspots_close(s->hotspots);
        row_forest_close(s->forest);
        free(s->last);
        free(s);
    }
}

bool row_bytes_read(struct row_bytes *in, void *to, size_t n)
{
    if (n > in->left) {
        return false;
    }
    if (n > 0) {
        memcpy(to, in->p, n);
        in->p += n;
        in->left -= n;
    }
    return true;
}
