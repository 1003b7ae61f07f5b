/* lane_close.c: how a lane ends: leaderships handed over, shards and connections closed, then groups and journal (the node tells when each step may begin). */
#include "server/lane/lane.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/front/front.h"
#include "server/kafka/front.h"
#include "server/compaction/compactor.h"
#include "server/lane/intake.h"
#include "server/native/connection.h"
#include "server/node/lane_watch.h"
#include "server/node/node_impl.h"
#include "server/oidc/sign_on.h"
#include "server/shard/shard.h"
#include "server/tiering/store/lane_store.h"
#include "server/work/work.h"

enum { LAST_TURNS_MS = 5, PENDING_IO_TIMEOUT_MS = 3000 };

static void tell_drained(struct lane *zero, void *arg) { (void)arg; node_lane_drained(lane_node(zero)); }
static void tell_closed(struct lane *zero, void *arg) { (void)arg; node_lane_closed(lane_node(zero)); }

static void stop_here(struct lane *l, void *arg)
{
    (void)arg;
    l->stopping = true;
    tail_capture_abort(l);
    lane_kinesis_close(l);
    if (l->kafka != NULL) {
        kafka_front_stop(l->kafka);
    }
    lane_transfer_step(l);
}

void lane_stop(struct lane *l)
{
    lane_run(l, stop_here, NULL);
}

void lane_close_step(struct lane *l)
{
    if (!l->closing || l->drained || l->n_shards > 0 || l->n_connections > 0 || l->kinesis != NULL ||
        l->intake->round_ends ||
        l->kafka != NULL || l->front_scope != NULL || l->watch != NULL ||
        (l->number == 0 && lane_node(l)->peers_save != NULL)) {
        return;
    }
    l->drained = true;
    tier_close(l);
    lane_store_close(l);
    lane_run(l->node->lanes[0], tell_drained, NULL);
}

static void shard_closed(struct lane *l, uint64_t group)
{
    (void)group;
    lane_close_step(l);
}

static void drain_here(struct lane *l, void *arg)
{
    (void)arg;
    l->closing = true;
    l->serving = false;
    lane_audit_tick(l);
    env_timer_close(&l->tick);
    env_timer_close(&l->status_timer);
    lane_watch_close(l);
    if (l->listening) {
        env_listener_close(&l->listener);
        l->listening = false;
    }
    if (l->number == 0) {
        work_close(l);
        sign_on_close(l);
    }
    compaction_close(l);
    connections_close_all(l);
    lane_kafka_close(l);
    front_close_lane(l);
    struct shard *s, *next;
    LIST_FOREACH_SAFE (s, &l->shards, others, next) {
        shard_close(s, s->remove, shard_closed);
    }
    lane_close_step(l);
}

void lane_drain(struct lane *l)
{
    lane_run(l, drain_here, NULL);
}

static void turns_over(struct env_timer *t)
{
    struct lane *l = container_of(t, struct lane, tick);
    if (journal_has_pending_io(l->stopped_journal) && env_now_ms(l->env) < l->close_deadline_ms) {
        env_timer_start_ms(&l->tick, LAST_TURNS_MS);
        return;
    }
    journal_close(l->stopped_journal);
    l->stopped_journal = NULL;
    env_timer_close(&l->tick);
    lane_run(l->node->lanes[0], tell_closed, NULL);
    if (l->number > 0) {
        env_stop(l->env);
    }
}

static void journal_flushed(struct journal_append *a)
{
    struct lane *l = container_of(a, struct lane, barrier);
    journal_stop(l->journal);
    l->stopped_journal = l->journal;
    l->journal = NULL;
    journal_recovered_free(l->recovered);
    l->recovered = NULL;
    if (l->map != NULL) {
        cluster_map_unref(l->map);
        l->map = NULL;
    }
    /* Connections of the links are still being closed: a few turns more, and their memory is free. */
    if (env_timer_init(l->env, &l->tick, turns_over) != 0) {
        turns_over(&l->tick);
        return;
    }
    l->close_deadline_ms = env_now_ms(l->env) + PENDING_IO_TIMEOUT_MS;
    env_timer_start_ms(&l->tick, LAST_TURNS_MS);
}

static void groups_closed(void *arg)
{
    struct lane *l = arg;
    l->groups = NULL;
    l->barrier = (struct journal_append){ .done = journal_flushed };
    journal_barrier(l->journal, &l->barrier);
}

static void close_here(struct lane *l, void *arg)
{
    (void)arg;
    groups_close(l->groups, groups_closed, l);
}

void lane_close(struct lane *l)
{
    lane_run(l, close_here, NULL);
}
