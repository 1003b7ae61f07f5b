/* records_scan.h: the state of a call of /api/records, which three files share. records.c fetches
 * and formats, records_filter.c selects records, and records_search.c decides how far a search
 * reads. */
#ifndef SLUICE_CONSOLE_RECORDS_SCAN_H
#define SLUICE_CONSOLE_RECORDS_SCAN_H

#include "client/common/record_key.h"
#include "client/lib/undecided.h"
#include "proto/util/err.h"
#include "server/console/console_impl.h"
#include "server/console/records_decode.h"

enum { SCAN_SHARDS_MAX = 64, SCAN_LIMIT_MAX = 1000 };

struct scanned_record;

/* A search for all records with a key, whose results are not the call's response. */
struct key_search {
    const Sluice__StreamInfo *stream; /* has the shards */
    struct text_span key;             /* a stored or decoded one */
    void (*match)(struct key_search *s, uint32_t shard, const struct scanned_record *r);
    /* Runs once, with 0 or a SLUICE_E_ code, unless the call has ended. It may end the call. */
    void (*done)(struct key_search *s, int code, const char *message);
};

struct shard_scan {
    struct record_scan *scan;
    uint32_t shard;
    uint64_t offset, until; /* next offset to read; exclusive end offset of the scan */
    /* offset at which the scan began; the shard's first and end offsets, once known */
    uint64_t from, first, end;
    uint64_t unstable;        /* offsets from `end` on that an open transaction hides */
    uint64_t compacted_first; /* where its compacted records begin; UINT64_MAX if it has none */
    /* timestamps of the oldest and newest scanned record; 0 if there was none */
    uint64_t from_ms, to_ms;
    uint64_t n_scanned, n_added; /* records of the current window; matches of the current fetch */
    bool begun, closed;
    struct undecided_wait undecided; /* of a search */
    struct sluice_fetch *fetch;
    struct sluice_fetched fetched; /* with its own data; valid while `waits` */
    bool waits;                    /* for a worker to decode `fetched` */
    struct {
        uint64_t until, stop; /* the caller's `until`; that or the shard's end */
        uint64_t begin, size; /* backward: the current window starts at `begin` */
        /* The offset that separates the discarded matches from the others, if `discarded`. */
        uint64_t boundary;
        bool discarded, reached_close;
    } search;
};

struct record_scan {
    struct console_call *call;
    struct front_client *client;
    char *stream;
    size_t limit, per_shard;
    uint64_t wait_ms;
    bool waited, whole, responding;
    json_t *records;
    struct records_decoding *decoding; /* NULL if the stream is plain */
    struct key_search *key_search;     /* or NULL */
    size_t n_started;                  /* of its shards */
    struct {
        const char *text;     /* "" for any data */
        struct key_query key; /* empty for any key */
        bool decodes_keys, decodes_values;
        struct shard_scan *shard;               /* whose records the worker has */
        struct records_decoding *task;          /* those records */
        uint64_t task_end;                      /* the offset after them */
        const Sluice__RecordsDecodeReply *page; /* while they are filtered */
        size_t next;                            /* in `page` */
    } filter;
    bool searches, backward; /* reads until it has `limit` matches; from the newest record */
    uint64_t deadline_ns;
    bool awaits_transaction; /* the start offsets are requested again when `poll` fires */
    struct env_timer poll;
    unsigned n_pending, n;
    int code;
    char err[ERR_MAX];
    struct shard_scan shards[SCAN_SHARDS_MAX];
};

/* A stored record, or record `sub` of the `subs` in an aggregate. Otherwise `subs` is 0. */
struct scanned_record {
    struct batch_record record;
    const struct batch_extras *extras; /* may be NULL */
    uint64_t time_ms, shard_created_s;
    uint32_t sub, subs;
};

/* ---- records.c ---- */

/* Starts the search with the call's client. The caller holds the call meanwhile, and frees the scan
 * with it. */
struct record_scan *scan_find_key(struct console_call *k, const struct map_stream *s,
                                  struct key_search *search);
void record_scan_free(void *scan);

/* Adds the records of `f` before `until` that match. Returns false if the shard has enough. */
bool scan_read_batches(struct shard_scan *s, const struct sluice_fetched *f, uint64_t until);
/* Continues the call after the records of a fetch were read, or after scan_fail(). */
void scan_finish_fetch(struct shard_scan *s, const struct sluice_fetched *f);
/* Keeps the first error, with which the call fails once its fetches have ended. */
void scan_fail(struct shard_scan *s, int code, const char *message);
/* Sorts l->records by arrival. */
void scan_sort_records(struct record_scan *l);

/* ---- records_filter.c ---- */

/* Returns false to stop after this stored record. */
typedef bool scan_visitor(struct shard_scan *s, const struct scanned_record *r, void *arg);
/* Visits the records of `f` from s->offset to `until`. Returns the offset at which to continue. */
uint64_t scan_visit_records(struct shard_scan *s, const struct sluice_fetched *f, uint64_t until,
                            scan_visitor *visit, void *arg);

/* Reads "key", "integer_keys" and "text", or l->key_search, after l->decoding is set. */
void scan_filter_open(struct record_scan *l);
void scan_filter_close(struct record_scan *l);
bool scan_filter_is_set(const struct record_scan *l);
bool scan_filter_needs_worker(const struct record_scan *l);
/* Must be called once for each visited record, in their order. */
bool scan_filter_matches(struct record_scan *l, const struct scanned_record *r);
/* Takes the data of `f`, and reads its records once a worker has decoded them. Then it calls
 * scan_finish_fetch(), which may be before this function returns. */
void scan_filter_decode(struct shard_scan *s, struct sluice_fetched *f);

/* ---- records_search.c ---- */

/* Sets the range of the shard's first fetch. s->offset is the start position, and s->end is set. */
void search_begin(struct shard_scan *s);
/* Discards the surplus matches after a fetch. Returns true if the shard needs another one. */
bool search_advance(struct shard_scan *s);
/* Ends the search, and sets the shards' offsets to the range whose matches are returned. */
void search_finish(struct record_scan *l);

#endif
