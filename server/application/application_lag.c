/* application_lag.c: measures how far an application lags behind the ends of its shards.
 *
 * A round queries every unfinished shard: the local replica if there is one, otherwise another
 * node. Each result looks up its lease again, because the table may have changed in the
 * meantime. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/application/application_impl.h"
#include "server/application/lease_expiry.h"
#include "server/application/lease_undecided.h"
#include "server/application/leases_impl.h"
#include "server/lane/node_call.h"
#include "server/shard/shard_committed.h"
#include "server/shard/shard_compacted.h"

enum { QUERIES_IN_FLIGHT_MAX = 64 /* per application */, REPLY_TIMEOUT_MS = 1000 };

/* A lag query for one shard. It moves between lanes, so it refers to the application by group id
 * instead of by pointer. */
struct lag_query {
    struct lane *from, *replica_lane;
    uint64_t application, round;
    uint8_t stream_id[16];
    uint32_t shard;
    uint64_t group, offset, time_ms;
    int kind;
    bool known;
    bool beyond_end; /* the checkpoint is past the end of an open shard */
    bool from_leader;
    bool provisional; /* a search by time has stopped at an open transaction */
    uint64_t run;     /* of the application, when the query started */
    uint64_t readable_offset, records, millis, undecided;
};

static void continue_round(struct application *a);
static void query_node(struct lag_query *q, uint32_t node);

struct application *application_of_round(struct lane *l, uint64_t group, uint64_t round)
{
    struct shard *s = shard_find(l, group);
    struct application *a =
        s != NULL && s->above != NULL ? container_of(s->above, struct application, above) : NULL;
    return a != NULL && a->lag_round == round ? a : NULL;
}

static void on_query_done(struct lane *l, void *arg)
{
    struct lag_query *q = arg;
    struct application *a = application_of_round(l, q->application, q->round);
    if (a != NULL && q->known && q->beyond_end && !q->from_leader && !l->closing) {
        query_node(q, 0); /* a follower may not have those records yet */
        return;
    }
    if (a != NULL) {
        struct leases *t = application_get_shown_leases(a);
        struct application_lease *lease = t != NULL ? leases_find(t, q->stream_id, q->shard) : NULL;
        if (lease != NULL) {
            lease->lag_known =
                q->known && !q->beyond_end && !(lease->is_start_unknown && q->records > 0);
            lease->records_behind = q->records;
            lease->millis_behind = q->millis;
            lease->records_undecided = q->undecided;
        }
        if (lease != NULL && q->known && t->is_derived && lease->started &&
            q->readable_offset > q->offset) {
            char note[100];
            snprintf(note, sizeof note,
                     "shard %u no longer has the records that follow the checkpoint", q->shard);
            leases_add_note(t, note);
        }
        bool is_current = lease != NULL && q->known && !t->is_derived && q->run == t->run;
        if (is_current && q->kind == SLUICE__POSITION__KIND__AT_TIME) {
            lease_set_undecided(a->leases, lease, q->provisional, q->readable_offset);
        }
        if (is_current && !q->provisional) {
            lease_set_readable_offset(a->leases, lease, q->readable_offset, shard_time(a->shard));
        }
        a->lag_pending--;
        continue_round(a);
    }
    free(q);
}

/* ---- local replica ---- */

static void query_local_replica(struct lane *l, void *arg);

/* Only a request can wait for the stream's compacted copy. */
static void query_own_node(struct lane *l, void *arg)
{
    if (l->closing) {
        on_query_done(l, arg);
    } else {
        query_node(arg, l->node->identity.node_id);
    }
}

static void resume_local_query(void *arg)
{
    struct lag_query *q = arg;
    query_local_replica(q->replica_lane, q);
}

static void query_local_replica(struct lane *l, void *arg)
{
    struct lag_query *q = arg;
    q->replica_lane = l;
    struct shard *s = shard_find(l, q->group);
    q->known =
        s != NULL && s->phase == SHARD_RUNNING && s->state.opened &&
        (s->leading || (group_joined(s->group) && group_contact_age_ms(s->group) < SHARD_STALE_MS));
    if (q->known) {
        if (!shard_place_ready(s, q->kind, q->offset, q->time_ms, resume_local_query, q)) {
            return;
        }
        /* It does not wait for the object store: the next round finds the answer cached. */
        uint64_t offset = q->offset;
        q->known = shard_place(s, q->kind, &offset, q->time_ms, NULL) == TIER_READY;
        offset = min_u64(offset, s->state.next);
        bool reaches_log_start =
            offset == shard_first_readable(s) &&
            offset > (q->kind == SLUICE__POSITION__KIND__AT_OFFSET ? q->offset : 0);
        if (q->known && reaches_log_start && shard_may_have_copy(s)) {
            q->known = false;
            lane_run(q->from, query_own_node, q);
            return;
        }
        q->beyond_end = q->kind == SLUICE__POSITION__KIND__AT_OFFSET && !s->state.closed &&
                        q->offset > s->state.next;
        q->readable_offset = offset;
        q->records = shard_stable_offset(s) - min_u64(offset, shard_stable_offset(s));
        q->millis = shard_millis_behind(s, offset);
        q->undecided = min_u64(shard_count_unstable(s), s->state.next - offset);
        shard_scan_aborted(s, offset, NULL, NULL); /* for the next round, at the latest */
        q->records -= min_u64(shard_discount_aborted(s, offset, &q->millis), q->records);
    }
    lane_run(q->from, on_query_done, q);
}

/* ---- requests ---- */

static void on_position_reply(const struct front_shard_result *r, void *arg)
{
    struct lag_query *q = arg;
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    q->known = m != NULL && m->end_offset + m->unstable >= m->offset + m->absent;
    if (q->known) {
        q->beyond_end = q->kind == SLUICE__POSITION__KIND__AT_OFFSET && !m->closed &&
                        q->offset > m->end_offset + m->unstable;
        q->readable_offset = m->offset;
        q->records = m->end_offset - min_u64(m->offset + m->absent + m->aborted, m->end_offset);
        q->provisional = q->kind == SLUICE__POSITION__KIND__AT_TIME && m->unstable > 0 &&
                         m->offset == m->end_offset;
        q->millis = m->millis_behind;
        q->undecided = m->unstable;
    }
    node_call_free(q->from, r->call);
    on_query_done(q->from, q);
}

/* Node 0 stands for the shard's leader. */
static void query_node(struct lag_query *q, uint32_t node)
{
    q->from_leader = node == 0;
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof q->stream_id, q->stream_id};
    m.shard = q->shard;
    m.kind = (Sluice__Position__Kind)q->kind;
    m.offset = q->offset;
    m.time_ms = q->time_ms;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    const struct front_shard_request request = {.kind = FRAME_POSITION,
                                                .message = &m.base,
                                                .route = node != 0 ? FRONT_ROUTE_NODE
                                                                   : FRONT_ROUTE_LEADER,
                                                .node = node,
                                                .timeout_ms = REPLY_TIMEOUT_MS};
    node_call(q->from, &request, 0, on_position_reply, q);
}

/* ---- rounds ---- */

static void start_query(struct application *a, const struct application_lease *l)
{
    const struct leases *t = application_get_shown_leases(a);
    struct lane *lane = a->shard->lane;
    struct lag_query *q = xcalloc(1, sizeof *q);
    uint64_t offset;
    bool started =
        lease_next_offset(t, l, &offset) && (t->from_time || (l->run == t->run && l->started));
    bool from_time = t->from_time || l->earliest_start_ms != 0;
    *q = (struct lag_query){.from = lane,
                            .application = a->shard->group_id,
                            .round = a->lag_round,
                            .run = t->run,
                            .shard = l->shard,
                            .group = l->in_map->group,
                            .offset = offset,
                            .time_ms = t->from_time ? t->start_ms : l->earliest_start_ms,
                            .kind = started     ? SLUICE__POSITION__KIND__AT_OFFSET
                                    : from_time ? SLUICE__POSITION__KIND__AT_TIME
                                                : SLUICE__POSITION__KIND__TRIM_HORIZON};
    memcpy(q->stream_id, l->stream_id, sizeof q->stream_id);
    a->lag_pending++;
    const struct route *route = routes_group(&lane->routes, q->group);
    if (q->kind == SLUICE__POSITION__KIND__AT_TIME && !lane->closing) {
        query_node(q, 0); /* the result becomes the start, and a follower's could be too early */
    } else if (route != NULL) {
        lane_run(lane->node->lanes[route->lane], query_local_replica, q);
    } else if (lane->closing) {
        lane_run(lane, on_query_done, q);
    } else {
        query_node(q, cluster_map_node_with(t->map, l->in_map));
    }
}

static void continue_round(struct application *a)
{
    const struct leases *t = application_get_shown_leases(a);
    for (; t != NULL && a->lag_next < t->n && a->lag_pending < QUERIES_IN_FLIGHT_MAX;
         a->lag_next++) {
        struct application_lease *l = &t->v[a->lag_next];
        if (l->in_map != NULL && lease_done(t, l) && !lease_needs_undecided_check(t, l)) {
            l->lag_known = true;
            l->records_behind = l->millis_behind = l->records_undecided = 0;
        } else if (l->in_map != NULL) {
            start_query(a, l);
        }
    }
    if (a->lag_pending == 0) {
        a->lag_busy = false;
        a->lag_ms = t != NULL ? env_now_ms(a->shard->lane->env) : 0;
        application_lag_done(a);
    }
}

void application_lag_measure(struct application *a)
{
    application_kcl_build(a);
    a->lag_next = 0;
    continue_round(a);
}

void application_lag_start(struct application *a)
{
    if (!a->lag_busy) {
        a->lag_busy = true;
        /* the clock serves as a round id that never repeats */
        a->lag_round = env_clock_ns(a->shard->lane->env);
        application_kcl_read(a);
        if (a->lag_pending == 0) {
            application_lag_measure(a);
        }
    }
}
