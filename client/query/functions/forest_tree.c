/* forest_tree.c: see forest_tree.h. */
#include "client/query/functions/forest_tree.h"

#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

/* A node reference is the index of an inner node, or ~slot for a leaf. EMPTY is the root of an
 * empty tree. */
enum { EMPTY = INT_MIN };

struct forest_node {
    double cut; /* points with a coordinate <= cut go to the left child */
    int left, right, dimension;
};
struct forest_sample {
    double key;
    int leaf;
};
struct forest_tree {
    size_t dimensions;
    int samples_max, n_samples, root;
    struct forest_node *inner; /* array of samples_max inner nodes */
    double *boxes;             /* bounding box of each inner node: all minima, then all maxima */
    double *points;            /* coordinates of each leaf */
    int *counts;               /* number of identical samples in each leaf; 0 if the leaf is free */
    struct forest_sample *samples; /* max-heap by key */
    int *free_inner, n_free_inner, *free_leaves, n_free_leaves;
    int *path;
};

double forest_uniform(uint64_t *random)
{
    uint64_t x = *random += 0x9e3779b97f4a7c15; /* splitmix64 */
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
    x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
    return ((double)((x ^ (x >> 31)) >> 11) + 0.5) * 0x1p-53;
}

double forest_ln(double x)
{
    int power;
    double m = frexp(x, &power);
    if (m < 0.70710678118654752) {
        m *= 2;
        power--;
    }
    double t = (m - 1) / (m + 1), square = t * t, sum = 0;
    for (int i = 25; i >= 1; i -= 2) {
        sum = sum * square + 1.0 / i;
    }
    return 2 * t * sum + power * 0.69314718055994531;
}

static double log2_of(double x)
{
    return forest_ln(x) * 1.4426950408889634;
}

struct forest_tree *forest_tree_open(size_t samples, size_t dimensions)
{
    struct forest_tree *t = xcalloc(1, sizeof *t);
    *t = (struct forest_tree){.dimensions = dimensions, .samples_max = (int)samples, .root = EMPTY};
    t->inner = xcalloc(samples, sizeof *t->inner);
    t->boxes = xcalloc(samples * dimensions * 2, sizeof *t->boxes);
    t->points = xcalloc(samples * dimensions, sizeof *t->points);
    t->counts = xcalloc(samples, sizeof *t->counts);
    t->samples = xcalloc(samples, sizeof *t->samples);
    t->free_inner = xcalloc(samples, sizeof *t->free_inner);
    t->free_leaves = xcalloc(samples, sizeof *t->free_leaves);
    t->path = xcalloc(samples + 1, sizeof *t->path);
    for (int i = (int)samples; i-- > 0;) {
        t->free_inner[t->n_free_inner++] = i;
        t->free_leaves[t->n_free_leaves++] = i;
    }
    return t;
}

void forest_tree_close(struct forest_tree *t)
{
    if (t != NULL) {
        free(t->inner);
        free(t->boxes);
        free(t->points);
        free(t->counts);
        free(t->samples);
        free(t->free_inner);
        free(t->free_leaves);
        free(t->path);
        free(t);
    }
}

/* ---- boxes ---- */

static const double *box_min(const struct forest_tree *t, int node)
{
    return node >= 0 ? t->boxes + (size_t)node * 2 * t->dimensions
                     : t->points + (size_t)~node * t->dimensions;
}

static const double *box_max(const struct forest_tree *t, int node)
{
    return box_min(t, node) + (node >= 0 ? t->dimensions : 0);
}

static void update_box(struct forest_tree *t, int node)
{
    double *low = t->boxes + (size_t)node * 2 * t->dimensions, *high = low + t->dimensions;
    int a = t->inner[node].left, b = t->inner[node].right;
    for (size_t i = 0; i < t->dimensions; i++) {
        low[i] = fmin(box_min(t, a)[i], box_min(t, b)[i]);
        high[i] = fmax(box_max(t, a)[i], box_max(t, b)[i]);
    }
}

/* Descends from the root to the leaf where the point is or would be, and sets *leaf. Returns the
 * number of inner nodes stored in t->path. */
static int descend(const struct forest_tree *t, const double *point, int *leaf)
{
    int n = 0, node = t->root;
    while (node >= 0) {
        const struct forest_node *i = &t->inner[node];
        t->path[n++] = node;
        node = point[i->dimension] <= i->cut ? i->left : i->right;
    }
    *leaf = ~node;
    return n;
}

static bool leaf_equals(const struct forest_tree *t, int leaf, const double *point)
{
    return memcmp(t->points + (size_t)leaf * t->dimensions, point, t->dimensions * sizeof *point) ==
           0;
}

/* ---- insertion and removal ---- */

static int new_leaf(struct forest_tree *t, const double *point)
{
    int leaf = t->free_leaves[--t->n_free_leaves];
    memcpy(t->points + (size_t)leaf * t->dimensions, point, t->dimensions * sizeof *point);
    t->counts[leaf] = 1;
    return leaf;
}

/* Draws a random cut of the bounding box of the node and the point. Returns true, and sets *cut, if
 * it separates the two. */
static bool try_random_cut(const struct forest_tree *t, int node, const double *point,
                           uint64_t *random, struct forest_node *cut)
{
    const double *low = box_min(t, node), *high = box_max(t, node);
    double total = 0;
    for (size_t i = 0; i < t->dimensions; i++) {
        total += fmax(high[i], point[i]) - fmin(low[i], point[i]);
    }
    double at = forest_uniform(random) * total;
    for (size_t i = 0; i < t->dimensions; i++) {
        double from = fmin(low[i], point[i]), range = fmax(high[i], point[i]) - from;
        bool below = point[i] < low[i];
        bool above = point[i] > high[i];
        /* a leaf is always separated from a different point */
        bool last = node < 0 && (below || above);
        if (at > range) {
            at -= range;
            if (last) { /* fallback in case rounding skips all remaining dimensions */
                *cut = (struct forest_node){.cut = below ? point[i] : high[i], .dimension = (int)i};
            }
            continue;
        }
        double position = from + at;
        if (below && position < low[i]) {
            *cut = (struct forest_node){.cut = position, .dimension = (int)i};
            return true;
        }
        if (above && position >= high[i]) {
            *cut = (struct forest_node){.cut = position < point[i] ? position : high[i],
                                        .dimension = (int)i};
            return true;
        }
        if (last) {
            *cut = (struct forest_node){.cut = below ? point[i] : high[i], .dimension = (int)i};
        }
        return last;
    }
    return cut->dimension >= 0;
}

static int insert_point(struct forest_tree *t, const double *point, uint64_t *random)
{
    int *link = &t->root;
    if (t->root == EMPTY) {
        int leaf = new_leaf(t, point);
        t->root = ~leaf;
        return leaf;
    }
    for (;;) {
        int node = *link;
        struct forest_node cut = {.dimension = -1};
        if ((node >= 0 || !leaf_equals(t, ~node, point)) &&
            try_random_cut(t, node, point, random, &cut)) {
            int leaf = new_leaf(t, point), parent = t->free_inner[--t->n_free_inner];
            bool left = point[cut.dimension] <= cut.cut;
            cut.left = left ? ~leaf : node;
            cut.right = left ? node : ~leaf;
            t->inner[parent] = cut;
            update_box(t, parent);
            *link = parent;
            return leaf;
        }
        if (node < 0) { /* the same point, or too close to distinguish */
            t->counts[~node]++;
            return ~node;
        }
        double *low = t->boxes + (size_t)node * 2 * t->dimensions, *high = low + t->dimensions;
        for (size_t i = 0; i < t->dimensions; i++) {
            low[i] = fmin(low[i], point[i]);
            high[i] = fmax(high[i], point[i]);
        }
        struct forest_node *i = &t->inner[node];
        link = point[i->dimension] <= i->cut ? &i->left : &i->right;
    }
}

static void remove_point(struct forest_tree *t, int leaf)
{
    if (--t->counts[leaf] > 0) {
        return;
    }
    int found, n = descend(t, t->points + (size_t)leaf * t->dimensions, &found);
    sluice_assert(found == leaf);
    t->free_leaves[t->n_free_leaves++] = leaf;
    if (n == 0) {
        t->root = EMPTY;
        return;
    }
    int parent = t->path[n - 1];
    int rest = t->inner[parent].left == ~leaf ? t->inner[parent].right : t->inner[parent].left;
    struct forest_node *above = n > 1 ? &t->inner[t->path[n - 2]] : NULL;
    *(above == NULL ? &t->root : above->left == parent ? &above->left : &above->right) = rest;
    t->free_inner[t->n_free_inner++] = parent;
    for (int i = n - 1; i-- > 0;) {
        update_box(t, t->path[i]);
    }
}

/* ---- the sample ---- */

static void sift_down(struct forest_tree *t, int i)
{
    struct forest_sample *s = t->samples;
    for (int child = 2 * i + 1; child < t->n_samples; child = 2 * i + 1) {
        child += child + 1 < t->n_samples && s[child + 1].key > s[child].key;
        if (s[i].key >= s[child].key) {
            break;
        }
        struct forest_sample swap = s[i];
        s[i] = s[child];
        s[child] = swap;
        i = child;
    }
}

void forest_tree_offer(struct forest_tree *t, const double *point, double key, uint64_t *random)
{
    if (t->n_samples == t->samples_max) {
        if (key >= t->samples[0].key) {
            return;
        }
        remove_point(t, t->samples[0].leaf);
        t->samples[0] = (struct forest_sample){.key = key, .leaf = insert_point(t, point, random)};
        sift_down(t, 0);
        return;
    }
    int i = t->n_samples++;
    t->samples[i] = (struct forest_sample){.key = key, .leaf = insert_point(t, point, random)};
    for (int up = (i - 1) / 2; i > 0 && t->samples[i].key > t->samples[up].key; up = (i - 1) / 2) {
        struct forest_sample swap = t->samples[i];
        t->samples[i] = t->samples[up];
        t->samples[up] = swap;
        i = up;
    }
}

/* ---- scores ---- */

static void attribute_score(const struct forest_tree *t, const double *point, int node, double all,
                            double part, double *high, double *low)
{
    const double *from = box_min(t, node), *to = box_max(t, node);
    for (size_t i = 0; i < t->dimensions; i++) {
        high[i] += part * fmax(point[i] - to[i], 0) / all;
        low[i] += part * fmax(from[i] - point[i], 0) / all;
    }
}

static double distance_to_box(const struct forest_tree *t, const double *point, int node,
                              double *range)
{
    const double *from = box_min(t, node), *to = box_max(t, node);
    double gap = 0;
    *range = 0;
    for (size_t i = 0; i < t->dimensions; i++) {
        double more = fmax(point[i] - to[i], 0) + fmax(from[i] - point[i], 0);
        gap += more;
        *range += to[i] - from[i] + more;
    }
    return gap;
}

/* Works upward from the leaf. Each ancestor contributes the score of its depth, weighted by the
 * probability that a cut there would isolate the point. */
double forest_tree_score(struct forest_tree *t, const double *point, double *high, double *low)
{
    int leaf, n = t->root == EMPTY ? -1 : descend(t, point, &leaf);
    if (n < 0) {
        return 0;
    }
    double range, norm = log2_of(t->n_samples + 1.0), score;
    if (leaf_equals(t, leaf, point)) {
        /* a duplicate: the more copies there are, the lower the score */
        double count = t->counts[leaf];
        score = (1 - count / (2.0 * t->n_samples)) / (n + log2_of(count + 1));
        for (size_t i = 0; high != NULL && i < t->dimensions; i++) {
            high[i] += norm * score / (2.0 * (double)t->dimensions);
            low[i] += norm * score / (2.0 * (double)t->dimensions);
        }
        return norm * score;
    }
    double *mine = NULL, gap = distance_to_box(t, point, ~leaf, &range);
    score = 1.0 / (n + 1);
    if (high != NULL) {
        mine = xcalloc(2 * t->dimensions, sizeof *mine);
        attribute_score(t, point, ~leaf, gap, score, mine, mine + t->dimensions);
    }
    for (int depth = n; depth-- > 0;) {
        gap = distance_to_box(t, point, t->path[depth], &range);
        if (gap == 0) { /* inside this box, and therefore inside all its ancestors */
            break;
        }
        double apart = gap / range;
        score = (1 - apart) * score + apart / (depth + 1);
        for (size_t i = 0; high != NULL && i < 2 * t->dimensions; i++) {
            mine[i] *= 1 - apart;
        }
        if (high != NULL) {
            attribute_score(t, point, t->path[depth], gap, apart / (depth + 1), mine,
                            mine + t->dimensions);
        }
    }
    for (size_t i = 0; high != NULL && i < t->dimensions; i++) {
        high[i] += norm * mine[i];
        low[i] += norm * mine[t->dimensions + i];
    }
    free(mine);
    return norm * score;
}

/* ---- saving: the nodes in preorder, then the samples with their leaf numbers ---- */

static void save_node(const struct forest_tree *t, int node, int *numbers, int *n, FILE *out)
{
    int dimension = node >= 0 ? t->inner[node].dimension : -1;
    fwrite(&dimension, sizeof dimension, 1, out);
    if (node < 0) {
        numbers[~node] = (*n)++;
        fwrite(box_min(t, node), sizeof(double), t->dimensions, out);
        return;
    }
    fwrite(&t->inner[node].cut, sizeof(double), 1, out);
    save_node(t, t->inner[node].left, numbers, n, out);
    save_node(t, t->inner[node].right, numbers, n, out);
}

void forest_tree_save(const struct forest_tree *t, FILE *out)
{
    int *numbers = xcalloc((size_t)t->samples_max, sizeof *numbers), n = 0;
    fwrite(&t->n_samples, sizeof t->n_samples, 1, out);
    if (t->n_samples > 0) {
        save_node(t, t->root, numbers, &n, out);
    }
    for (int i = 0; i < t->n_samples; i++) {
        fwrite(&t->samples[i].key, sizeof(double), 1, out);
        fwrite(&numbers[t->samples[i].leaf], sizeof(int), 1, out);
    }
    free(numbers);
}

static bool restore_node(struct forest_tree *t, struct row_bytes *in, int *node, int deep)
{
    int dimension;
    if (!row_bytes_read(in, &dimension, sizeof dimension) || dimension >= (int)t->dimensions ||
        deep > t->samples_max) {
        return false;
    }
    if (dimension < 0) {
        if (t->n_free_leaves == 0) {
            return false;
        }
        int leaf = t->free_leaves[--t->n_free_leaves];
        double *point = t->points + (size_t)leaf * t->dimensions;
        bool ok = row_bytes_read(in, point, t->dimensions * sizeof *point);
        for (size_t i = 0; i < t->dimensions; i++) {
            ok = ok && isfinite(point[i]);
        }
        *node = ~leaf;
        return ok;
    }
    if (t->n_free_inner == 0) {
        return false;
    }
    struct forest_node i = {.dimension = dimension};
    *node = t->free_inner[--t->n_free_inner];
    if (!row_bytes_read(in, &i.cut, sizeof i.cut) || !restore_node(t, in, &i.left, deep + 1) ||
        !restore_node(t, in, &i.right, deep + 1)) {
        return false;
    }
    t->inner[*node] = i;
    update_box(t, *node);
    return true;
}

bool forest_tree_restore(struct forest_tree *t, struct row_bytes *in)
{
    int n;
    if (!row_bytes_read(in, &n, sizeof n) || n < 0 || n > t->samples_max ||
        (n > 0 && !restore_node(t, in, &t->root, 0))) {
        return false;
    }
    /* the leaves have the slots 0, 1, 2, ... in the order read */
    int leaves = t->samples_max - t->n_free_leaves;
    for (; t->n_samples < n; t->n_samples++) {
        struct forest_sample *s = &t->samples[t->n_samples];
        if (!row_bytes_read(in, &s->key, sizeof s->key) ||
            !row_bytes_read(in, &s->leaf, sizeof s->leaf) || s->leaf < 0 || s->leaf >= leaves) {
            return false;
        }
        t->counts[s->leaf]++;
    }
    for (int i = 0; i < leaves; i++) {
        int found;
        descend(t, t->points + (size_t)i * t->dimensions, &found);
        if (found != i || t->counts[i] == 0) {
            return false;
        }
    }
    return true;
}
