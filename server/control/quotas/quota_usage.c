/* quota_usage.c: sums the shards and stored bytes of users and accounts, and acts on the sums. */
#include <inttypes.h>
#include <stdlib.h>

#include "proto/quota_message.h"
#include "server/control/controller_impl.h"
#include "server/control/quotas/quotas.h"
#include "server/state/map/map_compaction.h"

enum {
    SIZES_WAIT_MS = 10000,  /* for which a new leader waits for the shards' reports */
    SHARDS_PER_SUM_MS = 10, /* a large cluster is summed less often than every second */
    METRIC_SUBJECTS_MAX = 500
};

static struct quota_usage make_row(struct quota_subject who)
{
    struct quota_usage row = {.scope = who.scope};
    memcpy(row.account, who.account, strnlen(who.account, sizeof row.account - 1));
    memcpy(row.user, who.user, strnlen(who.user, sizeof row.user - 1));
    return row;
}

static struct quota_usage make_stream_row(const struct map_stream *s, enum quota_scope scope)
{
    return make_row(
        (struct quota_subject){scope, s->account, scope == QUOTA_OF_USER ? s->creator : ""});
}

static int compare_subjects(const void *left, const void *right)
{
    const struct quota_usage *a = left, *b = right;
    int order = strcmp(a->account, b->account);
    order = order != 0 ? order : strcmp(a->user, b->user);
    return order != 0 ? order : (int)b->scope - (int)a->scope;
}

static void add_stream(struct quota_table *t, const struct controller *c,
                       const struct map_stream *s)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < s->n_shards && s->status != STREAM_DELETING; i++) {
        const struct actual_group *a = actual_group(c, s->shards[i].group);
        bytes += a != NULL ? a->bytes + a->released_bytes : 0;
        t->complete &=
            (a != NULL && a->size_known) || s->status == STREAM_CREATING || !s->shards[i].opened;
    }
    enum quota_scope scope = s->creator[0] != '\0' ? QUOTA_OF_USER : QUOTA_OF_ACCOUNT;
    for (; scope <= QUOTA_OF_ACCOUNT; scope++) {
        struct quota_usage *row = &t->rows[t->n++];
        *row = make_stream_row(s, scope);
        row->shards = stream_quota_shards(s);
        row->stored_bytes = bytes;
        row->refusing =
            (s->excess & (scope == QUOTA_OF_USER ? EXCESS_OF_USER : EXCESS_OF_ACCOUNT)) != 0;
    }
}

static void merge_rows(struct quota_table *t, const struct access_state *state)
{
    qsort(t->rows, t->n, sizeof *t->rows, compare_subjects);
    size_t n = 0;
    for (const struct quota_usage *row = t->rows; row < t->rows + t->n; row++) {
        if (n > 0 && compare_subjects(&t->rows[n - 1], row) == 0) {
            t->rows[n - 1].shards += row->shards;
            t->rows[n - 1].stored_bytes += row->stored_bytes;
            t->rows[n - 1].refusing |= row->refusing;
        } else {
            t->rows[n] = *row;
            t->rows[n++].limits = quota_state_effective(
                state, (struct quota_subject){row->scope, row->account, row->user});
        }
    }
    t->n = n;
}

struct quota_table quotas_measure(const struct controller *c, const struct cluster_map *map,
                                  const struct quota_subject *extra)
{
    const struct access_state *s = map->access;
    unsigned first = access_state_position(s, ACCESS_QUOTA, "", "");
    unsigned end = access_state_position(s, ACCESS_QUOTA, "~", "");
    struct quota_table t = {.rows = xcalloc(2 * map->n_streams + end - first + 2, sizeof *t.rows),
                            .complete = controller_ready(c)};
    for (unsigned i = first; i < end; i++) {
        struct quota_subject who;
        if (quota_name_parse(s->objects[i].account, s->objects[i].name, &who)) {
            t.rows[t.n++] = make_row(who);
        }
    }
    for (unsigned i = 0; i < map->n_streams; i++) {
        add_stream(&t, c, cluster_map_at(map, i));
    }
    if (extra != NULL) {
        t.rows[t.n++] = make_row(*extra);
        t.rows[t.n++] = make_row((struct quota_subject){QUOTA_OF_ACCOUNT, extra->account, ""});
    }
    merge_rows(&t, s);
    return t;
}

/* ---- storage quotas ---- */

/* Returns how many times the quota is used up. While `provisional`, the sums may be too low, and
 * end no refusal. */
static uint64_t count_fills(const struct quota_table *t, const struct map_stream *s,
                            enum quota_scope scope, bool provisional)
{
    const struct quota_usage key = make_stream_row(s, scope);
    const struct quota_usage *row = bsearch(&key, t->rows, t->n, sizeof key, compare_subjects);
    uint64_t limit = row != NULL ? row->limits.of[QUOTA_STORED_BYTES] : 0;
    return limit != 0 ? max_u64(row->stored_bytes / limit, provisional && row->refusing) : 0;
}

/* Tombstones take space before they free any, so they are admitted only up to twice a quota. */
static enum storage_excess find_excess(const struct quota_table *t, const struct cluster_map *map,
                                       const struct map_stream *s, bool provisional)
{
    uint64_t of_account = count_fills(t, s, QUOTA_OF_ACCOUNT, provisional);
    uint64_t fills = max_u64(of_account, count_fills(t, s, QUOTA_OF_USER, provisional));
    if (fills == 0 || !stream_quota_guards_puts(s)) {
        return EXCESS_NONE;
    }
    enum storage_excess whose = of_account > 0 ? EXCESS_OF_ACCOUNT : EXCESS_OF_USER;
    bool admits = fills == 1 && map_stream_compacts(map, s) && !(provisional && s->excess == whose);
    return admits ? whose | EXCESS_ADMITS_TOMBSTONES : whose;
}

void reconcile_storage_quotas(struct controller *c, const struct cluster_map *map)
{
    if (!c->rec.scaling_due || !c->rec.sizes_changed || controller_now(c) < c->rec.quotas_ms ||
        (map->n_excess == 0 && !quota_state_any(map->access))) {
        return;
    }
    struct quota_table t = quotas_measure(c, map, NULL);
    bool provisional = !t.complete && controller_now(c) - c->leading_since_ms < SIZES_WAIT_MS;
    c->rec.sizes_changed = provisional;
    c->rec.quotas_ms = controller_now(c) + map->n_shards / SHARDS_PER_SUM_MS;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        enum storage_excess excess = find_excess(&t, map, s, provisional);
        if (excess != s->excess) {
            struct controller_entry e = {.kind = CONTROLLER_STREAM_EXCESS, .excess = excess};
            memcpy(e.stream_id, s->id, sizeof e.stream_id);
            c->rec.sizes_changed = true;
            if (!reconciler_propose(c, &e)) {
                c->rec.scaling_ms = c->rec.quotas_ms = 0; /* the next pass continues */
                break;
            }
        }
    }
    free(t.rows);
}

/* ---- metrics ---- */

static uint64_t get_used(const struct quota_usage *row, enum quota_kind kind)
{
    return kind == QUOTA_SHARDS ? row->shards : row->stored_bytes;
}

static double get_fullness(const struct quota_usage *row)
{
    double most = -1;
    for (enum quota_kind k = QUOTA_SHARDS; k <= QUOTA_STORED_BYTES; k++) {
        uint64_t limit = row->limits.of[k];
        double share = limit != 0 ? (double)get_used(row, k) / (double)limit : -1;
        most = share > most ? share : most;
    }
    return most;
}

static int compare_fullest_first(const void *left, const void *right)
{
    double a = get_fullness(left), b = get_fullness(right);
    return a < b ? 1 : a > b ? -1 : compare_subjects(left, right);
}

struct quota_table quotas_get_stats(const struct controller *c)
{
    if (c->map == NULL || !quota_state_any(c->map->access)) {
        return (struct quota_table){0};
    }
    struct quota_table t = quotas_measure(c, c->map, NULL);
    qsort(t.rows, t.n, sizeof *t.rows, compare_fullest_first);
    t.n = min_u64(t.n, METRIC_SUBJECTS_MAX);
    return t;
}

static void print_family(const struct quota_table *t, bool used, struct strbuf *text)
{
    const char *name = used ? "sluice_quota_used" : "sluice_quota_limit";
    strbuf_printf(text,
                  "# HELP %s %s of a user, or of an account if `user` is empty. Reported only by "
                  "the controller's leader, for the 500 nearest to a quota.\n# TYPE %s gauge\n",
                  name, used ? "Shards or stored bytes" : "Quota on the shards or stored bytes",
                  name);
    for (size_t i = 0; i < t->n; i++) {
        const struct quota_usage *row = &t->rows[i];
        for (enum quota_kind k = QUOTA_SHARDS; k <= QUOTA_STORED_BYTES; k++) {
            if (row->scope <= QUOTA_OF_ACCOUNT && row->limits.of[k] != 0) {
                strbuf_printf(text, "%s{account=\"%s\",user=\"%s\",quota=\"%s\"} %" PRIu64 "\n",
                              name, row->account, row->user, quota_kind_name(k),
                              used ? get_used(row, k) : row->limits.of[k]);
            }
        }
    }
}

void quotas_print_stats(const struct quota_table *t, struct strbuf *text)
{
    print_family(t, true, text);
    print_family(t, false, text);
}
