/* controller_store_round.c: the leader runs the rounds of the continuous backup.
 *
 * A round captures the applications, then the streams, and then writes a restore point, or below
 * feature level 15 a state, that locates what was captured. Committing its name ends the round.
 * With Kafka's transactions, a cut precedes the streams. See server/tiering/README.md. */
#include "server/tiering/control/store_control_impl.h"

#include <inttypes.h>

#include "proto/unpack.h"
#include "server/keys/keys.h"
#include "server/lane/lane.h"
#include "server/tiering/control/site_settings.h"
#include "server/tiering/control/store_guard_impl.h"
#include "server/tiering/control/store_rounds.h"
#include "server/tiering/store/backup_floors.h"
#include "server/tiering/store/handover.h"
#include "server/tiering/verify/store_verify.h"

enum { RETRIES_PER_ROUND = 6, RETRY_MIN_MS = 500, LOAD_ATTEMPTS = 3 };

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

bool store_has_points(const struct controller *c)
{
    return controller_machine_level(c->machine) >= FEATURE_LEVEL_POINTS;
}

uint64_t store_round_time(struct controller *c)
{
    struct backup_point committed;
    uint64_t last_ms = c->store->rounds.capture.began_ms;
    if (backup_point_parse(store_backup_status(c)->point, &committed)) {
        last_ms = max_u64(last_ms, committed.time_ms);
    }
    return max_u64(controller_time(c), last_ms + 1);
}

uint64_t store_round_request(struct controller *c, enum backup_reason reason)
{
    struct store_rounds *x = &c->store->rounds;
    x->requested = true;
    x->reason = reason;
    x->reason_ticket = x->started;
    return x->started;
}

bool store_round_reached(struct controller *c, uint64_t ticket, struct backup_point *out)
{
    const struct store_rounds *x = &c->store->rounds;
    if (x->reached > ticket && out != NULL) {
        *out = x->last_complete;
    }
    return x->reached > ticket;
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
    x->request = x->old_states = NULL;
    while (x->n_objects > 0) {
        out_free(&x->objects[--x->n_objects].bytes);
    }
    store_upload_cancel(&x->upload);
    backup_reader_end(&x->reader);
    backup_table_deinit(&x->captured);
    backup_table_deinit(&x->cut);
    x->cut_error[0] = '\0';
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
    store_prune_cancel(c);
    x->states = (struct store_states){0};
    x->loaded = x->has_state = false;
    x->next_ms = x->next_group = 0;
    x->error[0] = '\0';
}

void store_round_end(struct controller *c, const char *error)
{
    struct store_rounds *x = &c->store->rounds;
    uint64_t interval = store_claim_interval_ms(c);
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

bool store_round_accept(struct object_request *r, const char *operation)
{
    struct controller *c = r->user;
    bool running = store_round_resume(c), ok = running && r->status == 0;
    if (running && !ok) {
        char err[ERR_MAX];
        err_set(err, "cannot %s: %s", operation, r->error);
        store_round_end(c, err);
    }
    if (!ok) {
        object_request_free(r);
    }
    return ok;
}

/* ---- committing ---- */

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

static void note_committed(struct store_rounds *x)
{
    if (x->complete) {
        x->reached = x->started;
        x->last_complete = x->point;
    }
    if (x->started > x->reason_ticket && (x->complete || x->failures >= RETRIES_PER_ROUND)) {
        x->reason = BACKUP_SCHEDULED;
    }
}

static void on_committed(void *arg, int code, const struct controller_result *r)
{
    struct controller *c = arg;
    struct store_rounds *x = &c->store->rounds;
    struct backup_state_name name;
    (void)r;
    if (x->phase != ROUND_COMMITTING) {
        return;
    }
    if (code != SLUICE_E_OK ||
        strcmp(get_committed(c, &name), x->objects[x->n_objects - 1].name) != 0) {
        store_rounds_cancel(c);
    } else if (store_round_resume(c)) {
        backup_catalog_deinit(&x->catalog);
        x->catalog = x->next;
        x->next = (struct backup_catalog){0};
        sluice_assert(x->round_map != NULL);
        replace_map(&x->catalog_map, x->round_map);
        x->next_group = x->catalog_map->next_group;
        x->has_state = true;
        note_committed(x);
        store_guard_round_committed(c);
        x->phase = ROUND_PRUNING;
        store_states_delete_old(c);
    }
}

static void propose_status(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    Sluice__StoreBackup next = *store_backup_status(c);
    next.owner = c->store->config.m->owner;
    next.state = x->with_point ? x->next_states.copies[STATE_COPIES - 1].name : x->objects[0].name;
    next.round = x->capture.round;
    next.complete_round = x->complete ? next.round : next.complete_round;
    next.recovery_ms = x->next.recovery_ms;
    next.keys_version = max_u64(next.keys_version, x->pruned_keys_version);
    if (x->with_point) {
        uint64_t oldest_ms = c->store->window.oldest_ms;
        next.point = x->objects[x->n_objects - 1].name;
        next.oldest_point_ms = oldest_ms != 0              ? oldest_ms
                               : next.oldest_point_ms != 0 ? next.oldest_point_ms
                                                           : x->point.time_ms;
    }
    struct site_settings own;
    site_settings_record(c, &own, &next);
    if (store_control_propose(c, STORE_BACKUP_NAME, &next, on_committed)) {
        x->phase = ROUND_COMMITTING;
    }
}

/* ---- writing ---- */

static void on_written(struct store_upload *u, const char *name, const char *error);

static void write_next(struct store_rounds *x)
{
    struct round_object *o = &x->objects[x->n_written];
    x->phase = ROUND_WRITING;
    x->upload = (struct store_upload){.store = &x->c->store->objects, .done = on_written};
    store_upload_start(&x->upload, o->name, o->bytes.data, o->bytes.len);
    o->bytes = (struct out_buffer){0};
}

static void on_written(struct store_upload *u, const char *name, const char *error)
{
    struct store_rounds *x = container_of(u, struct store_rounds, upload);
    if (!store_round_resume(x->c)) {
        return;
    }
    if (error[0] != '\0') {
        fail_request(x->c, "write", name, error);
        return;
    }
    x->c->o.node->lanes[0]->metrics.backup_point_bytes_total += u->len;
    if (++x->n_written == STATE_COPIES) {
        x->states = x->next_states;
    }
    if (x->n_written < x->n_objects) {
        write_next(x);
    } else {
        x->phase = ROUND_WRITTEN;
        propose_status(x->c);
    }
}

static int encode_point(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    struct round_object *o = &x->objects[x->n_objects++];
    /* Not every store refuses to overwrite, and a clone counts its attempts alike. */
    x->point.name.attempt = x->attempt << 32 | (uint32_t)env_random_u64(c->o.env);
    uint64_t ended_ms = max_u64(controller_time(c), x->point.time_ms);
    x->point.duration_ms = (uint32_t)min_u64(ended_ms - x->point.time_ms, UINT32_MAX);
    backup_point_format(&x->point, o->name);
    store_window_carry_holds(c, &x->next);
    int code = backup_point_encode(o->name, c->machine, &x->next, x->round_map->keys->version,
                                   keys_keyring(c->o.keys), c->o.env, &o->bytes);
    x->point.bytes = o->bytes.len;
    return code;
}

void store_round_write(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const bool consistent = store_cut_conclude(c);
    store_catalog_build(c);
    replace_map(&x->round_map, controller_fresh_map(c));
    x->point = (struct backup_point){.name = {.owner = c->store->config.m->owner,
                                              .round = x->capture.round,
                                              .term = group_term(c->group),
                                              .attempt = x->attempt},
                                     .time_ms = x->capture.began_ms,
                                     .complete = x->complete,
                                     .consistent = consistent,
                                     .reason = x->point.reason};
    int code = store_states_encode(c);
    code = code == SLUICE_E_OK && x->with_point ? encode_point(c) : code;
    if (code != SLUICE_E_OK) {
        fail_request(c, "encrypt", "the backup's metadata", sluice_error_text(code));
        return;
    }
    x->n_written = 0;
    write_next(x);
}

/* ---- capturing ---- */

static void capture_all(struct controller *c, bool items);

static void end_capture(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    if (x->capture.items || x->capture.step != CAPTURE_WRITE) {
        replace_map(&x->round_map, controller_fresh_map(c));
        store_cut_advance(c);
        capture_all(c, false);
        return;
    }
    backup_table_sort(&x->captured);
    x->complete = store_catalog_is_complete(c, x->round_error);
    if (!x->complete && !x->has_state) { /* it would replace an earlier owner's complete state */
        store_round_end(c, x->round_error);
        return;
    }
    store_states_check(c);
}

void store_round_add_captured(struct controller *c, uint64_t attempt, uint32_t node,
                              const struct backup_table *captured, bool uncut, const char *error)
{
    struct store_rounds *x = &c->store->rounds;
    if (attempt != x->attempt) {
        return;
    }
    for (size_t i = 0; i < captured->n; i++) {
        backup_table_add(&x->captured, &captured->v[i]);
    }
    store_cut_add_reply(c, node, captured, uncut, error);
    if (error[0] != '\0' && x->capture.step == CAPTURE_WRITE) {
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
    struct out_buffer floors = {0};
    if (x->capture.step == CAPTURE_WRITE) {
        floors = c->store->window.floors;
        c->store->window.floors = (struct out_buffer){0};
    }
    if (floors.len == 0) {
        backup_floors_begin(&floors);
    }
    x->capture.floors = floors.data;
    x->capture.floors_len = x->with_point ? floors.len : 0;
    for (unsigned i = 0; i < c->map->n_nodes; i++) {
        uint32_t node = c->map->nodes[i].id;
        if (node == c->self || (c->map->nodes[i].state != NODE_REMOVED && node_up(c, node))) {
            x->replies_pending += store_capture_ask(c, node, &x->capture, x->attempt);
        }
    }
    x->capture.floors = NULL;
    out_free(&floors);
}

static void start_round(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const uint64_t began_ms = store_round_time(c);
    const Sluice__StoreBackup *status = store_backup_status(c);
    uint32_t owner = c->store->config.m->owner, handover = c->store->config.m->handover;
    x->next_ms = controller_now(c) + store_claim_interval_ms(c);
    x->round_error[0] = '\0';
    x->with_point = store_has_points(c);
    x->point.reason = handover_freezes(handover) ? BACKUP_HANDOVER : x->reason;
    x->requested = false;
    x->started++;
    x->capture = (struct capture_request){.owner = owner,
                                          .handover = handover,
                                          .round = status->round + 1,
                                          .complete_round =
                                              status->owner == owner ? status->complete_round : 0,
                                          .began_ms = began_ms,
                                          .rewrite = store_verify_wants_rewrite(c)};
    capture_all(c, true);
}

/* ---- a new leader ---- */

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
    bool is_point = name == store_backup_status(c)->point;
    bool found_state = r->point.name.attempt >> 63 != 0; /* backup_state.h */
    bool is_lost = !usable || r->point.name.round != committed.round || (is_point && found_state);
    if (is_lost) {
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
        x->next_group = x->catalog_map->next_group;
    }
    if (is_lost && is_point) {
        store_window_hold_all(c);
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
    bool early = x->requested && x->loaded && x->failures < RETRIES_PER_ROUND;
    if (x->phase != ROUND_IDLE || !store_config_backs_up(m) ||
        (controller_now(c) < x->next_ms && !early)) {
        return;
    }
    if (handover_freezes(m->handover) && controller_proposing(c, CONTROLLER_JOB)) {
        return; /* that entry may make the last point final */
    }
    if (keys_root_open(c->o.keys, &why) != SLUICE_E_OK) {
        store_round_end(c, why);
    } else if (!x->loaded) {
        load_state(c);
    } else if (store_config_is_writable(m)) {
        start_round(c);
    }
}
