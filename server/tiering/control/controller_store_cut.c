/* controller_store_cut.c: the steps of a round's cut, and whether its point is consistent. See
 * "Whole transactions" in server/tiering/README.md. */
#include "server/tiering/control/store_control_impl.h"

#include <inttypes.h>

#include "server/lane/lane.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_internal.h"
#include "server/state/restore/restore_copy.h"

static bool has_cuts(const struct controller *c)
{
    return controller_machine_level(c->machine) >= FEATURE_LEVEL_CUTS;
}

void store_cut_advance(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    struct capture_request *r = &x->capture;
    if (r->items) {
        if (has_cuts(c) && map_has_transactions(x->round_map)) {
            r->cut = env_random_u64(c->o.env) | 1;
            r->step = CAPTURE_PAUSE_COMMITS;
        }
    } else if (x->cut_error[0] != '\0') {
        r->cut = 0; /* a node that has not replied could cut its groups after the streams (X8) */
        r->step = CAPTURE_WRITE;
    } else {
        r->step = r->step == CAPTURE_CUT_STREAMS ? CAPTURE_WRITE : r->step + 1;
    }
}

void store_cut_add_reply(struct controller *c, uint32_t node, const struct backup_table *captured,
                         bool uncut, const char *error)
{
    struct store_rounds *x = &c->store->rounds;
    for (size_t i = 0; x->capture.cut != 0 && i < captured->n; i++) {
        backup_table_add(&x->cut, &captured->v[i]);
    }
    if (uncut || (x->capture.step != CAPTURE_WRITE && error[0] != '\0')) {
        err_set(x->cut_error, "node %" PRIu32 ": %s", node,
                uncut ? "a shard has a new leader, or was just trimmed" : error);
    }
}

static bool needs_cut(const struct controller *c, const struct map_stream *s)
{
    return (map_stream_takes_commits(s) ||
            internal_stream_is_of(s->name, INTERNAL_OF_KAFKA_GROUPS)) &&
           !store_config_excludes(c->store->config.m, map_stream_store_id(c->map, s));
}

/* Returns a shard or coordinator that has missed the cut, or NULL. The round's map is newer than
 * the cut, so shards that it lacks had no part in an earlier commit. */
static const struct map_shard *find_missing(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    backup_table_sort(&x->cut);
    for (unsigned i = 0; i < x->round_map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(x->round_map, i);
        const bool needed = needs_cut(c, s) && s->status != STREAM_DELETING;
        for (const struct map_shard *m = s->shards; needed && m < s->shards + s->n_shards; m++) {
            const struct backup_entry *e = backup_table_find(&x->cut, s->id, m->shard);
            if ((e == NULL || e->group != m->group) && !m->coming &&
                !map_shard_is_being_copied(m) &&
                cluster_map_shard_by_group(c->map, m->group) != NULL) {
                return m;
            }
        }
    }
    return NULL;
}

/* A restore treats a stream as live during its deletion, but commits already omit it. */
static bool has_deleted_participant(const struct controller *c)
{
    const struct cluster_map *map = c->store->rounds.round_map;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (s->status == STREAM_DELETING && needs_cut(c, s) &&
            map_stream_may_have_transactions(map, s)) {
            return true;
        }
    }
    return false;
}

/* Returns why the point can have parts of transactions, or "". */
static const char *find_cut_error(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    if (!x->complete) {
        return "the point is incomplete";
    }
    if (x->cut_error[0] != '\0') {
        return x->cut_error;
    }
    if (x->capture.cut == 0) {
        return "the round began before the first transaction, or before the upgrade";
    }
    if (has_deleted_participant(c)) {
        return "a stream is being deleted";
    }
    const struct map_shard *m = find_missing(c);
    if (m != NULL) {
        err_set(x->cut_error, "shard %u of %s has a new leader, or the nodes replied too slowly",
                m->shard, m->stream->name);
    }
    return x->cut_error;
}

bool store_cut_conclude(struct controller *c)
{
    const struct store_rounds *x = &c->store->rounds;
    if (!has_cuts(c) || !map_has_transactions(controller_fresh_map(c))) {
        return has_cuts(c) && x->complete;
    }
    const char *error = find_cut_error(c);
    if (error[0] != '\0') {
        char quoted[ERR_MAX];
        c->o.node->lanes[0]->metrics.backup_inconsistent_points_total++;
        log_info(c->o.log, "the restore point can have parts of Kafka transactions",
                 "round=%" PRIu64 " reason=\"%s\"", x->capture.round,
                 log_quoted(quoted, sizeof quoted, error));
    }
    return error[0] == '\0';
}
