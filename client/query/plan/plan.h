/* plan.h: what a query's text means: which rows go where, and which SQL makes rows of rows.
 *
 * A *relation* has rows: a stream's records, what statements insert into a stream of the query's own, or a
 * reference table. A *statement* makes rows of rows:
 *
 *   PLAN_EACH   of each record by itself, where it was read. Its SQL runs over a portion of the relation
 *   the others  of many records: a *feed* for each place in its FROM picks what it needs of a relation, and sends
 *               it to the partition of its key. There the SQL runs over the rows that were kept
 *
 * All SQL here is DuckDB's, put together by the planner from the tree that DuckDB makes of the user's text. Names that
 * it uses:
 *
 *   part_<r>            the present portion of relation r: `__at` BIGINT (which record of the portion it comes of),
 *                       `__time` BIGINT (microseconds since 1970), then the relation's columns
 *   kept_<s>_<f>        the rows of feed f of statement s that the statement may see now: `__time`, `__key`, `__n`, the
 *                       feed's columns, and for windows `window_start` and `window_end` (TIMESTAMPTZ)
 *   table_<r>           a reference table, whole; of a PLAN_LATEST the newest row of each partition key
 *   now                 SLIDE: one row with `new_from` and `new_until` BIGINT, microseconds since 1970
 *
 * A statement has a feed for each table that it reads, too, with all columns of the relation: it waits until that is there. The
 * __key of a PLAN_LATEST is the record's partition key. */
#ifndef SLUICE_QUERY_PLAN_H
#define SLUICE_QUERY_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum { PLAN_STATEMENTS_MAX = 64, PLAN_FEEDS_MAX = 8 };

struct plan_column {
    char *name;
    char *type; /* DuckDB's name of it, such as DECIMAL(18,2) */
};
struct plan_columns {
    struct plan_column *v;
    size_t n;
};

enum plan_relation_kind {
    PLAN_SOURCE, /* records of a stream: Query.inputs[of] */
    PLAN_INNER,  /* what statements insert: CREATE STREAM */
    PLAN_TABLE,  /* a reference table: Query.tables[of] */
    PLAN_LATEST  /* the newest record of each partition key: Query.inputs[of], as a table */
};
struct plan_relation {
    enum plan_relation_kind kind;
    char *name;
    unsigned of;
    struct plan_columns columns; /* SOURCE, LATEST: the declared ones, then stream_columns */
};

enum plan_window {
    PLAN_EACH,    /* no window: each record by itself */
    PLAN_ARRIVED, /* the same beside tables: at the partition, as soon as it arrives */
    PLAN_HOP,     /* [k * slide, k * slide + size); tumbling if both are the same */
    PLAN_SESSION, /* per key: until nothing came for `size` */
    PLAN_STAGGER, /* per key: begins with the first row behind the last window, and takes `size` */
    PLAN_SLIDE    /* each row with those of the `size` before it */
};
enum plan_spread {
    PLAN_BY_KEY, /* a row goes to the partition of its __key */
    PLAN_ONE,    /* all rows of the statement go to the same partition */
    PLAN_ALL     /* every partition gets them: reference tables */
};

struct plan_feed {
    unsigned relation;
    enum plan_spread spread;
    /* SELECT over part_<relation>: `__time` BIGINT; `__key` VARCHAR, never NULL; `__n` BIGINT, the records that the
     * row stands for; then `columns`. If the statement only counts, sums and the like, this does it already for the
     * portion, and the statement's SQL adds up. */
    char *scan;
    struct plan_columns columns;
    /* SELECT over kept_<s>_<f> of `__time`, `__key`, `__n` and `columns` again: fewer rows that mean the same. So a day's
     * window does not keep each second's sums. HOP: it runs over the rows of a *pane*, [k * g, (k + 1) * g) with
     * g = gcd(size, slide), and __time stays in that. NULL: the rows cannot be merged. */
    char *merge;
    bool event_time;  /* __time is of a user's column; else it is when the record arrived */
    int64_t delay_us; /* how much later than the newest a row may come */
};

struct plan_function; /* functions.h */

struct plan_statement {
    enum plan_window window;
    int64_t size_us, slide_us;
    struct plan_feed *feeds; /* EACH: none */
    size_t n_feeds;
    unsigned relation; /* EACH: what it reads */
    /* EACH: SELECT `__at`, `__time`, `__key`, columns FROM part_<relation>, in the order of __at.
     * Else: SELECT `__time`, `__key`, columns FROM kept_<s>_<f>..., in an order that is the same each time.
     * HOP runs for one window after another, so __time may be any constant there. SESSION and STAGGER run for all
     * windows that close together, SLIDE for all rows that became final together: `new_from` and `new_until` of the
     * table `now` are their range of times. A result's time is the window's end less a microsecond.
     * __key: the output's partition key, or NULL: that of the record; without one, any. */
    char *sql;
    struct plan_columns columns;
    struct row_function
        *function; /* further columns for each row, in their order; NULL: none. See functions.h */
    bool inner;    /* `into` is a relation; else a target */
    unsigned into;
    unsigned line; /* of the text, where it begins: for messages */
};

struct plan_target {
    char *stream; /* "": it is a delivery */
    char *delivery;
    Sluice__QueryFormat format;
};

struct plan {
    struct plan_relation *relations;
    size_t n_relations;
    struct plan_statement *statements;
    size_t n_statements;
    struct plan_target *targets;
    size_t n_targets;
    bool partitioned; /* some statement has feeds */
    bool spreads;     /* more than one partition is of use */
    uint32_t id;      /* of text and inputs: what another plan has kept is of no use to this one */
};

struct duckdb;
/* NULL: `why` says what is wrong, with its line and column, and what to write instead where there is something.
 * The database is used for checks, and is left as it was. */
struct plan *plan_make(struct duckdb *d, const Sluice__Query *q, char why[ERR_MAX]);
void plan_free(struct plan *p);

#endif
