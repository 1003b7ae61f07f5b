/* sluice.h: the C client library of Sluice.
 *
 * Two layers. The asynchronous one works on any `struct env` (a libuv loop, the simulator): no threads, no system calls of its
 * own; every function is called and every callback runs on the env's thread; a callback never runs inside the call that
 * started it. The blocking one (at the end) runs a loop of its own on the calling thread and suits simple programs.
 *
 * Errors are the codes of proto/error.h (SLUICE_E_...); 0 is success. Each failed request says its outcome: SLUICE_REJECTED
 * (surely nothing happened) or SLUICE_UNKNOWN (it may have happened). The library retries what may succeed later within the
 * request's time; it retries an unknown outcome only where repeating is harmless (reads, idempotent puts, control requests
 * with a request id).
 *
 * Forks: objects of the asynchronous layer belong to their loop, which stays with the parent (see
 * env_uv_run()). A child opens its own. A handle of the blocking layer works in both processes.
 *
 * Texts and buffers handed to callbacks are valid during the callback only. Strings in options are copied.
 */
#ifndef SLUICE_H
#define SLUICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/batch.h"
#include "proto/batch_extras.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/seqno.h"
#include "sluice.pb-c.h"

#ifdef __cplusplus
extern "C" {
#endif

struct env;
struct sluice_client;
struct sluice_producer;
struct sluice_reader;

/* ---- client ------------------------------------------------------------------------------------------------------------ */

struct sluice_client_options {
    const char *endpoints;       /* "host:port,[v6]:port,..." any nodes of the cluster; NULL or "": 127.0.0.1:4570 */
    const char *agent;           /* told in the hello; NULL: "libsluice/VERSION" */
    const char *account;         /* whose streams are meant, 12 digits; NULL: the node's own */
    const char *ca;              /* PEM file of the authorities that the nodes' certificates come from: all connections are TLS then. NULL: plain text */
    const char *cert, *key;      /* PEM files of a certificate that names a user, and of its private key; NULL: none */
    /* ca, cert and key are read when the client is opened. Before a connection is made, but at most once a second, they are compared and taken anew if they have changed, so that a client outlives its
     * certificate and the authorities. That blocks the loop for as long as it takes to read some KiB: they should not lie on a network's disk. New files that cannot be used are passed by until they can. */
    const char *access_key, *secret_key; /* a user's, who proves by them who he is; the secret never travels, and its copy is wiped. One of them NULL: none */
    struct tls_context *tls;     /* instead of ca, cert and key: used as it is (storage/env_tls.h); a reference is taken. For nodes: the other sides must be nodes of the cluster */
    bool in_order;               /* what any node can do is asked of the first endpoint that can be reached, not of all in turn */
    unsigned connect_timeout_ms; /* 0: 1000. For the look-up of a name, then for the connection, then for the hello, each */
    unsigned request_timeout_ms; /* one attempt at one node, without its transfer; 0: 5000 */
    unsigned silence_ms;         /* a node that says nothing for so long while requests wait is taken for dead; 0: 1500 */
    /* This timeout, and those of calls, fetches and producers, are totals if they are set. Their
     * defaults let a slow transfer finish for as long as it advances. */
    unsigned call_timeout_ms;    /* a control request with all its retries; 0: 30000 */
    /* A connection could not be made or broke: the first time per node, and again after it had been there. address "": sluice_client_open() fails, for that reason. May be NULL; must not call
     * the client. Also called each minute while a producer without a timeout waits for space. */
    void (*trouble)(void *user, const char *address, const char *why);
    void *user;
    /* For workers: the job that this client acts for, as "delivery/logs", and whose it is (NULL: the node's own account). Requests are decided by the rights of the job's owner. It needs the right
     * to run jobs; calls end with SLUICE_E_DENIED if that is missing, or if the owner is gone. */
    const char *job, *job_account;
    /* Reports that the cluster was restored to an earlier state or replaced, so that acknowledged
     * records may be missing. One restore can be reported several times, once for each shard that
     * reveals it. May be NULL; must not call the client. */
    void (*rewound)(void *user, const char *message);
};

/* Fills in what is NULL and the environment tells: SLUICE_ENDPOINTS, SLUICE_CA, SLUICE_CERT, SLUICE_KEY, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY. Empty variables count as none.
 * For a role, access_key and secret_key have two more forms:
 * - the token (AWS_SESSION_TOKEN) and the secret of temporary credentials;
 * - the role's ARN (SLUICE_ROLE_ARN; "arn:" for the only role that matches) and the path of an
 *   OpenID Connect token (SLUICE_TOKEN_FILE), which is read for each connection. These variables
 *   take precedence. The token is sent only over TLS or to a loopback address. */
void sluice_client_environment(struct sluice_client_options *o);
/* Connections are opened when first needed: this call does no I/O, but for reading the files that the options name. *out is ended by sluice_client_close(). 0 or SLUICE_E_INVALID
 * (an endpoint cannot be read), SLUICE_E_UNAUTHENTICATED (ca, cert or key cannot be used: `trouble` is told why), SLUICE_E_MEMORY. options NULL: all defaults. */
int sluice_client_open(struct env *env, const struct sluice_client_options *options, struct sluice_client **out);
/* Makes readers, fetches and subscriptions use a replica in this zone while it keeps up with its
 * leader. Fresh reads still use the leader. Every client starts with the zone in SLUICE_ZONE; NULL
 * or "" means none. Call it before the first request. Returns SLUICE_E_INVALID, and changes
 * nothing, if the name has more than 31 bytes. */
int sluice_client_set_zone(struct sluice_client *c, const char *zone);
/* Producers and readers of it must have been closed. Calls that are still waiting end with SLUICE_E_SHUTTING_DOWN before this
 * returns. closed (may be NULL) runs when every connection is gone. */
void sluice_client_close(struct sluice_client *c, void (*closed)(void *user), void *user);

enum { SLUICE_MESSAGE_MAX = 400 }; /* bytes for the words of an error: what a node says about a missing right fits */

struct sluice_client_stats {
    uint64_t connects, connects_failed, connections_lost, silent; /* silent: connections given up because nothing was heard */
    uint64_t requests, retries, map_refreshes;
    uint64_t bytes_sent, bytes_received;
    uint64_t rewinds; /* reports to sluice_client_options.rewound */
};
void sluice_client_stats(const struct sluice_client *c, struct sluice_client_stats *out);

/* Takes a list of endpoints apart, calling each for every one. 0 or SLUICE_E_INVALID (nothing or something unreadable). */
int sluice_endpoints_each(const char *list, void (*each)(void *arg, const char *host, uint16_t port), void *arg);

/* ---- control calls ------------------------------------------------------------------------------------------------------- */

struct sluice_result {
    int code;                    /* SLUICE_OK or SLUICE_E_... */
    enum sluice_outcome outcome; /* of the last attempt that mattered: UNKNOWN if any attempt may have been carried out */
    const char *message;         /* what exactly ("" if nothing is to be added to the code's text) */
    const char *hint;            /* what the user can do ("" if unknown) */
    unsigned attempts;
    uint8_t kind;                /* frame kind of the answer */
    const ProtobufCMessage *reply; /* the unpacked answer (Sluice__StreamReply * ...); NULL on error */
    const void *payload;         /* bytes that came with it; NULL: none */
    size_t payload_len;
    enum sluice_reason reason;   /* refines `code` */
    uint64_t number;             /* its meaning depends on `reason` */
};
typedef void (*sluice_call_cb)(const struct sluice_result *r, void *user);

enum { SLUICE_OK = 0 };

struct sluice_call_options {
    unsigned timeout_ms;   /* with all retries; 0: the client's call_timeout_ms */
    const char *stream;    /* not NULL: the request concerns this stream's shard and goes to its leader first */
    uint32_t shard;
    bool once;             /* report an unknown outcome instead of trying again */
    bool no_throttle_wait; /* report SLUICE_E_THROTTLED instead of trying again later */
    const void *payload;   /* INVOKE, WORK_DONE: bytes that go with the message. Copied */
    size_t payload_len;
    bool patient;          /* the answer may take all of the time: no attempt ends earlier */
    bool no_busy_wait;     /* report SLUICE_E_BUSY instead of trying again later */
};

/* Sends a request and calls back once with its answer. message is packed before the call returns. Which requests: HELLO, PUT and
 * FETCH excepted, every client request of proto/frame.h. An empty request_id (create, update, delete) is filled in, so that
 * retries cannot be carried out twice; an empty account becomes the client's. Requests with a stream_id need `stream`, and their empty stream_id is filled in. 0, or
 * SLUICE_E_INVALID, SLUICE_E_MEMORY: no callback then. */
int sluice_call(struct sluice_client *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o,
                sluice_call_cb cb, void *user);

/* The usual ones; the reply's type is named. account is the client's. */
int sluice_stream_create(struct sluice_client *c, const char *name, uint32_t shards, uint32_t retention_hours, uint32_t replicas,
                         sluice_call_cb cb, void *user);                                          /* Sluice__StreamReply */
int sluice_stream_describe(struct sluice_client *c, const char *name, sluice_call_cb cb, void *user); /* Sluice__StreamReply */
int sluice_stream_delete(struct sluice_client *c, const char *name, sluice_call_cb cb, void *user);   /* Sluice__StreamReply */
int sluice_cluster_status(struct sluice_client *c, sluice_call_cb cb, void *user);                /* Sluice__ClusterStatusReply */

/* ---- positions --------------------------------------------------------------------------------------------------------- */

enum sluice_position_kind {
    SLUICE_TRIM_HORIZON = 0,  /* the oldest record that is kept */
    SLUICE_LATEST = 1,        /* what comes after the newest */
    SLUICE_AT_SEQUENCE = 2,
    SLUICE_AFTER_SEQUENCE = 3,
    SLUICE_AT_TIME = 4,       /* the first record that arrived at or after time_ms */
    SLUICE_AT_OFFSET = 5      /* this library's own: the offset is known already, nothing is asked */
};
struct sluice_position {
    enum sluice_position_kind kind;
    const char *sequence; /* AT_SEQUENCE, AFTER_SEQUENCE: decimal text */
    uint64_t time_ms;     /* AT_TIME: ms since 1970 */
    uint64_t offset;      /* AT_OFFSET */
};

/* ---- producer ---------------------------------------------------------------------------------------------------------- */

struct sluice_record {
    const void *key;  /* partition key: 1..1024 bytes */
    size_t key_len;
    const void *data;
    size_t data_len;
    const struct hash128 *hash; /* explicit hash key instead of the key's MD5; NULL: none. With distribution
                                 * AUTO neither decides anything */
};

/* Sets the key of r and x to what Kafka clients shall see: any bytes, or NULL for a null key. The
 * results point into `key` and `digest`. */
void sluice_record_set_kafka_key(struct sluice_record *r, struct batch_extras *x, const void *key,
                                 size_t key_len, char digest[BATCH_DIGEST_KEY]);

struct sluice_put_result {
    int code;                    /* SLUICE_OK: acknowledged = durable on a majority */
    enum sluice_outcome outcome;
    const char *message;         /* "" or what exactly went wrong */
    uint32_t shard;
    uint64_t offset;             /* valid if code == 0, as the next two; sluice_put_sequence() makes the number */
    uint64_t time_ms;
    uint64_t shard_created_s;
    unsigned attempts;           /* how often the record's batch was sent */
    bool duplicate;              /* a former attempt had already done it: these are the original numbers */
    void *producer_user;         /* sluice_producer_options.user: the put's own user pointer may then be a plain number */
    unsigned throttled;          /* how often a shard's throughput limit held the record's batch back */
    bool aggregated;             /* by a publisher: the sequence number is that of the aggregate */
    uint32_t sub_sequence;       /* and this is the record's place in it, from 0 */
    enum sluice_reason reason;   /* refines `code` */
};
/* The record's sequence number as decimal text. */
void sluice_put_sequence(const struct sluice_put_result *r, char text[SEQNO_TEXT_MAX]);
/* Runs once for each accepted record, within a shard in the order of the puts. */
typedef void (*sluice_put_cb)(const struct sluice_put_result *r, void *user);

/* Which shards records go to. */
enum sluice_distribution {
    SLUICE_AS_STREAM = 0, /* as the stream's distribution says; a change is followed within 30 s */
    SLUICE_BY_KEYS = 1,   /* each to the shard of its hash key, or of its Kafka partition */
    SLUICE_AUTO = 2       /* whole batches to the open shards in turn, whatever the keys are */
};

struct sluice_producer_options {
    bool no_throttle_wait;        /* a record that meets a shard's throughput limit (SLUICE_E_THROTTLED) is told as rejected instead of sent again, unless its outcome is in doubt */
    const uint8_t *stream_id;     /* 16 bytes: the incarnation of the stream that is meant: another one of its name is not written to. NULL: the one that is found */
    bool not_idempotent;          /* retries may then duplicate nothing, but an unknown outcome is reported instead of retried */
    bool no_lz4;                  /* default: batches are compressed when that saves 1/8 */
    unsigned linger_us;           /* how long to gather even when nothing is in flight; 0: send at the end of the loop's turn */
    uint32_t batch_bytes;         /* 0: 64 KiB, and up to 820 KiB while the shard's window is closed and the line is quick */
    unsigned batches_in_flight;   /* per shard, 1..5; 0: 5 (not idempotent: always 1, to keep the order) */
    uint32_t bytes_in_flight;     /* per shard, at most; 0: 4 MiB. It begins with 1 MiB; one batch is always allowed */
    uint32_t record_max;          /* largest record, key and data; 0: what the stream allows, as far as this client knows */
    size_t buffered_bytes_max;    /* records accepted and not yet completed; 0: 32 MiB */
    uint64_t delivery_timeout_ms; /* from put to giving up, and to fetch the map at first; 0: 120000; UINT64_MAX: for ever */
    /* After sluice_producer_put() answered SLUICE_E_BUSY: there is room again (or the producer is open now, or it failed: the next put
     * says so). May be NULL. */
    void (*writable)(struct sluice_producer *p, void *user);
    void *user;
    bool stop_at_failure;         /* after a record that was not acknowledged none of those that wait behind it for the same shard is sent: they are told as not acknowledged, too */
    bool no_space_wait;           /* the same as no_throttle_wait for a full disk (SLUICE_E_NO_SPACE) */
    enum sluice_distribution distribution;
    unsigned rate_percent;        /* what may be sent to a shard, in percent of what Kinesis lets it take: 1 MiB and 1,000 records a second. One second's worth may go at once. 0: no limit */
    bool zstd;                    /* compresses with zstd instead of LZ4, from feature level 15 */
};
/* The stream's map is fetched in the background; until then puts answer SLUICE_E_BUSY. 0, SLUICE_E_INVALID or SLUICE_E_MEMORY. */
int sluice_producer_open(struct sluice_client *c, const char *stream, const struct sluice_producer_options *o, struct sluice_producer **out);
/* Copies the record. 0: cb runs later. SLUICE_E_BUSY: wait for `writable`. Other codes: refused, nothing happened, cb does not
 * run: SLUICE_E_INVALID (empty or long key), SLUICE_E_TOO_LARGE, SLUICE_E_NOT_FOUND (no such stream), ... */
int sluice_producer_put(struct sluice_producer *p, const struct sluice_record *r, sluice_put_cb cb, void *user);
/* Like sluice_producer_put(), with headers, a timestamp, a null value or a Kafka key. x is copied,
 * counts toward the record's size, and may be NULL. Also returns SLUICE_E_TIMESTAMP. Below feature
 * level 13 the record's whole batch is rejected with SLUICE_E_NOT_SUPPORTED. */
int sluice_producer_put_extras(struct sluice_producer *p, const struct sluice_record *r,
                               const struct batch_extras *x, sluice_put_cb cb, void *user);
/* With distribution AUTO: the next record goes to another shard, even if the batch has room. */
void sluice_producer_next_shard(struct sluice_producer *p);
/* cb runs when all earlier records are completed; then check sluice_producer_error(). Several may wait. */
void sluice_producer_flush(struct sluice_producer *p, void (*cb)(void *user), void *user);
/* Records not completed: those never sent are completed as rejected, those sent as unknown, before this call returns (within a put's
 * callback: the other records of that batch right after it). Flush first if that is not wanted. */
void sluice_producer_close(struct sluice_producer *p);
/* Why the producer cannot work (the stream does not exist ...), or else the first failure of a record without a callback, or 0. *message describes it; with 0, it is
 * why sluice_producer_put() refused the last record that it refused, or "". It may be NULL. */
int sluice_producer_error(const struct sluice_producer *p, const char **message);
uint32_t sluice_producer_shards(const struct sluice_producer *p); /* open shards; 0 while the map is not known */

struct sluice_producer_stats {
    uint64_t records, bytes;               /* accepted */
    uint64_t acked, failed, unknown;
    uint64_t batches, batches_resent, duplicates, epochs, buffered_bytes;
    uint64_t throttled;                    /* answers that a shard's throughput limit was exceeded */
};
void sluice_producer_stats(const struct sluice_producer *p, struct sluice_producer_stats *out);

/* ---- one fetch ---------------------------------------------------------------------------------------------------------- */

/* An answer to one FETCH. The batches' bytes belong to the callback's owner if it takes them (sluice_fetched_take()). */
struct sluice_fetched {
    int code;                   /* SLUICE_OK or SLUICE_E_...; the fields below are valid with SLUICE_OK */
    const char *message;
    uint32_t retry_after_ms;
    uint64_t offset;            /* of the first record that is meant: the one asked for, or the trim horizon (from_horizon) */
    uint64_t next_offset, first_offset, end_offset, millis_behind, shard_created_s;
    bool closed;                /* the shard is closed and next_offset is its end */
    const uint32_t *children;
    size_t n_children;
    uint8_t *data;              /* whole batches as stored, each checked (batch.h reads them); the first may begin below `offset` */
    size_t len;
    uint64_t tip_ms;            /* with `fresh`, and no record was there: those that come have this time or a later one. 0: not known */
    uint64_t previous_ms;       /* sluice_fetch_options.previous_ms for next_offset */
    uint64_t unstable;          /* offsets from end_offset on that a Kafka transaction holds back */
    enum sluice_reason reason;  /* after an error: as in struct sluice_result */
    uint64_t number;
};
/* The bytes are the caller's now (free()); NULL if there are none. */
uint8_t *sluice_fetched_take(struct sluice_fetched *f);

struct sluice_fetch_options {
    uint64_t offset;
    bool from_horizon;               /* an offset before the trim horizon means the horizon; else it is SLUICE_E_EXPIRED */
    const uint8_t *stream_id;        /* 16 bytes: the incarnation that is meant, another one is SLUICE_E_NOT_FOUND; NULL: whatever has the name */
    uint32_t max_bytes, max_records; /* 0: the node's defaults */
    uint32_t wait_ms;                /* long poll; 0: at once */
    uint32_t timeout_ms;             /* with all retries, beside wait_ms; 0: the client's call_timeout_ms */
    bool continued;                  /* with shared: the rest of a call that was answered a moment ago: not counted as another one */
    bool shared;                     /* asks the leader, and counts against the shard's shared read limits: SLUICE_E_THROTTLED is told, not waited for */
    bool fresh;                      /* asks the leader, which first makes sure that it still is: every record that was acknowledged before the call is seen */
    /* From the reply that gave `offset`, or the arrival time of the record before it; 0: unchecked.
     * SLUICE_E_REWOUND then means that a restore has discarded that record: continue at
     * SLUICE_AT_TIME previous_ms + 1. */
    uint64_t previous_ms;
    bool extras; /* keep the batches' extras (batch_extras.h); otherwise they are removed */
    /* The further kinds of batches that the caller decodes: enum batch_accepts. It needs
     * BATCH_ACCEPTS_SPARSE to get the records that compaction has kept, and to pass aborted ones. */
    uint32_t accepts;
};
struct sluice_fetch;
/* Fetches once, from the shard's leader (not `shared`: from another replica while that is out of reach); calls back once, unless it is cancelled before.
 * 0 (*out, may be NULL, is valid until cb runs), SLUICE_E_INVALID or _MEMORY. */
int sluice_fetch(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_fetch_options *o,
                 void (*cb)(struct sluice_fetched *f, void *user), void *user, struct sluice_fetch **out);
void sluice_fetch_cancel(struct sluice_fetch *f);

/* ---- push -------------------------------------------------------------------------------------------------------------- */

/* How a reader or a subscription ended. */
struct sluice_read_end {
    int code;               /* SLUICE_OK: the end of the shard, or with `follow` off the end as of the start */
    const char *message;    /* with SLUICE_OK: "", or a warning that compacted records are omitted */
    bool closed;            /* the shard is closed and all of it was delivered */
    uint64_t next_offset;   /* where to go on */
    const uint32_t *children;
    size_t n_children;
};

struct sluice_subscription;

/* What was pushed: whole batches, none in a heartbeat. */
struct sluice_pushed {
    uint64_t offset;            /* first record of it that is wanted: only the very first batch may begin below */
    uint64_t next_offset, end_offset, millis_behind, shard_created_s;
    const uint8_t *data;        /* batches as stored, checked; offsets continue. Valid during the callback, unless it takes them */
    size_t len;
    bool taken;                 /* set by the callback: the bytes are its own now (free((void *)data)); credit is given back by sluice_subscription_credit() then */
    uint64_t previous_ms;       /* sluice_subscription_options.previous_ms for next_offset */
};
struct sluice_subscription_options {
    const char *consumer;       /* the registered consumer's name; NULL: consumer_id tells which */
    uint64_t consumer_id;       /* not 0: it is known already, with the map that has it (0: any); nobody is asked for it */
    uint64_t map_version;       /* of an answer that told of the consumer: nodes whose maps are older are not believed, also when it is named (0: any is) */
    uint64_t credit;            /* bytes that may be on their way or unread; 0: 1 MiB. What a callback did not take is given back after it */
    uint32_t heartbeat_ms;      /* 0: 5000 */
    uint64_t timeout_ms;        /* without a leader that takes it, before it ends with an error; 0: for ever */
    void (*started)(struct sluice_subscription *s, void *user); /* the leader took it, for the first time. May be NULL */
    void (*pushed)(struct sluice_subscription *s, struct sluice_pushed *p, void *user);
    void (*ended)(struct sluice_subscription *s, const struct sluice_read_end *end, void *user); /* the last callback. SLUICE_E_IN_USE: another began less than 5 s
                                                                                                    ago; SLUICE_E_SUPERSEDED: another took over; SLUICE_E_CORRUPT: pushes were
                                                                                                    damaged again and again, or the leader had no good copy for call_timeout_ms */
    void *user;
    uint64_t previous_ms;       /* with SLUICE_AT_OFFSET: as in sluice_fetch_options */
    bool end_if_rewound;        /* end with SLUICE_E_REWOUND instead of continuing like a reader */
    bool extras;                /* as in sluice_fetch_options */
    uint32_t accepts;           /* as in sluice_fetch_options */
};
/* Has a shard's records pushed by its leader, in order, none skipped, from `position` on; goes on at the new leader after a failure. 0, SLUICE_E_INVALID or _MEMORY. */
int sluice_subscription_open(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_position *position,
                             const struct sluice_subscription_options *o, struct sluice_subscription **out);
void sluice_subscription_credit(struct sluice_subscription *s, uint64_t bytes);
/* Everything that the leader had when it spoke last was delivered. It is told in `started` and in each push. */
bool sluice_subscription_caught_up(const struct sluice_subscription *s);
/* No callback after it returned. Also allowed in the callbacks, and needed after `ended`. */
void sluice_subscription_close(struct sluice_subscription *s);

/* ---- reader ------------------------------------------------------------------------------------------------------------ */

/* Records of one batch, consecutive offsets, in order. Compaction and aborted Kafka transactions
 * leave absent offsets between one call of `records` and the next. */
struct sluice_records {
    uint32_t shard;
    uint64_t shard_created_s;
    uint64_t time_ms;       /* arrival time of all of them */
    uint64_t millis_behind; /* how far behind the shard's end the answer was */
    size_t n;
    const struct batch_record *v;
    const struct batch_extras *extras; /* one for each record, or NULL */
};
/* Returns the headers, timestamp, null value and Kafka key of record i, or NULL if it has none. */
const struct batch_extras *sluice_record_extras(const struct sluice_records *r, size_t i);
void sluice_record_sequence(const struct sluice_records *r, size_t i, char text[SEQNO_TEXT_MAX]);

struct sluice_reader_options {
    bool no_follow;         /* end at the shard's end as of the start */
    bool fresh;             /* every fetch is confirmed by a majority (read-index) */
    bool spread;            /* read from any replica rather than the leader */
    uint32_t max_bytes;     /* per fetch, of which up to three are under way; 0: 1 MiB, or 2 on a quick line */
    uint32_t max_records;   /* per fetch; 0: no bound */
    uint32_t wait_ms;       /* long poll; 0: 5000 */
    uint64_t timeout_ms;    /* how long to try without success before the reader ends with an error; 0: for ever */
    void (*records)(struct sluice_reader *r, const struct sluice_records *batch, void *user);
    void (*ended)(struct sluice_reader *r, const struct sluice_read_end *end, void *user);     /* the last callback */
    /* Everything that the node had was delivered; told again after each time the reader fell behind. May be NULL. */
    void (*caught_up)(struct sluice_reader *r, uint64_t next_offset, void *user);
    void *user;
};
/* Reads one shard in order. Never skips: what cannot be read ends the reader with the reason (SLUICE_E_EXPIRED: the position was
 * trimmed; SLUICE_E_CORRUPT: offsets did not continue, or no replica had an undamaged copy). After failures it goes on at the same offset
 * at another replica. If the cluster is restored to an earlier state, the reader continues at the
 * first record put since then, whose offset it may have delivered before. It ends with
 * SLUICE_E_REWOUND if the shard was created after that state.
 * 0, SLUICE_E_INVALID or SLUICE_E_MEMORY. */
int sluice_reader_open(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_position *position,
                       const struct sluice_reader_options *o, struct sluice_reader **out);
/* Paused: what is fetched already waits, nothing more is fetched. May be called from the callbacks: the rest of the batches of
 * the present answer wait, too. */
void sluice_reader_pause(struct sluice_reader *r, bool paused);
uint64_t sluice_reader_next_offset(const struct sluice_reader *r);
/* No callback after it returned. Also allowed in the callbacks, and needed after `ended`. */
void sluice_reader_close(struct sluice_reader *r);

/* ---- blocking layer ------------------------------------------------------------------------------------------------------
 *
 * One handle, one thread. Each function runs the handle's own loop until its answer is there.
 *
 * In a forked child the handle opens a new loop and new connections when it is first used. Call
 * sluice_env() and sluice_handle() again there; they return NULL if that fails. */

struct sluice;
/* endpoints as in sluice_client_options; what else it needs it takes from the environment (sluice_client_environment()). 0 or SLUICE_E_...; does not wait for a connection. */
int sluice_connect(const char *endpoints, struct sluice **out);
/* Connects with these options. Only SLUICE_ZONE is taken from the environment. */
int sluice_connect_with(const struct sluice_client_options *o, struct sluice **out);
void sluice_disconnect(struct sluice *s);
struct env *sluice_env(struct sluice *s);
struct sluice_client *sluice_handle(struct sluice *s);
/* Returns the last function's error message, or a successful get's warning, or "". Valid until the
 * next call. */
const char *sluice_message(const struct sluice *s);
/* Returns SLUICE_UNKNOWN if the last put or request failed but may have taken effect, and
 * SLUICE_REJECTED if it failed without effect. */
enum sluice_outcome sluice_last_outcome(const struct sluice *s);
/* Makes waiting functions call should_stop(user) ten times a second; NULL: never. If it returns
 * true, the function returns SLUICE_E_TIMEOUT and its request is not retried. The handle remains
 * usable, but sluice_handle() may change. should_stop must not use the handle. */
void sluice_set_interrupt(struct sluice *s, bool (*should_stop)(void *user), void *user);
int sluice_create(struct sluice *s, const char *stream, uint32_t shards);
/* Puts one record and waits until it is durable on a majority. sequence may be NULL, else room for the number. */
int sluice_put(struct sluice *s, const char *stream, const void *key, size_t key_len, const void *data, size_t data_len,
               char *sequence /* SEQNO_TEXT_MAX */);
/* Like sluice_put(), with the arguments of sluice_producer_put_extras(). */
int sluice_put_extras(struct sluice *s, const char *stream, const struct sluice_record *r,
                      const struct batch_extras *x, char *sequence);
/* Reads a shard from a position to its present end, calling `each` for every record (false: stop here). */
int sluice_get(struct sluice *s, const char *stream, uint32_t shard, const struct sluice_position *from,
               bool (*each)(const struct sluice_records *batch, size_t i, void *user), void *user);
/* The same for all shards that the stream has now, one after another, parents before their children: each key's records come in the order in which they were put. A sequence number is a
 * position in one shard, so it does only for a stream of one: SLUICE_E_INVALID otherwise. */
int sluice_get_stream(struct sluice *s, const char *stream, const struct sluice_position *from,
                      bool (*each)(const struct sluice_records *batch, size_t i, void *user), void *user);
/* Any control request. On success *reply is the caller's: protobuf_c_message_free_unpacked(*reply, NULL). */
int sluice_request(struct sluice *s, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o,
                   ProtobufCMessage **reply);

#ifdef __cplusplus
}
#endif
#endif
