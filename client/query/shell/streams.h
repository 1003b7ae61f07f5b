/* streams.h: the streams of a cluster as tables of DuckDB.
 *
 * streams_table() makes a view for a stream: the members of its records' JSON as columns, then what the
 * stream knows of each record. stream_function.c reads the rows when a statement runs. */
#ifndef SLUICE_QUERY_STREAMS_H
#define SLUICE_QUERY_STREAMS_H

#include <pthread.h>
#include <stdatomic.h>

#include "client/query/db/duckdb.h"
#include "client/query/db/fields.h"
#include "client/query/db/stream_columns.h"
#include "client/sluice.h"
#include "proto/util/err.h"

/* What of a stream a statement can need. All of it, unless a condition says otherwise. */
struct stream_range {
    uint64_t from_ms, until_ms; /* arrival times */
    char key[1025];             /* only this partition key; "": all */
    uint32_t shard;             /* only this one; UINT32_MAX: all */
};

struct declared; /* columns.h */

struct stream_table {
    char name[132];
    struct declared *declared; /* its columns; NULL: its newest records tell them */
    char misfit[300]; /* what the last statement met first that does not fit them; "": nothing */
    struct fields fields;
    bool learnt, has_records; /* its newest records were looked at; there were some */
    struct stream_shard {
        uint32_t shard;
        bool open;
        uint64_t
            next; /* behind the last record that a statement has read to its end; 0: none has */
        uint64_t reached; /* the same of the one that runs */
    } * shards;
    size_t n_shards;
    struct stream_range range;
    bool used;     /* by the last statement that was prepared */
    bool resumes;  /* only records from `next` on are read */
    char kept[40]; /* the table with its records, while a result is followed; "": there is none */
    bool viewed;   /* its view fits its fields */
    bool
        widened; /* a value did not fit its column, which has a wider type now: the statement is to run anew */
};

struct streams {
    struct duckdb *duckdb;
    struct sluice_client_options client;
    bool undeclared;                               /* the newest records alone tell the columns */
    atomic_uint_fast64_t read_records, read_bytes; /* so far */
    pthread_mutex_t lock;                          /* of what follows */
    struct stream_table **tables;
    size_t n_tables;
    struct sluice *idle[16]; /* connections that wait for the next statement */
    size_t n_idle;
};

/* The options' texts must stay. False: `why`. One thread, but for what says otherwise. */
bool streams_open(struct streams *s, struct duckdb *d, const struct sluice_client_options *client,
                  char why[ERR_MAX]);
void streams_close(struct streams *s);

/* The stream's table, with all of its records in range; NULL with an empty `why`: there is no such stream. Reads
 * some of its newest records when it is asked for the first time. */
struct stream_table *streams_table(struct streams *s, const char *name, char why[ERR_MAX]);
/* Makes the view anew where a column was widened. False: none was, or `why` says what failed. */
bool streams_renew(struct streams *s, char why[ERR_MAX]);

/* Looks at the newest records of the last statement's streams again. True: they have members that were not known;
 * streams_renew() makes columns of them. */
bool streams_relearn(struct streams *s);

/* What in the last statement's streams did not fit their declared columns, and so had no value; "": nothing did. */
void streams_misfits(const struct streams *s, char why[ERR_MAX]);

/* The records that were read since the last call count as read, so that `resumes` goes on behind them. */
void streams_commit(struct streams *s);

/* A connection, to be given back. Any thread. 0 or SLUICE_E_... */
int streams_take(struct streams *s, struct sluice **out);
void streams_give(struct streams *s, struct sluice *handle);

/* stream_function.c */
bool stream_function_register(struct streams *s);

#endif
