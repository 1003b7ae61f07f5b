/* check_run.c: what only a run on real processes can show: that shards went on taking writes (21), that no process ended by itself (22), and that the run was no idle one.
 *
 * A shard is silent while puts wait and none is acknowledged; where nobody puts there is no silence. Silence counts against the cluster only as far as it could do better:
 * - while faults leave a majority connected, from its beginning to the end of the fault; the bound is the firm one for faults that take nodes away whole, else the gray one;
 * - after the heal, from there on; the same if a majority was missing.
 * - until one of its children acknowledges a put: the shard is closed then. A call to a node that stands still may tell much later what was stored before.
 * Time in which the machine below all nodes did not even sync a file of the harness does not count. */
#include "tests/check/check_judge.h"

#include "proto/base.h"

#include <stdlib.h>

#define MS 1000000ull
const struct check_bounds check_bounds_default = {.acked_min = 1000, .disturbed_min = 100, .firm_ns = 2000 * MS, .gray_ns = 10000 * MS, .recovery_ns = 5000 * MS,
                                                  .recovery_max_ns = 15000 * MS, .late_ns = 1000 * MS};
enum { GAP_TOLD_MS = 40, PAUSE_MS = 1000 /* between puts, after which a new silence begins */, HELD_UP_MS = 250 };

static int compare(uint64_t x, uint64_t y) { return x < y ? -1 : x > y; }

struct run { const struct history *h; const struct check_bounds *b; struct judge *j; struct check_run *r; unsigned n_nodes; size_t slow; };

/* ---- silence ---- */

enum { PUT, OTHER_END, ACK };
struct event { uint32_t shard; int kind; uint64_t at; };

static int by_event(const void *a, const void *b)
{
    const struct event *x = a, *y = b;
    int c = compare(x->shard, y->shard);
    c = c != 0 ? c : compare(x->at, y->at);
    return c != 0 ? c : x->kind - y->kind;
}

/* Row of the fault matrix: cuts between whole groups, kills, pauses, restarts and power cuts. Everything else may be noticed late. */
static bool is_firm(const struct check_fault *f)
{
    static const char *const rows[] = {"A1", "A2", "B1", "B2", "B3", "B4", "B5", "B7", "C1"};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (strcmp(f->row, rows[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* The faults that were on between two moments. */
struct around { uint64_t nodes, end, missing_until; bool gray; const struct check_fault *last; };

static struct around around(const struct run *x, uint64_t start, uint64_t end)
{
    struct around a = {0};
    for (size_t i = 0; i < x->h->n_faults; i++) {
        const struct check_fault *f = &x->h->faults[i];
        if (f->start >= end || f->end <= start) {
            a.last = a.end == 0 && f->end <= start && (a.last == NULL || f->end > a.last->end) ? f : a.last;
            continue;
        }
        a.last = a.end < f->end ? f : a.last;
        a.end = max_u64(a.end, f->end);
        a.nodes |= f->nodes;
        a.gray = a.gray || !is_firm(f);
        a.missing_until = f->majority ? a.missing_until : max_u64(a.missing_until, f->end);
    }
    if (x->n_nodes > 0 && 2 * (unsigned)__builtin_popcountll(a.nodes) >= x->n_nodes) { /* together they took too many */
        a.missing_until = a.end;
    }
    return a;
}

/* How long something lasted, but for the time in which the machine itself stood still. */
static uint64_t lasted(const struct history *h, uint64_t start, uint64_t end)
{
    uint64_t ns = end > start ? end - start : 0;
    for (size_t i = 0; i < h->n_stalls && ns > 0; i++) {
        uint64_t from = max_u64(start, h->stalls[i].start), to = min_u64(end, h->stalls[i].end);
        ns -= min_u64(ns, to > from ? to - from : 0);
    }
    return ns;
}

/* By then it was surely closed; UINT64_MAX: nothing tells that it was. */
static uint64_t closed_by(const struct run *x, uint32_t shard)
{
    uint64_t at = UINT64_MAX;
    for (size_t i = 0; i < x->j->n_shards; i++) {
        const struct facts *f = &x->j->shards[i];
        for (unsigned k = 0; f->told != NULL && k < f->told->n_parents; k++) {
            at = f->told->parents[k] == shard ? min_u64(at, f->first_ack) : at;
        }
    }
    return at;
}

static void silent(struct run *x, uint32_t shard, uint64_t start, uint64_t end)
{
    if (end - start < GAP_TOLD_MS * MS) {
        return;
    }
    end = min_u64(end, max_u64(closed_by(x, shard), start));
    struct around a = around(x, start, end);
    struct check_run *r = x->r;
    struct check_gap g = {.shard = shard, .start = start, .end = end, .fault = a.last, .during = a.end != 0 && a.missing_until == 0, .ns = end - start};
    uint64_t healed = max_u64(start, a.end); /* from here on nothing was in the way */
    if (g.during && lasted(x->h, start, min_u64(end, a.end)) > (a.gray ? x->b->gray_ns : x->b->firm_ns)) {
        anomaly(x->j, 21, shard, start, "no put was acknowledged for %.1f s although a majority was connected all the while", (double)(min_u64(end, a.end) - start) / 1e9);
    }
    if (a.missing_until != 0) {
        g.ns = end - min_u64(end, max_u64(start, a.missing_until));
    }
    if (healed < end) {
        uint64_t ns = lasted(x->h, healed, end);
        x->slow += ns > x->b->recovery_ns;
        if (ns > x->b->recovery_max_ns) {
            anomaly(x->j, 21, shard, healed, "no put was acknowledged for %.1f s although no fault was on", (double)(end - healed) / 1e9);
        }
    }
    if (g.ns >= GAP_TOLD_MS * MS) {
        if (r->n_gaps == r->cap_gaps) {
            r->cap_gaps = r->cap_gaps ? r->cap_gaps * 2 : 64;
            r->gaps = xrealloc(r->gaps, r->cap_gaps * sizeof *r->gaps);
        }
        r->gaps[r->n_gaps++] = g;
    }
}

static bool is_open(const struct run *x, uint32_t shard)
{
    const struct facts *f = facts_of(x->j, shard);
    return f != NULL && (f->told == NULL || !f->told->closed);
}

/* The events of one shard, from first to last. */
static void listen(struct run *x, const struct event *v, size_t n)
{
    uint64_t since = 0, paused = 0; /* since: of the silence, 0: none; paused: when the last put ended without success */
    size_t waiting = 0;
    for (size_t i = 0; i < n; i++) {
        x->j->s->steps++;
        uint64_t at = v[i].at;
        if (v[i].kind == PUT) {
            if (since != 0 && waiting == 0 && at - paused > PAUSE_MS * MS) {
                silent(x, v[i].shard, since, paused);
                since = 0;
            }
            since = since == 0 ? at : since;
            waiting++;
        } else {
            waiting -= waiting > 0;
            paused = at;
            if (v[i].kind == ACK) {
                silent(x, v[i].shard, since, at);
                since = waiting > 0 ? at : 0;
            }
        }
    }
    if (since != 0 && n > 0 && is_open(x, v[0].shard)) {
        silent(x, v[0].shard, since, waiting > 0 ? x->r->to : paused);
    }
}

static void check_silence(struct run *x)
{
    const struct history *h = x->h;
    struct event *v = xmalloc((2 * h->n_puts + 1) * sizeof *v);
    size_t n = 0;
    for (size_t i = 0; i < h->n_puts; i++) {
        const struct check_put *p = &h->puts[i];
        if (p->shard != CHECK_SHARD_UNKNOWN) {
            v[n++] = (struct event){p->shard, PUT, p->start};
            v[n++] = (struct event){p->shard, p->result == CHECK_OK ? ACK : OTHER_END, min_u64(p->end, x->r->to)};
        }
    }
    qsort(v, n, sizeof *v, by_event);
    size_t shards = 0;
    for (size_t i = 0, end; i < n; i = end) {
        for (end = i; end < n && v[end].shard == v[i].shard; end++) {
        }
        listen(x, v + i, end - i);
        shards++;
    }
    free(v);
    size_t heals = shards * h->n_faults;
    if (heals >= 100 && x->slow * 100 > heals) {
        anomaly(x->j, 21, CHECK_SHARD_UNKNOWN, 0, "%zu of %zu times a shard took more than %.1f s after a heal to acknowledge a put", x->slow, heals, (double)x->b->recovery_ns / 1e9);
    }
}

/* ---- deadlines, exits ---- */

static void check_deadline(struct run *x, const char *what, uint32_t shard, uint32_t process, uint64_t start, uint64_t end, uint64_t limit)
{
    uint64_t took = lasted(x->h, min_u64(start, x->r->to), min_u64(end, x->r->to));
    if (limit != 0 && took > limit + x->b->late_ns) {
        anomaly(x->j, 21, shard, start, "a %s by client %u took %.1f s; its deadline was %.1f s", what, process, (double)took / 1e9, (double)limit / 1e9);
    }
}

static void check_deadlines(struct run *x)
{
    const struct history *h = x->h;
    for (size_t i = 0; i < h->n_puts; i++) {
        check_deadline(x, "put", h->puts[i].shard, h->puts[i].process, h->puts[i].start, h->puts[i].end, h->puts[i].limit);
    }
    for (size_t i = 0; i < h->n_reads; i++) {
        check_deadline(x, "read", h->reads[i].shard, h->reads[i].process, h->reads[i].start, h->reads[i].end, h->reads[i].limit);
    }
    for (size_t i = 0; i < h->n_metas; i++) {
        check_deadline(x, "call about a stream", CHECK_SHARD_UNKNOWN, h->metas[i].process, h->metas[i].start, h->metas[i].end, h->metas[i].limit);
    }
}

static void check_exits(struct run *x)
{
    static const char *const signs[] = {"assertion failed", "Sanitizer", "runtime error:", "Assertion `"};
    for (size_t i = 0; i < x->h->n_exits; i++) {
        const struct check_exit *e = &x->h->exits[i];
        bool broken = !e->planned;
        for (size_t k = 0; k < ARRAY_LEN(signs); k++) {
            broken = broken || strstr(e->text, signs[k]) != NULL;
        }
        if (broken) {
            anomaly(x->j, 22, CHECK_SHARD_UNKNOWN, e->at, "node %u ended with code %d%s%s", e->node, e->code, e->text[0] != '\0' ? ": " : "", e->text);
        }
    }
}

/* ---- was it an idle run? ---- */

static int by_leader(const void *a, const void *b)
{
    const struct check_leader *x = a, *y = b;
    int c = compare(x->shard, y->shard);
    return c != 0 ? c : compare(x->at, y->at);
}

/* When shards changed from one leader to another; the first that is told of each is no change. */
static struct check_leader *changes_of(const struct history *h, size_t *n)
{
    struct check_leader *v = xmalloc((h->n_leaders + 1) * sizeof *v);
    for (size_t i = 0; i < h->n_leaders; i++) {
        v[i] = h->leaders[i];
    }
    qsort(v, h->n_leaders, sizeof *v, by_leader);
    *n = 0;
    uint32_t before = 0, shard = 0;
    for (size_t i = 0; i < h->n_leaders; i++) {
        const struct check_leader l = v[i];
        bool first = i == 0 || l.shard != shard;
        if (l.node != 0 && !first && before != 0 && l.node != before) {
            v[(*n)++] = l;
        }
        before = first || l.node != 0 ? l.node : before;
        shard = l.shard;
    }
    return v;
}

static bool changed_between(const struct check_leader *v, size_t n, uint32_t shard, uint64_t from, uint64_t to)
{
    size_t low = 0, high = n;
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (v[mid].shard < shard || (v[mid].shard == shard && v[mid].at < from)) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low < n && v[low].shard == shard && v[low].at <= to;
}

static int by_length(const void *a, const void *b) { return compare(*(const uint64_t *)a, *(const uint64_t *)b); }

static uint64_t median_put(const struct history *h)
{
    uint64_t *v = xmalloc((h->n_puts + 1) * sizeof *v);
    size_t n = 0;
    for (size_t i = 0; i < h->n_puts; i++) {
        if (h->puts[i].result == CHECK_OK) {
            v[n++] = h->puts[i].end - h->puts[i].start;
        }
    }
    qsort(v, n, sizeof *v, by_length);
    uint64_t median = n > 0 ? v[n / 2] : 0;
    free(v);
    return median;
}

static bool is_one_of(const char *target, const char *const *names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(target, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Clients need not notice that a follower is gone; that what leads a shard is, or a majority, they must. */
static bool must_disturb(const struct check_fault *f)
{
    static const char *const targets[] = {"leader", "both", "majority", "all"};
    return f->disturbs && is_one_of(f->target, targets, ARRAY_LEN(targets));
}

static bool aims_at_leaders(const struct check_fault *f)
{
    static const char *const targets[] = {"leader", "both", "controller"};
    return is_firm(f) && is_one_of(f->target, targets, ARRAY_LEN(targets));
}

struct during { uint64_t from, to; };
static int by_from(const void *a, const void *b) { return compare(((const struct during *)a)->from, ((const struct during *)b)->from); }

/* The times in which a fault that must disturb was on, in order and apart. */
static struct during *disturbed_times(const struct history *h, size_t *n)
{
    struct during *v = xmalloc((h->n_faults + 1) * sizeof *v);
    size_t all = 0;
    for (size_t i = 0; i < h->n_faults; i++) {
        if (must_disturb(&h->faults[i])) {
            v[all++] = (struct during){h->faults[i].start, h->faults[i].end};
        }
    }
    qsort(v, all, sizeof *v, by_from);
    *n = 0;
    for (size_t i = 0; i < all; i++) {
        if (*n > 0 && v[i].from <= v[*n - 1].to) {
            v[*n - 1].to = max_u64(v[*n - 1].to, v[i].to);
        } else {
            v[(*n)++] = v[i];
        }
    }
    return v;
}

static bool within(const struct during *v, size_t n, uint64_t start, uint64_t end)
{
    size_t low = 0, high = n; /* the first that ends after the start */
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (v[mid].to <= start) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low < n && v[low].from < end;
}

/* A call was disturbed if it did not end well, was under way when its shard changed the leader, or took far longer than others. */
static void count_disturbed(struct run *x, const struct check_leader *changes, size_t n_changes)
{
    const struct history *h = x->h;
    size_t n;
    struct during *v = disturbed_times(h, &n);
    uint64_t long_ns = max_u64(10 * median_put(h), HELD_UP_MS * MS);
    for (size_t i = 0; i < h->n_puts; i++) {
        const struct check_put *p = &h->puts[i];
        x->j->s->steps++;
        if (within(v, n, p->start, p->end)) {
            x->r->disturbed += p->result != CHECK_OK || p->end - p->start > long_ns || changed_between(changes, n_changes, p->shard, p->start, p->end);
        }
    }
    for (size_t i = 0; i < h->n_reads; i++) {
        x->r->disturbed += h->reads[i].result != CHECK_OK && within(v, n, h->reads[i].start, h->reads[i].end);
    }
    for (size_t i = 0; i < h->n_metas; i++) {
        const struct check_meta *m = &h->metas[i];
        x->r->disturbed += (m->result != CHECK_OK || m->end - m->start > long_ns) && within(v, n, m->start, m->end);
    }
    free(v);
}

static void check_idle(struct run *x)
{
    const struct history *h = x->h;
    struct check_summary *s = x->j->s;
    size_t n_changes, disturbing = 0, aimed = 0, struck = 0;
    struct check_leader *changes = changes_of(h, &n_changes);
    x->r->leader_changes = n_changes;
    count_disturbed(x, changes, n_changes);
    free(changes);
    for (size_t i = 0; i < h->n_faults; i++) {
        struck += h->faults[i].struck;
        disturbing += must_disturb(&h->faults[i]);
        aimed += aims_at_leaders(&h->faults[i]);
    }
    if (s->acked < x->b->acked_min) {
        check_reason(s, "only %zu puts were acknowledged; %llu are needed to judge", s->acked, (ull)x->b->acked_min);
    }
    if (2 * struck < h->n_faults) {
        check_reason(s, "only %zu of %zu faults were seen to strike", struck, h->n_faults);
    }
    if (disturbing > 0 && x->r->disturbed < x->b->disturbed_min) {
        check_reason(s, "only %zu calls failed, moved or were held up while faults were on that must disturb; %llu are needed: did they strike?", x->r->disturbed,
                     (ull)x->b->disturbed_min);
    }
    if (aimed > 0 && n_changes == 0) {
        check_reason(s, "%zu faults were aimed at leaders, and no leader changed", aimed);
    }
    if (h->n_finals == 0) {
        check_reason(s, "no replica was read at the end");
    }
}

void check_run(const struct history *h, const struct check_bounds *b, struct check_summary *s, struct check_run *r)
{
    memset(r, 0, sizeof *r);
    struct judge j = {.h = h, .s = s};
    struct run x = {.h = h, .b = b, .j = &j, .r = r};
    check_gather(&j);
    r->from = UINT64_MAX;
    for (size_t i = 0; i < h->n_puts; i++) {
        r->from = min_u64(r->from, h->puts[i].start);
        r->to = max_u64(r->to, h->puts[i].end != UINT64_MAX ? h->puts[i].end : h->puts[i].start);
    }
    for (size_t i = 0; i < h->n_finals; i++) {
        x.n_nodes = h->finals[i].node > x.n_nodes ? h->finals[i].node : x.n_nodes;
    }
    r->from = min_u64(r->from, r->to);
    check_silence(&x);
    check_deadlines(&x);
    check_exits(&x);
    check_idle(&x);
    check_ungather(&j);
}

void check_run_deinit(struct check_run *r)
{
    free(r->gaps);
    memset(r, 0, sizeof *r);
}
