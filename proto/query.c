/* query.c: what a continuous query may be told (job.h). What its text means only DuckDB knows, so the text is
 * planned where that is: by `sluice query` and by its workers. */
#include <string.h>

#include "proto/job_check.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum {
    TEXT_BYTES = 100000,
    NAME_BYTES = 128,
    TYPE_BYTES = 255,
    PATH_BYTES = 1024,
    SEPARATOR_BYTES = 16,
    INPUTS_MAX = 32,
    OUTPUTS_MAX = 64,
    PARTITIONS_MOST = 64,
    MEMORY_LEAST = 64,
    MEMORY_MOST = 16384,
    DATA_BYTES = 64 << 10,
    BUCKET_BYTES = 255,
    SQL_BYTES = 10000,
    REFRESH_LEAST = 10000,
    AWS_BYTES = 32 << 10
};
static const uint64_t REFRESH_MOST = 30 * 86400000ull;

/* It stands in SQL as it is: so nothing in it may end it there. */
static bool type_ok(const char *type)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_ (),[]";
    size_t n = strlen(type);
    return n > 0 && n <= TYPE_BYTES && strspn(type, letters) == n;
}

bool query_columns_ok(Sluice__QueryColumn *const *columns, size_t n, char why[ERR_MAX])
{
    size_t bytes = 0;
    if (n > QUERY_COLUMNS_MAX) {
        return err_fail(why, "there are %zu columns; at most %d are taken", n, QUERY_COLUMNS_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        const Sluice__QueryColumn *c = columns[i];
        if (c->name[0] == '\0') {
            return err_fail(why, "column %zu has no name", i + 1);
        }
        if (!job_text_ok("a column's name", c->name, NAME_BYTES, why) ||
            !job_text_ok("a column's path", c->path, PATH_BYTES, why)) {
            return false;
        }
        if (!type_ok(c->type)) {
            return err_fail(why, "column %s needs a type such as BIGINT or DECIMAL(18,2)", c->name);
        }
        bytes += strlen(c->name) + strlen(c->type) + strlen(c->path);
        if (bytes > QUERY_COLUMNS_BYTES) {
            return err_fail(why, "the columns' names, types and paths have more than %d KiB",
                            QUERY_COLUMNS_BYTES >> 10);
        }
    }
    return true;
}

static bool form_ok(const char *what, Sluice__QueryFormat format, const char *separator,
                    char why[ERR_MAX])
{
    bool csv = format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    size_t n = strlen(separator);
    if (!csv && format != SLUICE__QUERY_FORMAT__QUERY_JSON) {
        return err_fail(why, "%s is JSON or CSV", what);
    }
    return n == 0 || (csv && n <= SEPARATOR_BYTES && utf8_valid(separator, n)) ||
           err_fail(why, "%s: a separator is for CSV, and has at most %d bytes", what,
                    SEPARATOR_BYTES);
}

/* AWS's API makes applications bit by bit: code and inputs may come later. */
static bool comes_in_parts(const Sluice__Query *q)
{
    return q->dialect == SLUICE__QUERY__DIALECT__KINESIS && q->aws.len > 0;
}

static bool numbers_ok(const Sluice__Query *q, char why[ERR_MAX])
{
    if ((q->n_inputs == 0 && !comes_in_parts(q)) || q->n_inputs > INPUTS_MAX) {
        return err_fail(why, "a query reads 1 to %d streams; this one reads %zu", INPUTS_MAX,
                        q->n_inputs);
    }
    if (q->n_outputs > OUTPUTS_MAX) {
        return err_fail(why, "there are %zu outputs; at most %d are taken", q->n_outputs,
                        OUTPUTS_MAX);
    }
    return q->n_tables <= QUERY_TABLES_MAX ||
           err_fail(why, "there are %zu tables; at most %d are taken", q->n_tables,
                    QUERY_TABLES_MAX);
}

static const char *input_name(const Sluice__QueryInput *in)
{
    return in->name[0] != '\0' ? in->name : in->stream;
}

/* Statements call inputs and tables by their names. */
static bool name_ok(const Sluice__Query *q, const char *name, char why[ERR_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < q->n_inputs; i++) {
        n += strcmp(input_name(q->inputs[i]), name) == 0;
    }
    for (size_t i = 0; i < q->n_tables; i++) {
        n += strcmp(q->tables[i]->name, name) == 0;
    }
    return job_text_ok("a name", name, NAME_BYTES, why) &&
           (n == 1 || err_fail(why, "two inputs or tables are called %s", name));
}

static bool inputs_ok(const Sluice__Query *q, char why[ERR_MAX])
{
    for (size_t i = 0; i < q->n_inputs; i++) {
        const Sluice__QueryInput *in = q->inputs[i];
        if (in->stream[0] == '\0') {
            return err_fail(why, "an input needs the name of its stream");
        }
        if (!name_ok(q, input_name(in), why) ||
            !form_ok("an input", in->format, in->separator, why) ||
            !query_columns_ok(in->columns, in->n_columns, why)) {
            return false;
        }
        if (strcmp(in->stream, q->errors) == 0) {
            return err_fail(why, "the query reads %s: its errors would come back to it", q->errors);
        }
    }
    return true;
}

static bool outputs_ok(const Sluice__Query *q, char why[ERR_MAX])
{
    for (size_t i = 0; i < q->n_outputs; i++) {
        const Sluice__QueryOutput *out = q->outputs[i];
        if (out->name[0] == '\0' || !job_text_ok("an output's name", out->name, NAME_BYTES, why)) {
            return err_fail(why, "an output needs the name of a stream of the query's own");
        }
        if ((out->stream[0] != '\0') == (out->delivery[0] != '\0')) {
            return err_fail(why, "output %s goes to a stream or to a delivery: to one of them",
                            out->name);
        }
        for (size_t k = 0; k < q->n_inputs; k++) {
            if (strcmp(q->inputs[k]->stream, out->stream) == 0) {
                return err_fail(why, "the query reads %s: output %s would come back to it",
                                out->stream, out->name);
            }
        }
        if (!form_ok("an output", out->format, "", why)) {
            return false;
        }
    }
    return true;
}

static bool table_ok(const Sluice__QueryTable *t, char why[ERR_MAX])
{
    bool object = t->bucket[0] != '\0' || t->object[0] != '\0';
    if (object + (t->sql[0] != '\0') + (t->data.len > 0) != 1) {
        return err_fail(why,
                        "table %s comes from a file, from an object in S3 or from PostgreSQL: from "
                        "one of them",
                        t->name);
    }
    if (object && (t->bucket[0] == '\0' || t->object[0] == '\0')) {
        return err_fail(why, "table %s needs a bucket and an object's key", t->name);
    }
    if (t->data.len > DATA_BYTES) {
        return err_fail(why, "the file of table %s has %zu bytes; at most %d are taken", t->name,
                        t->data.len, DATA_BYTES);
    }
    if (t->data.len > 0 && t->connection[0] != '\0') {
        return err_fail(why, "table %s is a file, and needs no connection", t->name);
    }
    if (strlen(t->sql) > SQL_BYTES || !utf8_valid(t->sql, strlen(t->sql))) {
        return err_fail(why, "the SELECT of table %s is UTF-8 of at most %d bytes", t->name,
                        SQL_BYTES);
    }
    return job_text_ok("a bucket", t->bucket, BUCKET_BYTES, why) &&
           job_text_ok("an object's key", t->object, PATH_BYTES, why) &&
           form_ok("a table", t->format, t->separator, why) &&
           job_range_ok("the time between two loads of a table", t->refresh_ms, REFRESH_LEAST,
                        REFRESH_MOST, "ms", why) &&
           query_columns_ok(t->columns, t->n_columns, why);
}

static bool tables_ok(const Sluice__Query *q, char why[ERR_MAX])
{
    for (size_t i = 0; i < q->n_tables; i++) {
        const Sluice__QueryTable *t = q->tables[i];
        if (t->name[0] == '\0') {
            return err_fail(why, "a table needs a name");
        }
        if (!name_ok(q, t->name, why) || !table_ok(t, why)) {
            return false;
        }
    }
    return true;
}

static bool start_ok(const Sluice__Position *start, char why[ERR_MAX])
{
    Sluice__Position__Kind kind = start != NULL ? start->kind : SLUICE__POSITION__KIND__LATEST;
    return kind == SLUICE__POSITION__KIND__TRIM_HORIZON || kind == SLUICE__POSITION__KIND__LATEST ||
           kind == SLUICE__POSITION__KIND__AT_TIME ||
           err_fail(why, "a query starts at the oldest record, after the newest, or at a time");
}

bool query_ok(const Sluice__Query *q, char why[ERR_MAX])
{
    size_t n = strlen(q->text);
    if ((n == 0 && !comes_in_parts(q)) || n > TEXT_BYTES) {
        return err_fail(why, "a query's text has 1 to %d bytes; this one has %zu", TEXT_BYTES, n);
    }
    if (!utf8_valid(q->text, n)) {
        return err_fail(why, "the query's text is not UTF-8");
    }
    if ((unsigned)q->dialect > SLUICE__QUERY__DIALECT__KINESIS) {
        return err_fail(why, "a query's dialect is sluice or kinesis");
    }
    if (q->aws.len > AWS_BYTES) {
        return err_fail(why, "what AWS's API was told has %zu bytes; at most %d are taken",
                        q->aws.len, AWS_BYTES);
    }
    return job_range_ok("the number of partitions", q->partitions, 1, PARTITIONS_MOST, "", why) &&
           job_range_ok("the memory", q->memory_mib, MEMORY_LEAST, MEMORY_MOST, "MiB", why) &&
           numbers_ok(q, why) && inputs_ok(q, why) && outputs_ok(q, why) && tables_ok(q, why) &&
           start_ok(q->start, why);
}
