/* planner.h: what the planner's files share.
 *
 * A *draft* is a statement on its way to a plan: its tree, as DuckDB makes it of the user's text, and the *places*
 * in it where a stream or table stands in a FROM. The first error stays. Texts and trees live until the plan is made. */
#ifndef SLUICE_QUERY_PLANNER_H
#define SLUICE_QUERY_PLANNER_H

#include <jansson.h>

#include "client/query/functions/functions.h"
#include "client/query/plan/plan.h"
#include "client/query/plan/script.h"
#include "client/query/db/sql.h"
#include "proto/util/err.h"

enum {
    PLAN_KEYS_MAX = 8,
    PLAN_CTES_MAX = 64,
    PLAN_GROUPS_MAX = 32,
    PLAN_COLUMNS_MAX = 1000, /* that are declared */
    PLAN_RESULT_MAX = PLAN_COLUMNS_MAX + 24,
    PLAN_DEPTH_MAX = 200 /* expressions in expressions */
};

struct planner {
    struct duckdb *duckdb;
    const Sluice__Query *query;
    const char *text; /* of all statements */
    bool translated;  /* it is not the user's own */
    struct plan *plan;
    char *why;
    char said[ERR_MAX]; /* by DuckDB, the last time that it could not convert something */
    bool failed;
    json_t *types; /* names of types that were declared, and are some */
    json_t *aggregates,
        *changing; /* names of functions: that make one value of many; whose answers change */
    struct planner_memory *memory;
};

/* ---- plan_duckdb.c: texts, trees and types, by DuckDB ---- */

void *planner_own(struct planner *p, void *memory);        /* free() it in the end */
json_t *planner_own_tree(struct planner *p, json_t *tree); /* the same for a reference */
void planner_free(struct planner *p);
char *planner_text(struct planner *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
char *planner_end(struct planner *p, struct sql *s);     /* ends it: its text */
char *planner_name(struct planner *p, const char *name); /* quoted */

/* at: where in the text; NULL: no place. Returns false. */
bool planner_fail(struct planner *p, const char *at, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The tree of a query that stands at `at` in the text; NULL: failed. */
json_t *planner_parse(struct planner *p, const char *query, const char *at);
/* The tree of an expression, or of what may stand in a FROM, that the planner wrote itself. */
json_t *planner_expression(struct planner *p, const char *text);
json_t *planner_from(struct planner *p, const char *text);
/* And back; NULL: DuckDB cannot. An expression's alias is left out. */
char *planner_query_text(struct planner *p, json_t *node);
char *planner_expression_text(struct planner *p, json_t *e);

/* The columns of a query's result. at: where it stands in the text, for messages; NULL: what is wrong is not told.
 * users: it is the user's own text, so that DuckDB's places in it count from there. */
bool planner_describe(struct planner *p, const char *query, const char *at, bool users,
                      struct plan_columns *out);
bool planner_run(struct planner *p, const char *sql); /* a statement of the planner's own */
void plan_columns_add(struct plan_columns *c, const char *name, const char *type);
void plan_columns_free(struct plan_columns *c);
/* DuckDB's names of declared types. False: one is none. */
bool planner_types(struct planner *p, const char *whose, struct plan_columns *c, const char *at);

/* ---- plan_tree.c: looking at trees ---- */

const char *tree_text(const json_t *o, const char *name); /* "": there is none */
bool tree_is(const json_t *o, const char *type);          /* its class or type */
/* The same expression, wherever it stands. Columns may be called with and without the table's name. */
bool tree_same(json_t *a, json_t *b);
/* The first part for which `is` holds. What SELECTs in expressions have inside is left out. */
json_t *tree_find(json_t *e, bool (*is)(json_t *e, void *user), void *user);
json_t *tree_find_all(json_t *e, bool (*is)(json_t *e, void *user),
                      void *user); /* with what they have inside */
bool tree_is_aggregate(json_t *e, void *planner);
bool tree_is_star(json_t *e, void *unused);
bool tree_is_window(json_t *e, void *unused);
bool tree_is_subquery(json_t *e, void *unused);
json_t *tree_modifier(json_t *node,
                      const char *type);    /* LIMIT_MODIFIER and the like; NULL: there is none */
size_t tree_offset(const json_t *e);        /* in the statement's text; SIZE_MAX: not known */
void tree_become(json_t *e, json_t *other); /* takes its members */

/* ---- drafts: plan_places.c ---- */

enum place_kind {
    PLACE_PLAIN,  /* a stream, each record by itself */
    PLACE_WINDOW, /* the rows of a window */
    PLACE_TABLE   /* a reference table, or the newest records of a stream */
};
struct place {
    enum place_kind kind;
    json_t *from; /* in the tree */
    unsigned relation;
    const char *alias; /* by which columns are called */
    bool renamed;      /* the columns have names of the statement's own */
    enum plan_window window;
    int64_t size_us, slide_us, delay_us;
    const char *time; /* an expression over the relation; NULL: when records arrived */
    const char *keys[PLAN_KEYS_MAX];
    size_t n_keys;
    size_t begin,
        end; /* the text of a function, and that of the relation's name; end 0: it is none */
    const char *name;
    const char *where; /* what its rows must fulfil in any case; NULL: nothing */
    unsigned feed;
};
struct draft {
    struct planner *planner;
    const struct script_statement *script;
    struct plan_statement *out;
    unsigned number; /* of the statement */
    char *text;      /* the SELECT; each sign stands where it stands in the user's */
    json_t *node;
    struct place places[PLAN_FEEDS_MAX];
    size_t n;
    struct {
        json_t *from, *query; /* a name in FROM, and the SELECT of WITH that it means */
        unsigned places;
        bool renamed; /* its columns have other names than its SELECT gives them */
    } ctes[PLAN_CTES_MAX];
    size_t n_ctes;
    enum plan_window window;
    int64_t size_us, slide_us;
    unsigned streams;   /* bits of the places that are no tables */
    bool uses_time;     /* it has columns called __time: the rows' times */
    struct place *main; /* EACH, ARRIVED: the stream that is read */
    struct {
        json_t *of[PLAN_FEEDS_MAX];       /* of each place */
        const char *text[PLAN_FEEDS_MAX]; /* VARCHAR, the same for equal values */
    } keys[PLAN_KEYS_MAX];                /* by which rows are spread */
    size_t n_keys;
    unsigned work;
    struct row_function *function; /* its FROM is one; NULL: it is not */
    struct plan_columns result;    /* of the user's SELECT */
    bool whole;                    /* a column called partition_key is one like others */
    bool done;
};
bool draft_read(struct draft *s); /* text and places */
const struct plan_relation *place_relation(const struct draft *s, const struct place *p);
/* The relation's column that the place shows by this name; NULL: it has none. */
const struct plan_column *place_column(const struct draft *s, const struct place *p,
                                       const char *name);
/* Bits of the places that stand in a part of the tree, also through names of WITH. */
unsigned draft_places(struct draft *s, json_t *part);
/* The stream or table of that name. False: failed, at `at`. */
bool place_find(struct draft *s, const char *name, const char *at, unsigned *relation);
bool place_find_latest(struct draft *s, struct place *p, const char *at); /* of its stream */

/* ---- plan_windows.c: functions in a FROM ---- */

bool place_read_function(struct draft *s, struct place *p, const char *name);
bool draft_interval(struct draft *s, json_t *e, int64_t *us); /* microseconds of a constant */
static inline const char *draft_at(const struct draft *s, size_t offset)
{
    return s->script->query.p + (offset <= s->script->query.n ? offset : 0);
}
/* ---- plan_streams.c: what is read and written ---- */

bool planner_relations(struct planner *p); /* of the query's inputs and tables */
bool planner_stream(struct planner *p, const struct script_statement *s); /* of a CREATE STREAM */
bool draft_target(struct draft *s);
bool draft_columns(struct draft *s); /* of what it writes, once `result` is known */

/* ---- plan_check.c: what is wrong in the user's own words ---- */

bool draft_check(struct draft *s); /* sets `result` */

/* ---- plan_from.c: the FROM of a SELECT ---- */

struct from_item {
    struct place *place; /* NULL: a SELECT, or a function */
    json_t *query;       /* a SELECT; NULL: none */
    unsigned streams;    /* places in it that are no tables */
    const char *alias;
    bool nullable; /* a join makes rows without it, or only looks at it */
};
struct from {
    struct draft *draft;
    struct from_item items[PLAN_FEEDS_MAX * 2];
    size_t n;
    struct {
        json_t *a, *b; /* are equal in all rows where neither is NULL */
    } equals[PLAN_KEYS_MAX * 2];
    size_t n_equals;
    bool outside; /* rows of tables stay in it that meet no row of a stream */
    bool unsure;  /* that, or something in it is not understood */
};
void from_read(struct from *f, struct draft *s, json_t *select);
/* Does a SELECT have a column of that name? Sets what it is, in its own words; NULL: the same as in its FROM. */
bool from_output(json_t *query, const char *name, json_t **what);
/* The one item whose columns alone the expression needs; NULL: several, none, or it is not known. */
struct from_item *from_owner(struct from *f, json_t *e);
/* What GROUP BY means, as expressions of the tree. False: it is not known. */
bool from_groups(struct from *f, json_t *select, json_t *out[PLAN_GROUPS_MAX], size_t *n);

/* ---- plan_spread.c: which rows must meet ---- */

/* Sets `keys`; none: all rows must meet. False: failed. */
bool draft_spread(struct draft *s);
/* SQL of the key of a place's row: a VARCHAR, never NULL. */
const char *draft_key(const struct draft *s, const struct place *p);
/* A FROM with a relation's columns and no rows: for DuckDB's judgement of expressions. */
const char *draft_empty(struct draft *s, const struct place *p);
/* The type of an expression over the place's columns; NULL: it has none. */
const char *draft_type(struct draft *s, const struct place *p, const char *expression);
bool planner_is_number(const char *type);
/* What a stream's relation calls the partition key. */
const char *relation_partition_key(const struct plan_relation *r);

/* ---- plan_feeds.c: what is sent ---- */

bool draft_feeds(struct draft *s);
void draft_feed_add(struct draft *s, struct place *p, enum plan_spread spread, const char *scan,
                    struct plan_columns *columns);              /* takes the columns */
const char *draft_time(struct draft *s, const struct place *p); /* SQL of __time; NULL: failed */

/* ---- plan_reduce.c: what is counted and summed before it is sent ---- */

/* Makes the feed, and the SELECT one over that. False: it cannot be done, and nothing has changed. */
bool draft_reduce(struct draft *s);

/* ---- plan_order.c: what makes results the same each time ---- */

/* Do they depend on the order in which rows with these columns are read? */
bool order_matters(struct draft *s, const struct plan_columns *c);
/* Makes ORDER BY and LIMIT total. False: the statement has no order of its own. */
bool order_total(struct draft *s, size_t columns);

/* ---- plan_build.c: the statement's SQL ---- */

/* How the user's SELECT, with the plan's tables in its places, becomes the statement's SQL:
 *   SELECT at, time, key, its columns FROM rows (its text) AS __s(c0, c1, ..., hidden columns) WHERE where */
struct wrapping {
    const char *at, *time, *key; /* at: "" but for EACH */
    const char *rows;   /* what the SELECT is joined with for each of them, and a comma; or "" */
    const char *where;  /* NULL: all */
    const char *hidden; /* names of the columns behind the user's, each with a comma before it */
    const char *order;  /* ""; the SELECT's own is total */
};
bool draft_build(struct draft *s);
/* Writes a table into the place: hidden (columns, each with a comma behind it), then the relation's columns, of `source`. */
void build_place(struct draft *s, struct place *p, const char *hidden, const char *source);
/* Adds a column to the user's SELECT, which its own stars leave out. */
void build_column(struct draft *s, const char *expression);
void build_hide(struct draft *s, const struct place *p, const char *name);
/* Do all streams stand in the FROM of the SELECT itself, with nothing that would show hidden columns? */
bool build_is_direct(struct draft *s);

/* ---- plan_slide.c ---- */

bool slide_build(struct draft *s, struct wrapping *f);

#endif
