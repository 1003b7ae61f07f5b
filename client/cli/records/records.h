/* records.h: the records of a stream's shards on the standard output, what `sluice get` and `sluice tail` share.
 *
 * They differ in where a shard's records come from: the source, fetches or pushes. records.c decides which shards are read when (children behind their parents), merges them
 * by arrival time and pauses a shard while enough of it waits; records_print.c writes. */
#ifndef SLUICE_RECORDS_H
#define SLUICE_RECORDS_H

#include "client/lib/aggregate.h"
#include "client/cli/cli.h"
#include "client/cli/records/kafka_offsets.h"
#include "client/cli/records/record_decoder.h"
#include "client/common/merge.h"
#include "client/common/record_key.h"

struct records;

struct records_shard {
    struct records *all;
    uint32_t shard;
    void *from;    /* the source's own, from open() to close(); else NULL */
    unsigned source;
    bool started, ended, paused;
    bool known;    /* the map told what follows; of a child that its parent named, it has yet to */
    bool open;     /* or held by a transaction, when it was first seen */
    bool brought;  /* records */
    uint64_t latest; /* where it ended when the command began, if that is asked for and known; else CLI_NO_OFFSET */
    bool behind;   /* it was read from its beginning: so are its children, though it may have been closed and empty when it was first heard of */
    uint32_t n_parents, parents[2];
    bool is_skipped; /* it cannot have the key of --key */
    bool retired;  /* a restore removed it, or another entry reads it again */
    bool reopened; /* it had ended before a restore, and continues at resume_ms */
    uint64_t resume_ms; /* a time between the records that were read and later ones */
};

struct records_source {
    int (*open)(struct records_shard *s, const struct sluice_position *from); /* 0 or a SLUICE_E_ code */
    void (*pause)(struct records_shard *s, bool paused);                     /* nothing is delivered during the call */
    void (*close)(struct records_shard *s);
    /* What someone can do about this error; "" if that is clear. */
    const char *(*hint)(int code);
};

/* Where the lines go. */
struct records_out {
    char *text;
    size_t len;
    uint64_t written; /* bytes that were flushed */
    bool json, broken, terminal;
    bool shows_key, shows_headers;
    struct record_decoder *decoder; /* may be NULL */
    struct record_decoder *keys;    /* for --key and --show-key; may be NULL */
};

struct records {
    struct cli *cli;
    const struct records_source *source;
    void *user;             /* the source's */
    /* Optional. Receives the records instead of the output, and returns false after an error. */
    bool (*visit)(struct records *g, const struct sluice_records *b, size_t i);
    struct sluice_position from;
    bool follow;            /* goes on with what arrives later, and with children */
    bool whole, by_sequence; /* no --shard; --start is a sequence number */
    uint32_t only;
    bool by_partition, by_offset; /* --partition and --offset are given */
    uint32_t partition;
    uint64_t kafka_offset;
    uint64_t until_ms; /* records that arrived at this time or later are not printed */
    const char *key;   /* of --key, or NULL */
    struct key_query key_query;
    bool key_failed;   /* a key could not be decoded, and the error was printed */
    bool by_hash;      /* only the shards whose range has key_hash are read */
    struct hash128 key_hash;
    bool by_last; /* --last is given */
    uint64_t last;
    struct records_start {
        uint32_t shard;
        uint64_t offset;
    } * starts; /* with --last: the shards that do not start at their oldest record */
    size_t n_starts;
    struct kafka_bases *kafka; /* NULL if the output has no Kafka positions */
    uint64_t limit, given;
    bool direct;            /* one shard, nothing to merge */
    bool asking;            /* for the map */
    bool warned;            /* that compacted records are omitted */
    bool done;
    int status;
    int failed_code;        /* 0, or why it ended: told when the loop has ended */
    char failed_what[96], failed_message[256];
    struct records_out out;
    bool apart;             /* --deaggregate */
    struct aggregate_reader aggregate;
    struct env_timer again, watch; /* following: is anybody still reading what is written? */
    struct env_signal interrupt;
    struct merge *merge;
    struct records_shard **shards; /* by source */
    size_t n_shards;
};

/* Fetches records with a reader for each shard (get.c). */
extern const struct records_source records_fetch_source;
/* Sets which of the records that open transactions hide a new reader must wait for. */
void records_set_required(const struct records *g, struct sluice_reader *r);

/* The options that both commands have. */
#define RECORDS_OPTIONS_SHARD \
    {"last", "N", \
     "start at the last N records by arrival time, counted over all shards that are read; an " \
     "aggregate counts as one, and shards' records of the same millisecond have no order"}, \
        {"key", "KEY", \
         "print only the records with this key, as --show-key or JSON prints it; implies " \
         "--deaggregate"}, \
        {"search", "all|hash", \
         "with --key: read all shards (default), or only those for the key's hash, which misses " \
         "records from Kafka producers or with explicit hash keys"}, \
        {"shard", "ID", "read only this shard"}, \
        {"partition", "N", "read only this Kafka partition"}, \
        {"offset", "N", "with --partition: start at this Kafka offset"}, \
    { \
        "limit", "N", "stop after N records (default 0: no limit)" \
    }
#define RECORDS_OPTIONS_FORMAT \
    {"format", "data|json", "print only the data (default), or a JSON object per record"}, \
    KAFKA_OFFSETS_OPTION, \
    {"show-key", NULL, "print the key and a tab before the data"}, \
    {"show-headers", NULL, "print the headers as NAME=VALUE,... and a tab before the data"}, \
    {"raw", NULL, "do not decode the records by their stream's formats"}, \
    {"deaggregate", NULL, \
     "unpack aggregates created by the KPL or a publisher, and print the records in them"}
/* Reads them into *r. otherwise: the position without --start. 0 or CLI_USAGE. */
int records_options(struct records *r, struct cli *c, enum sluice_position_kind otherwise);
/* Writes the records; r's fields up to by_sequence are set. Returns the exit status. */
int records_run(struct records *r);
/* Writes the records of all shards of `info`, or of the shard `only`. Returns the exit status. */
int records_read(struct records *r, const Sluice__StreamInfo *info);

static inline bool records_limit_reached(const struct records *r)
{
    return r->limit != 0 && r->given == r->limit;
}

/* ---- records_partition.c ---- */

/* Reads --partition and --offset, after the other options. Returns the exit status. */
int records_parse_partition(struct records *g);
/* Writes the records of g->partition. Returns the exit status. */
int records_read_partition(struct records *g, const Sluice__StreamInfo *s);

/* ---- what a source tells ---- */

void records_came(struct records_shard *s, const struct sluice_records *batch);
/* Everything that there was is delivered. */
void records_caught_up(struct records_shard *s);
/* The last word about a shard. */
void records_ended(struct records_shard *s, const struct sluice_read_end *end);

/* ---- records_print.c ---- */

void records_out_open(struct records_out *o, bool json);
void records_out_close(struct records_out *o);
enum { RECORDS_PLAIN = -1 };
/* sub_sequence: the record's place in the aggregate that it was taken from, else RECORDS_PLAIN. False: nobody reads it any more, or it cannot be written, which was told. */
bool records_out_add(struct records_out *o, const struct sluice_records *b, size_t i,
                     int64_t sub_sequence, const struct kafka_base *base);
/* The record as --format json prints it; malloc'ed. Here and above, `base` is NULL unless the
 * record's Kafka position is shown. */
char *records_json(const struct sluice_records *b, size_t i, int64_t sub_sequence,
                   const struct kafka_base *base);
/* Appends the start of a line for record_decoder_format(): the object, or the Kafka position. */
void records_begin_line(const struct sluice_records *b, size_t i, int64_t sub_sequence,
                        const struct kafka_base *base, bool json, struct strbuf *line);
/* Adds lines that are already formatted. */
void records_out_add_lines(struct records_out *o, const struct strbuf *lines);
bool records_out_flush(struct records_out *o);
/* A follower that has nothing to write would not notice that its reader has gone. */
bool records_out_gone(void);

#endif
