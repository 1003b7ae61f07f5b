/* controller_store.c: follows the object store's configuration, runs the leader's periodic work,
 * and marks the nodes that are short of disk space. */
#include "server/tiering/control/store_control_impl.h"
#include "server/tiering/control/store_restore.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/message.h"
#include "server/keys/keys.h"
#include "server/tiering/control/store_guard_impl.h"
#include "server/tiering/control/store_rounds.h"
#include "server/tiering/control/store_watch.h"
#include "server/tiering/store/store_role.h"
#include "server/tiering/verify/store_verify.h"

enum { INTERVAL_MIN_MS = 3000, SPACE_CHECK_MS = 1000 };
enum { SHORT_FROM_PERCENT = 80, SHORT_UNTIL_PERCENT = 70 };

uint64_t store_control_interval_ms(const struct controller *c)
{
    return max_u64(settings_retention_ms(c->settings, 1) / 12, INTERVAL_MIN_MS);
}

struct object_store *store_control_open(struct controller *c, const Sluice__StoreConfig *m,
                                        char err[ERR_MAX])
{
    return store_config_open(m, keys_keyring(c->o.keys), c->o.env, c->settings, err);
}

static void close_objects(struct controller *c)
{
    store_claim_cancel(c);
    store_sweep_cancel(c);
    stream_restore_cancel(c);
    store_verify_cancel(c);
    store_rounds_cancel(c);
    object_store_close(c->store->objects);
    c->store->objects = NULL;
    c->store->claim.error[0] = c->store->sweep_error[0] = '\0';
}

const Sluice__StoreConfig *store_control_config(struct controller *c)
{
    struct store_control *s = c->store;
    uint64_t serial = s->config.m != NULL ? s->config.m->serial : 0;
    uint32_t owner = s->config.m != NULL ? s->config.m->owner : 0;
    uint32_t interval_s = store_config_interval_s(s->config.m);
    if (store_config_update(&s->config, controller_ready(c) ? controller_fresh_map(c) : c->map)) {
        close_objects(c);
    }
    if (s->config.m != NULL && (s->config.m->serial != serial || s->config.m->owner != owner)) {
        /* A clone has just been started. It waits longer, so that a running original claims first
         * and the clone is the one that gets fenced. */
        uint64_t interval = store_control_interval_ms(c);
        store_claim_cancel(c);
        if (s->config.m->owner != owner) {
            store_rounds_cancel(c);
        }
        /* Each change of the interval renews the claim, so a skipped claim can hide one. */
        if (s->config.m->owner != owner || s->config.m->serial != serial + 1 ||
            store_config_interval_s(s->config.m) != interval_s) {
            s->interval_round = store_backup_status(c)->round;
        }
        s->claim.renew_ms = max_u64(controller_now(c), s->started_ms + interval) + interval;
    }
    return s->config.m;
}

static void fill_entry(struct controller *c, const char *name, const uint8_t *bytes, size_t n,
                       struct controller_entry *e)
{
    const struct access_object *old = store_find_object(controller_fresh_map(c), name);
    *e = (struct controller_entry){.kind = CONTROLLER_JOB,
                                   .access = {.type = ACCESS_STORE,
                                              .account = STORE_ACCOUNT,
                                              .known = old != NULL ? old->index : 0,
                                              .body = bytes,
                                              .n = (uint32_t)n}};
    snprintf(e->access.name, sizeof e->access.name, "%s", name);
    /* Jobs and connections share the limit, and may have reached it. */
    e->reserve = reserve_at_level(c->map->level);
}

uint8_t *store_control_make_entry(struct controller *c, const char *name, const void *body,
                                  struct controller_entry *e)
{
    size_t n;
    uint8_t *bytes = message_pack(body, &n);
    fill_entry(c, name, bytes, n, e);
    return bytes;
}

static void ignore_result(void *arg, int code, const struct controller_result *r)
{
    (void)arg; /* the next check repeats what has failed */
    (void)code;
    (void)r;
}

static bool may_propose(struct controller *c)
{
    return c->store->setup == NULL && !controller_proposing(c, CONTROLLER_JOB);
}

void store_control_propose_bytes(struct controller *c, const char *name, const uint8_t *body,
                                 size_t n)
{
    if (may_propose(c)) {
        struct controller_entry e;
        fill_entry(c, name, body, n, &e);
        controller_propose(c, &e, ignore_result, c);
    }
}

bool store_control_propose(struct controller *c, const char *name, const void *body,
                           propose_done done)
{
    if (!may_propose(c)) {
        return false;
    }
    struct controller_entry e;
    uint8_t *bytes = store_control_make_entry(c, name, body, &e);
    int code = controller_propose(c, &e, done != NULL ? done : ignore_result, c);
    free(bytes);
    return code == SLUICE_E_OK;
}

/* A node without a report keeps its mark. */
static bool is_short_of_space(const struct controller *c, uint32_t node, bool marked)
{
    const struct actual_node *a = actual_node(c, node);
    if (a == NULL || a->disk_size == 0) {
        return marked;
    }
    uint64_t used = a->disk_size - min_u64(a->disk_free, a->disk_size);
    return a->disk_full || (marked ? used > a->disk_size / 100 * SHORT_UNTIL_PERCENT
                                   : used >= a->disk_size / 100 * SHORT_FROM_PERCENT);
}

static void mark_short_nodes(struct controller *c, const Sluice__StoreConfig *m)
{
    uint32_t nodes[NODES_MAX];
    Sluice__StoreConfig next = *m;
    next.short_of_space = nodes;
    next.n_short_of_space = 0;
    bool added = false;
    for (unsigned i = 0; i < c->map->n_nodes; i++) {
        const struct map_node *n = &c->map->nodes[i];
        bool marked = store_config_is_short_of_space(m, n->id);
        if (n->state != NODE_REMOVED && is_short_of_space(c, n->id, marked)) {
            nodes[next.n_short_of_space++] = n->id;
            added |= !marked;
        }
    }
    if ((added || next.n_short_of_space != m->n_short_of_space) &&
        store_control_propose(c, STORE_CONFIG_NAME, &next, NULL)) {
        log_info(c->o.log, "the set of nodes that are short of disk space has changed", "nodes=%zu",
                 next.n_short_of_space);
    }
}

static void stop_leading(struct controller *c)
{
    store_setup_cancel(c);
    store_watch_cancel(c);
    store_restore_cancel(c);
    store_guard_cancel(c);
    store_change_reply_waiting(c, true);
    store_points_expire(c, true);
    close_objects(c);
}

void controller_store_tick(struct controller *c)
{
    struct store_control *s = c->store;
    store_captures_tick(c);
    const Sluice__StoreConfig *m = store_control_config(c);
    const uint64_t now = controller_now(c);
    const uint64_t since_ms = controller_ready(c) ? c->leading_since_ms : 0;
    store_probes_expire(c);
    if (since_ms != s->leading_since_ms) {
        if (s->leading_since_ms != 0) {
            stop_leading(c);
        }
        s->leading_since_ms = since_ms;
        s->sweep_ms = now + store_control_interval_ms(c);
    }
    if (!controller_ready(c)) {
        return;
    }
    if (m != NULL && now >= s->space_ms) {
        s->space_ms = now + SPACE_CHECK_MS;
        mark_short_nodes(c, m);
    }
    if (m != NULL && s->objects == NULL && now >= s->claim.next_ms) {
        s->objects = store_control_open(c, m, s->claim.error);
        s->claim.next_ms = s->objects != NULL ? now : now + INTERVAL_MIN_MS;
    }
    if (s->rounds.catalog_map != NULL) {
        store_catalog_note_deleted(c);
    }
    store_guard_tick(c);
    store_handover_tick(c);
    if (s->objects != NULL) {
        store_claim_tick(c);
        store_sweep_tick(c);
        store_rounds_tick(c);
        store_prune_tick(c);
    }
    store_points_expire(c, false);
    store_restore_tick(c);
    stream_restore_tick(c);
    if (m != NULL) {
        store_verify_tick(c);
    }
    store_setup_tick(c);
    store_watch_tick(c);
    store_change_reply_waiting(c, false);
}

void controller_store_stats(struct controller *c, struct store_stats *out)
{
    const Sluice__StoreConfig *m = store_control_config(c);
    bool drill = store_role_of(m) == STORE_ROLE_DRILL;
    *out = (struct store_stats){.configured = m != NULL,
                                .paused = m != NULL && m->paused,
                                .fenced = m != NULL && m->fenced[0] != '\0' && !drill,
                                .failing = c->store->claim.error[0] != '\0' ||
                                           c->store->sweep_error[0] != '\0' ||
                                           c->store->window.error[0] != '\0'};
    if (m != NULL && store_config_backs_up(m) && !drill) {
        uint64_t point_ms = store_backup_status(c)->recovery_ms, now = env_wall_ms(c->o.env);
        out->backup_configured = 1;
        out->backup_age_s =
            (now - min_u64(now, point_ms != 0 ? point_ms : m->backup_since_ms)) / 1000;
    }
}

void controller_store_open(struct controller *c)
{
    c->store = xcalloc(1, sizeof *c->store);
    c->store->rounds.c = c;
    store_verify_open(c);
    c->store->started_ms = controller_now(c);
    store_guard_open(c);
}

void controller_store_close(struct controller *c)
{
    stop_leading(c);
    store_probes_expire(c);
}

void controller_store_free(struct controller *c)
{
    store_guard_free(c);
    store_verify_free(c);
    store_config_deinit(&c->store->config);
    sluice__store_backup__free_unpacked(c->store->rounds.status, NULL);
    backup_table_deinit(&c->store->omitted);
    sluice__store_restore_reply__free_unpacked(c->store->details, NULL);
    free(c->store);
}
