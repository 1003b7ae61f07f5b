/* controller_store_handover.c: the leader takes a handover through its phases
 * (../store/handover.h). Each phase ends with a consistent point that this leader began in it, so a
 * new leader needs only the configuration. */
#include "server/tiering/control/store_guard_impl.h"

#include "proto/internal_stream.h"
#include "proto/unpack.h"
#include "server/tiering/store/handover.h"
#include "server/tiering/store/store_claim.h"

#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name

enum {
    HANDOVER_TIMEOUT_MS = 300000,
    SPREAD_MS = 300 /* for a new step to reach the shards, so that the first round succeeds */
};

static uint32_t get_next_attempt(uint32_t step)
{
    return step - handover_phase_of(step) + HANDOVER_PHASES;
}

static void refuse_change(struct call *call, enum handover_phase phase)
{
    if (phase == HANDOVER_COMMITTED) {
        call_error(call, SLUICE_E_REFUSED, HANDOVER_FINISHED);
    } else {
        call_error(call, SLUICE_E_CONFLICT, HANDOVER_RUNNING);
    }
}

/* ---- other entries ---- */

/* Returns true if the entry concerns only this site's nodes, its measurements or the backup. */
static bool is_local(const struct controller_entry *e)
{
    switch (e->kind) {
    case CONTROLLER_NODE:
    case CONTROLLER_NODE_STATE:
    case CONTROLLER_NODE_LIFE:
    case CONTROLLER_NODE_LOST:
    case CONTROLLER_NODE_KAFKA:
    case CONTROLLER_NODE_LISTENERS:
    case CONTROLLER_REPLICA:
    case CONTROLLER_PREFERRED:
    case CONTROLLER_VOTERS:
    case CONTROLLER_KEY_ROOT:
    case CONTROLLER_KEY_SHARE:
    case CONTROLLER_TOKEN_KEY:
    case CONTROLLER_USAGE:
    case CONTROLLER_CHRONICLE:
        return true;
    default:
        return e->kind == CONTROLLER_JOB && e->access.type == ACCESS_STORE;
    }
}

/* Reads the machine, because a new leader's map may lag and callers still point into it. */
static enum handover_phase read_phase(const struct controller *c)
{
    const struct access_object *o = access_state_find(
        controller_machine_jobs(c->machine), ACCESS_STORE, STORE_ACCOUNT, STORE_CONFIG_NAME);
    Sluice__StoreConfig *m =
        o != NULL ? sluice__store_config__unpack(unpack_memory(), o->n, o->body) : NULL;
    uint32_t step = m != NULL ? m->handover : 0;
    sluice__store_config__free_unpacked(m, NULL);
    return handover_phase_of(step);
}

bool store_handover_admits_entry(const struct controller *c, const struct controller_entry *e)
{
    return is_local(e) || read_phase(c) < HANDOVER_FROZEN;
}

bool store_handover_admits_call(struct call *call, const struct controller_entry *e)
{
    enum handover_phase phase = is_local(e) ? HANDOVER_NONE : read_phase(call->c);
    if (phase != HANDOVER_NONE) {
        refuse_change(call, phase);
    }
    return phase == HANDOVER_NONE;
}

/* ---- requests ---- */

static bool may_begin(const struct controller *c, bool discards_excluded, char err[ERR_MAX])
{
    const Sluice__StoreConfig *m = c->store->config.m;
    if (!store_config_backs_up(m) || !store_config_is_writable(m)) {
        return err_fail(err, "a handover needs a running backup, but %s",
                        !store_config_backs_up(m) ? "the store has no passphrase"
                        : m->paused               ? "the store is paused"
                                                  : "this cluster does not own the store");
    }
    for (unsigned i = 0; !discards_excluded && i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        if (store_config_excludes(m, s->id)) {
            return err_fail(err,
                            "a handover would lose the streams that are excluded from the backup: "
                            "include them, or add --discard-excluded. One is %s of account %s",
                            s->name, s->account);
        }
    }
    return true;
}

bool store_handover_lead(struct call *call, const Sluice__StoreChange *m)
{
    struct controller *c = call->c;
    Sluice__StoreConfig next = *c->store->config.m;
    const enum handover_phase phase = handover_phase_of(next.handover);
    char err[ERR_MAX];
    if (m->change == CHANGE(HAND_OVER) && phase != HANDOVER_NONE) {
        store_reply_changed(call);
    } else if (m->change == CHANGE(HAND_OVER) && !may_begin(c, m->force, err)) {
        call_error(call, SLUICE_E_REFUSED, err);
    } else if (m->change == CHANGE(HAND_OVER)) {
        next.handover++;
        next.handover_ms = controller_time(c);
        store_change_commit(call, &next);
    } else if (m->change == CHANGE(CANCEL_HAND_OVER) && phase != HANDOVER_COMMITTED) {
        /* Even without a handover, only a commit proves that this node still leads. */
        next.handover = get_next_attempt(next.handover);
        store_change_commit(call, &next);
    } else if (phase != HANDOVER_NONE) {
        refuse_change(call, phase);
    } else {
        return false;
    }
    return true;
}

void store_handover_describe(struct controller *c, Sluice__StoreReply *reply)
{
    struct store_control *s = c->store;
    const enum handover_phase phase = handover_phase_of(s->config.m->handover);
    reply->handover = (Sluice__StoreReply__Handover)phase;
    if (phase == HANDOVER_COMMITTED && s->claim.confirmed) {
        reply->handover = SLUICE__STORE_REPLY__HANDOVER__HANDED_OVER;
    } else if (phase != HANDOVER_NONE) {
        reply->handover_waits =
            phase == HANDOVER_COMMITTED ? s->claim.error : s->guard->handover_waits;
    }
}

/* ---- phases ---- */

/* Returns a stream whose shards are being created, resharded, restored or deleted, or NULL. */
static const struct map_stream *find_unsettled(const struct cluster_map *map)
{
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (s->status != STREAM_ACTIVE || s->n_reshards > 0 || s->replacing_below != 0) {
            return s;
        }
    }
    return NULL;
}

/* Returns true if the newest point is consistent, belongs to this step, and has every shard. */
static bool has_point(struct controller *c, uint32_t step)
{
    const struct store_rounds *x = &c->store->rounds;
    const struct backup_point *p = &x->last_complete;
    bool found = x->phase == ROUND_IDLE && x->reached == x->started &&
                 x->capture.handover == step && p->name.term == group_term(c->group);
    for (unsigned i = 0; found && i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        found = !store_guard_protects(c, s) || store_guard_has_stream(c, s, p->time_ms);
    }
    return found && p->consistent;
}

static void propose_step(struct controller *c, uint32_t step)
{
    static const char *const messages[HANDOVER_PHASES] = {
        [HANDOVER_NONE] = "canceling the handover, because it cannot finish",
        [HANDOVER_PREPARING] = "restarting the handover",
        [HANDOVER_FROZEN] = "freezing the cluster for its handover",
        [HANDOVER_COMMITTED] = "committing the handover"};
    const enum handover_phase phase = handover_phase_of(step);
    Sluice__StoreConfig next = *c->store->config.m;
    uint64_t tokens[STORE_TOKENS_MAX];
    char quoted[ERR_MAX];
    next.handover = step;
    if (phase == HANDOVER_COMMITTED) {
        next.fenced = (char *)"this cluster has handed its store over";
        next.replaced = true;
        store_claim_renew(c, &next, tokens, c->store->rounds.last_complete.name.attempt);
    }
    if (store_control_propose(c, STORE_CONFIG_NAME, &next, NULL)) {
        log_write(c->o.log, phase == HANDOVER_NONE ? LOG_WARN : LOG_INFO, messages[phase],
                  "last_delay=\"%s\"",
                  log_quoted(quoted, sizeof quoted, c->store->guard->handover_waits));
    }
}

static void await_point(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    const struct store_rounds *x = &c->store->rounds;
    const char *reason = x->error[0] != '\0' ? x->error
                         : x->last_complete.consistent || x->reached == 0
                             ? "the round is running"
                             : "the commit of a Kafka transaction has not finished";
    err_set(g->handover_waits, "waiting for the backup: %s", reason);
    store_guard_request_round(c, &g->handover_demand);
}

void store_handover_tick(struct controller *c)
{
    const Sluice__StoreConfig *m = store_control_config(c);
    const enum handover_phase phase = handover_phase_of(m != NULL ? m->handover : 0);
    if (m == NULL || phase == HANDOVER_NONE || phase == HANDOVER_COMMITTED) {
        return;
    }
    struct store_guard *g = c->store->guard;
    if (g->handover_step != m->handover) {
        g->handover_step = m->handover;
        g->handover_demand = (struct guard_demand){.reason = BACKUP_HANDOVER,
                                                   .began_ms = controller_now(c),
                                                   .retry_ms = controller_now(c) + SPREAD_MS};
    }
    const struct map_stream *unsettled = find_unsettled(c->map);
    if (!store_config_is_writable(m) || controller_time(c) > m->handover_ms + HANDOVER_TIMEOUT_MS) {
        propose_step(c, get_next_attempt(m->handover));
    } else if (unsettled != NULL) {
        char title[STREAM_TITLE_MAX];
        err_set(g->handover_waits, "waiting until %s is active",
                stream_title(unsettled->name, title));
        if (phase == HANDOVER_FROZEN) { /* the change began while the freeze was in flight */
            propose_step(c, get_next_attempt(m->handover) + HANDOVER_PREPARING);
        }
    } else if (has_point(c, m->handover)) {
        propose_step(c, m->handover + 1);
    } else {
        await_point(c);
    }
}
