/* kinesis_tables.c: translates FROM TABLE(function(CURSOR(SELECT ...), ...)). Each call becomes an
 * intermediate stream. */
#include <stdlib.h>
#include <string.h>

#include "client/query/functions/functions.h"
#include "client/query/kinesis/kinesis_tree.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { NUMBERS_MAX = 8, RANK_STRINGS = 3 };

struct kda_table_call {
    struct kda_stream *of;
    const struct kda_token *name, *column;
    const struct kda_token *strings[RANK_STRINGS]; /* GROUP_RANK: those after `column` */
    size_t n_strings;
    double numbers[NUMBERS_MAX];
    size_t n;
};

/* Parses CURSOR(SELECT ...). Returns the selected stream itself for SELECT * FROM stream, and
 * otherwise a new intermediate stream. */
static struct kda_stream *parse_cursor(struct kda *k)
{
    kda_expect(k, "CURSOR");
    kda_expect(k, "(");
    struct kda_select *q = kda_query(k);
    kda_expect(k, ")");
    struct kda_stream *of =
        q->n_from == 1 && kda_is_row_by_row(q) && q->where == NULL ? q->from[0]->stream : NULL;
    for (size_t i = 0; of != NULL && i < q->items.n; i++) {
        const struct kda_node *n = q->items.v[i].node;
        bool same = q->items.n == of->n && n->kind == KDA_COLUMN &&
                    strcmp(n->text, of->columns[i].name) == 0 &&
                    strcmp(q->items.v[i].name, n->text) == 0;
        of = same ? of : NULL;
    }
    return of != NULL ? of : kda_emit_step(k, q);
}

static void read_call(struct kda *k, struct kda_table_call *c)
{
    c->name = kda_name(k);
    kda_expect(k, "(");
    c->of = parse_cursor(k);
    while (kda_accept(k, ",")) {
        const struct kda_token *t = kda_consume(k);
        if (t->kind == KDA_STRING && c->column == NULL && c->n == 0) {
            c->column = t;
            continue;
        }
        if (t->kind == KDA_STRING && kda_is(c->name, "GROUP_RANK") && c->n_strings < RANK_STRINGS) {
            c->strings[c->n_strings++] = t;
            continue;
        }
        bool no = kda_is(t, "FALSE"), minus = kda_is(t, "-");
        t = minus ? kda_consume(k) : t;
        if ((t->kind != KDA_DIGITS && !no && !kda_is(t, "TRUE")) || c->n == NUMBERS_MAX) {
            kda_fail(k, t, "a number is expected here");
            break;
        }
        double v = t->kind == KDA_DIGITS ? strtod(t->text, NULL) : !no;
        c->numbers[c->n++] = minus ? -v : v;
    }
    kda_expect(k, ")");
}

static struct kda_stream *new_result_stream(struct kda *k, const struct kda_stream *of,
                                            size_t extra_columns)
{
    struct kda_stream *s =
        kda_stream(k, KDA_INNER, kda_format(k, "%s step %u", k->into, ++k->steps));
    s->columns = kda_new(k, (of->n + extra_columns) * sizeof *s->columns + 1);
    s->filled = true;
    return s;
}

static const struct kda_column *counted_column(struct kda *k, const struct kda_table_call *c)
{
    for (size_t i = 0; c->column != NULL && i < c->of->n; i++) {
        if (kda_names_equal(c->of->columns[i].name, c->column->text)) {
            return &c->of->columns[i];
        }
    }
    static const struct kda_column none = {.name = ""};
    kda_fail(k, c->column != NULL ? c->column : c->name,
             "%s takes a column name in single quotes after CURSOR", c->name->text);
    return &none;
}

static struct kda_stream *fill_stream(struct kda *k, struct kda_stream *s, struct sql *select)
{
    fclose(select->out);
    kda_add_statement(k, s, kda_format(k, "%s", select->text));
    free(select->text);
    return s;
}

/* Emits TOP_K_ITEMS_TUMBLING (if `top`) or COUNT_DISTINCT_ITEMS_TUMBLING, and returns the result
 * stream. The counts are exact, unlike AWS's. */
static struct kda_stream *emit_count_function(struct kda *k, const struct kda_table_call *c,
                                              bool top)
{
    const struct kda_column *column = counted_column(k, c);
    double seconds = c->n > 0 ? c->numbers[c->n - 1] : 0, most = top ? c->numbers[0] : 1;
    if (c->n != (top ? 2 : 1) || seconds < 1 || seconds > 3600 || most < 1 || most > 100000) {
        kda_fail(k, c->name,
                 top ? "%s takes the column, 1 to 100000 values, and 1 to 3600 seconds"
                     : "%s takes the column, and 1 to 3600 seconds",
                 c->name->text);
    }
    struct kda_stream *s = new_result_stream(k, c->of, 2);
    s->columns[s->n++] =
        top ? (struct kda_column){.name = "ITEM", .type = column->type}
            : (struct kda_column){.name = "NUMBER_OF_DISTINCT_ITEMS", .type = KDA_INTEGER};
    if (top) {
        s->columns[s->n++] = (struct kda_column){.name = "ITEM_COUNT", .type = KDA_INTEGER};
    }
    struct sql *sql = sql_statement(
        top ? "SELECT %I AS \"ITEM\", count(*) AS \"ITEM_COUNT\" FROM tumble(%I"
            : "SELECT count(DISTINCT %I) AS \"NUMBER_OF_DISTINCT_ITEMS\" FROM tumble(%I",
        column->name, c->of->name);
    fprintf(sql->out, ", INTERVAL %.0f SECOND) GROUP BY ", seconds);
    if (top) {
        sql_write(sql->out, "%I, window_start, window_end ORDER BY count(*) DESC, %I", column->name,
                  column->name);
        fprintf(sql->out, " LIMIT %.0f", most);
    } else {
        fputs("window_start, window_end", sql->out);
    }
    return fill_stream(k, s, sql);
}

static const char *sort_direction(struct kda *k, const struct kda_token *t)
{
    if (!kda_names_equal(t->text, "asc") && !kda_names_equal(t->text, "desc")) {
        kda_fail(k, t, "GROUP_RANK sorts by 'asc' or 'desc'");
    }
    return kda_names_equal(t->text, "asc") ? "ASC" : "DESC";
}

/* Emits GROUP_RANK, which ranks the rows that have the same ROWTIME, and returns the result stream.
 * Its idle timeout is not needed, because windows close by the clock. */
static struct kda_stream *emit_group_rank(struct kda *k, const struct kda_table_call *c)
{
    const struct kda_column *column = counted_column(k, c);
    if (c->n_strings != RANK_STRINGS || c->n != 2 || c->numbers[1] < 0 || c->numbers[1] > 1e9) {
        kda_fail(k, c->name,
                 "GROUP_RANK takes the column, the name of the rank, two sort orders, an idle "
                 "time, and a maximum number of rows");
        return c->of;
    }
    struct kda_stream *s = new_result_stream(k, c->of, 1);
    struct sql *sql = sql_statement("SELECT ");
    for (; s->n < c->of->n; s->n++) {
        s->columns[s->n] = c->of->columns[s->n];
        sql_write(sql->out, "%I, ", s->columns[s->n].name);
    }
    s->columns[s->n++] = (struct kda_column){.name = c->strings[0]->text, .type = KDA_INTEGER};
    sql_write(sql->out, "rank() OVER by_value AS %I FROM tumble(%I, INTERVAL 1 SECOND) ",
              c->strings[0]->text, c->of->name);
    sql_write(sql->out, "WINDOW by_value AS (PARTITION BY __time ORDER BY %I %s)", column->name,
              sort_direction(k, c->strings[1]));
    if (c->numbers[1] >= 1) {
        fprintf(sql->out, " QUALIFY row_number() OVER by_value <= %.0f", c->numbers[1]);
    }
    fprintf(sql->out, " ORDER BY __time, %zu %s", s->n, sort_direction(k, c->strings[2]));
    fputs(KDA_ONE_PARTITION, sql->out);
    return fill_stream(k, s, sql);
}

/* Emits a call of a stateful row function of functions.h, and returns the result stream. */
static struct kda_stream *emit_row_function(struct kda *k, const struct kda_table_call *c)
{
    struct row_function f = {.kind = ROW_FOREST};
    char err[ERR_MAX];
    if (!row_function_init(&f, c->name->text, c->numbers, c->n, err)) {
        kda_fail(k, c->name, "%s", err);
        return c->of;
    }
    const char *const *names, *const *types;
    size_t more = row_function_columns(&f, &names, &types);
    struct kda_stream *s = new_result_stream(k, c->of, more);
    if (c->of->n > 0) {
        memcpy(s->columns, c->of->columns, c->of->n * sizeof *s->columns);
    }
    s->n = c->of->n;
    for (size_t i = 0; i < more; i++) {
        s->columns[s->n++] = (struct kda_column){.name = names[i], .type = kda_type_of(types[i])};
    }
    struct sql *sql = sql_statement("SELECT * FROM ");
    for (const char *p = c->name->text; *p != '\0'; p++) {
        fputc(*p >= 'A' && *p <= 'Z' ? *p + 32 : *p, sql->out);
    }
    sql_write(sql->out, "(%I", c->of->name);
    for (size_t i = 0; i < c->n; i++) {
        fprintf(sql->out, ", %.17g", c->numbers[i]);
    }
    fputc(')', sql->out);
    return fill_stream(k, s, sql);
}

struct kda_stream *kda_table_function(struct kda *k)
{
    struct kda_table_call c = {.n = 0};
    read_call(k, &c);
    if (k->failed) {
        return c.of;
    }
    c.of->read = true;
    if (kda_is(c.name, "TOP_K_ITEMS_TUMBLING") || kda_is(c.name, "COUNT_DISTINCT_ITEMS_TUMBLING")) {
        return emit_count_function(k, &c, kda_is(c.name, "TOP_K_ITEMS_TUMBLING"));
    }
    if (kda_is(c.name, "GROUP_RANK")) {
        return emit_group_rank(k, &c);
    }
    return emit_row_function(k, &c);
}
