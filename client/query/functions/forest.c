/* forest.c: RANDOM_CUT_FOREST, which scores how much a row differs from earlier rows, and
 * attributes the score to its columns.
 *
 * Each tree has its own sample, which favors recent rows. The score is the mean of the trees'
 * scores. A row is scored before it is added to the samples. */
#include <jansson.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/functions/forest_tree.h"
#include "proto/base.h"

struct row_forest {
    size_t inputs, rows, dimensions; /* rows is the shingle size; dimensions is inputs * rows */
    size_t n_trees, samples;
    double decay;
    bool explained, directed;
    char **names; /* names of the input columns, as JSON strings */
    struct forest_tree **trees;
    double *recent; /* the current shingle: `dimensions` values of the latest rows, oldest first */
    double *high, *low;
    uint64_t seen, random;
    char *text;
    size_t len;
};

struct row_forest *row_forest_open(const struct row_function *f, struct row_bytes *saved)
{
    struct row_forest *s = xcalloc(1, sizeof *s);
    *s = (struct row_forest){.inputs = f->n_inputs,
                             .rows = (size_t)f->options[3],
                             .n_trees = (size_t)f->options[0],
                             .samples = (size_t)f->options[1],
                             .decay = f->options[2],
                             .explained = f->kind == ROW_FOREST_EXPLAINED,
                             .directed = f->options[4] != 0};
    s->dimensions = s->inputs * s->rows;
    s->recent = xcalloc(s->dimensions, sizeof *s->recent);
    s->high = xcalloc(s->dimensions, sizeof *s->high);
    s->low = xcalloc(s->dimensions, sizeof *s->low);
    s->names = xcalloc(s->inputs, sizeof *s->names);
    s->trees = xcalloc(s->n_trees, sizeof(struct forest_tree *));
    for (size_t i = 0; i < s->inputs; i++) {
        char number[32];
        snprintf(number, sizeof number, "%zu", i + 1);
        json_t *name = json_string(f->names != NULL ? f->names[i] : number);
        s->names[i] = name != NULL ? json_dumps(name, JSON_ENCODE_ANY) : NULL;
        json_decref(name);
    }
    bool ok =
        saved == NULL || (row_bytes_read(saved, &s->seen, sizeof s->seen) &&
                          row_bytes_read(saved, &s->random, sizeof s->random) &&
                          row_bytes_read(saved, s->recent, s->dimensions * sizeof *s->recent));
    for (size_t i = 0; i < s->n_trees; i++) {
        s->trees[i] = forest_tree_open(s->samples, s->dimensions);
        ok = ok && (saved == NULL || forest_tree_restore(s->trees[i], saved));
    }
    if (!ok) {
        row_forest_close(s);
        return NULL;
    }
    return s;
}

void row_forest_close(struct row_forest *s)
{
    if (s == NULL) {
        return;
    }
    for (size_t i = 0; i < s->n_trees; i++) {
        forest_tree_close(s->trees[i]);
    }
    for (size_t i = 0; i < s->inputs; i++) {
        free(s->names[i]);
    }
    free(s->trees);
    free(s->names);
    free(s->recent);
    free(s->high);
    free(s->low);
    free(s->text);
    free(s);
}

void row_forest_save(const struct row_forest *s, FILE *out)
{
    fwrite(&s->seen, sizeof s->seen, 1, out);
    fwrite(&s->random, sizeof s->random, 1, out);
    fwrite(s->recent, sizeof *s->recent, s->dimensions, out);
    for (size_t i = 0; i < s->n_trees; i++) {
        forest_tree_save(s->trees[i], out);
    }
}

/* Returns the explanation of the last score, valid until the next call:
 * {"column":{"DIRECTION":"HIGH","STRENGTH":"0.1234","ATTRIBUTION_SCORE":"0.1234"},...} */
static const char *format_explanation(struct row_forest *s)
{
    free(s->text);
    FILE *out = open_memstream(&s->text, &s->len);
    sluice_assert(out != NULL);
    for (size_t i = 0; i < s->inputs; i++) {
        double high = 0, low = 0;
        for (size_t j = i; j < s->dimensions; j += s->inputs) {
            high += s->high[j] / (double)s->n_trees;
            low += s->low[j] / (double)s->n_trees;
        }
        fprintf(out, "%s%s:{", i == 0 ? "{" : ",", s->names[i] != NULL ? s->names[i] : "\"\"");
        if (s->directed) {
            fprintf(out, "\"DIRECTION\":\"%s\",\"STRENGTH\":\"%.4f\",", high > low ? "HIGH" : "LOW",
                    fabs(high - low));
        }
        fprintf(out, "\"ATTRIBUTION_SCORE\":\"%.4f\"}", high + low);
    }
    fputc('}', out);
    fclose(out);
    return s->text;
}

static void offer_to_trees(struct row_forest *s)
{
    for (size_t i = 0; i < s->n_trees; i++) {
        double chance = -forest_ln(forest_uniform(&s->random));
        forest_tree_offer(s->trees[i], s->recent, forest_ln(chance) - (double)s->seen / s->decay,
                          &s->random);
    }
}

void row_forest_next(struct row_forest *s, const double *v, struct row_result *out)
{
    double score = 0;
    memmove(s->recent, s->recent + s->inputs, (s->dimensions - s->inputs) * sizeof *v);
    memcpy(s->recent + s->dimensions - s->inputs, v, s->inputs * sizeof *v);
    for (size_t i = 0; i < s->dimensions; i++) {
        s->recent[i] += 0.0; /* normalize -0 to 0, because points are compared bytewise */
    }
    s->seen++;
    memset(s->high, 0, s->dimensions * sizeof *s->high);
    memset(s->low, 0, s->dimensions * sizeof *s->low);
    if (s->seen > s->samples + s->rows - 1) {
        for (size_t i = 0; i < s->n_trees; i++) {
            score +=
                forest_tree_score(s->trees[i], s->recent, s->explained ? s->high : NULL, s->low);
        }
    }
    if (s->seen >= s->rows) {
        offer_to_trees(s);
    }
    out[0] = (struct row_result){.number = score / (double)s->n_trees};
    if (s->explained) {
        out[1] = (struct row_result){.text = format_explanation(s)};
    }
}
