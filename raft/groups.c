/* groups.c: a lane's table of groups: messages, timers, the detector's verdicts, the journal's questions. */
#include "group_impl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/util/array.h"
#include "proto/util/lower_bound.h"
#include "raft/group_release.h"
#include "raft/groups_removed.h"

/* ---- the table: by group id ---- */

static unsigned position(const struct groups *gs, uint64_t id)
{
    return LOWER_BOUND(i, gs->n_groups, gs->slots[i].id < id);
}

struct group *groups_find(const struct groups *gs, uint64_t id)
{
    unsigned at = position(gs, id);
    return at < gs->n_groups && gs->slots[at].id == id ? gs->slots[at].g : NULL;
}

struct group *groups_find_near(struct groups *gs, uint64_t id, unsigned *at)
{
    /* The ids of a beat leave out those of other leaders, which are every second or third: a few steps are cheaper than a search. */
    for (unsigned steps = 0; steps < 4 && *at < gs->n_groups && gs->slots[*at].id < id; steps++) {
        ++*at;
    }
    if (*at >= gs->n_groups || gs->slots[*at].id != id) {
        *at = position(gs, id);
    }
    return *at < gs->n_groups && gs->slots[*at].id == id ? gs->slots[*at].g : NULL;
}

struct group *groups_next(struct groups *gs, uint64_t *cursor)
{
    unsigned at = position(gs, *cursor);
    while (at < gs->n_groups && gs->slots[at].g == NULL) {
        at++;
    }
    if (at == gs->n_groups) {
        return NULL;
    }
    *cursor = gs->slots[at].id + 1;
    return gs->slots[at].g;
}

void groups_insert(struct group *g)
{
    struct groups *gs = g->gs;
    if (gs->n_groups == gs->cap_groups) {
        gs->cap_groups = gs->cap_groups == 0 ? 16 : 2 * gs->cap_groups;
        gs->slots = xrealloc(gs->slots, gs->cap_groups * sizeof *gs->slots);
    }
    unsigned at = position(gs, g->id);
    if (at < gs->n_groups && gs->slots[at].id == g->id) {
        gs->n_vacant--;
    } else {
        memmove(&gs->slots[at + 1], &gs->slots[at], (gs->n_groups - at) * sizeof *gs->slots);
        gs->n_groups++;
    }
    /* Not all in the same turn of the timer. */
    gs->slots[at] = (struct group_slot){.id = g->id, .due_ms = group_now(g) + g->id * 37 % (g->heartbeat_ms / 2), .g = g};
    if (g->heartbeat_ms / 2 < gs->tick_ms) {
        gs->tick_ms = g->heartbeat_ms / 2;
        env_timer_start_ms(&gs->timer, gs->tick_ms);
    }
}

void groups_wake(struct group *g)
{
    g->asleep = false;
    unsigned at = position(g->gs, g->id);
    if (at < g->gs->n_groups && g->gs->slots[at].g == g) {
        g->gs->slots[at].due_ms = 0;
    }
}

static void unlink_from(struct group **list, struct group *g, bool later)
{
    for (; *list != NULL; list = later ? &(*list)->later_next : &(*list)->commits_next) {
        if (*list == g) {
            *list = later ? g->later_next : g->commits_next;
            return;
        }
    }
}

static void maybe_over(struct groups *gs);

void groups_forget(struct group *g)
{
    struct groups *gs = g->gs;
    unsigned at = position(gs, g->id);
    sluice_assert(at < gs->n_groups && gs->slots[at].g == g);
    gs->slots[at] = (struct group_slot){.id = g->id, .due_ms = UINT64_MAX};
    gs->n_vacant++;
    if (g->in_later) {
        unlink_from(&gs->later, g, true);
    }
    if (g->in_commits) {
        unlink_from(&gs->commits, g, false);
    }
}

/* Thousands of groups may close at once, so their slots are removed together. */
static void remove_vacant_slots(struct groups *gs)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < gs->n_groups; i++) {
        if (gs->slots[i].g != NULL) {
            gs->slots[kept++] = gs->slots[i];
        }
    }
    gs->n_groups = kept;
    gs->n_vacant = 0;
}

void groups_set_removed(struct groups *gs, uint64_t id)
{
    gs->removed = xrealloc(gs->removed, (gs->n_removed + 1) * sizeof *gs->removed);
    unsigned at = LOWER_BOUND(i, gs->n_removed, gs->removed[i] <= id);
    memmove(&gs->removed[at + 1], &gs->removed[at], (gs->n_removed++ - at) * sizeof *gs->removed);
    gs->removed[at] = id;
}

bool groups_take_removed(struct groups *gs, uint64_t id)
{
    unsigned from = LOWER_BOUND(i, gs->n_removed, gs->removed[i] < id);
    unsigned to = LOWER_BOUND(i, gs->n_removed, gs->removed[i] <= id);
    if (from < to) {
        memmove(&gs->removed[from], &gs->removed[to], (gs->n_removed - to) * sizeof *gs->removed);
        gs->n_removed -= to - from;
    }
    return from < to;
}

void groups_log(struct group *g, const char *format, ...)
{
    char line[512];
    int n = snprintf(line, sizeof line, "raft group=%llu id=%llx: ", (unsigned long long)g->id, (unsigned long long)g->raft_id);
    va_list ap;
    va_start(ap, format);
    vsnprintf(line + n, sizeof line - (size_t)n, format, ap);
    va_end(ap);
    env_warn(g->gs->o.env, line);
}

/* ---- messages ---- */

void groups_receive(struct groups *gs, uint32_t from_node, struct link_message *m)
{
    struct group *g = groups_find(gs, m->group);
    if (m->type == LINK_MEND && groups_mend_asked(gs, from_node, m)) {
        return;
    }
    if (g != NULL && m->type == LINK_MEND_DATA) {
        group_mend_data(g, from_node, m);
    } else if (g != NULL) {
        group_receive(g, from_node, m);
    } else if (gs->o.stray != NULL) {
        gs->o.stray(gs->o.arg, from_node, m);
    }
}

static void on_receive(void *arg, uint32_t from_node, struct link_message *m)
{
    if (m->type == LINK_BEAT || m->type == LINK_BEAT_RESULT) {
        groups_beat_received(arg, from_node, m);
    } else {
        groups_receive(arg, from_node, m);
    }
}

static void on_peer_changed(void *arg, uint32_t node, bool up, bool by_reset)
{
    struct groups *gs = arg;
    (void)by_reset;
    uint64_t cursor = 0;
    for (struct group *g; (g = groups_next(gs, &cursor)) != NULL;) {
        if (g->state != GROUP_RUNNING || !g->started) {
            continue;
        }
        if (up) {
            group_peer_up(g);
        } else {
            group_leader_lost(g, node);
        }
    }
    if (gs->o.peer_changed != NULL) {
        gs->o.peer_changed(gs->o.arg, node, up);
    }
}

static void on_reached(void *arg, uint32_t node, const struct address *at)
{
    struct groups *gs = arg;
    if (gs->o.reached != NULL) {
        gs->o.reached(gs->o.arg, node, at);
    }
}

static void on_secure(void *arg, struct env_conn *c, uint32_t node)
{
    struct groups *gs = arg;
    if (gs->o.secure != NULL) {
        gs->o.secure(gs->o.arg, c, node);
    }
}

static void on_refused(void *arg, uint32_t node, int code, const char *message)
{
    struct groups *gs = arg;
    if (gs->o.refused != NULL) {
        gs->o.refused(gs->o.arg, node, code, message);
    }
}

/* ---- timers ---- */

static void tick_group(struct groups *gs, unsigned at, uint64_t now)
{
    struct group *g = gs->slots[at].g;
    gs->slots[at].due_ms = now + g->heartbeat_ms / 2;
    if (g->mend != NULL && g->state == GROUP_OPENING) {
        group_enter(g);
        group_mend_tick(g);
        group_leave(g);
        return;
    }
    if (g->state != GROUP_RUNNING || !g->started) {
        return;
    }
    group_track_lag(g, now);
    uint64_t rest = group_beat(g, now);
    if (rest != 0) {
        gs->slots[at].due_ms = rest;
        return;
    }
    group_enter(g);
    group_flow_tick(g);
    group_tick(g);
    group_check_contact(g);
    group_read_tick(g);
    group_seed_tick(g);
    group_leave(g);
}

/* Memory for logs is short, or the load is over: groups that are written to take snapshots as they go, idle ones have to be nudged. Some at a time. */
static void reclaim(struct groups *gs)
{
    bool short_of_it = gs->log_bytes > gs->o.memory_max / 2;
    if (gs->log_bytes <= groups_log_room(gs) / 4 * 5) {
        return;
    }
    unsigned looks = gs->n_groups < GROUP_RECLAIM_LOOKS ? gs->n_groups : GROUP_RECLAIM_LOOKS;
    for (unsigned nudged = 0; looks > 0 && nudged < GROUP_RECLAIM_NUDGES; looks--) {
        gs->reclaim_at = gs->reclaim_at < gs->n_groups ? gs->reclaim_at : 0;
        struct group *g = gs->slots[gs->reclaim_at++].g;
        if (g == NULL) {
            continue;
        }
        group_release_oldest(g);
        if (g->started && group_ready(g) && g->in_flight == 0 && g->put == NULL && g->sink.nudge != NULL && group_holds_much(g) && (short_of_it || group_all_have_all(g))) {
            g->sink.nudge(g->sink.arg);
            nudged++;
        }
    }
}

/* Once a second. */
static void look_for_calm(struct groups *gs)
{
    gs->calm_s = gs->applied_bytes - gs->applied_seen > GROUP_CALM_BYTES ? 0 : gs->calm_s + 1;
    gs->applied_seen = gs->applied_bytes;
}

static void on_tick(struct env_timer *t)
{
    struct groups *gs = container_of(t, struct groups, timer);
    env_timer_start_ms(&gs->timer, gs->tick_ms);
    uint64_t now = env_now_ms(gs->o.env);
    seed_queue_tick(gs);
    groups_flow_resume(gs);
    for (unsigned at = 0; at < gs->n_groups; at++) {
        if (now < gs->slots[at].due_ms) {
            continue;
        }
        uint64_t id = gs->slots[at].id;
        tick_group(gs, at, now);
        if (gs->slots[at].id != id) {
            at = position(gs, id); /* a group was opened meanwhile */
        }
    }
    if (gs->n_vacant > 0) {
        remove_vacant_slots(gs);
    }
    groups_beat_flush(gs);
    reclaim(gs);
    if (now - gs->collect_ms >= 1000) {
        gs->collect_ms = now;
        look_for_calm(gs);
        groups_write_notes(gs);
        journal_collect(gs->o.journal);
    }
}

static void add_electing(struct group *g)
{
    struct groups *gs = g->gs;
    if (!g->in_electing) {
        g->in_electing = true;
        ARRAY_GROW(gs->electing, gs->n_electing, gs->cap_electing, 16);
        gs->electing[gs->n_electing++] = g->id;
    }
}

static int compare_ids(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

static void on_elect(struct env_timer *t)
{
    struct groups *gs = container_of(t, struct groups, elect_timer);
    gs->elect_armed = false;
    uint64_t *ids = gs->electing;
    size_t n = gs->n_electing;
    gs->electing = NULL;
    gs->n_electing = gs->cap_electing = 0;
    if (n > 0) {
        qsort(ids, n, sizeof *ids, compare_ids);
    }
    unsigned at = 0;
    for (size_t i = 0; i < n; i++) {
        struct group *g = groups_find_near(gs, ids[i], &at);
        if (g == NULL || (i > 0 && ids[i] == ids[i - 1])) {
            continue;
        }
        g->in_electing = false;
        if (g->elect_at_ms != 0) {
            group_run_election(g);
        }
        if (g->transfer != NULL) {
            add_electing(g);
            group_enter(g);
            group_transfer_tick(g);
            group_leave(g);
        }
    }
    free(ids);
}

void groups_schedule_election(struct group *g, uint64_t at_ms)
{
    struct groups *gs = g->gs;
    add_electing(g);
    if (gs->closing || (gs->elect_armed && gs->elect_next_ms <= at_ms)) {
        return;
    }
    uint64_t now = env_now_ms(gs->o.env);
    gs->elect_armed = true;
    gs->elect_next_ms = at_ms;
    env_timer_start_ms(&gs->elect_timer, at_ms > now ? at_ms - now : 0);
}

static void on_commit(struct env_timer *t)
{
    struct groups *gs = container_of(t, struct groups, commit_timer);
    gs->commit_due_ms = 0;
    struct group *list = gs->commits;
    gs->commits = NULL;
    while (list != NULL) {
        struct group *g = list;
        list = g->commits_next;
        g->in_commits = false;
        if (g->state == GROUP_RUNNING) {
            group_send_commit(g);
        }
    }
}

void groups_commit_moved(struct group *g)
{
    struct groups *gs = g->gs;
    if (g->raft.configuration.n < 2 || gs->closing) {
        return;
    }
    if (!g->in_commits) {
        g->in_commits = true;
        g->commits_next = gs->commits;
        gs->commits = g;
    }
    uint64_t now = group_now(g);
    if (gs->commit_due_ms != 0 && gs->commit_due_ms <= now + GROUP_COMMIT_MS) {
        return;
    }
    unsigned ms = group_defer_commit_ms(g);
    if (gs->commit_due_ms == 0 || now + ms < gs->commit_due_ms) {
        gs->commit_due_ms = now + ms;
        env_timer_start_ms(&gs->commit_timer, ms);
    }
}

static void on_later(struct env_task *t)
{
    struct groups *gs = container_of(t, struct groups, later_task);
    while (gs->later != NULL) {
        struct group *g = gs->later;
        gs->later = g->later_next;
        g->in_later = false;
        group_enter(g);
        group_read_work(g);
        group_leave(g);
    }
    if (!gs->later_task.queued) { /* else a group closed just now and asked for another look, which must find us */
        maybe_over(gs);
    }
}

void groups_later(struct group *g)
{
    struct groups *gs = g->gs;
    if (!g->in_later) {
        g->in_later = true;
        g->later_next = gs->later;
        gs->later = g;
    }
    env_defer(gs->o.env, &gs->later_task, on_later);
}

/* ---- the journal's questions ---- */

static void on_needs(void *arg, uint64_t id, struct journal_needs *out)
{
    struct groups *gs = arg;
    *out = (struct journal_needs){0}; /* unknown here (not opened yet): everything is needed */
    const struct group *g = groups_find_near(gs, id, &gs->needs_cursor);
    if (g != NULL) {
        out->entry_needed = g->snap_durable + 1;
        /* The record of a removal may be waiting for space. The log stays until it is durable, so
         * that a replica that a crash revives can vote. It treats the batches as damaged. */
        out->offset_needed = g->remove && journal_spent(gs->o.journal) ? UINT64_MAX : g->trim_durable;
        return;
    }
    out->removed = groups_is_removed(gs, id);
}

static bool same_place(const struct place *a, const struct place *b) { return a->segment == b->segment && a->pos == b->pos && a->len == b->len; }

void groups_moved(void *arg, const struct journal_record *r, const struct place *from, const struct place *to)
{
    struct group *g = groups_find(arg, r->group);
    struct recovered_group *rec = groups_recovered(arg, r->group);
    if (rec != NULL) {
        recovered_runs_note_move(rec, r, from, to);
    }
    struct recovered_entry *e = rec != NULL && r->kind == JOURNAL_ENTRY ? (struct recovered_entry *)(uintptr_t)recovered_entry_find(rec, r->index) : NULL;
    if (e != NULL && same_place(&e->place, from)) {
        e->place = *to;
    }
    if (g == NULL || (r->kind != JOURNAL_ENTRY && r->kind != JOURNAL_BATCH)) {
        return;
    }
    if (r->kind == JOURNAL_ENTRY) {
        struct slot *s = group_log_at(&g->log, r->index);
        if (s != NULL && same_place(&s->place, from)) {
            s->place = *to;
        }
    }
    if (r->b > 0 && g->batches != NULL) {
        batch_log_moved(g->batches, r, from, to);
    }
    if (g->interrupted != NULL) {
        batch_log_moved(g->interrupted, r, from, to);
    }
}

static void on_indexed(void *arg, struct index_offer *offer)
{
    struct group *g = groups_find(arg, offer->run.group);
    if (g != NULL && g->batches != NULL) {
        batch_log_fold(g->batches, offer);
    }
    if (g != NULL && g->interrupted != NULL) {
        batch_log_fold(g->interrupted, offer);
    }
}

/* ---- open, close ---- */

int groups_open(struct groups **out, const struct groups_options *o)
{
    struct groups *gs = xcalloc(1, sizeof *gs);
    TAILQ_INIT(&gs->answers_due);
    gs->o = *o;
    sluice_assert(o->lane < FLUSH_BUDGET_LANES);
    gs->flushes = (struct flush_share){.node = o->flushes, .lane = o->lane};
    gs->o.heartbeat_ms = o->heartbeat_ms != 0 ? o->heartbeat_ms : 300;
    gs->o.election_ms = o->election_ms != 0 ? o->election_ms : 3000;
    gs->o.in_flight_bytes = o->in_flight_bytes != 0 ? o->in_flight_bytes : 1 << 20;
    gs->o.snapshot_bytes = o->snapshot_bytes != 0 ? o->snapshot_bytes : 4 << 20;
    gs->o.trailing_bytes = o->trailing_bytes != 0 ? o->trailing_bytes : 4 << 20;
    gs->o.memory_max = o->memory_max != 0 ? o->memory_max : 1 << 30;
    gs->o.silence_ms = o->silence_ms != 0 ? o->silence_ms : 800;
    gs->tick_ms = gs->o.heartbeat_ms / 2;
    gs->collect_ms = gs->opened_ms = env_now_ms(o->env);
    struct links_options lo = {.env = o->env, .clocks = o->clocks, .node_id = o->node_id, .lane = o->lane, .lanes = o->lanes, .incarnation = o->incarnation, .life = o->life,
                               .prior_end = o->prior_end, .born = o->born, .address = o->address, .liveness_ms = o->liveness_ms, .silence_ms = o->silence_ms, .window_peer = o->window_bytes, .arg = gs, .position = groups_position, .went_on = groups_went_on, .receive = on_receive,
                               .peer_changed = on_peer_changed, .refused = on_refused,
                               .secure = on_secure, .reached = on_reached};
    lo.seed_bytes_per_s = o->seed_bytes_per_s;
    lo.relays = o->clocks != NULL && (o->test_disable & GROUP_RELAYS) == 0;
    memcpy(lo.cluster_id, o->cluster_id, sizeof lo.cluster_id);
    int rv = env_timer_init(o->env, &gs->timer, on_tick);
    if (rv == 0) {
        rv = env_timer_init(o->env, &gs->elect_timer, on_elect);
    }
    if (rv == 0) {
        rv = env_timer_init(o->env, &gs->commit_timer, on_commit);
    }
    if (rv == 0) {
        rv = links_open(&gs->links, &lo);
    }
    if (rv != 0) {
        env_timer_close(&gs->timer);
        env_timer_close(&gs->elect_timer);
        env_timer_close(&gs->commit_timer);
        free(gs);
        return rv;
    }
    journal_set_owner(o->journal, gs, on_needs, groups_moved, groups_ride);
    journal_set_damaged(o->journal, groups_damaged);
    journal_set_indexed(o->journal, on_indexed);
    for (size_t i = 0; o->recovered != NULL && i < o->recovered->n_groups; i++) {
        group_list_needed_runs(o->journal, &o->recovered->groups[i]);
    }
    env_timer_start_ms(&gs->timer, gs->tick_ms);
    *out = gs;
    return 0;
}

struct links *groups_links(struct groups *gs) { return gs->links; }

static void maybe_over(struct groups *gs)
{
    if (!gs->closing || gs->n_groups > gs->n_vacant || !LIST_EMPTY(&gs->mend_answers) || gs->close_done == NULL) {
        return;
    }
    void (*done)(void *arg) = gs->close_done;
    void *arg = gs->close_arg;
    links_close(gs->links);
    journal_set_owner(gs->o.journal, NULL, NULL, NULL, NULL);
    journal_set_damaged(gs->o.journal, NULL);
    journal_set_indexed(gs->o.journal, NULL);
    free(gs->slots);
    groups_beat_free(gs);
    groups_flow_deinit(gs);
    seed_queue_deinit(&gs->seeds);
    free(gs->removed);
    free(gs->electing);
    free(gs);
    done(arg);
}

static void on_group_closed(void *arg)
{
    struct groups *gs = arg;
    env_defer(gs->o.env, &gs->later_task, on_later);
}

void groups_answered(struct groups *gs)
{
    if (gs->closing) {
        env_defer(gs->o.env, &gs->later_task, on_later);
    }
}

void groups_close(struct groups *gs, void (*done)(void *arg), void *arg)
{
    gs->closing = true;
    gs->close_done = done;
    gs->close_arg = arg;
    env_timer_close(&gs->timer);
    env_timer_close(&gs->elect_timer);
    env_timer_close(&gs->commit_timer);
    uint64_t cursor = 0;
    for (struct group *g; (g = groups_next(gs, &cursor)) != NULL;) {
        if (g->state != GROUP_CLOSING && g->state != GROUP_CLOSED) {
            group_close(g, false, on_group_closed, gs);
        }
    }
    env_defer(gs->o.env, &gs->later_task, on_later);
}

/* Loads what groups_stats() reads of the groups after slot `i`, since it mostly waits for memory. */
static void prefetch_stats(const struct groups *gs, unsigned i)
{
    enum { NEAR = 4, FAR = 8 };
    if (i + FAR < gs->n_groups && gs->n_vacant == 0) {
        const struct group *far = gs->slots[i + FAR].g, *near = gs->slots[i + NEAR].g;
        __builtin_prefetch(&far->mend);
        __builtin_prefetch(&far->batches);
        __builtin_prefetch(&far->raft.state);
        __builtin_prefetch(&far->n_peers);
        __builtin_prefetch(near->batches);
    }
}

void groups_stats(const struct groups *gs, struct groups_stats *out)
{
    *out = gs->stats;
    out->groups = gs->n_groups - gs->n_vacant;
    out->leaders = 0;
    out->log_bytes = gs->log_bytes;
    out->index_bytes = journal_index_memory(gs->o.journal);
    for (unsigned i = 0; i < gs->n_groups; i++) {
        const struct group *g = gs->slots[i].g;
        if (g == NULL) {
            continue;
        }
        prefetch_stats(gs, i);
        uint64_t index;
        enum group_damage damage = group_damage(g, &index);
        out->index_bytes += g->batches != NULL ? batch_log_memory(g->batches) : 0;
        out->leaders += group_role(g) == GROUP_LEADER;
        out->damaged += (g->batches != NULL ? batch_log_damaged(g->batches) : 0) + (damage != GROUP_SOUND);
        out->closed_by_damage += damage == GROUP_ALL_COPIES_DAMAGED;
        struct group_peer peers[GROUP_MEMBERS_MAX];
        bool has_followers = group_leads(g) && g->n_peers > 0;
        for (unsigned k = has_followers ? group_peers(g, peers, ARRAY_LEN(peers)) : 0; k-- > 0;) {
            out->behind += peers[k].behind;
            out->catch_up_bytes += peers[k].catch_up_bytes;
            out->lacks_bytes = peers[k].recent ? max_u64(out->lacks_bytes, peers[k].lacks_bytes) : out->lacks_bytes;
        }
    }
}
