/* backup_listing.c: see backup_listing.h. The highest range of names is searched first, and a range
 * is dropped once enough points are known above it. */
#include "server/tiering/store/backup_listing.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/util/array.h"
#include "server/tiering/store/store_claim.h"

enum { STEP_GROWTH = 8 };

/* The names between `after` and `before`. */
struct listing_range {
    char after[OBJECT_NAME_MAX], before[OBJECT_NAME_MAX];
    /* The range follows a full page that ended at this owner and round, and has only that owner's
     * names. A range with round 0 may be empty, and is listed before it is split. */
    uint32_t owner;
    uint64_t round;
    uint64_t step;      /* the rounds to skip while `end_round` is 0 */
    uint64_t end_round; /* the round in `before`; 0: the range goes on to the owner's last name */
};

static const char *get_prefix(const struct backup_listing *l)
{
    return l->states ? STORE_STATES : STORE_POINTS;
}

static bool parse_entry(const struct backup_listing *l, const struct object_entry *e,
                        struct backup_point *out)
{
    *out = (struct backup_point){0};
    bool ok =
        l->states ? backup_state_name_parse(e->name, &out->name) : backup_point_parse(e->name, out);
    out->bytes = e->bytes;
    return ok;
}

/* A round that was running at to_ms can have later changes, so only its own time selects it. */
static bool is_too_late(const struct backup_listing *l, const struct backup_point *p)
{
    return l->to_ms != 0 && p->time_ms != l->to_ms && p->time_ms + p->duration_ms > l->to_ms;
}

/* ---- the result ---- */

static int compare_points(const void *left, const void *right)
{
    const struct backup_state_name *a = left, *b = right;
    const uint64_t x[] = {a->owner, a->round, a->term, a->attempt},
                   y[] = {b->owner, b->round, b->term, b->attempt};
    size_t i = 0;
    while (i + 1 < ARRAY_LEN(x) && x[i] == y[i]) {
        i++;
    }
    return (x[i] > y[i]) - (x[i] < y[i]);
}

static void keep_newest(struct backup_listing *l, size_t n)
{
    if (l->n > n) {
        memmove(l->points, l->points + (l->n - n), n * sizeof *l->points);
        l->n = n;
    }
}

/* One more than requested is kept, which shows whether there are earlier ones. */
static void add_page(struct backup_listing *l, const struct object_entry *entries, size_t n)
{
    l->points = xrealloc(l->points, (l->n + n + 1) * sizeof *l->points);
    for (size_t i = 0; i < n; i++) {
        struct backup_point p;
        if (!parse_entry(l, &entries[i], &p)) {
            continue;
        }
        if (!is_too_late(l, &p)) {
            l->points[l->n++] = p;
        } else if (l->next.time_ms == 0 || p.time_ms < l->next.time_ms) {
            l->next = p;
        }
    }
    qsort(l->points, l->n, sizeof *l->points, compare_points);
    keep_newest(l, l->max + 1);
}

static void finish(struct backup_listing *l)
{
    size_t n = 0;
    for (size_t i = 0; i < l->n; i++) {
        if (l->points[i].time_ms >= l->from_ms) {
            l->points[n++] = l->points[i];
        }
    }
    l->n = n;
    l->more = n > l->max;
    keep_newest(l, l->max);
    l->done(l, "");
}

/* ---- ranges ---- */

static void push_range(struct backup_listing *l, const struct listing_range *range)
{
    if (strcmp(range->after, range->before) < 0) {
        ARRAY_GROW(l->ranges, l->n_ranges, l->capacity, 8);
        l->ranges[l->n_ranges++] = *range;
    }
}

/* Ends `lower` before an owner's round, and returns what it had from there on. */
static struct listing_range cut_range(const struct backup_listing *l, struct listing_range *lower,
                                      uint32_t owner, uint64_t round)
{
    struct listing_range upper = *lower;
    store_sequence_prefix(get_prefix(l), owner, round, upper.after);
    if (strcmp(upper.after, lower->before) < 0) {
        memcpy(lower->before, upper.after, sizeof lower->before);
        lower->end_round = round;
    }
    return upper;
}

/* Continues a range after a full page. */
static void push_remainder(struct backup_listing *l, struct listing_range range,
                           const struct object_request *page)
{
    struct backup_point last, previous;
    const struct object_entry *e = &page->entries[page->n_entries - 1];
    memcpy(range.after, e->name, sizeof range.after);
    if (!parse_entry(l, e, &last) || last.name.owner == UINT32_MAX) {
        range.round = 0;
        push_range(l, &range);
        return;
    }
    struct listing_range later_owners = cut_range(l, &range, last.name.owner + 1, 0);
    later_owners.round = later_owners.step = 0;
    range.owner = last.name.owner;
    range.round = last.name.round;
    range.step = min_u64(max_u64(range.step * STEP_GROWTH, OBJECT_LIST_MAX), UINT32_MAX);
    /* A single late point may be that of a deposed leader with a wrong clock. */
    if (!is_too_late(l, &last) || page->n_entries < 2 || !parse_entry(l, e - 1, &previous) ||
        previous.name.owner != last.name.owner || !is_too_late(l, &previous)) {
        push_range(l, &range);
    }
    push_range(l, &later_owners);
}

/* Replaces the last range by two. Returns false if it is to be listed instead. */
static bool split_last(struct backup_listing *l)
{
    struct listing_range lower = l->ranges[l->n_ranges - 1];
    uint64_t skip = lower.end_round != 0 ? (lower.end_round - lower.round) / 2 : lower.step;
    if (lower.round == 0 || skip < OBJECT_LIST_MAX / 2 || lower.round + skip < skip ||
        (lower.end_round != 0 && lower.end_round < lower.round)) {
        return false;
    }
    struct listing_range upper = cut_range(l, &lower, lower.owner, lower.round + skip);
    lower.end_round = lower.round + skip;
    upper.round = 0; /* it may be empty */
    l->n_ranges--;
    push_range(l, &lower);
    push_range(l, &upper);
    return true;
}

static bool has_enough_above(const struct backup_listing *l, const struct listing_range *range)
{
    char lowest[OBJECT_NAME_MAX];
    if (l->n <= l->max) {
        return false;
    }
    const struct backup_state_name *name = &l->points[0].name;
    store_sequence_prefix(get_prefix(l), name->owner, name->round, lowest);
    return strcmp(lowest, range->before) >= 0;
}

static void on_listed(struct object_request *r);

static void search_next(struct backup_listing *l)
{
    while (l->n_ranges > 0) {
        if (has_enough_above(l, &l->ranges[l->n_ranges - 1])) {
            l->n_ranges--;
        } else if (!split_last(l)) {
            break;
        }
    }
    if (l->n_ranges == 0) {
        finish(l);
    } else if (*l->store == NULL) {
        l->done(l, "the store was closed");
    } else {
        l->request = object_request_new(OBJECT_LIST, get_prefix(l));
        l->request->len = OBJECT_LIST_MAX;
        memcpy(l->request->after, l->ranges[l->n_ranges - 1].after, sizeof l->request->after);
        object_store_submit(*l->store, l->request, on_listed, l);
    }
}

static void on_listed(struct object_request *r)
{
    struct backup_listing *l = r->user;
    l->request = NULL;
    if (r->status != 0) {
        l->done(l, r->error[0] != '\0' ? r->error : "the listing has failed");
        object_request_free(r);
        return;
    }
    const struct listing_range range = l->ranges[--l->n_ranges];
    size_t n = 0;
    while (n < r->n_entries && strcmp(r->entries[n].name, range.before) < 0) {
        n++;
    }
    add_page(l, r->entries, n);
    if (r->truncated && n == r->n_entries) {
        push_remainder(l, range, r);
    }
    object_request_free(r);
    search_next(l);
}

void backup_listing_start(struct backup_listing *l)
{
    struct listing_range all = {0};
    if (l->limit.owner != 0) {
        snprintf(all.before, sizeof all.before, "%s%08" PRIx32 "-%016" PRIx64 "-%016" PRIx64 ".",
                 get_prefix(l), l->limit.owner, l->limit.round, l->limit.term);
    } else {
        snprintf(all.before, sizeof all.before, "%sg", get_prefix(l));
    }
    l->max = min_u64(l->max, BACKUP_LISTING_MAX);
    push_range(l, &all);
    search_next(l);
}

void backup_listing_end(struct backup_listing *l)
{
    object_request_cancel(l->request);
    free(l->points);
    free(l->ranges);
    l->request = NULL;
    l->points = NULL;
    l->ranges = NULL;
    l->n = l->n_ranges = l->capacity = 0;
    l->more = false;
    l->next = (struct backup_point){0};
}

Sluice__RestorePoint **backup_listing_describe(const struct backup_listing *l)
{
    Sluice__RestorePoint **rows = xcalloc(l->n + 1, sizeof *rows + sizeof **rows);
    Sluice__RestorePoint *messages = (Sluice__RestorePoint *)(void *)(rows + l->n);
    for (size_t i = 0; i < l->n; i++) {
        rows[i] = &messages[i];
        backup_point_describe(&l->points[i], rows[i]);
    }
    return rows;
}
