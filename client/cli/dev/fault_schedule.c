/* fault_schedule.c: the seeded order and timing of faults.
 *
 * A short program would end before any timer. The faults inside the nodes are therefore armed from
 * the start, and the nodes hold the first put until the opening faults are in effect. Rounds
 * follow, each with every listed fault in a new order. A round begins with the faults that have
 * never been injected, and omits a repeated split or merge while consumers may still be following
 * the previous ones. */
#include <inttypes.h>

#include "client/cli/dev/faults.h"
#include "client/common/clock.h"
#include "proto/util/hash_bytes.h"

enum {
    FIRST_PUT_WAIT_MS = 5000, /* the rounds then begin without one */
    GAP_MIN_MS = 1000,
    GAP_RANGE_MS = 2000,
    REJOIN_MS = 6000, /* lets consumers make progress: they may need 5 s to return */
    /* With its default settings, the KCL needs tens of seconds to move to a shard's children. */
    GENERATION_MS = 60000,
    EXTRA_SHARDS_MAX = 32,
    OUTAGES = (1 << DEV_FAULT_SPLIT) - 1
};

struct dev_schedule {
    uint64_t random;
    unsigned remaining; /* in this round: a bit for each enum dev_fault */
    uint64_t due_ms;
    /* The sum of the gaps that must pass before a split or merge is repeated. It does not follow
     * the clock, because the order of faults would then depend on the machine's speed. */
    uint64_t reshard_wait_ms;
    bool in_use; /* the cluster has had a stream */
};

static uint64_t schedule_draw(struct dev_schedule *s, uint64_t range)
{
    return hash_mix(++s->random) % range;
}

/* Returns a random member of a set of faults, or DEV_FAULTS if it is empty. */
static enum dev_fault schedule_choose(struct dev_schedule *s, unsigned set)
{
    enum dev_fault fault = DEV_FAULTS;
    while (set != 0 && (set & 1U << fault) == 0) {
        fault = (enum dev_fault)schedule_draw(s, DEV_FAULTS);
    }
    return fault;
}

/* Returns true if the fault was injected. */
static bool inject_if_listed(struct dev_cluster *d, enum dev_fault fault)
{
    const uint64_t *injected = d->faults->injected;
    bool at_limit = fault == DEV_FAULT_SPLIT &&
                    injected[DEV_FAULT_SPLIT] >= injected[DEV_FAULT_MERGE] + EXTRA_SHARDS_MAX;
    const struct dev_fault_request r = {.fault = fault,
                                        .any_stream = fault >= DEV_FAULT_SPLIT,
                                        .spares_topics = !d->options.names_split};
    return (d->options.scheduled & 1U << fault) != 0 && !at_limit &&
           dev_fault_inject(d, &r, true).done;
}

/* Returns true if the shards have changed. */
static bool schedule_reshard(struct dev_cluster *d, struct dev_schedule *s, enum dev_fault fault)
{
    bool done = inject_if_listed(d, fault);
    s->reshard_wait_ms += done ? GENERATION_MS : 0;
    return done;
}

/* Removes the next fault from the round, and returns it. */
static enum dev_fault schedule_next(const struct dev_cluster *d, struct dev_schedule *s)
{
    s->remaining = s->remaining != 0 ? s->remaining : d->options.scheduled;
    unsigned untried = s->remaining;
    for (enum dev_fault i = 0; i < DEV_FAULTS; i++) {
        untried &= d->faults->injected[i] > 0 ? ~(1U << i) : ~0U;
    }
    enum dev_fault fault = schedule_choose(s, untried != 0 ? untried : s->remaining);
    s->remaining &= ~(1U << fault);
    return fault;
}

static void schedule_advance(struct dev_cluster *d, struct dev_schedule *s)
{
    /* Tests with the pytest fixture leave the enclosing cluster empty. */
    s->in_use = s->in_use || dev_stream_exists(d);
    if (!s->in_use) {
        s->due_ms = clock_monotonic_ms() + GAP_MIN_MS;
        return;
    }
    enum dev_fault fault = schedule_next(d, s);
    if (fault != DEV_FAULT_SPLIT && fault != DEV_FAULT_MERGE) {
        inject_if_listed(d, fault);
    } else if (s->reshard_wait_ms == 0 || d->faults->injected[fault] == 0) {
        schedule_reshard(d, s, fault);
    }
    uint64_t gap_ms = GAP_MIN_MS + schedule_draw(s, GAP_RANGE_MS) +
                      (fault >= DEV_FAULT_DROPPED_SUBSCRIPTION ? REJOIN_MS : 0);
    s->reshard_wait_ms -= min_u64(s->reshard_wait_ms, gap_ms);
    s->due_ms = clock_monotonic_ms() + gap_ms;
}

void dev_schedule_begin(struct dev_cluster *d)
{
    d->faults->started_ms = clock_monotonic_ms();
    if (d->options.scheduled != 0) {
        cli_error("running three nodes with --faults %s --seed %" PRIu64, d->options.faults,
                  d->options.seed);
        d->faults->shared->board.began_ms[FAULT_HOLD_PUTS] = FAULT_ARMED;
    }
    for (enum dev_fault fault = DEV_FAULT_THROTTLE; fault < DEV_FAULTS; fault++) {
        inject_if_listed(d, fault);
    }
}

void dev_schedule_run(struct dev_cluster *d)
{
    struct dev_shared *shared = d->faults->shared;
    _Atomic uint64_t *hold = &shared->board.began_ms[FAULT_HOLD_PUTS];
    struct dev_schedule s = {.random = hash_mix(d->options.seed),
                             .due_ms = clock_monotonic_ms() + FIRST_PUT_WAIT_MS};
    enum dev_fault opening = schedule_choose(&s, d->options.scheduled & OUTAGES);
    while (dev_faults_step(d)) {
        if (*hold != 0 && *hold != FAULT_ARMED) {
            /* If the rounds have begun, one more generation suffices to close a shard. */
            if (!schedule_reshard(d, &s, DEV_FAULT_SPLIT) ||
                d->faults->injected[DEV_FAULT_MERGE] == 0) {
                schedule_reshard(d, &s, DEV_FAULT_MERGE);
            }
            inject_if_listed(d, opening);
            *hold = 0;
            s.due_ms = clock_monotonic_ms() + GAP_MIN_MS;
        } else if (shared->down != 0) {
            s.due_ms = max_u64(s.due_ms, clock_monotonic_ms() + GAP_MIN_MS);
        } else if (!d->faults->ended && clock_monotonic_ms() >= s.due_ms) {
            schedule_advance(d, &s);
        }
        dev_requests_serve(d);
    }
}
