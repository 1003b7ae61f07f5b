/* Clients can cause these events at will, so the log has a limit. The counters have all of them. */
#include "server/kafka/groups/events.h"

#include "server/kafka/groups/group.h"
#include "server/lane/lane.h"

enum { LOG_PERIOD_MS = 10000, LINES_PER_PERIOD = 1000 };

void kafka_event_log_report(void *arg, const struct kafka_group *g, enum kafka_group_event event,
                            const char *topic)
{
    struct kafka_event_log *events = arg;
    struct lane *l = events->lane;
    const struct kafka_groups *t = g->table;
    bool undecided = event == KAFKA_EVENT_UNDECIDED, evicted = event == KAFKA_EVENT_EVICTED;
    bool over_share = event == KAFKA_EVENT_OVER_SHARE;
    l->metrics.kafka_patterns_undecided_total += undecided;
    l->metrics.kafka_groups_expired_total += event == KAFKA_EVENT_EXPIRED;
    l->metrics.kafka_groups_evicted_total += evicted;
    l->metrics.kafka_offsets_evicted_total += evicted ? g->offsets.n : 0;
    if (!log_limit_ok(&events->limits[event], t->now_ms,
                      undecided || over_share ? 1 : LINES_PER_PERIOD, LOG_PERIOD_MS)) {
        return;
    }
    char name[KAFKA_GROUP_NAME_MAX + 1];
    log_quoted(name, sizeof name, g->name);
    if (over_share) {
        log_warn(&l->log,
                 "a Kafka consumer group cannot grow: its creator has used their share of "
                 "the pool kafka_groups or kafka_group_bytes",
                 "account=%s group=\"%s\" user=%s", t->account, name, g->creator);
        return;
    }
    if (event == KAFKA_EVENT_GROWN) {
        log_info(&l->log, "rebalancing a Kafka consumer group that lacks added partitions",
                 "account=%s group=\"%s\" topic=%s", t->account, name, topic);
        return;
    }
    if (undecided) {
        log_warn(&l->log, "a subscription pattern takes too many steps for a topic, and skips it",
                 "account=%s group=\"%s\" topic=%s", t->account, name, topic);
        return;
    }
    log_write(&l->log, evicted && g->offsets.n > 0 ? LOG_WARN : LOG_INFO,
              evicted ? "evicting an idle Kafka consumer group, because its coordinator is full"
                      : "deleting a Kafka consumer group whose offsets have expired",
              "account=%s group=\"%s\" offsets=%zu idle_s=%llu", t->account, name, g->offsets.n,
              (unsigned long long)((t->wall_ms - min_u64(t->wall_ms, g->active_ms)) / 1000));
}
