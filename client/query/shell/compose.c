/* compose.c: see compose.h. */
#include "client/query/shell/compose.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/query/shell/columns.h"
#include "client/query/plan/script.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/err.h"

enum { PARTITIONS = 4, PLANNER_MEMORY = 512 << 20 };

struct composing {
    struct streams *streams;
    Sluice__Query *q;
    char *why; /* ERR_MAX */
};

/* ---- columns ---- */

/* Takes the list. */
static void take_columns(Sluice__StreamColumns *from, Sluice__QueryColumn ***to, size_t *n)
{
    *to = from->columns;
    *n = from->n_columns;
    from->columns = NULL;
    from->n_columns = 0;
    sluice__stream_columns__free_unpacked(from, NULL);
}

static bool find_columns(const struct composing *x, Sluice__QueryInput *in)
{
    bool empty;
    char why[ERR_MAX];
    if (in->n_columns > 0) {
        return true;
    }
    Sluice__StreamColumns *found = columns_of(x->streams, in->stream, &empty, why);
    if (found == NULL) {
        return err_fail(x->why, "%s", why[0] != '\0' ? why : "one of its streams does not exist");
    }
    take_columns(found, &in->columns, &in->n_columns);
    return !empty ||
           err_fail(
               x->why,
               "stream %s has no records yet that would tell its columns. Declare them: sluice "
               "stream columns %s 'id BIGINT, ...'",
               in->stream, in->stream);
}

static bool take_type(void *user, const struct row_text *v, size_t n)
{
    Sluice__StreamColumns *to = user;
    (void)n;
    Sluice__QueryColumn *c = columns_add(to, v[0].p, v[0].n, v[1].p, v[1].n);
    Sluice__QueryColumn *alone[] = {c};
    char why[ERR_MAX];
    if (!query_columns_ok(alone, 1, why)) { /* a STRUCT with members that need quotes */
        free(c->type);
        c->type = xstrdup("JSON");
    }
    return true;
}

/* Lines end with LF alone, but for those inside a value: older programs write CR. */
static void end_lines(ProtobufCBinaryData *data)
{
    bool quoted = false;
    size_t kept = 0;
    for (size_t i = 0; i < data->len; i++) {
        uint8_t c = data->data[i];
        quoted ^= c == '"';
        if (c != '\r' || quoted) {
            data->data[kept++] = c;
        } else if (i + 1 == data->len || data->data[i + 1] != '\n') {
            data->data[kept++] = '\n';
        }
    }
    data->len = kept;
}

/* Takes out what is no row: lines of spaces alone, and a first line "sep=;", which tells Excel the separator. The engine
 * takes the first line that is left as the columns' names. Returns the separator that was told, or 0. */
static char tidy(ProtobufCBinaryData *data)
{
    size_t kept = 0;
    char told = '\0';
    end_lines(data);
    for (size_t from = 0, to; from < data->len; from = to) {
        uint8_t *line = data->data + from;
        bool quoted = false, empty = true, ended = false;
        for (to = from; to < data->len && !ended; to++) {
            uint8_t c = data->data[to];
            quoted ^= c == '"';
            ended = c == '\n' && !quoted;
            empty = empty && (c == ' ' || ended);
        }
        size_t n = to - from;
        if (told == '\0' && kept == 0 && n == 6 && memcmp(line, "sep=", 4) == 0) {
            told = (char)line[4];
        } else if (!empty) {
            memmove(data->data + kept, line, n);
            kept += n;
        }
    }
    data->len = kept;
    return told;
}

/* Spreadsheets write semicolons where a comma stands in numbers: the commonest one of the first line. */
static char separator_of(const ProtobufCBinaryData *data)
{
    static const char all[] = ",;\t|";
    size_t found[sizeof all] = {0}, best = 0;
    bool quoted = false;
    for (size_t i = 0; i < data->len && (quoted || data->data[i] != '\n'); i++) {
        const char *one = strchr(all, data->data[i]);
        quoted ^= data->data[i] == '"';
        if (!quoted && one != NULL && *one != '\0') {
            found[one - all]++;
        }
    }
    for (size_t i = 1; all[i] != '\0'; i++) {
        best = found[i] > found[best] ? i : best;
    }
    return all[best];
}

/* Of a small file, as DuckDB understands it. Dates that are not written as 2026-01-31 are texts: nobody can tell 01/02 from
 * 02/01. */
static bool find_table(const struct composing *x, Sluice__QueryTable *t)
{
    if (t->n_columns > 0 || t->data.len == 0) {
        return true;
    }
    bool csv = t->format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    char told = csv ? tidy(&t->data) : '\0';
    int fd = memfd_create("table", MFD_CLOEXEC);
    if (fd < 0 || write(fd, t->data.data, t->data.len) != (ssize_t)t->data.len) {
        if (fd >= 0) {
            close(fd);
        }
        return err_fail(x->why, "there is no memory for table %s", t->name);
    }
    struct sql sql;
    char why[ERR_MAX];
    Sluice__StreamColumns *found = columns_new();
    if (csv && t->separator[0] == '\0') {
        const char separator[] = {told != '\0' ? told : separator_of(&t->data), '\0'};
        if (t->separator != protobuf_c_empty_string) {
            free(t->separator);
        }
        t->separator = xstrdup(separator);
    }
    sql_begin(&sql);
    fprintf(sql.out,
            "SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM %s('/proc/self/fd/%d'%s",
            csv ? "read_csv" : "read_json", fd,
            csv ? ", header = true, skip = 0, comment = '', dateformat = '%Y-%m-%d', delim = "
                : ", format = 'newline_delimited'");
    if (csv) {
        sql_text(sql.out, t->separator);
    }
    fputs("))", sql.out);
    fclose(sql.out);
    bool ok = rows_run(x->streams->duckdb, sql.text,
                       &(struct rows_sink){.row = take_type, .user = found}, why);
    free(sql.text);
    close(fd);
    take_columns(found, &t->columns, &t->n_columns);
    return ok || err_fail(x->why, "table %s cannot be read as %s: %.300s", t->name,
                          csv ? "CSV whose first line has the columns' names"
                              : "JSON with an object on each line",
                          why);
}

/* ---- which streams a text reads ---- */

static bool known(const struct composing *x, const char *name)
{
    for (size_t i = 0; i < x->q->n_inputs; i++) {
        if (strcmp(x->q->inputs[i]->stream, name) == 0) {
            return true;
        }
    }
    for (size_t i = 0; i < x->q->n_tables; i++) {
        if (strcasecmp(x->q->tables[i]->name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Streams of the query's own come first. */
static bool is_own(const char *text, const char *name)
{
    struct script_statement one;
    char why[ERR_MAX];
    while (script_statement(&text, &one, why)) {
        if (one.create && strcasecmp(one.name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Names that are nothing here belong to the statement itself, or the planner tells them. */
static bool take_name(const struct composing *x, const char *name)
{
    char why[ERR_MAX];
    if (name[0] == '\0' || known(x, name) || is_own(x->q->text, name) ||
        streams_table(x->streams, name, why) == NULL) {
        return true;
    }
    Sluice__QueryInput *in = xmalloc(sizeof *in);
    sluice__query_input__init(in);
    in->stream = xstrdup(name);
    x->q->inputs = xrealloc(x->q->inputs, (x->q->n_inputs + 1) * sizeof *x->q->inputs);
    x->q->inputs[x->q->n_inputs++] = in;
    return find_columns(x, in);
}

static const char *text_of(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));
    return text != NULL ? text : "";
}

/* tumble(orders, ...): the stream stands there as a column would. */
static const char *first_argument(const json_t *from)
{
    const json_t *first =
        json_array_get(json_object_get(json_object_get(from, "function"), "children"), 0);
    const json_t *names = json_object_get(first, "column_names");
    const char *name = json_string_value(json_array_get(names, json_array_size(names) - 1));
    return json_array_size(names) == 1 && name != NULL ? name : "";
}

static bool look(const struct composing *x, json_t *part)
{
    const char *type = text_of(part, "type"), *member;
    json_t *value;
    size_t i;
    bool ok = true;
    if (strcmp(type, "BASE_TABLE") == 0) {
        ok = take_name(x, text_of(part, "table_name"));
    } else if (strcmp(type, "TABLE_FUNCTION") == 0) {
        ok = take_name(x, first_argument(part));
    }
    json_object_foreach(part, member, value)
    {
        ok = ok && look(x, value);
    }
    json_array_foreach(part, i, value)
    {
        ok = ok && look(x, value);
    }
    return ok;
}

static void drop_input(Sluice__Query *q, size_t i)
{
    sluice__query_input__free_unpacked(q->inputs[i], NULL);
    memmove(&q->inputs[i], &q->inputs[i + 1], (--q->n_inputs - i) * sizeof *q->inputs);
}

static bool find_inputs(const struct composing *x)
{
    const char *at = x->q->text;
    struct script_statement one;
    char why[ERR_MAX];
    bool ok = true;
    while (ok && script_statement(&at, &one, why)) {
        char *query = strndup(one.query.p != NULL ? one.query.p : "", one.query.n);
        sluice_assert(query != NULL);
        script_rename_time(query);
        char *tree =
            sql_tree(x->streams->duckdb, query); /* NULL: the planner tells what is wrong */
        json_t *parsed = tree != NULL ? json_loads(tree, 0, NULL) : NULL;
        ok = look(x, parsed);
        json_decref(parsed);
        free(tree);
        free(query);
    }
    return ok;
}

/* ---- where it writes to ---- */

/* What the caller may not look at its owner may perhaps write to. */
static bool is_missing(struct streams *s, enum frame_kind kind, const ProtobufCMessage *m)
{
    struct sluice *handle;
    ProtobufCMessage *reply;
    int code = streams_take(s, &handle);
    if (code == 0) {
        code = sluice_request(handle, kind, m, NULL, &reply);
        if (code == 0) {
            protobuf_c_message_free_unpacked(reply, NULL);
        }
        streams_give(s, handle);
    }
    return code == SLUICE_E_NOT_FOUND;
}

static bool target_ok(const struct composing *x, const struct plan_target *t)
{
    Sluice__StreamDescribe stream = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__JobList delivery = SLUICE__JOB_LIST__INIT;
    stream.name = t->stream;
    delivery.kind = SLUICE__JOB_KIND__DELIVERY;
    delivery.name = t->delivery;
    if (t->stream[0] == '\0') {
        return !is_missing(x->streams, FRAME_JOB_LIST, &delivery.base) ||
               err_fail(x->why, "there is no delivery %s to write to", t->delivery);
    }
    for (size_t i = 0; i < x->q->n_inputs; i++) {
        if (strcmp(x->q->inputs[i]->stream, t->stream) == 0) {
            return err_fail(
                x->why, "the query reads %s and writes to it: its results would come back to it",
                t->stream);
        }
    }
    return !is_missing(x->streams, FRAME_STREAM_DESCRIBE, &stream.base) ||
           err_fail(x->why, "there is no stream %s to write to: sluice stream create %s", t->stream,
                    t->stream);
}

/* ---- all ---- */

static bool is_used(const struct plan *p, size_t input)
{
    for (size_t i = 0; i < p->n_statements; i++) {
        const struct plan_statement *s = &p->statements[i];
        for (size_t f = 0; f <= s->n_feeds; f++) {
            const struct plan_relation *r =
                &p->relations[f < s->n_feeds ? s->feeds[f].relation : s->relation];
            bool reads = f < s->n_feeds || s->n_feeds == 0;
            if (reads && (r->kind == PLAN_SOURCE || r->kind == PLAN_LATEST) && r->of == input) {
                return true;
            }
        }
    }
    return false;
}

static bool plan(const struct composing *x, bool found)
{
    struct duckdb *d = duckdb_start(PLANNER_MEMORY, 1, x->why);
    struct plan *p = d != NULL ? plan_make(d, x->q, x->why) : NULL;
    bool ok = p != NULL;
    for (size_t i = 0; ok && i < p->n_targets; i++) {
        ok = target_ok(x, &p->targets[i]);
    }
    for (size_t i = x->q->n_inputs; ok && found && i-- > 0;) {
        if (!is_used(p, i)) { /* a name of WITH was that of a stream */
            drop_input(x->q, i);
        }
    }
    if (ok && x->q->partitions == 0 && p->partitioned) {
        x->q->partitions = p->spreads ? PARTITIONS : 1;
    }
    plan_free(p);
    if (d != NULL) {
        duckdb_end(d);
    }
    return ok;
}

bool compose_query(struct streams *s, Sluice__Query *q, char why[ERR_MAX])
{
    const struct composing x = {s, q, why};
    bool find = q->n_inputs == 0, ok = true;
    why[0] = '\0';
    for (size_t i = 0; i < q->n_tables && ok; i++) {
        ok = find_table(&x, q->tables[i]);
    }
    ok = ok && (!find || find_inputs(&x));
    for (size_t i = 0; i < q->n_inputs && ok; i++) {
        ok = find_columns(&x, q->inputs[i]);
    }
    return ok && plan(&x, find);
}
