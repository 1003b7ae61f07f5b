/* lane_watch.c: see lane_watch.h.
 *
 * Each lane posts on the node's board how long it has been waiting, and counts for how long the
 * other lanes have not ticked. The first lane that runs decides for the node.
 *
 * A wait restarts whenever a request completes, so a long queue is no stall. Time is counted in the
 * lane's own ticks, so neither is a pause of the process or the machine. */
#include "server/node/lane_watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "raft/group_stall.h"
#include "server/kafka/front.h"
#include "server/lane/stall.h"
#include "server/native/connection.h"
#include "server/node/node_impl.h"

enum {
    STEP_MAX_MS = 2 * LANE_TICK_MS,
    FIT_DIVISOR = 4,        /* a fit peer's delay is below this fraction of the node's own */
    BACKGROUND_DIVISOR = 8, /* background work may be this much slower while flushes complete */
    RECOVERY_MS = 5000,     /* of progress, before a stall is over */
    ORDERS_WAIT_MS = 2000,  /* for the controller to move the leaderships of an excluded node */
    PEER_LOSS_MS = 3000,    /* without a fit peer, before a withdrawal ends */
    WITHDRAW_STEP_MS = 500,
    SUSPICION_MS = 200, /* a peer's delay that makes an idle lane probe early */
    PROBE_GAP_MS = 500,
    PROBE_BYTES = 512
};

/* How long something has been pending while its counter of completions has not changed. */
struct progress_wait {
    uint64_t completed, ms;
};

struct stall_watch {
    struct lane *lane;
    uint64_t ticked_ms;
    struct progress_wait flush, read, background, map, loops[LANES_MAX];
    struct progress_wait idle; /* since the last flush */

    struct env_job probe;
    uint64_t probed_ms, peer_delay_ms;
    bool probing, closing;
    char probe_path[sizeof((struct settings *)0)->data + 32];

    /* The node's longest wait in the current and the previous period. */
    uint64_t delays_ms[2], period_ms;
    uint32_t faults; /* of the node, as last applied to the groups */
    uint64_t recovered_ms, alone_ms;
    uint64_t excluded_ms; /* when the node was excluded from leadership; 0: it is not */
    uint64_t withdrawn_ms, withdraw_step_ms; /* since the withdrawal, and since its last step */
};

static uint64_t stall_limit_ms(const struct stall_watch *w)
{
    return w->lane->node->settings.stall_ms;
}

/* ---- measuring ---- */

static void wait_advance(struct progress_wait *wait, bool pending, uint64_t completed,
                         uint64_t step_ms)
{
    wait->ms = pending && completed == wait->completed ? wait->ms + step_ms : 0;
    wait->completed = completed;
}

static void wait_for_queue(struct stall_watch *w, struct progress_wait *wait, enum env_queue queue,
                           uint64_t step_ms)
{
    uint64_t completed;
    bool busy = env_queue_busy(w->lane->env, queue, &completed);
    wait_advance(wait, busy, completed, step_ms);
}

static void post_wait(struct lane_progress *own, enum stall_cause cause, uint64_t ms)
{
    atomic_store_explicit(&own->waits_ms[cause], (unsigned)min_u64(ms, UINT32_MAX),
                          memory_order_relaxed);
}

static uint64_t write_wait_ms(const struct stall_watch *w)
{
    uint64_t background_ms =
        max_u64(min_u64(w->background.ms, w->idle.ms), w->background.ms / BACKGROUND_DIVISOR);
    return max_u64(w->flush.ms, background_ms);
}

static void measure_own_waits(struct stall_watch *w, uint64_t step_ms)
{
    struct lane *l = w->lane;
    uint64_t completed = 0;
    bool pending = journal_awaits_disk(l->journal, &completed);
    wait_advance(&w->flush, pending, completed, step_ms);
    wait_advance(&w->idle, true, completed, step_ms);
    wait_for_queue(w, &w->read, ENV_QUEUE_READ, step_ms);
    wait_for_queue(w, &w->background, ENV_QUEUE_BULK, step_ms);
    const struct group *controller = groups_find(l->groups, CONTROLLER_GROUP);
    pending = controller != NULL && group_lacks_commits(controller, &completed);
    wait_advance(&w->map, pending, completed, step_ms);

    struct lane_progress *own = &l->node->stalls->lanes[l->number];
    post_wait(own, STALL_WRITE, write_wait_ms(w));
    post_wait(own, STALL_READ, w->read.ms);
    post_wait(own, STALL_MAP, w->map.ms);
    atomic_store(&own->ticks, l->ticks);
}

/* Returns a bit for each lane that is blocked. */
static uint64_t measure_loops(struct stall_watch *w, uint64_t step_ms)
{
    const struct node_shared *n = w->lane->node;
    uint64_t blocked = 0;
    for (unsigned i = 0; i < n->n_lanes; i++) {
        uint64_t ticks = atomic_load(&n->stalls->lanes[i].ticks);
        wait_advance(&w->loops[i], ticks != 0, ticks, step_ms);
        blocked |= (uint64_t)(w->loops[i].ms >= stall_limit_ms(w)) << i;
    }
    return blocked;
}

/* ---- probing an idle disk ---- */

/* Errors are ignored: the journal has its own handling for full and failing disks. */
static void write_probe(struct env_job *job)
{
    static const uint8_t zeros[PROBE_BYTES];
    const struct stall_watch *w = container_of(job, struct stall_watch, probe);
    struct env *env = w->lane->env;
    struct env_file *file;
    if (env_file_open(env, w->probe_path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == 0) {
        if (env_file_pwrite(env, file, zeros, sizeof zeros, 0) == 0) {
            env_file_sync(env, file);
        }
        env_file_close(env, file);
    }
}

static void on_probe_written(struct env_job *job)
{
    struct stall_watch *w = container_of(job, struct stall_watch, probe);
    struct lane *l = w->lane;
    w->probing = false;
    if (w->closing) {
        lane_watch_close(l);
        lane_close_step(l);
    }
}

static uint64_t probe_interval_ms(const struct stall_watch *w)
{
    return stall_limit_ms(w) / 2;
}

static bool has_peers(const struct lane *l)
{
    for (unsigned i = 0; l->map != NULL && i < l->map->n_nodes; i++) {
        const struct map_node *node = &l->map->nodes[i];
        if (node->id != l->node->identity.node_id && node->state != NODE_REMOVED) {
            return true;
        }
    }
    return false;
}

/* If a peer begins to wait, the cause may be storage that this node shares. The controller must
 * learn that before it moves the peer's leaderships here. */
static void probe_if_idle(struct stall_watch *w)
{
    uint64_t peer_delay_ms = groups_peer_delay_ms(w->lane->groups);
    bool early = peer_delay_ms >= SUSPICION_MS && peer_delay_ms > w->peer_delay_ms;
    w->peer_delay_ms = peer_delay_ms;
    bool is_idle = w->idle.ms >= (early ? SUSPICION_MS : probe_interval_ms(w));
    bool is_due = w->ticked_ms - w->probed_ms >= (early ? PROBE_GAP_MS : probe_interval_ms(w));
    if (!w->probing && is_idle && is_due && has_peers(w->lane)) {
        w->probing = true;
        w->probed_ms = w->ticked_ms;
        env_job_submit(w->lane->env, ENV_QUEUE_BULK, &w->probe, write_probe, on_probe_written);
    }
}

/* ---- deciding ---- */

/* Returns the node's stall without `withdrawn`, and sets *longest_ms to its longest wait. */
static struct stall find_stall(const struct stall_watch *w, uint64_t *longest_ms)
{
    const struct node_shared *n = w->lane->node;
    struct stall found = {0};
    *longest_ms = 0;
    for (unsigned cause = STALL_LOOP; cause < STALL_CAUSES; cause++) {
        for (unsigned i = 0; i < n->n_lanes; i++) {
            uint64_t ms = cause == STALL_LOOP
                              ? min_u64(w->loops[i].ms, UINT32_MAX)
                              : atomic_load_explicit(&n->stalls->lanes[i].waits_ms[cause],
                                                     memory_order_relaxed);
            *longest_ms = max_u64(*longest_ms, ms);
            if (ms >= stall_limit_ms(w) && found.cause == STALL_NONE) {
                found = (struct stall){(uint32_t)ms, (uint8_t)cause, (uint8_t)i, false};
            }
        }
    }
    return found;
}

/* A delay is remembered for longer than a probe's interval, so that a slow disk does not appear fit
 * between two requests. */
static void remember_delay(struct stall_watch *w, uint64_t longest_ms, uint64_t step_ms)
{
    w->period_ms += step_ms;
    if (w->period_ms >= probe_interval_ms(w) * 3 / 2) {
        w->period_ms = 0;
        w->delays_ms[1] = w->delays_ms[0];
        w->delays_ms[0] = 0;
    }
    w->delays_ms[0] = max_u64(w->delays_ms[0], longest_ms);
}

static uint64_t recent_delay_ms(const struct stall_watch *w)
{
    return max_u64(w->delays_ms[0], w->delays_ms[1]);
}

static uint64_t fit_below_ms(const struct stall_watch *w)
{
    uint64_t limit_ms = stall_limit_ms(w);
    return min_u64(max_u64(recent_delay_ms(w), limit_ms) / FIT_DIVISOR, limit_ms);
}

static bool others_do_better(const struct stall_watch *w)
{
    const struct lane *l = w->lane;
    if (l->blocked_lanes != 0 && links_next_up(groups_links(l->groups), 0) == 0) {
        return has_peers(l); /* a blocked lane may have accepted all of their connections */
    }
    return groups_have_fit_peer(l->groups, fit_below_ms(w));
}

static void log_change(const struct lane *l, struct stall before, struct stall now)
{
    char reason[STALL_REASON_MAX];
    if (now.cause == STALL_NONE && before.cause != STALL_NONE) {
        log_info(&l->log, "this node makes progress again", NULL);
    } else if (now.withdrawn && !before.withdrawn) {
        log_error(&l->log, "this node is stalled, and leaves its shards and clients to others",
                  "reason=\"%s\"", stall_describe(now, reason));
    } else if (now.withdrawn != before.withdrawn ||
               (now.cause != STALL_NONE && before.cause == STALL_NONE)) {
        log_warn(&l->log, "this node is stalled, but no other node can take over", "reason=\"%s\"",
                 stall_describe(now, reason));
    }
}

static void decide(struct stall_watch *w, struct stall now, uint64_t step_ms)
{
    struct lane *l = w->lane;
    struct stall before = stall_get(l->node->stalls);
    bool ongoing = now.cause != STALL_NONE;
    w->recovered_ms = ongoing || before.cause == STALL_NONE ? 0 : w->recovered_ms + step_ms;
    if (!ongoing && before.withdrawn && w->recovered_ms < RECOVERY_MS) {
        now.cause = before.cause;
    }
    bool replaceable = now.cause != STALL_NONE && others_do_better(w);
    w->alone_ms = replaceable || !before.withdrawn ? 0 : w->alone_ms + step_ms;
    now.withdrawn =
        replaceable || (now.cause != STALL_NONE && before.withdrawn && w->alone_ms < PEER_LOSS_MS);
    if (now.cause != STALL_NONE && before.cause == STALL_NONE) {
        atomic_fetch_add(&l->node->stalls->stalls, 1);
    }
    log_change(l, before, now);
    stall_set(l->node->stalls, now);
    links_set_delay(&lane_node(l)->clocks, recent_delay_ms(w));
    for (unsigned i = 0; now.withdrawn && i < l->node->n_lanes; i++) {
        if ((l->blocked_lanes >> i & 1) != 0) {
            env_lane_disconnect(l->node->lanes[i]->env);
        }
    }
}

/* ---- withdrawing ---- */

/* A request that waits for the disk or a blocked lane cannot be canceled, but its client can be
 * made to repeat it elsewhere. The fronts' own connections are included. */
static void disconnect_clients(struct lane *l)
{
    struct connection *c, *next;
    LIST_FOREACH_SAFE(c, &l->connections, others, next)
    {
        if (c->state == CONNECTION_CLIENT && c->n_requests + c->n_subscriptions > 0) {
            connection_close(c);
        }
    }
    if (l->kafka != NULL) {
        kafka_front_disconnect(l->kafka, "the node is stalled");
    }
}

static void withdraw_groups(struct stall_watch *w)
{
    struct lane *l = w->lane;
    w->withdraw_step_ms = 0;
    w->faults = atomic_load(&lane_node(l)->health.faults);
    uint32_t congestion = CONDITION(SLOW_NETWORK) | CONDITION(COPY_FILLS_PORT);
    uint64_t now_ms = env_now_ms(l->env);
    bool excluded = conditions_weigh(0, w->faults).leadership == LEADERSHIP_GIVES_UP;
    w->excluded_ms = !excluded ? 0 : w->excluded_ms != 0 ? w->excluded_ms : now_ms;
    bool overdue = excluded && now_ms - w->excluded_ms >= ORDERS_WAIT_MS;
    groups_withdraw(l->groups,
                    (struct groups_withdrawal){.fit_below_ms = l->withdrawn ? fit_below_ms(w) : 0,
                                               .writes_hang = w->flush.ms >= probe_interval_ms(w),
                                               .yields = w->faults != 0,
                                               .congested = (w->faults & congestion) != 0,
                                               .hands_over = overdue});
}

static void follow_verdict(struct stall_watch *w, uint64_t blocked_before, uint64_t step_ms)
{
    struct lane *l = w->lane;
    bool withdrawn = stall_get(l->node->stalls).withdrawn;
    if (withdrawn != l->withdrawn) {
        l->withdrawn = withdrawn;
        w->withdrawn_ms = 0;
        withdraw_groups(w);
        lane_status_changed(l);
    } else if (withdrawn) {
        /* Clients go when the leaderships have moved, or they would only return. */
        bool has_moved =
            w->withdrawn_ms < WITHDRAW_STEP_MS && w->withdrawn_ms + step_ms >= WITHDRAW_STEP_MS;
        if (has_moved || (l->blocked_lanes & ~blocked_before) != 0) {
            disconnect_clients(l);
        }
        w->withdrawn_ms += step_ms;
        w->withdraw_step_ms += step_ms;
        if (w->withdraw_step_ms >= WITHDRAW_STEP_MS) {
            withdraw_groups(w);
        }
    } else if (w->faults != atomic_load(&lane_node(l)->health.faults) ||
               (w->faults != 0 && l->ticks % (WITHDRAW_STEP_MS / LANE_TICK_MS) == 0)) {
        withdraw_groups(w);
    }
}

/* ---- the lane's calls ---- */

void lane_watch_open(struct lane *l)
{
    struct stall_watch *w = l->watch = xcalloc(1, sizeof *w);
    w->lane = l;
    w->ticked_ms = env_now_ms(l->env);
    snprintf(w->probe_path, sizeof w->probe_path, "%s/lane-%u/probe", l->node->settings.data,
             l->number);
}

void lane_watch_tick(struct lane *l)
{
    struct stall_watch *w = l->watch;
    uint64_t step_ms = min_u64(env_now_ms(l->env) - w->ticked_ms, STEP_MAX_MS);
    uint64_t blocked_before = l->blocked_lanes, longest_ms;
    w->ticked_ms = env_now_ms(l->env);
    measure_own_waits(w, step_ms);
    l->blocked_lanes = measure_loops(w, step_ms);
    probe_if_idle(w);
    struct stall stall = find_stall(w, &longest_ms);
    remember_delay(w, longest_ms, step_ms);
    uint64_t earlier_lanes = ((uint64_t)1 << l->number) - 1;
    if ((l->blocked_lanes & earlier_lanes) == earlier_lanes) {
        decide(w, stall, step_ms);
    }
    follow_verdict(w, blocked_before, step_ms);
}

void lane_watch_close(struct lane *l)
{
    atomic_store(&l->node->stalls->lanes[l->number].ticks, 0);
    l->watch->closing = true;
    if (!l->watch->probing) {
        free(l->watch);
        l->watch = NULL;
    }
}
