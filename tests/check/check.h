/* check.h: the judge of a history: stands outside the nodes and knows nothing of them.
 *
 * A history is what clients saw (puts, reads, calls about streams), what every replica holds at the end (finals), and what was done to the cluster meanwhile (faults,
 * leaders, exits), timed by one clock. check() looks for the anomalies that the table in jepsen/README.md numbers; check_run() for those that need a run on real processes:
 * liveness (21), exits (22), and whether enough happened to say anything at all. What a history does not tell of is not judged: without shards there is no lineage, without
 * a retention nothing is trimmed too early.
 * Values are unique 64-bit numbers, never 0; a record's place is (shard, offset). Used by the simulator and by sluice-check (JSON lines). */
#ifndef SLUICE_CHECK_H
#define SLUICE_CHECK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "proto/batch.h"

enum check_result { CHECK_OK, CHECK_FAIL /* surely not done */, CHECK_INFO /* unknown */ };

/* Shards of several streams: history_stream() << CHECK_STREAM_SHIFT | number. Whoever has one stream uses the numbers as they are. */
enum { CHECK_STREAM_SHIFT = 20 };
#define CHECK_SHARD_UNKNOWN UINT32_MAX

struct check_record { uint64_t offset, value; };

struct check_put {
    uint32_t process, shard;   /* shard: of the acknowledgement, else where it was sent, or CHECK_SHARD_UNKNOWN */
    uint64_t start, end;       /* ns */
    enum check_result result;
    uint64_t value, offset;    /* offset if result is OK */
    bool resent;               /* perhaps sent more than once, and not idempotent: only then may it stand at several places */
    uint64_t order;            /* the client's own order of sending to this shard (rising); 0: not claimed */
    uint64_t key;              /* of the partition key, from 1; 0: not told */
    struct hash128 hash;       /* its hash key */
    uint64_t created_s;        /* of the shard, as its sequence number says; 0: not told */
    uint64_t limit;            /* the call's own deadline in ns; 0: none */
};
struct check_read {
    uint32_t process, shard, session;
    uint32_t application;      /* whose sessions make up one hand-over of all shards (15, 16) */
    uint64_t start, end;
    enum check_result result;
    uint64_t from;             /* first offset asked for; UINT64_MAX: not told */
    bool horizon;              /* the trim horizon was asked for, wherever that is */
    bool fresh, tail, closed;
    size_t first, n;           /* records in history.records */
    uint64_t limit;
};
struct check_final {
    uint32_t shard, node;
    uint64_t trim;             /* lowest offset kept */
    bool closed;
    uint64_t at;               /* ns, when it was read; 0: after everything else */
    uint64_t created_s;        /* of the shard; 0: not told */
    size_t first, n;
};

struct check_shard {           /* as the cluster describes it in the end, or in one listing */
    uint32_t shard, parents[2];
    unsigned n_parents;
    bool closed;
    struct hash128 first, last;
    uint64_t created_s;        /* 0: not told */
};
struct check_listing { uint32_t stream, node; uint64_t end; size_t first, n; /* shards in history.listed */ };

enum check_call { CHECK_CREATE, CHECK_DELETE, CHECK_RETENTION, CHECK_DESCRIBE };
struct check_meta {            /* a call about a whole stream */
    uint32_t process, stream;
    uint64_t start, end;
    enum check_result result;
    enum check_call call;
    uint32_t hours;            /* asked for, or told by a describe; 0: no such stream */
    uint64_t limit;
};

/* KMS keys. A stream is sealed by one key, and what is told of that key is told of the stream. */
enum check_key_call {
    CHECK_KEY_ENCRYPT, CHECK_KEY_STOP, CHECK_KEY_ROTATE,       /* it can be used before and after */
    CHECK_KEY_DISABLE, CHECK_KEY_ENABLE, CHECK_KEY_DELETE /* is to be deleted */, CHECK_KEY_KEEP /* not to be deleted any more, but disabled */,
    CHECK_KEY_DESTROY,                                         /* for ever */
    CHECK_KEY_CALLS
};
extern const char *const check_key_calls[CHECK_KEY_CALLS]; /* "encrypt", ... */
struct check_key { uint32_t stream; uint64_t start, end; enum check_result result; enum check_key_call call; };
struct check_key_use {         /* a put or a get whose end says whether the key could be used */
    uint32_t stream, node;     /* node: 0 not told */
    uint64_t start, end;
    uint64_t put_at;           /* a get: when the record that it asked for began to be put; a put: start */
    int code;                  /* 0 done; SLUICE_E_KEY_*: why not; CORRUPT: other bytes came than were put */
    bool get;
};

struct check_fault {
    char kind[24], row[8], target[16];
    uint64_t start, end;       /* end: UINT64_MAX while it is on */
    uint64_t nodes;            /* bit 1 << number */
    bool disturbs, majority;
    bool struck;               /* whoever did it saw it strike, everywhere where it had to */
};
struct check_leader { uint32_t shard /* CHECK_SHARD_UNKNOWN: the controller */, node; uint64_t at; };
struct check_stall { uint64_t start, end; };          /* the machine below the nodes did nothing: their silence is not theirs */
struct check_exit { uint32_t node; uint64_t at; int code; bool planned; char text[200]; };
struct check_clock { uint64_t at; int64_t ahead; };
struct check_drained { uint32_t application; uint64_t at; };

/* Workers of an application. A tenure is the time for which one has a shard, a session of its process. */
struct check_hold {
    uint32_t process, application, shard, session;
    uint64_t start, end;       /* it had the shard all the time; told again and again, each time from its beginning */
    uint64_t from;             /* offset where it began */
};
struct check_checkpoint {
    uint32_t process, application, shard, session;
    uint64_t start, end, to;   /* to: offset */
    enum check_result result;
};
struct check_shares { uint64_t since, at; unsigned least, most; /* shards of a worker */ };


/* What an application has written outside, as the store has it in the end: records of one shard, in their order. */
struct check_object {
    uint32_t application;
    uint64_t at;               /* when it was written last */
    unsigned writes;           /* how often it was; a repetition replaces it */
    bool changed;              /* by a repetition */
    bool failures;             /* it holds records that could not be written where they belong */
    char name[160];
    size_t first, n;           /* values in history.records, whose offsets are not told */
};

struct history {
    struct check_put *puts; size_t n_puts, cap_puts;
    struct check_read *reads; size_t n_reads, cap_reads;
    struct check_final *finals; size_t n_finals, cap_finals;
    struct check_record *records; size_t n_records, cap_records;
    struct check_shard *shards; size_t n_shards, cap_shards;
    struct check_shard *listed; size_t n_listed, cap_listed;
    struct check_listing *listings; size_t n_listings, cap_listings;
    struct check_meta *metas; size_t n_metas, cap_metas;
    struct check_key *keys; size_t n_keys, cap_keys;
    struct check_key_use *uses; size_t n_uses, cap_uses;
    struct check_fault *faults; size_t n_faults, cap_faults;
    struct check_leader *leaders; size_t n_leaders, cap_leaders;
    struct check_exit *exits; size_t n_exits, cap_exits;
    struct check_stall *stalls; size_t n_stalls, cap_stalls;
    struct check_clock *clocks; size_t n_clocks, cap_clocks;   /* in the order of time */
    struct check_drained *drained; size_t n_drained, cap_drained;
    struct check_hold *holds; size_t n_holds, cap_holds;
    struct check_checkpoint *checkpoints; size_t n_checkpoints, cap_checkpoints;
    struct check_shares *shares; size_t n_shares, cap_shares;
    struct check_object *objects; size_t n_objects, cap_objects;
    char **streams; size_t n_streams, cap_streams;
    uint64_t retain, skew;     /* ns; retain 0: not told */
    uint64_t trim_period;      /* ns: how long what is due to be trimmed may stay */
    uint64_t healed_at;        /* ns; 0: not told */
};

void history_init(struct history *h);
void history_deinit(struct history *h);
void history_put(struct history *h, const struct check_put *p);
/* records are copied; r->first and r->n are set here. */
void history_read(struct history *h, struct check_read r, const struct check_record *records, size_t n);
void history_final(struct history *h, struct check_final f, const struct check_record *records, size_t n);
void history_shard(struct history *h, const struct check_shard *s);
void history_listing(struct history *h, struct check_listing l, const struct check_shard *shards, size_t n);
void history_meta(struct history *h, const struct check_meta *m);
void history_key(struct history *h, const struct check_key *k);
void history_key_use(struct history *h, const struct check_key_use *u);
void history_fault(struct history *h, const struct check_fault *f);
void history_leader(struct history *h, const struct check_leader *l);
void history_exit(struct history *h, const struct check_exit *e);
void history_stall(struct history *h, uint64_t start, uint64_t end);
void history_clock(struct history *h, const struct check_clock *c);
/* The application claims to have been handed every record that was acknowledged by then (16). */
void history_drained(struct history *h, uint32_t application, uint64_t at);
void history_hold(struct history *h, const struct check_hold *x);
void history_checkpoint(struct history *h, const struct check_checkpoint *c);
/* So were an application's shards shared at that time, and the last worker had come or gone at `since`. */
void history_shares(struct history *h, const struct check_shares *s);
void history_object(struct history *h, struct check_object o, const struct check_record *records, size_t n);
/* Number of a stream's name, from 0. */
uint32_t history_stream(struct history *h, const char *name);

/* The open ones among them cover every hash key exactly once. */
bool check_tiles(const struct check_shard *shards, size_t n);

enum { CHECK_KINDS = 32, CHECK_TOLD = 5, CHECK_REASONS = 12, CHECK_TEXT = 480 };
struct check_told { uint32_t shard; uint64_t at; char text[CHECK_TEXT]; };
struct check_summary {
    size_t anomalies;          /* all of them */
    size_t by_kind[CHECK_KINDS]; /* by number of the table */
    struct check_told told[CHECK_KINDS][CHECK_TOLD]; /* the first few of each, explained */
    unsigned n_reasons;        /* why the run says too little to be called valid */
    char reasons[CHECK_REASONS][200];
    size_t acked, failed, unknown, records_read, records_final;
    size_t changed_hands;      /* shards that passed from one worker to the next */
    uint64_t steps;            /* of loops over the history: grows as the history does */
};
/* Judges; prints the first anomalies of each kind to out (NULL: none). */
void check(const struct history *h, struct check_summary *s, FILE *out);
void check_print(const struct check_summary *s, FILE *out);
struct check_text { char s[100]; };
struct check_text check_shard_text(const struct history *h, uint32_t shard); /* "shard 3", "shard 3 of orders" */
const char *check_kind_text(unsigned kind); /* NULL: there is none of that number */

/* ---- runs on real processes ---- */

struct check_bounds {
    uint64_t acked_min, disturbed_min; /* fewer acknowledged puts, or fewer calls that a fault was seen to disturb: the run was idle */
    uint64_t firm_ns, gray_ns;         /* longest time without an acknowledgement while a majority is connected */
    uint64_t recovery_ns, recovery_max_ns; /* after a heal: p99, and any */
    uint64_t late_ns;                  /* how long after its deadline a call may end */
};
extern const struct check_bounds check_bounds_default;

struct check_gap {             /* a shard's time without an acknowledgement although one was waited for */
    uint32_t shard;
    uint64_t start, end;
    const struct check_fault *fault; /* that was on, or had ended last; NULL: none yet */
    bool during;               /* it was on, and a majority connected: else what counts is the time from the heal */
    uint64_t ns;               /* that counts against the bound */
};
struct check_run {
    struct check_gap *gaps; size_t n_gaps, cap_gaps; /* those above 40 ms, in the order of shards and time */
    size_t disturbed, leader_changes;
    uint64_t from, to;         /* first and last moment of a call */
};
/* After check(): adds liveness, exits and the reasons against an idle run to its summary. check_run_deinit() frees what is in r. */
void check_run(const struct history *h, const struct check_bounds *b, struct check_summary *s, struct check_run *r);
void check_run_deinit(struct check_run *r);

#endif
