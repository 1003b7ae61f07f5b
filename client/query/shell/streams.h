/* streams.h: exposes a cluster's streams as DuckDB tables.
 *
 * streams_table() creates a view for a stream. Its columns are the members of the JSON records,
 * followed by the built-in stream columns. stream_function.c reads the rows when a statement
 * runs. */
#ifndef SLUICE_QUERY_STREAMS_H
#define SLUICE_QUERY_STREAMS_H

#include <pthread.h>
#include <stdatomic.h>

#include "client/query/db/duckdb.h"
#include "client/query/db/fields.h"
#include "client/query/db/stream_columns.h"
#include "client/sluice.h"
#include "proto/record_formats.h"
#include "proto/util/err.h"

/* The part of a stream that a statement must read. It is the whole stream unless a condition
 * narrows it. */
struct stream_range {
    uint64_t from_ms, until_ms; /* range of arrival times, in ms since the epoch */
    char key[1025];             /* read only this partition key; "" for all */
    uint32_t shard;             /* read only this shard; UINT32_MAX for all */
};

struct declared_columns; /* see columns.h */
struct stream_decoding;  /* see stream_decoding.h */

struct stream_table {
    char name[252];
    /* declared columns; NULL if they are inferred from the newest records */
    struct declared_columns *declared;
    /* the last statement's first warning, which continues "stream NAME has"; "" if none */
    char misfit[400];
    struct fields fields;
    struct fields json_columns;       /* the declared ones, for their nested fields */
    struct stream_decoding *decoding; /* NULL unless the stream declares formats */
    /* The last statement read all inferred columns, and found records with further members.
     * other_fields has the members of those records. */
    bool has_other_members;
    struct fields other_fields;
    bool is_table;  /* of a materialized view: its name means the current rows */
    bool has_steps; /* such a table records its complete steps (view_steps.h) */
    bool has_end;   /* streams.cut_lock protects this and the next two fields */
    uint64_t end;
    char staleness[120];       /* the last statement's warning, which continues "view NAME" */
    bool has_gaps;             /* compaction leaves absent offsets */
    bool is_held;              /* some shards are omitted */
    char omitted[ERR_MAX];     /* the last statement's warning of compacted records; "" if none */
    bool sampled, has_records; /* the newest records have been sampled; the sample was not empty */
    struct stream_shard {
        uint32_t shard;
        bool open;       /* or held by a transaction (held_shards.h) */
        bool is_omitted; /* an ancestor is held */
        /* offset after the last record of a completed statement; 0 if there was none */
        uint64_t next;
        /* offset that the running statement reached; streams_commit() moves it to `next` */
        uint64_t reached;
    } * shards;
    size_t n_shards;
    struct stream_range range;
    bool used;    /* the most recently prepared statement reads this stream */
    bool resumes; /* read each shard from its `next` offset */
    /* name of the temporary table that caches the records for follow.c; "" if none */
    char kept[40];
    bool newest_only;     /* the statement needs only the newest record of each partition key */
    bool reads_latest;    /* the statement calls latest() on it */
    bool is_looked_up;    /* and joins its versions as of the times of other rows */
    bool view_is_current; /* the view exists and matches the current columns */
    bool has_misfit;      /* a scan has failed at a value that does not fit its column */
    bool widened;         /* a column's type was widened, so the statement must be run again */
};

struct streams {
    struct duckdb *duckdb;
    struct sluice_client_options client;
    /* always infer columns from the newest records, even if some are declared */
    bool ignore_declared;
    bool follows;                /* the statement is repeated, so it awaits no open transaction */
    const char *source_format;   /* words that override the streams' formats; may be NULL */
    atomic_bool lacks_schema;    /* a statement has failed because a schema is unavailable */
    enum sluice_outcome outcome; /* of the last streams_request() */
    unsigned metadata;           /* the set of undeclared metadata columns that all views have */
    atomic_uint_fast64_t read_records, read_bytes; /* totals over all statements */
    pthread_mutex_t cut_lock;
    uint64_t cut_ms; /* the statement reads all views as of this source time; 0: not yet chosen */
    pthread_mutex_t lock; /* protects the fields below */
    struct stream_table **tables;
    size_t n_tables;
    struct sluice *idle[16]; /* pool of idle connections */
    size_t n_idle;
    struct field **numbered; /* the nested fields that statements read, by their number less one */
    size_t n_numbered;
    bool nested_widened;    /* one of them was widened, so the statement must be run again */
    struct fields *retired; /* of earlier formats; views may still refer to them */
    size_t n_retired;
};

/* Initializes s and registers sluice_stream() with DuckDB. The strings in `client` must outlive s.
 * Unless noted otherwise, the functions below are not thread-safe. Returns false and fills err on
 * failure. */
bool streams_open(struct streams *s, struct duckdb *d, const struct sluice_client_options *client,
                  char err[ERR_MAX]);
void streams_close(struct streams *s);

/* Returns the table for a stream, with its range reset to the whole stream. The first call samples
 * the newest records to infer the columns. Returns NULL on failure; err is then "" if the stream
 * does not exist. */
struct stream_table *streams_table(struct streams *s, const char *name, char err[ERR_MAX]);
/* Recreates the views of tables whose columns were widened. Returns false if no column or nested
 * field was, or on failure, which fills err. */
bool streams_refresh_views(struct streams *s, char err[ERR_MAX]);

/* Defines the view of a stream's name. `records` is a FROM item with the columns of
 * sluice_records(), or NULL to read the stream. Returns false and fills err on failure. */
bool streams_define_view(struct streams *s, const struct stream_table *t, const char *records,
                         char err[ERR_MAX]);

/* These two return 0 and set *reply, which the caller frees. Otherwise they return a SLUICE_E_ code
 * with the reason in err, and *reply is NULL. The description has the declared columns. */
int streams_request(struct streams *s, enum frame_kind kind, const ProtobufCMessage *m,
                    ProtobufCMessage **reply, char err[ERR_MAX]);
int streams_describe(struct streams *s, const char *name, Sluice__StreamReply **reply,
                     char err[ERR_MAX]);
/* Replaces *formats with those that apply to a stream, unless it cannot be described. */
void streams_get_formats(struct streams *s, const char *name, Sluice__RecordFormats **formats);

/* Returns the number of a nested field, by which its functions report values that do not fit. */
uint32_t streams_number_field(struct streams *s, struct field *f);

/* Gives all views this set of metadata columns (record_metadata.h). Returns false and fills err on
 * failure. */
bool streams_set_metadata(struct streams *s, unsigned metadata, char err[ERR_MAX]);

/* Samples the newest records of the last statement's streams again. Returns true if they have new
 * members, which streams_refresh_views() then turns into columns. */
bool streams_resample(struct streams *s);

/* Adds the members that the last statement found, but had no columns for. Returns true if there
 * were any, which streams_refresh_views() then turns into columns. */
bool streams_add_found_members(struct streams *s);

/* Writes a warning to err if the last statement read values as NULL or as strings, or omitted
 * members or compacted records, or read a view that lacks records. Otherwise sets err to "". */
void streams_get_mismatch(struct streams *s, char err[ERR_MAX]);

/* Commits the offsets that the last statement reached, so that a table with `resumes` set continues
 * after them. */
void streams_commit(struct streams *s);

/* Takes a connection from the pool, or opens one. Return it with streams_release_connection(). Both
 * are thread-safe. Returns 0 or a SLUICE_E_ code. */
int streams_acquire_connection(struct streams *s, struct sluice **out);
void streams_release_connection(struct streams *s, struct sluice *handle);

/* Registers the table functions sluice_stream() and sluice_records() with DuckDB
 * (stream_function.c). Returns false on failure. */
bool stream_function_register(struct streams *s);

#endif
