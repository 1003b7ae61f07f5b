/* controller_store_prune.c: once an hour, the leader deletes the restore points that have expired,
 * and then the tails that no restore needs, and the extents that a restore left behind (T5, T6).
 *
 * It runs beside the rounds, so a long pruning delays none. What only the deleted points needed is
 * given up after a listing shows that they are gone and a round has committed the oldest time. */
#include "server/tiering/control/store_control_impl.h"

#include <inttypes.h>
#include <stdio.h>

#include "server/keys/keys.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

static void list_points(struct controller *c);

/* ---- ending ---- */

static void clear_pruning(struct store_window *x)
{
    object_request_cancel(x->request);
    object_request_free(x->deletion);
    x->request = x->deletion = NULL;
    backup_table_deinit(&x->table);
    x->phase = PRUNE_IDLE;
}

void store_prune_cancel(struct controller *c)
{
    struct store_window *x = &c->store->window;
    clear_pruning(x);
    cluster_map_unref(x->base_map);
    out_free(&x->floors);
    x->base_map = NULL;
    x->base_ms = x->oldest_ms = x->next_ms = x->cleaned_group = 0;
    x->error[0] = '\0';
}

/* `error` is "" after a complete pruning. */
static void end_pruning(struct controller *c, const char *error)
{
    struct store_window *x = &c->store->window;
    const uint64_t interval = store_control_interval_ms(c);
    bool failed = error[0] != '\0';
    char quoted[ERR_MAX];
    if (failed && x->error[0] == '\0') {
        log_warn(c->o.log, "cannot clean up the object store", "reason=\"%s\"",
                 log_quoted(quoted, sizeof quoted, error));
    }
    err_set(x->error, "%s", error);
    x->next_ms = controller_now(c) +
                 (failed ? interval : max_u64(settings_retention_ms(c->settings, 1), interval));
    clear_pruning(x);
}

/* A restore may have read a point whose objects the map does not refer to yet. */
static bool is_point_in_use(struct controller *c)
{
    return c->store->restore != NULL || c->store->stream_restore != NULL ||
           controller_proposing(c, CONTROLLER_ADOPT);
}

/* Returns false if the pruning has ended. It then begins again when it may. */
static bool may_continue(struct controller *c)
{
    struct store_window *x = &c->store->window;
    const Sluice__StoreConfig *m = store_control_config(c); /* may cancel the pruning */
    if (x->phase != PRUNE_IDLE && (!controller_ready(c) || !store_config_is_writable(m) ||
                                   is_point_in_use(c) || x->with_points != store_has_points(c))) {
        clear_pruning(x);
    }
    return x->phase != PRUNE_IDLE;
}

/* Begins the handling of a response. Returns false, and frees it, if the pruning has ended. */
static bool accept_response(struct object_request *r, const char *operation)
{
    struct controller *c = r->user;
    c->store->window.request = NULL;
    bool running = may_continue(c), ok = running && r->status == 0;
    if (running && !ok) {
        char err[ERR_MAX];
        err_set(err, "cannot %s: %s", operation, r->error);
        end_pruning(c, err);
    }
    if (!ok) {
        object_request_free(r);
    }
    return ok;
}

static void submit_request(struct controller *c, struct object_request *r, object_done_cb done)
{
    c->store->window.request = r;
    object_store_submit(c->store->objects, r, done, c);
}

static void list_objects(struct controller *c, const char *prefix, object_done_cb done)
{
    struct object_request *r = object_request_new(OBJECT_LIST, prefix);
    memcpy(r->after, c->store->window.after, sizeof r->after);
    r->len = OBJECT_LIST_MAX;
    submit_request(c, r, done);
}

/* ---- deleting ---- */

static void on_deleted(struct object_request *r)
{
    struct controller *c = r->user;
    if (accept_response(r, "delete objects that have left the recovery window")) {
        object_request_free(r);
        c->store->window.resume(c);
    }
}

static void on_owners_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_window *x = &c->store->window;
    if (!accept_response(r, "list the claims")) {
        return;
    }
    struct store_owners found;
    store_owners_evaluate(c->store->config.m, r, &found);
    object_request_free(r);
    if (store_owners_confirm(&found)) {
        submit_request(c, x->deletion, on_deleted);
        x->deletion = NULL;
    } else {
        c->store->claim.next_ms = 0; /* the check of the claims reports the reason */
        x->next_ms = controller_now(c) + store_control_interval_ms(c);
        clear_pruning(x);
    }
}

/* Deletes the first `n` entries of the listing, if this cluster still owns the store (T11). */
static void delete_listed(struct controller *c, struct object_request *listing, size_t n,
                          void (*resume)(struct controller *))
{
    struct store_window *x = &c->store->window;
    x->resume = resume;
    x->deletion = object_request_new(OBJECT_DELETE, "");
    x->deletion->entries = listing->entries;
    x->deletion->n_entries = n;
    listing->entries = NULL;
    submit_request(c, store_owners_request(c->store->config.m->owner), on_owners_listed);
}

/* ---- extents past the end of a restored shard ---- */

static void on_extents_listed(struct object_request *r);

static void list_extents(struct controller *c)
{
    struct store_window *x = &c->store->window;
    char prefix[OBJECT_NAME_MAX];
    if (x->after[0] == '\0') {
        const struct map_shard *m = x->with_points ? store_window_next_restored(c) : NULL;
        if (m == NULL) {
            end_pruning(c, "");
            return;
        }
        size_t len = store_shard_prefix(m->stream->id, m->shard, x->after);
        snprintf(x->after + len, sizeof x->after - len, "%016" PRIx64, m->ended_offset);
    }
    const struct map_stream *s = cluster_map_at(x->base_map, x->stream);
    store_shard_prefix(s->id, s->shards[x->shard - 1].shard, prefix);
    list_objects(c, prefix, on_extents_listed);
}

static void on_extents_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_window *x = &c->store->window;
    if (!accept_response(r, "list the extents of a restored shard")) {
        return;
    }
    snprintf(x->after, sizeof x->after, "%s",
             r->truncated ? r->entries[r->n_entries - 1].name : "");
    size_t n = 0;
    for (size_t i = 0; i < r->n_entries; i++) {
        if (store_sweep_may_delete(c, r->entries[i].name)) {
            r->entries[n++] = r->entries[i];
        }
    }
    if (n > 0) {
        delete_listed(c, r, n, list_extents);
    } else {
        list_extents(c);
    }
    object_request_free(r);
}

/* ---- tails ---- */

static void on_tails_listed(struct object_request *r);

static void list_tails(struct controller *c)
{
    list_objects(c, STORE_TAILS, on_tails_listed);
}

static void continue_tails(struct controller *c)
{
    if (c->store->window.after[0] != '\0') {
        list_tails(c);
    } else {
        list_extents(c);
    }
}

static void on_tails_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_window *x = &c->store->window;
    if (!accept_response(r, "list the tails")) {
        return;
    }
    /* A lane may continue a chain that no point has, and a drill may still be reading. */
    const uint64_t keep_rounds = backup_chain_rounds(c->map->level) + 60;
    bool more = r->truncated, needed = false;
    uint64_t checked = UINT64_MAX, round;
    size_t n = 0;
    for (size_t i = 0; i < r->n_entries; i++) {
        memcpy(x->after, r->entries[i].name, sizeof x->after);
        if (!tail_name_parse(x->after, &round)) {
            continue;
        }
        if (x->oldest.name.round - min_u64(x->oldest.name.round, round) < keep_rounds) {
            more = false;
            break;
        }
        needed = round == checked ? needed : store_window_needs_tails(c, round);
        checked = round;
        if (!needed) {
            r->entries[n++] = r->entries[i];
        }
    }
    if (!more) {
        x->after[0] = '\0';
    }
    if (n > 0) {
        delete_listed(c, r, n, continue_tails);
    } else {
        continue_tails(c);
    }
    object_request_free(r);
}

/* ---- the oldest point ---- */

static void on_oldest_read(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_window *x = &c->store->window;
    if (!accept_response(r, "read the oldest restore point")) {
        return;
    }
    struct backup_point_content content;
    const char *reason = backup_point_decode(r, keys_keyring(c->o.keys), &content);
    if (reason != NULL) {
        char err[ERR_MAX];
        err_set(err, "cannot read the oldest restore point, %s: %s", r->name, reason);
        c->o.node->lanes[0]->metrics.store_damaged_total += strcmp(err, x->error) != 0;
        end_pruning(c, err);
    } else {
        x->table = content.catalog.table;
        content.catalog.table = (struct backup_table){0};
        store_window_set_base(c, controller_machine_map(content.machine));
        controller_machine_free(content.machine);
        backup_catalog_deinit(&content.catalog);
        x->after[0] = '\0';
        list_tails(c);
    }
    object_request_free(r);
}

static void read_oldest(struct controller *c)
{
    char name[OBJECT_NAME_MAX];
    backup_point_format(&c->store->window.oldest, name);
    struct object_request *r = object_request_new(OBJECT_GET, name);
    r->len = OBJECT_BYTES_MAX;
    c->store->window.phase = PRUNE_RUNNING;
    submit_request(c, r, on_oldest_read);
}

/* ---- points ---- */

/* Leaves only points in the listing. Returns the number of those before the one that begins the
 * window. That is the last of its round, because an earlier attempt was never committed, and later
 * points may need more than it does. */
static size_t count_expired(struct controller *c, struct object_request *listing)
{
    struct backup_point *oldest = &c->store->window.oldest, p;
    const uint64_t committed = store_backup_status(c)->round;
    size_t n = 0;
    for (size_t i = 0; i < listing->n_entries; i++) {
        if (!backup_point_parse(listing->entries[i].name, &p)) {
            continue;
        }
        bool repeats = p.name.owner == oldest->name.owner && p.name.round == oldest->name.round &&
                       p.name.round <= committed;
        if (n > 0 && !repeats && !store_window_has_expired(c, &p)) {
            break;
        }
        *oldest = p;
        listing->entries[n++] = listing->entries[i];
    }
    listing->n_entries = n;
    return n > 0 ? n - 1 : 0;
}

/* A pruning leaves an expired point as the oldest, so any other later one means a loss. */
static void report_lost_points(struct controller *c)
{
    const struct store_window *x = &c->store->window;
    const Sluice__StoreBackup *status = store_backup_status(c);
    uint64_t known_ms = max_u64(status->oldest_point_ms, x->oldest_ms);
    if (known_ms != 0 && x->oldest.time_ms > known_ms && x->oldest.name.owner == status->owner &&
        !store_window_has_expired(c, &x->oldest)) {
        log_error(c->o.log, "the oldest restore points are missing from the store",
                  "from_ms=%" PRIu64 " to_ms=%" PRIu64, known_ms, x->oldest.time_ms);
        c->o.node->lanes[0]->metrics.store_damaged_total++;
    }
}

static void on_points_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_window *x = &c->store->window;
    if (!accept_response(r, "list the restore points")) {
        return;
    }
    char kept[OBJECT_NAME_MAX];
    backup_point_format(&x->oldest, kept);
    size_t n = count_expired(c, r);
    if (r->n_entries == 0) {
        end_pruning(c, "the store lists no restore point");
    } else if (strcmp(r->entries[0].name, kept) < 0) {
        end_pruning(c, "the store still lists restore points that it has deleted");
    } else if (n > 0) {
        delete_listed(c, r, n, list_points);
    } else {
        if (strcmp(r->entries[0].name, kept) != 0) { /* otherwise this pruning has left it */
            report_lost_points(c);
        }
        x->oldest_ms = x->oldest.time_ms;
        x->phase = PRUNE_AWAITING_STATUS;
        /* What the points of an earlier owner need is not known here, so everything is kept. */
        if (x->oldest.name.owner != c->store->config.m->owner) {
            end_pruning(c, "");
        }
    }
    object_request_free(r);
}

static void list_points(struct controller *c)
{
    list_objects(c, STORE_POINTS, on_points_listed);
}

/* ---- starting ---- */

static void start_pruning(struct controller *c)
{
    struct store_window *x = &c->store->window;
    x->phase = PRUNE_RUNNING;
    x->hours = store_config_window_hours(c->store->config.m);
    x->with_points = store_has_points(c);
    x->oldest = (struct backup_point){0};
    x->after[0] = '\0';
    if (x->with_points) {
        list_points(c);
    } else {
        x->oldest.name.round = store_backup_status(c)->round;
        list_tails(c);
    }
}

void store_prune_tick(struct controller *c)
{
    struct store_window *x = &c->store->window;
    const Sluice__StoreConfig *m = c->store->config.m;
    if (!c->store->rounds.has_state || !store_config_is_writable(m)) {
        return;
    }
    const Sluice__StoreBackup *status = store_backup_status(c);
    if (x->phase == PRUNE_AWAITING_STATUS) {
        if (status->oldest_point_ms == x->oldest_ms && may_continue(c)) {
            read_oldest(c);
        }
    } else if (x->phase == PRUNE_IDLE && !is_point_in_use(c) &&
               (status->point[0] != '\0' || !store_has_points(c)) &&
               (controller_now(c) >= x->next_ms || x->hours != store_config_window_hours(m))) {
        start_pruning(c);
    }
}
