/* tail_search.h: searches the store's tails for what a restore lacks: other copies of records, or
 * an earlier section. It reads whole tails, and so needs no catalog.
 *
 * A lost tail affects many shards, so the queries of a lane share each tail that is read. */
#ifndef SLUICE_TAIL_SEARCH_H
#define SLUICE_TAIL_SEARCH_H

#include "proto/list.h"
#include "server/tiering/shard/extent.h"
#include "server/tiering/shard/tail.h"

struct lane;

/* Rounds over which copies of a batch, and a shard's successive sections, can be spread. */
enum { TAIL_SEARCH_ROUNDS = 360 };

struct offset_range {
    uint64_t from, to;
};

/* Consecutive intact batches in a tail. */
struct tail_run {
    struct tail_place place;
    struct offset_range offsets;
};

/* Zeroed, except for the request. */
struct tail_query {
    /* The request. It visits the rounds from `earlier.to - 1` down, and then `later` upward. */
    struct extent_shard shard;
    struct offset_range earlier, later;
    bool wants_section; /* the newest one in `earlier` that has no record from `end` on */
    uint64_t end;
    uint64_t section_from;              /* the sections of earlier rounds are ignored */
    void (*done)(struct tail_query *q); /* called later */

    /* The result. The caller may take over `state` and `chain`, and then clears `has_section`. */
    struct tail_run *runs; /* those that have wanted records, newest tail first */
    size_t n_runs;
    bool has_section;
    struct shard_state state;
    struct tail_chain chain;

    /* The rest is private. */
    struct tail_search *search; /* NULL unless it is running */
    TAILQ_ENTRY(tail_query) others;
    struct offset_range *wanted;
    size_t n_wanted;
    bool positioned, ascending;
    size_t next;                   /* index of the tail to read; when descending, plus one */
    uint64_t rounds, tails, bytes; /* visited */
};

/* Adds records to search for, in ascending order. Call it before the start. */
void tail_query_want(struct tail_query *q, uint64_t from, uint64_t to);
/* The lane's keyring must have the cluster's own key. Returns false if memory is short. */
bool tail_query_start(struct tail_query *q, struct lane *l);
bool tail_query_is_running(const struct tail_query *q);
/* Returns the outage that delays a running query, or NULL. */
const char *tail_query_error(const struct tail_query *q);
/* Cancels the query, frees its result, and zeroes it. */
void tail_query_end(struct tail_query *q);

#endif
