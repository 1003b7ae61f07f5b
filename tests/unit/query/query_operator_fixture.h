/* query_operator_fixture.h: rows, types and seeded random specs, for the operators' tests. */
#ifndef QUERY_OPERATOR_FIXTURE_H
#define QUERY_OPERATOR_FIXTURE_H

#include "client/query/operators/operator.h"

enum { COLUMN_INTEGER, COLUMN_STRING, COLUMN_DOUBLE, COLUMNS };
enum { NULL_VALUE = -100 };

static const struct cell_type fixture_types[] = {
    {.form = CELL_FIXED, .id = DUCKDB_BOOLEAN, .width = 1}, /* only for OPERATOR_LATEST */
    {.form = CELL_FIXED, .id = DUCKDB_BIGINT, .width = 8},
    {.form = CELL_TEXT, .id = DUCKDB_VARCHAR},
    {.form = CELL_FIXED, .id = DUCKDB_DOUBLE, .width = 8}};
static const struct cell_type *const column_types = fixture_types + 1;

/* Each value is a small number, or NULL_VALUE. A string is that many letters, times 60. */
struct test_row {
    int key, values[COLUMNS];
    int64_t time;
    uint64_t order;
    uint8_t input;
    bool retract, is_delete;
};

struct test_operator {
    struct operator_spec spec;
    struct operator_types types;
};

static inline int draw(uint64_t *seed, int n)
{
    *seed = *seed * 6364136223846793005U + 1442695040888963407U;
    return (int)((*seed >> 33) % (unsigned)n);
}

static inline void put_fixed(struct out_buffer *out, const void *value, size_t width)
{
    out_u8(out, 1);
    out_append(out, value, width);
}

static inline void put_bigint(struct out_buffer *out, int64_t v)
{
    put_fixed(out, &v, sizeof v);
}

static inline void put_double(struct out_buffer *out, double v)
{
    put_fixed(out, &v, sizeof v);
}

static inline void put_string(struct out_buffer *out, const char *s, size_t len)
{
    out_u8(out, 1);
    out_u32(out, (uint32_t)len);
    out_append(out, s, len);
}

static inline void put_value(struct out_buffer *out, unsigned column, int v)
{
    char letters[300];
    memset(letters, 'a', sizeof letters);
    if (v == NULL_VALUE) {
        out_u8(out, 0);
    } else if (column == COLUMN_STRING) {
        put_string(out, letters, (size_t)v * 60);
    } else if (column == COLUMN_DOUBLE) {
        put_double(out, v);
    } else {
        put_bigint(out, v);
    }
}

static inline void put_key(struct out_buffer *out, const struct test_operator *t, int key)
{
    if (t->types.n_key > 0) {
        put_value(out, COLUMN_INTEGER, key);
    }
}

/* A NULL row has NULL in all columns. */
static inline void put_columns(struct out_buffer *out, const struct test_row *row)
{
    for (unsigned i = 0; i < COLUMNS; i++) {
        put_value(out, i, row != NULL ? row->values[i] : NULL_VALUE);
    }
}

/* Returns false if the operator refuses the row as late. */
static inline bool add_test_row(struct operator_state *s, const struct test_operator *t,
                                const struct test_row *row)
{
    struct out_buffer b = {0};
    put_key(&b, t, row->key);
    size_t key_len = b.len;
    if (t->spec.kind == OPERATOR_LATEST || t->spec.kind == OPERATOR_VERSIONS) {
        put_fixed(&b, &row->is_delete, 1);
    }
    put_columns(&b, row);
    const struct operator_row added = {.order = row->order,
                                       .time = row->time,
                                       .key = b.data,
                                       .key_len = (uint32_t)key_len,
                                       .cells = b.data + key_len,
                                       .cells_len = (uint32_t)(b.len - key_len),
                                       .input = row->input,
                                       .retract = row->retract};
    bool admitted = operator_admit_row(s, &added);
    if (admitted) {
        operator_add(s, &added);
    }
    out_free(&b);
    return admitted;
}

static inline void draw_values(uint64_t *seed, const struct test_operator *t, struct test_row *row)
{
    row->key = t->types.n_key == 0 ? 0 : draw(seed, 8) == 0 ? NULL_VALUE : draw(seed, 3);
    for (unsigned i = 0; i < COLUMNS; i++) {
        int v = i == COLUMN_STRING ? draw(seed, 2) * draw(seed, 6) : draw(seed, 4) - 1;
        row->values[i] = draw(seed, 6) == 0 ? NULL_VALUE : v;
    }
}

static inline struct operator_call draw_call(uint64_t *seed, const struct operator_spec *spec)
{
    int last = spec->kind == OPERATOR_OVER ? OPERATOR_LAG
               : spec->updating[0]         ? OPERATOR_MAX
                                           : OPERATOR_LAST_VALUE;
    struct operator_call c = {.function = (enum operator_function)draw(seed, last + 1)};
    c.column = (unsigned)draw(seed, COLUMNS);
    if (c.function >= OPERATOR_SUM && c.function <= OPERATOR_SQUARES) {
        c.column = c.function == OPERATOR_SUM ? COLUMN_INTEGER : COLUMN_DOUBLE;
    }
    c.distinct = c.function >= OPERATOR_COUNT && c.function <= OPERATOR_MAX && draw(seed, 2) == 0;
    c.frame_rows = c.frame_us = OPERATOR_UNBOUNDED;
    if (spec->kind == OPERATOR_OVER) {
        c.frame_rows = c.function == OPERATOR_LAG || draw(seed, 2) ? draw(seed, 5) : c.frame_rows;
        c.frame_us = draw(seed, 3) > 0 ? draw(seed, 12) : c.frame_us;
        c.peers = draw(seed, 3) == 0;
    }
    return c;
}

static inline void init_operator(struct test_operator *t, enum operator_kind kind)
{
    bool is_latest = kind == OPERATOR_LATEST || kind == OPERATOR_VERSIONS;
    *t = (struct test_operator){.spec = {.kind = kind,
                                         .ordered = kind == OPERATOR_FIRST || kind == OPERATOR_OVER,
                                         .lifetime_us = OPERATOR_UNBOUNDED},
                                .types = {.key = column_types,
                                          .n_key = 1,
                                          .columns = {column_types - is_latest, column_types},
                                          .n_columns = {COLUMNS + is_latest, COLUMNS}}};
}

static inline struct operator_call *add_call(struct test_operator *t,
                                             enum operator_function function, unsigned column)
{
    struct operator_call *c = &t->spec.calls[t->spec.n_calls++];
    *c = (struct operator_call){.function = function,
                                .column = column,
                                .frame_rows = OPERATOR_UNBOUNDED,
                                .frame_us = OPERATOR_UNBOUNDED};
    return c;
}

/* Makes the spec of a kind's golden file. */
static inline void init_golden_operator(struct test_operator *t, enum operator_kind kind)
{
    init_operator(t, kind);
    if (kind == OPERATOR_GROUP) {
        t->spec.updating[0] = true;
        add_call(t, OPERATOR_COUNT, COLUMN_STRING)->distinct = true;
        add_call(t, OPERATOR_SUM, COLUMN_INTEGER);
        add_call(t, OPERATOR_SQUARES, COLUMN_DOUBLE);
        add_call(t, OPERATOR_MAX, COLUMN_INTEGER);
    } else if (kind == OPERATOR_OVER) {
        add_call(t, OPERATOR_SUM, COLUMN_INTEGER)->frame_rows = 1;
        add_call(t, OPERATOR_MIN, COLUMN_DOUBLE);
        add_call(t, OPERATOR_COUNT_ROWS, 0);
    } else if (kind == OPERATOR_FRAMES) {
        t->spec.n_sorts = 1;
        add_call(t, OPERATOR_SUM, COLUMN_INTEGER)->frame.start.offset = -1;
        add_call(t, OPERATOR_MIN, COLUMN_DOUBLE)->frame.end = (struct operator_frame_edge){2, true};
    } else if (kind == OPERATOR_JOIN || kind == OPERATOR_FIRST) {
        t->spec.ordered = true;
        t->spec.lifetime_us = 100;
    }
    t->spec.join = OPERATOR_JOIN_LEFT;
    t->spec.limit = 2;
}

/* The operators by event time. The values select their golden files' specs in the fuzzer. */
enum timed_operator { TIMED_LEARNED = 252, TIMED_DECLARED, TIMED_VERSIONS, TIMED_SETTLE };

static inline void init_timed_operator(struct test_operator *t, enum timed_operator which)
{
    init_operator(t, which == TIMED_VERSIONS ? OPERATOR_VERSIONS
                     : which == TIMED_SETTLE ? OPERATOR_SETTLE
                                             : OPERATOR_JOIN);
    t->spec.ordered = which == TIMED_VERSIONS;
    t->spec.updating[0] = which == TIMED_SETTLE;
    if (t->spec.kind == OPERATOR_JOIN) {
        t->spec.join = OPERATOR_JOIN_LEFT;
        t->spec.interval = (struct operator_interval){
            .mode = which == TIMED_LEARNED ? OPERATOR_INTERVAL_LEARNED : OPERATOR_INTERVAL_DECLARED,
            .lower_us = -2,
            .upper_us = 10};
    }
}

/* Makes a random, valid spec. */
static inline void draw_operator(uint64_t *seed, enum operator_kind kind, struct test_operator *t)
{
    bool is_latest = kind == OPERATOR_LATEST, is_join = kind == OPERATOR_JOIN;
    bool needs_order = kind == OPERATOR_FIRST || kind == OPERATOR_OVER;
    init_operator(t, kind);
    t->types.n_key = draw(seed, 6) > 0;
    struct operator_spec *spec = &t->spec;
    spec->lookup = is_join && draw(seed, 4) == 0;
    spec->updating[0] = !needs_order && !is_latest && !spec->lookup && draw(seed, 2) == 0;
    spec->updating[1] = is_join && draw(seed, 2) == 0;
    spec->lifetime_us = draw(seed, 3) == 0 ? draw(seed, 10) : OPERATOR_UNBOUNDED;
    spec->ordered =
        needs_order || spec->lookup || spec->lifetime_us < OPERATOR_UNBOUNDED || draw(seed, 3) == 0;
    if (kind == OPERATOR_GROUP || kind == OPERATOR_OVER) {
        spec->n_calls = (size_t)draw(seed, 5);
    }
    for (size_t i = 0; i < spec->n_calls; i++) {
        spec->calls[i] = draw_call(seed, spec);
    }
    spec->n_sorts = kind == OPERATOR_RANK ? (size_t)draw(seed, 3) : 0;
    for (size_t i = 0; i < spec->n_sorts; i++) {
        spec->sorts[i].column = (unsigned)draw(seed, COLUMNS);
        spec->sorts[i].descending = draw(seed, 2);
        spec->sorts[i].nulls_first = draw(seed, 2);
    }
    spec->ties = (enum operator_ties)(OPERATOR_TIES_VALUES - draw(seed, 3 - spec->updating[0]));
    spec->limit = draw(seed, 5) == 0 ? OPERATOR_UNBOUNDED : draw(seed, 5);
    do {
        spec->join = (enum operator_join)draw(seed, OPERATOR_JOIN_ANTI + 1);
    } while (spec->lookup &&
             (spec->join == OPERATOR_JOIN_RIGHT || spec->join == OPERATOR_JOIN_FULL));
    spec->has_condition = is_join && draw(seed, 2) == 0;
}

/* The condition of joins: the left integer is less than the right one. */
static inline bool match_less(void *user, const uint8_t *pairs, const size_t *ends, size_t n,
                              bool *matches)
{
    const struct test_operator *t = user;
    for (size_t i = 0; i < n; i++) {
        const uint8_t *p = pairs + (i > 0 ? ends[i - 1] : 0), *sides[2];
        p = t->types.n_key > 0 ? cell_skip(column_types, p) : p;
        for (int side = 0; side < 2; side++) {
            sides[side] = p;
            for (int column = 0; column < COLUMNS; column++) {
                p = cell_skip(&column_types[column], p);
            }
        }
        sluice_assert(p == pairs + ends[i]);
        matches[i] = *sides[0] != 0 && *sides[1] != 0 &&
                     (int64_t)get_u64(sides[0] + 1) < (int64_t)get_u64(sides[1] + 1);
    }
    return true;
}

static inline bool discard_result(void *user, const struct operator_result *r)
{
    (void)user;
    (void)r;
    return true;
}

/* Loads any bytes as a state. If they are accepted, the state must survive a round trip and work.
 * Returns whether they were accepted. */
static inline bool exercise_state(struct test_operator *t, const uint8_t *data, size_t size)
{
    struct operator_state *s = operator_open(&t->spec, &t->types);
    struct cursor c = {.p = data, .left = size};
    operator_load(s, &c);
    if (!c.bad) {
        struct out_buffer saved = {0};
        operator_save(s, &saved, NULL, NULL);
        struct operator_state *copy = operator_open(&t->spec, &t->types);
        struct cursor again = {.p = saved.data, .left = saved.len};
        operator_load(copy, &again);
        sluice_assert(!again.bad && again.left == 0);
        operator_close(copy);
        out_free(&saved);
        uint64_t seed = 1;
        for (int i = 0; i < 8; i++) {
            struct test_row row = {.time = 20 + i, .input = t->spec.kind == OPERATOR_JOIN && i % 2};
            draw_values(&seed, t, &row);
            row.retract = t->spec.updating[row.input] && i % 3 == 0;
            add_test_row(s, t, &row);
        }
        char err[ERR_MAX];
        operator_advance(s, 1000, &(struct operator_sink){discard_result, match_less, t}, err);
    }
    operator_close(s);
    return !c.bad;
}

#endif
