/* controller_store_round.c: the leader runs the rounds of the continuous backup.
 *
 * A round captures the applications, then the streams, and then writes a state object that locates
 * what was captured. Committing the state's name ends it. See server/tiering/README.md. */
#include "server/tiering/control/store_control_impl.h"

#include <inttypes.h>

#include "proto/unpack.h"
#include "server/keys/keys.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

enum { RETRIES_PER_ROUND = 6, RETRY_MIN_MS = 500, LOAD_ATTEMPTS = 3, STATES_MAX = 500 };

const Sluice__StoreBackup *store_backup_status(struct controller *c)
{
    static const Sluice__StoreBackup none = SLUICE__STORE_BACKUP__INIT;
    struct store_rounds *x = &c->store->rounds;
    const struct access_object *o = store_find_object(
        controller_ready(c) ? controller_fresh_map(c) : c->map, STORE_BACKUP_NAME);
    if (o != NULL && o->index != x->status_index) {
        sluice__store_backup__free_unpacked(x->status, NULL);
        x->status = sluice__store_backup__unpack(unpack_memory(), o->n, o->body);
        x->status_index = o->index;
    }
    return x->status != NULL ? x->status : &none;
}

/* ---- ending ---- */

static void replace_map(struct cluster_map **map, struct cluster_map *with)
{
    struct cluster_map *old = *map;
    *map = with != NULL ? cluster_map_ref(with) : NULL;
    cluster_map_unref(old);
}

static void clear_round(struct store_rounds *x)
{
    object_request_cancel(x->request);
    object_request_free(x->old_states);
    object_request_free(x->deletion);
    x->request = x->old_states = x->deletion = NULL;
    store_upload_cancel(&x->upload);
    backup_reader_end(&x->reader);
    backup_table_deinit(&x->captured);
    backup_catalog_deinit(&x->next);
    replace_map(&x->round_map, NULL);
    x->phase = ROUND_IDLE;
    x->attempt++; /* replies to the earlier one are ignored */
}

void store_rounds_cancel(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    clear_round(x);
    backup_catalog_deinit(&x->catalog);
    replace_map(&x->catalog_map, NULL);
    x->loaded = x->has_state = false;
    x->next_ms = 0;
    x->error[0] = '\0';
}

void store_round_end(struct controller *c, const char *error)
{
    struct store_rounds *x = &c->store->rounds;
    uint64_t interval = backup_round_ms(c->settings);
    char quoted[ERR_MAX];
    if (error[0] != '\0') {
        x->next_ms = controller_now(c) + max_u64(interval / RETRIES_PER_ROUND, RETRY_MIN_MS);
        if (++x->failures == RETRIES_PER_ROUND) { /* a single one is normal during an election */
            log_warn(c->o.log, "the backup is falling behind", "reason=\"%s\"",
                     log_quoted(quoted, sizeof quoted, error));
        }
    } else {
        x->failures = 0;
    }
    if (error != x->error) {
        err_set(x->error, "%s", error);
    }
    clear_round(x);
}

static void fail_request(struct controller *c, const char *operation, const char *name,
                         const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "cannot %s %s: %s", operation, name, reason);
    store_round_end(c, err);
}

void store_round_submit(struct controller *c, struct object_request *r, object_done_cb done)
{
    c->store->rounds.request = r;
    object_store_submit(c->store->objects, r, done, c);
}

bool store_round_resume(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    uint64_t attempt = x->attempt;
    x->request = NULL;
    const Sluice__StoreConfig *m = store_control_config(c); /* may cancel the round */
    if (!controller_ready(c) || (x->phase != ROUND_LOADING && !store_config_is_writable(m))) {
        store_rounds_cancel(c);
    }
    return attempt == x->attempt;
}

/* ---- committing ---- */

static void on_committed(void *arg, int code, const struct controller_result *r)
{
    struct controller *c = arg;
    struct store_rounds *x = &c->store->rounds;
    (void)r;
    if (x->phase != ROUND_COMMITTING) {
        return;
    }
    if (code != SLUICE_E_OK || strcmp(store_backup_status(c)->state, x->name) != 0) {
        store_rounds_cancel(c);
    } else if (store_round_resume(c)) {
        backup_catalog_deinit(&x->catalog);
        x->catalog = x->next;
        x->next = (struct backup_catalog){0};
        replace_map(&x->catalog_map, x->round_map);
        x->has_state = true;
        x->phase = ROUND_PRUNING;
        store_prune_start(c);
    }
}

static void propose_status(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    Sluice__StoreBackup next = *store_backup_status(c);
    next.owner = c->store->config.m->owner;
    next.state = x->name;
    next.round = x->capture.round;
    next.complete_round = x->complete ? next.round : next.complete_round;
    next.recovery_ms = x->next.recovery_ms;
    next.keys_version = max_u64(next.keys_version, x->pruned_keys_version);
    if (store_control_propose(c, STORE_BACKUP_NAME, &next, on_committed)) {
        x->phase = ROUND_COMMITTING;
    }
}

static void on_state_written(struct store_upload *u, const char *name, const char *error)
{
    struct store_rounds *x = container_of(u, struct store_rounds, upload);
    if (!store_round_resume(x->c)) {
        return;
    }
    if (error[0] != '\0') {
        fail_request(x->c, "write", name, error);
    } else {
        x->phase = ROUND_WRITTEN;
        propose_status(x->c);
    }
}

/* ---- the state ---- */

static void write_state(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const Sluice__StoreConfig *m = c->store->config.m;
    struct cluster_map *map = controller_fresh_map(c);
    const struct backup_state_keys keys = {.parameters = m->backup_parameters.data,
                                           .public_key = m->backup_key.data,
                                           .root = keys_root(c->o.keys, map->keys->root),
                                           .ring = keys_keyring(c->o.keys),
                                           .env = c->o.env};
    store_catalog_build(c);
    replace_map(&x->round_map, map);
    backup_state_name_format(&(struct backup_state_name){.owner = m->owner,
                                                         .round = x->capture.round,
                                                         .term = group_term(c->group),
                                                         .attempt = x->attempt},
                             x->name);
    struct out_buffer out;
    int code = keys.root != NULL ? backup_state_encode(x->name, c->machine, &x->next, &keys, &out)
                                 : SLUICE_E_KEY_UNAVAILABLE;
    if (code != SLUICE_E_OK) {
        fail_request(c, "encrypt", x->name, sluice_error_text(code));
        return;
    }
    x->phase = ROUND_WRITING;
    x->upload = (struct store_upload){.store = &c->store->objects, .done = on_state_written};
    store_upload_start(&x->upload, x->name, out.data, out.len);
}

/* Keeps the states that the new one will replace. Returns false if the listing has a state that
 * this cluster cannot have written (T11). */
static bool select_old_states(struct controller *c, struct object_request *listing)
{
    uint32_t owner = c->store->config.m->owner;
    size_t n = 0;
    for (size_t i = 0; i < listing->n_entries; i++) {
        struct backup_state_name name;
        if (!backup_state_name_parse(listing->entries[i].name, &name)) {
            continue;
        }
        if (name.owner > owner) {
            c->store->claim.next_ms = 0; /* the check of the claims fences the cluster */
            return false;
        }
        if (name.owner == owner && name.round > c->store->rounds.capture.round) {
            store_claim_fence(c, "the store has a newer backup than this cluster has written: a "
                                 "copy of this cluster uses it, or this cluster runs from older "
                                 "disks");
            return false;
        }
        listing->entries[n++] = listing->entries[i];
    }
    listing->n_entries = n;
    return true;
}

static void on_states_listed(struct object_request *r)
{
    struct controller *c = r->user;
    if (!store_round_resume(c)) {
        object_request_free(r);
        return;
    }
    struct store_rounds *x = &c->store->rounds;
    bool is_first = x->old_states == NULL;
    if (is_first) {
        x->old_states = r;
    }
    if (r->status != 0) {
        fail_request(c, "list", r->name, r->error);
    } else if (!select_old_states(c, r)) {
        store_round_end(c, "another cluster writes to the store");
    } else if (r->truncated) { /* another cluster's states would be at the end */
        struct object_request *newer = object_request_new(OBJECT_LIST, STORE_STATES);
        store_sequence_prefix(STORE_STATES, c->store->config.m->owner, x->capture.round + 1,
                              newer->after);
        store_round_submit(c, newer, on_states_listed);
    } else {
        write_state(c);
    }
    if (!is_first) {
        object_request_free(r);
    }
}

/* ---- capturing ---- */

static void capture_all(struct controller *c, bool items);

static void end_capture(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    if (x->capture.items) {
        replace_map(&x->round_map, controller_fresh_map(c));
        capture_all(c, false);
        return;
    }
    backup_table_sort(&x->captured);
    x->complete = store_catalog_is_complete(c, x->round_error);
    if (!x->complete && !x->has_state) { /* it would replace an earlier owner's complete state */
        store_round_end(c, x->round_error);
        return;
    }
    struct object_request *r = object_request_new(OBJECT_LIST, STORE_STATES);
    r->len = STATES_MAX;
    x->phase = ROUND_LISTING;
    store_round_submit(c, r, on_states_listed);
}

void store_round_add_captured(struct controller *c, uint64_t attempt, uint32_t node,
                              const struct backup_table *captured, const char *error)
{
    struct store_rounds *x = &c->store->rounds;
    if (attempt != x->attempt) {
        return;
    }
    for (size_t i = 0; i < captured->n; i++) {
        backup_table_add(&x->captured, &captured->v[i]);
    }
    if (error[0] != '\0') {
        err_set(x->round_error, "node %" PRIu32 ": %s", node, error);
    }
    if (--x->replies_pending == 0 && store_round_resume(c)) {
        end_capture(c);
    }
}

static void capture_all(struct controller *c, bool items)
{
    struct store_rounds *x = &c->store->rounds;
    x->phase = ROUND_CAPTURING;
    x->capture.items = items;
    x->replies_pending = 0;
    for (unsigned i = 0; i < c->map->n_nodes; i++) {
        uint32_t node = c->map->nodes[i].id;
        if (node == c->self || (c->map->nodes[i].state != NODE_REMOVED && node_up(c, node))) {
            x->replies_pending += store_capture_ask(c, node, &x->capture, x->attempt);
        }
    }
}

static void start_round(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const Sluice__StoreBackup *status = store_backup_status(c);
    uint32_t owner = c->store->config.m->owner;
    x->next_ms = controller_now(c) + backup_round_ms(c->settings);
    x->round_error[0] = '\0';
    x->capture = (struct capture_request){.owner = owner,
                                          .round = status->round + 1,
                                          .complete_round =
                                              status->owner == owner ? status->complete_round : 0,
                                          .began_ms = controller_time(c)};
    capture_all(c, true);
}

/* ---- a new leader ---- */

/* Returns the name of the point or state that the last round has committed, and parses it. */
static const char *get_committed(struct controller *c, struct backup_state_name *out)
{
    const Sluice__StoreBackup *status = store_backup_status(c);
    struct backup_point point;
    if (backup_point_parse(status->point, &point) && point.name.round == status->round) {
        *out = point.name;
        return status->point;
    }
    backup_state_name_parse(status->state, out);
    return status->state;
}

static void on_backup_read(struct backup_reader *r, int code, const char *error)
{
    struct store_rounds *x = container_of(r, struct store_rounds, reader);
    struct controller *c = x->c;
    if (!store_round_resume(c)) {
        return;
    }
    struct backup_state_name committed = {0};
    const char *name = get_committed(c, &committed);
    bool usable = code == SLUICE_E_OK && r->point.name.owner == committed.owner;
    if (!usable || r->point.name.round != committed.round) {
        const char *reason = r->n_skipped > 0 ? r->skipped[0].reason : "the object is missing";
        if (r->unavailable || ++x->load_failures < LOAD_ATTEMPTS) {
            fail_request(c, "read", name, r->unavailable ? error : reason);
            return;
        }
        log_error(c->o.log, "the backup's state is lost; writing a new one",
                  "object=%s reason=\"%s\"", name, reason);
        c->o.node->lanes[0]->metrics.store_damaged_total++;
    }
    if (usable) {
        x->catalog = r->catalog;
        r->catalog = (struct backup_catalog){0};
        x->catalog_map = controller_machine_map(r->machine);
    }
    x->loaded = true;
    x->has_state = usable;
    x->load_failures = 0;
    clear_round(x);
}

static void load_state(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    x->loaded = store_backup_status(c)->owner != c->store->config.m->owner;
    if (!x->loaded) {
        x->reader = (struct backup_reader){
            .store = &c->store->objects, .ring = keys_keyring(c->o.keys), .done = on_backup_read};
        get_committed(c, &x->reader.limit);
        x->phase = ROUND_LOADING;
        backup_reader_start(&x->reader);
    }
}

void store_rounds_tick(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const Sluice__StoreConfig *m = c->store->config.m;
    const char *why;
    if (x->phase == ROUND_WRITTEN && store_round_resume(c)) {
        propose_status(c);
    }
    if (x->phase != ROUND_IDLE || !store_config_backs_up(m) || controller_now(c) < x->next_ms) {
        return;
    }
    if (keys_root_open(c->o.keys, &why) != SLUICE_E_OK) {
        store_round_end(c, why);
    } else if (!x->loaded) {
        load_state(c);
    } else if (store_config_is_writable(m)) {
        start_round(c);
    }
}
