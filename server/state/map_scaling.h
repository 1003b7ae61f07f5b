/* map_scaling.h: what the cluster remembers of the load of a stream, also a provisioned one, and of what it decided because of it. Immutable and shared by reference: a change makes a new one.
 *
 *   encoding: u64 split_ms | u8 peaks: u32 day | u32 kib_per_s | u32 records_per_s | u8 decisions: u64 ms | u8 reason | u8 parents | u32 shard */
#ifndef SLUICE_MAP_SCALING_H
#define SLUICE_MAP_SCALING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "proto/util/cursor.h"

enum { SCALING_DAYS = 30, SCALING_DECISIONS = 10 };

/* A stream's highest load on a day. Days are counted since 1970, by the time of the leader that told it; the setting time-scale shortens them. */
struct scaling_peak {
    uint32_t day, kib_per_s, records_per_s;
};

enum scaling_reason {
    SCALING_HOT_SHARD = 0, /* a shard near its limit was split */
    SCALING_CAPACITY = 1,  /* the stream needed more shards for its capacity */
    SCALING_COLD = 2,      /* neighbours were merged */
    SCALING_REASON_LAST = SCALING_COLD
};
struct scaling_decision {
    uint64_t ms; /* by the controller's log */
    enum scaling_reason reason;
    uint8_t n_parents;
    uint32_t shard; /* the first parent */
};

struct map_scaling {
    atomic_uint references;
    uint64_t split_ms; /* of the last split, or when it became on demand; 0: neither yet */
    struct scaling_peak peaks[SCALING_DAYS]; /* oldest day first */
    unsigned n_peaks;
    struct scaling_decision decisions[SCALING_DECISIONS]; /* oldest first */
    unsigned n_decisions;
};

/* NULL stands for a stream of which nothing is remembered yet. */
struct map_scaling *map_scaling_ref(struct map_scaling *s);
void map_scaling_unref(struct map_scaling *s);
/* Puts a changed copy in place of *s. The peak only raises what is known of its day; a day before the oldest kept one is forgotten. */
void map_scaling_peak(struct map_scaling **s, const struct scaling_peak *p);
void map_scaling_began(struct map_scaling **s, uint64_t ms); /* it is on demand from now on */
void map_scaling_decided(struct map_scaling **s, const struct scaling_decision *d);

void map_scaling_encode(const struct map_scaling *s, struct out_buffer *out);
struct map_scaling *map_scaling_decode(struct cursor *c); /* the cursor tells what is wrong */

#endif
