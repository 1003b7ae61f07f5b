/* Sends a Position request to each shard from a committed offset to its partition's end. The node
 * sends them as itself, because the results also serve the metrics. summary.c filters them.
 *
 * A partition without an offset is measured from its start. If it has no records, its lag is 0.
 * Otherwise, the lag is unknown: it depends on auto.offset.reset, which clients do not send. So
 * does the lag of an offset beyond the partition's end. */
#include "server/kafka/groups/lag.h"

#include "server/front/front.h"
#include "server/kafka/groups/summary.h"
#include "server/lane/lane.h"
#include "server/state/map/map_partitions.h"

enum { PROBES_MAX = 16, PROBE_TIMEOUT_MS = 1000, RECENT_MS = 1000 };

struct kafka_lag_probe {
    struct kafka_lag_run *run;
    struct kafka_group_row *row;
    struct front_shard_call *call; /* NULL: the probe is free */
    uint64_t base;                 /* of the shard */
    uint64_t empty_end;            /* of the partition, if the shard is its last and is empty */
    uint64_t next;                 /* the Kafka offset after the shard; 0 if it has not ended */
    bool needs_leader;             /* a follower may not have the committed offset yet */
};

struct kafka_lag_run {
    struct kafka_lag_options options;
    struct front_client *client;
    char *group; /* the one being measured; NULL before the first */
    struct kafka_group_row *rows;
    size_t n_rows, next_row;
    struct kafka_lag_probe probes[PROBES_MAX];
};

static void on_position(const struct front_shard_result *result, void *user);

static bool is_overdue(const struct kafka_lag_run *run)
{
    return env_now_ms(run->options.lane->env) >= run->options.deadline_ms;
}

static uint64_t start_offset(const struct kafka_group_row *row)
{
    return row->offset > 0 ? (uint64_t)row->offset : 0;
}

/* Queries the shard that has the offset, or completes the row if there is none. */
static void send_probe(struct kafka_lag_probe *probe, uint64_t offset)
{
    struct kafka_lag_run *run = probe->run;
    struct kafka_group_row *row = probe->row;
    const struct map_stream *s = cluster_map_stream_by_id(run->options.lane->map, row->stream_id);
    const struct map_partition *p = s != NULL ? map_partition(s, row->partition) : NULL;
    if (p == NULL || is_overdue(run)) {
        return;
    }
    Sluice__Position m = SLUICE__POSITION__INIT;
    const struct map_shard *shard = map_partition_locate(p, offset, &m.offset);
    if (shard == NULL) {
        row->end_offset = map_partition_reported_end(s, p, 0);
        row->lag_known = offset <= p->end;
        return;
    }
    m.stream_id = (ProtobufCBinaryData){sizeof row->stream_id, row->stream_id};
    m.shard = shard->shard;
    m.kind = SLUICE__POSITION__KIND__AT_OFFSET;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    probe->base = shard->base;
    probe->empty_end = shard->ended ? 0 : map_partition_reported_end(s, p, 0);
    probe->next = shard->ended ? shard->base + shard->ended_offset : 0;
    probe->needs_leader |= run->options.group[0] != '\0';
    const struct front_shard_request request = {.kind = FRAME_POSITION,
                                                .message = &m.base,
                                                .route = probe->needs_leader ? FRONT_ROUTE_LEADER
                                                                             : FRONT_ROUTE_NEAREST,
                                                .timeout_ms = PROBE_TIMEOUT_MS};
    probe->call = front_shard_call(run->client, &request, on_position, probe);
}

/* Returns true if a probe is in flight. */
static bool fill_probes(struct kafka_lag_run *run)
{
    bool waiting = false;
    for (struct kafka_lag_probe *p = run->probes; p < run->probes + PROBES_MAX; p++) {
        while (p->call == NULL && run->next_row < run->n_rows) {
            *p = (struct kafka_lag_probe){.run = run, .row = &run->rows[run->next_row++]};
            send_probe(p, start_offset(p->row));
        }
        waiting |= p->call != NULL;
    }
    return waiting;
}

static struct kafka_group *find_next_group(const struct kafka_lag_run *run, uint64_t now_ms)
{
    const struct kafka_groups *t = run->options.table;
    if (run->options.group[0] != '\0') {
        return run->group == NULL ? kafka_group_find(t, run->options.group) : NULL;
    }
    struct kafka_group *g = kafka_group_next(t, run->group);
    while (g != NULL && g->lag_ms != 0 && now_ms < g->lag_ms + RECENT_MS) {
        g = kafka_group_next(t, g->name);
    }
    return g;
}

/* Returns false when the run is complete. */
static bool continue_run(struct kafka_lag_run *run)
{
    struct kafka_groups *t = run->options.table;
    uint64_t now_ms = env_now_ms(run->options.lane->env);
    t->map = run->options.lane->map;
    while (!fill_probes(run)) {
        struct kafka_group *g = run->group != NULL ? kafka_group_find(t, run->group) : NULL;
        if (g != NULL) {
            kafka_group_set_lags(g, run->rows, run->n_rows);
            g->lag_ms = now_ms;
            run->rows = NULL;
        }
        g = find_next_group(run, now_ms);
        if (g == NULL || is_overdue(run)) {
            return false;
        }
        free(run->rows);
        free(run->group);
        run->group = xstrdup(g->name);
        run->rows = kafka_group_rows(g, &run->n_rows);
        run->next_row = 0;
    }
    return true;
}

static void on_position(const struct front_shard_result *result, void *user)
{
    struct kafka_lag_probe *probe = user;
    struct kafka_lag_run *run = probe->run;
    struct kafka_group_row *row = probe->row;
    probe->call = NULL;
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)result->reply;
    if (result->code == 0 && start_offset(row) > probe->base + m->end_offset + m->unstable) {
        if (!probe->needs_leader) {
            probe->needs_leader = true;
            send_probe(probe, start_offset(row));
        }
    } else if (result->code == 0) {
        row->records_behind +=
            m->end_offset - min_u64(m->offset + m->absent + m->aborted, m->end_offset);
        row->millis_behind = max_u64(row->millis_behind, m->millis_behind);
        row->end_offset =
            m->end_offset + m->unstable > 0 ? probe->base + m->end_offset : probe->empty_end;
        /* A consumer that reads uncommitted records can be past the stable offset. */
        uint64_t log_end = probe->base + m->end_offset + m->unstable;
        row->records_undecided =
            min_u64(m->unstable, log_end - min_u64(start_offset(row), log_end));
        row->lag_known = probe->next == 0 || m->unstable > 0; /* lag ends at the stable offset */
        if (row->offset < 0 && row->records_behind > 0) {
            row->lag_known = false;
            row->records_behind = row->millis_behind = row->records_undecided = 0;
        } else if (!row->lag_known) {
            send_probe(probe, probe->next);
        }
    }
    front_shard_call_free(result->call);
    if (!continue_run(run)) {
        const struct kafka_lag_options options = run->options;
        kafka_lag_cancel(run);
        options.done(options.arg);
    }
}

struct kafka_lag_run *kafka_lag_start(const struct kafka_lag_options *options)
{
    const struct caller node = {.kind = CALLER_NODE, .node = options->lane->node->identity.node_id};
    struct kafka_lag_run *run = xcalloc(1, sizeof *run);
    run->options = *options;
    run->client = front_client_open_for_lane(options->lane, &node, options->table->account);
    if (!continue_run(run)) {
        kafka_lag_cancel(run);
        return NULL;
    }
    return run;
}

void kafka_lag_cancel(struct kafka_lag_run *run)
{
    if (run == NULL) {
        return;
    }
    for (size_t i = 0; i < PROBES_MAX; i++) {
        front_shard_call_free(run->probes[i].call);
    }
    front_client_close(run->client);
    free(run->rows);
    free(run->group);
    free(run);
}
