/* query.c: the descriptor of continuous queries. Their statements are validated where DuckDB is
 * available: by `sluice query` and by workers. */
#include <string.h>

#include "proto/feature_levels.h"
#include "proto/job_check.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/job_formats.h"
#include "proto/jobs/query_columns.h"
#include "proto/jobs/query_types.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/err.h"

enum {
    TEXT_BYTES = 100000,
    NAME_BYTES = 128,
    TYPE_BYTES = 4096,
    RELEASED_TYPE_BYTES = 255,
    PATH_BYTES = 1024,
    SEPARATOR_BYTES = 16,
    INPUTS_MAX = 32,
    OUTPUTS_MAX = 64,
    KEPT_TYPES_MAX = 100,
    DATA_BYTES = 64 << 10,
    BUCKET_BYTES = 255,
    SQL_BYTES = 10000,
    REFRESH_LEAST = 10000,
    AWS_BYTES = 32 << 10,
};
#define REFRESH_MOST (30 * 86400000ull)
#define LIFETIME_MAX_MS (3650 * 86400000ull)
_Static_assert(INPUTS_MAX + OUTPUTS_MAX + JOB_NEEDS_MAX + 2 <= (int)JOB_REFERENCES_MAX,
               "all references of a query fit");

static const char *const dialects[] = {"sluice", "kinesis", NULL};

static const struct job_option options[] = {
    {"file", "FILE", "read the statements from this file", "query.text", .type = &job_type_external,
     .refers_to = "file"},
    JOB_OPTION_START("query"),
    JOB_OPTION_SOURCE_FORMAT("query"),
    {"partitions", "N",
     "number of workers or cores that can share the query's aggregations and joins (an update can "
     "multiply it)",
     "query.partitions", .type = &job_type_number, .min = 1, .max = 64,
     .title = "the number of partitions", .json_key = "partitions"},
    {"errors", "STREAM", "stream for late records and invalid values, or none", "query.errors",
     .type = &job_type_string_or_none, .default_text = "none", .refers_to = "stream",
     .json_key = "errors"},
    {"dead-letter", "STREAM",
     "stream that receives a full copy of each late or failed record (with none, and without "
     "--errors, the query has an automatic one)",
     "query.dead_letter", .type = &job_type_string_or_none, .refers_to = "stream",
     .json_key = "dead_letter"},
    {"memory", "SIZE", "memory limit on each worker (auto means as much as the worker has for it)",
     "query.memory_mib", .type = &query_type_memory, .min = 64, .max = 16384,
     .title = "the memory limit", .unit = "MiB", .default_text = "auto", .json_key = "memory_mib"},
    {"state-lifetime", "DURATION",
     "how long non-windowed aggregations, joins and rankings keep their state (none means "
     "indefinitely; switching to or from none rebuilds the state)",
     "query.state_lifetime_ms", .type = &query_type_lifetime, .min = 1000, .max = LIFETIME_MAX_MS,
     .title = "the state lifetime", .unit = "ms", .default_text = "none",
     .json_key = "state_lifetime_ms"},
    {"close-when-idle", NULL,
     "advance event time with the clock while all inputs are idle; rows that arrive afterward "
     "may be late",
     "query.close_when_idle", .type = &job_type_flag, .json_key = "close_when_idle"},
    {"no-close-when-idle", NULL, "keep windows open until newer rows arrive",
     "query.close_when_idle", .type = &job_type_negated_flag, .flags = JOB_OPTION_UPDATE_ONLY},
    {"keep-type", "COLUMN",
     "never widen this column's inferred type, so that records which do not fit it fail; * keeps "
     "all columns, and an empty name clears the list",
     "query.kept_types", .type = &query_type_kept, .flags = JOB_OPTION_REPEATED},
    {"engine", "N", "version of the SQL engine (moving a query to engine 2 keeps no state)",
     "query.engine", .type = &query_type_engine, .min = 1, .max = QUERY_ENGINE_2,
     .title = "the engine", .default_number = 1,
     .default_text = "2 for new or changed SQL, once all nodes support it", .json_key = "engine"},
    {"table", "NAME=SOURCE",
     "a table to join: a file, NAME(COLUMNS)=s3://BUCKET/KEY or "
     "NAME(COLUMNS)=postgres:SELECT...",
     "query.tables", "name bucket object sql data format columns", .type = &query_type_table,
     .flags = JOB_OPTION_REPEATED},
    {"connection", "TABLE=NAME", "connection for a table, instead of the default connection",
     "query.tables", "connection", .type = &query_type_connection, .flags = JOB_OPTION_REPEATED},
    {"refresh", "DURATION", "interval at which the tables are reloaded", "query.tables",
     "refresh_ms", .type = &query_type_refresh, .min = REFRESH_LEAST, .max = REFRESH_MOST,
     .default_number = QUERY_DEFAULT_REFRESH_MS},
    {"dialect", "NAME", "SQL dialect (use kinesis for Kinesis Data Analytics applications)",
     "query.dialect", .type = &job_type_choice, .title = "a query's dialect", .words = dialects,
     .json_key = "dialect"},
    {"source", "NAME=STREAM", "stream that NAME refers to in --dialect kinesis", "query.inputs",
     "name stream", .type = &query_type_source, .flags = JOB_OPTION_REPEATED},
    {"target", "NAME=DEST", "destination of NAME in --dialect kinesis: a stream, or delivery:NAME",
     "query.outputs", "name stream delivery", .type = &query_type_target,
     .flags = JOB_OPTION_REPEATED},
    JOB_OPTION_ROLE,
    JOB_OPTION_TAGS,
    {0},
};

/* It stands in SQL as it is: so nothing in it may end it there. */
static bool type_ok(const char *type)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_ (),[]\"";
    size_t n = strlen(type), quotes = 0;
    for (size_t i = 0; i < n; i++) {
        quotes += type[i] == '"';
    }
    /* Only the fields of a STRUCT have quoted names. */
    return n > 0 && n <= TYPE_BYTES && strspn(type, letters) == n && quotes % 2 == 0 &&
           type[strcspn(type, "(\"")] != '"';
}

unsigned query_columns_get_feature_level(Sluice__QueryColumn *const *columns, size_t n)
{
    bool is_new = false;
    for (size_t i = 0; i < n; i++) {
        const Sluice__QueryColumn *c = columns[i];
        is_new |= c->sample[0] != '\0' || c->from_schema || strchr(c->type, '"') != NULL ||
                  strlen(c->type) > RELEASED_TYPE_BYTES;
    }
    return is_new ? JOB_LEVEL_QUERY_REVISION : 0;
}

bool query_columns_ok(Sluice__QueryColumn *const *columns, size_t n, char err[ERR_MAX])
{
    size_t bytes = 0;
    if (n > QUERY_COLUMNS_MAX) {
        return err_fail(err, "there are %zu columns; the limit is %d", n, QUERY_COLUMNS_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        const Sluice__QueryColumn *c = columns[i];
        if (c->name[0] == '\0') {
            return err_fail(err, "column %zu has no name", i + 1);
        }
        if (!job_text_ok("a column's name", c->name, NAME_BYTES, err) ||
            !job_text_ok("a column's path", c->path, PATH_BYTES, err)) {
            return false;
        }
        if (!type_ok(c->type)) {
            return err_fail(err, "column %s needs a type such as BIGINT or DECIMAL(18,2)", c->name);
        }
        bytes += strlen(c->name) + strlen(c->type) + strlen(c->path) + strlen(c->sample);
        if (bytes > QUERY_COLUMNS_BYTES) {
            return err_fail(err, "the column names, types and paths exceed %d KiB",
                            QUERY_COLUMNS_BYTES >> 10);
        }
    }
    return true;
}

static bool form_ok(const char *what, Sluice__QueryFormat format, const char *separator,
                    char err[ERR_MAX])
{
    bool csv = format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    size_t n = strlen(separator);
    if (!csv && format != SLUICE__QUERY_FORMAT__QUERY_JSON) {
        return err_fail(err, "%s must be JSON or CSV", what);
    }
    return n == 0 || (csv && n <= SEPARATOR_BYTES && utf8_valid(separator, n)) ||
           err_fail(err, "%s: a separator applies only to CSV and is limited to %d bytes", what,
                    SEPARATOR_BYTES);
}

/* AWS's API makes applications bit by bit: code and inputs may come later. */
static bool comes_in_parts(const Sluice__Query *q)
{
    return q->dialect == SLUICE__QUERY__DIALECT__KINESIS && q->aws.len > 0;
}

static bool numbers_ok(const Sluice__Query *q, char err[ERR_MAX])
{
    if ((q->n_inputs == 0 && !comes_in_parts(q)) || q->n_inputs > INPUTS_MAX) {
        return err_fail(err, "a query must read 1 to %d streams; this one reads %zu", INPUTS_MAX,
                        q->n_inputs);
    }
    if (q->n_outputs > OUTPUTS_MAX) {
        return err_fail(err, "there are %zu outputs; the limit is %d", q->n_outputs, OUTPUTS_MAX);
    }
    return q->n_tables <= QUERY_TABLES_MAX ||
           err_fail(err, "there are %zu tables; the limit is %d", q->n_tables, QUERY_TABLES_MAX);
}

static const char *input_name(const Sluice__QueryInput *in)
{
    return in->name[0] != '\0' ? in->name : in->stream;
}

/* Statements call inputs and tables by their names. */
static bool name_ok(const Sluice__Query *q, const char *name, char err[ERR_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < q->n_inputs; i++) {
        n += strcmp(input_name(q->inputs[i]), name) == 0;
    }
    for (size_t i = 0; i < q->n_tables; i++) {
        n += strcmp(q->tables[i]->name, name) == 0;
    }
    return job_text_ok("a name", name, NAME_BYTES, err) &&
           (n == 1 || err_fail(err, "two inputs or tables are named %s", name));
}

/* Validates how the records of an input, or the file of a table, are split into rows. */
static bool check_row_splitting(const char *name, Sluice__QueryFormat format, const char *path,
                                const char *separator, char err[ERR_MAX])
{
    bool csv = format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    size_t len = strlen(separator);
    if (csv && path[0] != '\0') {
        return err_fail(err, "%s is CSV, but a row path applies only to JSON", name);
    }
    if (len > 0 && (!csv || len > SEPARATOR_BYTES || !utf8_valid(separator, len))) {
        return err_fail(err, "%s: a row separator applies only to CSV and is limited to %d bytes",
                        name, SEPARATOR_BYTES);
    }
    return job_text_ok("a row path", path, PATH_BYTES, err);
}

static bool inputs_ok(const Sluice__Query *q, char err[ERR_MAX])
{
    for (size_t i = 0; i < q->n_inputs; i++) {
        const Sluice__QueryInput *in = q->inputs[i];
        if (in->stream[0] == '\0') {
            return err_fail(err, "an input needs the name of its stream");
        }
        if (!name_ok(q, input_name(in), err) ||
            !form_ok("an input", in->format, in->separator, err) ||
            !check_row_splitting(input_name(in), in->format, in->row_path, in->row_separator,
                                 err) ||
            !query_columns_ok(in->columns, in->n_columns, err)) {
            return false;
        }
        if (strcmp(in->stream, q->errors) == 0) {
            return err_fail(err,
                            "the query reads %s, so writing its errors there would create a loop",
                            q->errors);
        }
    }
    return true;
}

static bool outputs_ok(const Sluice__Query *q, char err[ERR_MAX])
{
    for (size_t i = 0; i < q->n_outputs; i++) {
        const Sluice__QueryOutput *out = q->outputs[i];
        if (out->name[0] == '\0' || !job_text_ok("an output's name", out->name, NAME_BYTES, err)) {
            return err_fail(err, "an output needs the name of a stream that the query defines");
        }
        if ((out->stream[0] != '\0') == (out->delivery[0] != '\0')) {
            return err_fail(err, "output %s must go to either a stream or a delivery", out->name);
        }
        if (ARRAY_HAS(q->inputs, q->n_inputs, ->stream, out->stream)) {
            return err_fail(err,
                            "the query reads %s, so writing output %s there would create a loop",
                            out->stream, out->name);
        }
        if (!form_ok("an output", out->format, "", err)) {
            return false;
        }
    }
    return true;
}

static bool table_ok(const Sluice__QueryTable *t, char err[ERR_MAX])
{
    bool object = t->bucket[0] != '\0' || t->object[0] != '\0';
    if (object + (t->sql[0] != '\0') + (t->data.len > 0) != 1) {
        return err_fail(err,
                        "table %s must have exactly one source: a file, an S3 object or PostgreSQL",
                        t->name);
    }
    if (object && (t->bucket[0] == '\0' || t->object[0] == '\0')) {
        return err_fail(err, "table %s needs a bucket and an object key", t->name);
    }
    if (t->data.len > DATA_BYTES) {
        return err_fail(err, "the file of table %s has %zu bytes; the limit is %d", t->name,
                        t->data.len, DATA_BYTES);
    }
    if (t->data.len > 0 && t->connection[0] != '\0') {
        return err_fail(err, "table %s is a file and cannot have a connection", t->name);
    }
    if (strlen(t->sql) > SQL_BYTES || !utf8_valid(t->sql, strlen(t->sql))) {
        return err_fail(err, "the SELECT of table %s must be UTF-8 of at most %d bytes", t->name,
                        SQL_BYTES);
    }
    return job_text_ok("a bucket", t->bucket, BUCKET_BYTES, err) &&
           job_text_ok("an object key", t->object, PATH_BYTES, err) &&
           form_ok("a table", t->format, t->separator, err) &&
           check_row_splitting(t->name, t->format, t->row_path, t->row_separator, err) &&
           job_range_ok("the table reload interval", t->refresh_ms, REFRESH_LEAST, REFRESH_MOST,
                        "ms", err) &&
           query_columns_ok(t->columns, t->n_columns, err);
}

static bool tables_ok(const Sluice__Query *q, char err[ERR_MAX])
{
    for (size_t i = 0; i < q->n_tables; i++) {
        const Sluice__QueryTable *t = q->tables[i];
        if (t->name[0] == '\0') {
            return err_fail(err, "a table needs a name");
        }
        if (!name_ok(q, t->name, err) || !table_ok(t, err)) {
            return false;
        }
    }
    return true;
}

static bool check_kept_types(const Sluice__Query *q, char err[ERR_MAX])
{
    bool ok = q->n_kept_types <= KEPT_TYPES_MAX ||
              err_fail(err, "%zu columns keep their types; the limit is %d. Use * for all columns",
                       q->n_kept_types, KEPT_TYPES_MAX);
    for (size_t i = 0; ok && i < q->n_kept_types; i++) {
        ok = job_text_ok("a column's name", q->kept_types[i], NAME_BYTES, err);
    }
    return ok;
}

static bool check_engine(const Sluice__Query *q, char err[ERR_MAX])
{
    if (q->engine != 0 && q->engine != QUERY_ENGINE_2) {
        return err_fail(err, "a query's engine must be 2, or 0 for version 1");
    }
    if (q->revision > (q->engine != 0 ? QUERY_REVISION : 0)) {
        return err_fail(err, "the query's engine has no revision %u", q->revision);
    }
    size_t n_forms = strspn(q->step_forms, "-sr123456789");
    if (q->step_forms[n_forms] != '\0' || n_forms > QUERY_STEP_FORMS_MAX) {
        return err_fail(err, "the query's step_forms are invalid; only the planner sets them");
    }
    if (q->engine == 0 && q->close_when_idle) {
        return err_fail(err,
                        "--close-when-idle needs --engine 2; engine 1 always closes idle windows");
    }
    return q->engine != 0 || q->state_lifetime_ms == 0 ||
           err_fail(err, "--state-lifetime needs --engine 2");
}

static unsigned get_feature_level(const Sluice__JobInfo *job)
{
    const Sluice__Query *q = job->query;
    if (q->n_kept_types > 0) {
        return FEATURE_LEVEL_JOB_DEFAULTS;
    }
    if (q->revision >= 4) {
        return JOB_LEVEL_QUERY_REVISION_4;
    }
    if (q->revision >= 3) {
        return JOB_LEVEL_QUERY_REVISION_3;
    }
    if (q->step_forms[0] != '\0') {
        return JOB_LEVEL_STEP_FORMS;
    }
    if (q->revision >= 2) {
        return JOB_LEVEL_QUERY_REVISION_2;
    }
    bool needed = q->engine != 0 || q->close_when_idle || q->state_lifetime_ms != 0;
    bool is_new = q->revision != 0;
    for (size_t i = 0; i < q->n_inputs; i++) {
        is_new |=
            query_columns_get_feature_level(q->inputs[i]->columns, q->inputs[i]->n_columns) > 0;
        needed |= q->inputs[i]->row_path[0] != '\0' || q->inputs[i]->row_separator[0] != '\0';
    }
    for (size_t i = 0; i < q->n_tables; i++) {
        is_new |=
            query_columns_get_feature_level(q->tables[i]->columns, q->tables[i]->n_columns) > 0;
        needed |= q->tables[i]->row_path[0] != '\0' || q->tables[i]->row_separator[0] != '\0';
    }
    return is_new ? JOB_LEVEL_QUERY_REVISION : needed ? ENGINE_2_LEVEL : 0;
}

static bool check_query(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const Sluice__Query *q = job->query;
    size_t n = strlen(q->text);
    if (job->stream[0] != '\0') {
        return err_fail(err, "a query's source streams must be specified as its inputs");
    }
    if ((n == 0 && !comes_in_parts(q)) || n > TEXT_BYTES) {
        return err_fail(err, "a query's text must have 1 to %d bytes; this one has %zu", TEXT_BYTES,
                        n);
    }
    if (!utf8_valid(q->text, n)) {
        return err_fail(err, "the query's text is not UTF-8");
    }
    if (q->edit != NULL || q->table != NULL) {
        return err_fail(err, "the field '%s' is only for the planner, and cannot be stored",
                        q->edit != NULL ? "edit" : "table");
    }
    if (q->aws.len > AWS_BYTES) {
        return err_fail(err, "the settings from the AWS API have %zu bytes; the limit is %d",
                        q->aws.len, AWS_BYTES);
    }
    return check_engine(q, err) && numbers_ok(q, err) && inputs_ok(q, err) && outputs_ok(q, err) &&
           tables_ok(q, err) && check_kept_types(q, err);
}

static bool merge_update(const Sluice__JobInfo *stored, Sluice__JobInfo *next, char err[ERR_MAX])
{
    uint32_t partitions = stored->query->partitions;
    if (next->query->partitions == 0) {
        next->query->partitions = partitions;
    } else if (partitions != 0 && next->query->partitions % partitions != 0) {
        return err_fail(err,
                        "query %s has %u partitions, which can only be multiplied: %u is not a "
                        "multiple of %u",
                        stored->name, partitions, next->query->partitions, partitions);
    }
    if (next->query->engine == 0) { /* the client may be too old to have these fields */
        next->query->engine = stored->query->engine;
        next->query->close_when_idle = stored->query->close_when_idle;
        next->query->state_lifetime_ms = stored->query->state_lifetime_ms;
    }
    return true;
}

/* The streams and deliveries that the statements write to are only known to the planner. */
static void list_references(const Sluice__JobInfo *job, struct job_references *out)
{
    Sluice__Query *q = job->query;
    for (size_t i = 0; i < q->n_tables; i++) {
        Sluice__QueryTable *t = q->tables[i];
        if (t->data.len == 0) {
            job_references_add_connection(out,
                                          t->sql[0] != '\0' ? SLUICE__CONNECTION__KIND__POSTGRES
                                                            : SLUICE__CONNECTION__KIND__S3,
                                          &t->connection);
        }
    }
    job_references_add(out, JOB_WRITES_STREAM, &q->errors, "for errors");
    for (size_t i = 0; i < q->n_inputs; i++) {
        job_references_add(out, JOB_READS_STREAM, &q->inputs[i]->stream, "");
    }
    for (size_t i = 0; i < q->n_outputs; i++) {
        job_references_add(out, JOB_WRITES_STREAM, &q->outputs[i]->stream, "to write to");
        job_references_add(out, JOB_WRITES_DELIVERY, &q->outputs[i]->delivery, "to write to");
    }
}

static bool has_partitions(const Sluice__JobInfo *job)
{
    return job->query->partitions > 0;
}

static void write_summary(const Sluice__JobInfo *job, struct strbuf *out)
{
    for (size_t i = 0; i < job->query->n_inputs; i++) {
        strbuf_printf(out, "%s%s", i == 0 ? "from " : ", ", job->query->inputs[i]->stream);
    }
}

const struct job_descriptor query_descriptor = {
    .kind = SLUICE__JOB_KIND__QUERY,
    .noun = "query",
    .feature_level = 9,
    .size_max = 240 << 10, /* includes the statements and small tables */
    .options = options,
    /* The planner or AWS's API sets these. */
    .internal_fields = "query.aws query.edit query.table query.inputs.is_table "
                       "query.inputs.format query.inputs.separator "
                       "query.revision query.inputs.formats query.inputs.reader_schema_id "
                       "query.inputs.row_path query.inputs.row_separator query.step_forms "
                       "query.inputs.columns query.outputs.format query.tables.separator "
                       "query.tables.row_path query.tables.row_separator",
    .check = check_query,
    .get_feature_level = get_feature_level,
    .merge_update = merge_update,
    .list_references = list_references,
    .has_records = has_partitions,
    .write_summary = write_summary,
    .arn_service = "kinesisanalytics",
    .arn_type = "application/",
    .permissions =
        {
            [JOB_OP_CREATE] = {.action = "kinesisanalytics:CreateApplication"},
            [JOB_OP_UPDATE] = {.action = "kinesisanalytics:UpdateApplication"},
            [JOB_OP_ACKNOWLEDGE] = {.action = "kinesisanalytics:UpdateApplication"},
            [JOB_OP_PAUSE] = {.action = "kinesisanalytics:StopApplication"},
            [JOB_OP_RESUME] = {.action = "kinesisanalytics:StartApplication"},
            [JOB_OP_DELETE] = {.action = "kinesisanalytics:DeleteApplication"},
            [JOB_OP_TAG] = {.action = "kinesisanalytics:TagResource"},
            [JOB_OP_UNTAG] = {.action = "kinesisanalytics:UntagResource"},
            [JOB_OP_LIST] = {.action = "kinesisanalytics:ListApplications", .on_all = true},
            [JOB_OP_DESCRIBE] = {.action = "kinesisanalytics:DescribeApplication"},
        },
};
