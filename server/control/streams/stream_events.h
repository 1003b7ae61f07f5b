/* stream_events.h: the recent scaling and balancing events of each stream, and counts of the
 * scaling decisions. Each event is also written to the node's log.
 *
 * The events exist only in the memory of the controller's leader, at most STREAM_EVENTS_KEPT per
 * stream; a new leader starts with none. Splits and merges are also recorded in the replicated
 * state (state/map/map_scaling.h). */
#ifndef SLUICE_STREAM_EVENTS_H
#define SLUICE_STREAM_EVENTS_H

#include "proto/util/id_table.h"
#include "server/log.h"
#include "server/placement/planner.h"
#include "server/state/cluster_map.h"
#include "server/state/scaling/scaling_meter.h"

enum { STREAM_EVENTS_KEPT = 10, STREAM_EVENT_NAME = 44, STREAM_EVENT_REPEAT_MS = 600000 };

enum stream_event_kind {
    STREAM_EVENT_CAPACITY, /* the stream's planned capacity has changed */
    /* a hot shard is not split, because a single key causes most of its load */
    STREAM_EVENT_HOT_KEY,
    STREAM_EVENT_REPLICA,    /* a replica moves to another node */
    STREAM_EVENT_LEADERSHIP, /* a shard's leadership moves to another node */
};
struct stream_event {
    enum stream_event_kind kind;
    uint64_t ms;                /* time of the event, by the clock of the controller's log */
    uint32_t shard;             /* the shard concerned; unused for CAPACITY */
    uint32_t from, to;          /* old and new value: MiB/s for CAPACITY, node ids for moves */
    enum planner_reason reason; /* reason of a move */
    struct hash128 key;         /* for HOT_KEY: the key's hash */
    /* for HOT_KEY: the partition key; "" if key names are not shown */
    char key_name[STREAM_EVENT_NAME];
    uint32_t permille; /* for HOT_KEY: the key's share of the shard's load, in thousandths */
};

struct stream_events {
    uint64_t capacity; /* last planned capacity in bytes per second; 0 if there is no plan yet */
    uint64_t decided[SCALING_REASON_LAST + 1]; /* number of splits and merges, by reason */
    struct stream_event *last;                 /* the n most recent events, oldest first */
    unsigned n;
    struct log_limit hot_keys;
    /* The earliest times to log again that a limit, or Kafka's clients, prevent growth. */
    uint64_t next_warning_ms, next_pause_warning_ms;
    struct scaling_meter meter;
    struct scaling_move move;
    uint32_t partitions_max; /* on the way to the last requested shard count; 0: that count */
    struct {
        uint64_t at_ms, lag; /* at_ms is monotonic, and 0 before the first report */
        uint32_t stalled_partitions;
        bool lag_known;
    } migration; /* migration_progress.h */
};

/* Returns the events of a stream, or NULL if there are none. */
struct stream_events *stream_events(const struct id_table *all, const struct map_stream *s);
/* Returns the events of a stream, creating an empty set if there is none. */
struct stream_events *stream_events_get_or_create(struct id_table *all, const struct map_stream *s);
/* Stores and logs an event. Within STREAM_EVENT_REPEAT_MS, each hot key is recorded only once, and
 * at most STREAM_EVENTS_KEPT hot keys per stream. */
void stream_event_record(struct id_table *all, const struct log *log, const struct map_stream *s,
                         const struct stream_event *event);
void stream_events_forget_stream(struct id_table *all, const struct map_stream *s);
/* Frees the events of all streams. */
void stream_events_forget(struct id_table *all);

#endif
