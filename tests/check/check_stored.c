/* check_stored.c: checks what applications wrote to external stores. Nothing is lost (anomaly 16),
 * nothing is duplicated (28), and each object holds the stream's records in order (4, 6, 7, 13). */
#include "tests/check/check_judge.h"

#include "proto/base.h"

#include <stdlib.h>

static int compare(uint64_t x, uint64_t y)
{
    return x < y ? -1 : x > y;
}

bool check_stores(const struct history *h, uint32_t application)
{
    for (size_t i = 0; i < h->n_objects; i++) {
        if (h->objects[i].application == application) {
            return true;
        }
    }
    return false;
}

/* ---- position of each value in the stream ---- */

struct value_position {
    uint64_t value, offset;
    uint32_t shard;
    bool expired;
};
struct value_positions {
    struct value_position *v;
    size_t n;
    bool complete; /* nothing was trimmed, so a value missing here is not in the stream */
};

static int by_value(const void *a, const void *b)
{
    return compare(((const struct value_position *)a)->value,
                   ((const struct value_position *)b)->value);
}

/* Collects each value's position from the replicas' final contents or, for expired records, from
 * the put acknowledgements. */
static struct value_positions gather_positions(const struct judge *j)
{
    const struct history *h = j->h;
    struct value_positions p = {.complete = true};
    size_t most = h->n_puts + 1;
    for (size_t i = 0; i < j->n_shards; i++) {
        most += j->shards[i].final != NULL ? j->shards[i].final->n : 0;
    }
    p.v = xmalloc(most * sizeof *p.v);
    for (size_t i = 0; i < j->n_shards; i++) {
        const struct check_final *f = j->shards[i].final;
        p.complete = p.complete && f != NULL && f->trim == 0;
        for (size_t k = 0; f != NULL && k < f->n; k++) {
            const struct check_record *r = &h->records[f->first + k];
            p.v[p.n++] = (struct value_position){r->value, r->offset, f->shard, false};
        }
    }
    for (size_t i = 0; i < h->n_puts; i++) {
        const struct check_put *put = &h->puts[i];
        if (put->result == CHECK_OK && is_expired(j, put->shard, put->offset)) {
            p.v[p.n++] = (struct value_position){put->value, put->offset, put->shard, true};
            p.complete = false;
        }
    }
    qsort(p.v, p.n, sizeof *p.v, by_value);
    return p;
}

static const struct value_position *find_position(const struct value_positions *p, uint64_t value)
{
    const struct value_position key = {.value = value};
    return p->n > 0 ? bsearch(&key, p->v, p->n, sizeof key, by_value) : NULL;
}

/* ---- contents of an object (anomalies 4, 6, 7, 13; 28 if a rewrite changed it) ---- */

/* Checks the records of one stored object. Returns whether any of them have expired. */
static bool check_object(struct judge *j, const struct value_positions *positions,
                         const struct check_object *o)
{
    const struct value_position *before = NULL;
    bool expired = false;
    if (o->changed) {
        anomaly(j, 28, CHECK_SHARD_UNKNOWN, o->at,
                "%s was written %u times, and not always with the same records", o->name,
                o->writes);
    }
    for (size_t i = 0; i < o->n; i++) {
        uint64_t value = j->h->records[o->first + i].value;
        const struct check_put *put = put_of(j, value);
        const struct value_position *p = find_position(positions, value);
        j->s->steps++;
        if (put == NULL || put->result == CHECK_FAIL) {
            anomaly(j, 4, CHECK_SHARD_UNKNOWN, o->at, "%s holds value %llu, %s", o->name,
                    (ull)value, put == NULL ? "which nobody put" : "whose put surely failed");
        } else if (p == NULL && positions->complete) {
            anomaly(j, 6, CHECK_SHARD_UNKNOWN, o->at, "%s holds value %llu, which no replica has",
                    o->name, (ull)value);
        } else if (p != NULL && before != NULL && before->shard != p->shard) {
            anomaly(j, 13, p->shard, o->at, "%s holds value %llu behind one of %s", o->name,
                    (ull)value, check_shard_text(j->h, before->shard).s);
        } else if (p != NULL && before != NULL && before->offset >= p->offset) {
            anomaly(j, 7, p->shard, o->at, "%s goes from offset %llu to %llu", o->name,
                    (ull)before->offset, (ull)p->offset);
        }
        before = p != NULL ? p : before;
        expired = expired || (p != NULL && p->expired);
    }
    return expired;
}

/* ---- lost and duplicated values (anomalies 16, 28) ---- */

struct stored_value {
    uint32_t application;
    bool failures;
    uint64_t value;
    size_t object;
};

static int by_stored(const void *a, const void *b)
{
    const struct stored_value *x = a, *y = b;
    int c = compare(x->application, y->application);
    c = c != 0 ? c : compare(x->value, y->value);
    return c != 0 ? c : x->failures - y->failures;
}

static struct stored_value *gather_stored(const struct history *h, size_t *n)
{
    size_t all = 0;
    for (size_t i = 0; i < h->n_objects; i++) {
        all += h->objects[i].n;
    }
    struct stored_value *v = xmalloc((all + 1) * sizeof *v);
    *n = 0;
    for (size_t i = 0; i < h->n_objects; i++) {
        const struct check_object *o = &h->objects[i];
        for (size_t k = 0; k < o->n; k++) {
            v[(*n)++] = (struct stored_value){o->application, o->failures,
                                              h->records[o->first + k].value, i};
        }
    }
    qsort(v, *n, sizeof *v, by_stored);
    return v;
}

/* Reports values that are stored twice, with two exceptions. A record whose write had an unknown
 * outcome may also be in the failure output. If part of a batch expires before a retry, the rest
 * forms a different object. */
static void check_duplicates(struct judge *j, const struct stored_value *v, size_t n,
                             const bool *expired)
{
    const struct check_object *objects = j->h->objects;
    for (size_t i = 1; i < n; i++) {
        const struct stored_value *a = &v[i - 1], *b = &v[i];
        const struct check_put *put = by_stored(a, b) == 0 ? put_of(j, b->value) : NULL;
        j->s->steps++;
        if (put != NULL && !put->resent && !expired[a->object] && !expired[b->object]) {
            anomaly(j, 28, CHECK_SHARD_UNKNOWN, objects[b->object].at,
                    "value %llu is in %s and in %s", (ull)b->value, objects[a->object].name,
                    b->object == a->object ? "the same once more" : objects[b->object].name);
        }
    }
}

static bool is_stored(const struct stored_value *v, size_t n, uint32_t application, uint64_t value)
{
    size_t low = 0, high = n; /* binary search for the first entry that is not less than `wanted` */
    const struct stored_value wanted = {.application = application, .value = value};
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (by_stored(&v[mid], &wanted) < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low < n && v[low].application == application && v[low].value == value;
}

static void check_lost(struct judge *j, const struct check_drained *d, const struct stored_value *v,
                       size_t n)
{
    const struct history *h = j->h;
    for (size_t i = 0; i < h->n_puts; i++) {
        const struct check_put *p = &h->puts[i];

        j->s->steps++;
        if (p->result == CHECK_OK && p->end <= d->at && !is_expired(j, p->shard, p->offset) &&
            !is_stored(v, n, d->application, p->value)) {
            anomaly(j, 16, p->shard, p->end,
                    "value %llu (offset %llu) was acknowledged and is nowhere in what application "
                    "%u wrote, which has written everything",
                    (ull)p->value, (ull)p->offset, d->application);
        }
    }
}

void check_stored(struct judge *j)
{
    const struct history *h = j->h;
    if (h->n_objects == 0) {
        return;
    }
    struct value_positions positions = gather_positions(j);
    bool rewritten = false, *expired = xcalloc(h->n_objects, sizeof *expired);
    for (size_t i = 0; i < h->n_objects; i++) {
        expired[i] = check_object(j, &positions, &h->objects[i]);
        rewritten = rewritten || h->objects[i].writes > 1;
    }
    if (!rewritten) {
        check_reason(j->s, "nothing had to be written outside a second time");
    }
    free(positions.v);
    size_t n;
    struct stored_value *v = gather_stored(h, &n);
    check_duplicates(j, v, n, expired);
    free(expired);
    for (size_t i = 0; i < h->n_drained; i++) {
        if (check_stores(h, h->drained[i].application)) {
            check_lost(j, &h->drained[i], v, n);
        }
    }
    free(v);
}
