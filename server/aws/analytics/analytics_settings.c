/* analytics_settings.c: converts a configuration in AWS's format to the inputs, outputs and tables
 * of a native query. The query points to the strings of the tree. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "server/aws/analytics/analytics_impl.h"

/* ---- types ---- */

/* The types in AWS's streaming SQL reference, with their DuckDB equivalents. */
static const struct {
    const char *sql, *type;
    bool sized; /* the precision and scale in parentheses are part of the DuckDB type */
} types[] = {
    {"VARCHAR", "VARCHAR", false},     {"CHAR", "VARCHAR", false},
    {"CHARACTER", "VARCHAR", false},   {"INTEGER", "INTEGER", false},
    {"INT", "INTEGER", false},         {"BIGINT", "BIGINT", false},
    {"SMALLINT", "SMALLINT", false},   {"TINYINT", "TINYINT", false},
    {"BOOLEAN", "BOOLEAN", false},     {"DOUBLE", "DOUBLE", false},
    {"FLOAT", "DOUBLE", false},        {"DOUBLE PRECISION", "DOUBLE", false},
    {"REAL", "REAL", false},           {"DECIMAL", "DECIMAL", true},
    {"DEC", "DECIMAL", true},          {"NUMERIC", "DECIMAL", true},
    {"TIMESTAMP", "TIMESTAMP", false}, {"DATE", "DATE", false},
    {"TIME", "TIME", false},           {"BINARY", "BLOB", false},
    {"VARBINARY", "BLOB", false},
};

/* Parses a number of 1 to 4 digits with optional spaces around it, and advances *p. Returns false
 * if there is none. */
static bool parse_small_number(const char **p, unsigned *out)
{
    const char *at = *p + strspn(*p, " ");
    size_t n = strspn(at, "0123456789");
    *out = 0;
    for (size_t i = 0; i < n && i < 4; i++) {
        *out = 10 * *out + (unsigned)(at[i] - '0');
    }
    *p = at + n + strspn(at + n, " ");
    return n > 0 && n <= 4;
}

/* Parses a type's size suffix, such as "(10,2)" or "( 7 )". An empty string gives precision 0.
 * Returns false if it is malformed. */
static bool parse_type_size(const char *p, unsigned *precision, unsigned *scale)
{
    *precision = *scale = 0;
    if (*p == '\0') {
        return true;
    }
    p++; /* skip the opening parenthesis */
    bool ok = parse_small_number(&p, precision);
    if (ok && *p == ',') {
        p++;
        ok = parse_small_number(&p, scale);
    }
    return ok && *p == ')' && p[1 + strspn(p + 1, " ")] == '\0';
}

bool analytics_type(const char *sql, char out[ANALYTICS_TYPE_SIZE])
{
    char name[24];
    size_t n = strcspn(sql, "(");
    unsigned precision, scale;
    while (n > 0 && sql[n - 1] == ' ') {
        n--;
    }
    for (size_t i = 0; n < sizeof name && i < n; i++) {
        name[i] = (char)toupper((unsigned char)sql[i]);
    }
    if (n >= sizeof name || !parse_type_size(sql + strcspn(sql, "("), &precision, &scale)) {
        return false;
    }
    name[n] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (strcmp(name, types[i].sql) != 0) {
            continue;
        }
        if (types[i].sized) { /* AWS's default is DECIMAL(19,0) */
            precision = precision == 0 ? 19 : precision;
            snprintf(out, ANALYTICS_TYPE_SIZE, "%s(%u,%u)", types[i].type, precision, scale);
            return precision <= 38 && scale <= precision;
        }
        snprintf(out, ANALYTICS_TYPE_SIZE, "%s", types[i].type);
        return true;
    }
    return false;
}

/* ---- schemas ---- */

struct analytics_record_schema {
    Sluice__QueryFormat format;
    const char *separator, *row_separator, *row_path;
    Sluice__QueryColumn **columns;
    size_t n_columns;
};

static char *member_string(const json_t *object, const char *member)
{
    return (char *)(uintptr_t)analytics_text(object, member);
}

/* Sets *out to the JSON path of a column within a record: the schema's RecordRowPath `row`,
 * followed by the column's Mapping. Returns false if the call has been failed. */
static bool column_path(struct call *c, const char *row, const json_t *column, char **out)
{
    const char *name = analytics_text(column, "Name"), *mapping = analytics_text(column, "Mapping");
    if (mapping[0] != '\0' && mapping[0] != '$') {
        return analytics_refuse(
            c, "The Mapping of column %s must be a path such as $.price, not %s", name, mapping);
    }
    if (strcmp(row, "$") == 0) {
        *out = (char *)(uintptr_t)mapping;
        return true;
    }
    size_t size = strlen(row) + strlen(mapping) + strlen(name) + 4;
    *out = call_room(c, size);
    if (*out != NULL && mapping[0] != '\0') {
        snprintf(*out, size, "%s%s", row, mapping + 1);
    } else if (*out != NULL) {
        snprintf(*out, size, "%s.%s", row, name);
    }
    return *out != NULL;
}

static bool build_columns(struct call *c, const json_t *all, const char *row,
                          struct analytics_record_schema *out)
{
    size_t i;
    json_t *v;
    out->columns = call_room(c, (json_array_size(all) + 1) * sizeof *out->columns);
    json_array_foreach(all, i, v)
    {
        Sluice__QueryColumn *column = out->columns != NULL ? call_room(c, sizeof *column) : NULL;
        char *type = column != NULL ? call_room(c, ANALYTICS_TYPE_SIZE) : NULL;
        if (type == NULL) {
            return false;
        }
        if (!analytics_type(analytics_text(v, "SqlType"), type)) {
            return analytics_refuse(c, "Column %s: unknown type %s", analytics_text(v, "Name"),
                                    analytics_text(v, "SqlType"));
        }
        sluice__query_column__init(column);
        column->name = member_string(v, "Name");
        column->type = type;
        if (row != NULL && !column_path(c, row, v, &column->path)) {
            return false;
        }
        out->columns[out->n_columns++] = column;
    }
    return out->columns != NULL;
}

/* Fails the call because `what` needs engine 2, which the application lacks. Returns false. */
static bool refuse_old_engine(struct call *c, const char *what)
{
    return analytics_refuse(c, "%s needs query engine 2. %s", what,
                            analytics_has_engine_2(c)
                                ? "Change the application's code, or run `sluice query update "
                                  "NAME --engine 2`. Both discard its open windows."
                                : "Upgrade all nodes of the cluster first.");
}

static bool parse_schema(struct call *c, const Sluice__Query *q, const json_t *v,
                         struct analytics_record_schema *out)
{
    const json_t *format = json_object_get(v, "RecordFormat");
    const json_t *mapping = json_object_get(format, "MappingParameters");
    const json_t *json = json_object_get(mapping, "JSONMappingParameters");
    const json_t *csv = json_object_get(mapping, "CSVMappingParameters");
    const json_t *all = json_object_get(v, "RecordColumns");
    bool is_csv = strcmp(analytics_text(format, "RecordFormatType"), "CSV") == 0;
    *out = (struct analytics_record_schema){
        .format = is_csv ? SLUICE__QUERY_FORMAT__QUERY_CSV : SLUICE__QUERY_FORMAT__QUERY_JSON,
        .separator = member_string(csv, "RecordColumnDelimiter"),
        .row_separator = "",
        .row_path = ""};
    if (json_array_size(all) == 0) {
        return analytics_refuse(c, "A schema needs RecordColumns.");
    }
    const char *end = csv != NULL ? analytics_text(csv, "RecordRowDelimiter") : "\n";
    const char *row = json != NULL ? analytics_text(json, "RecordRowPath") : "$";
    if (!is_csv && row[0] != '$') {
        return analytics_refuse(c, "The RecordRowPath must be $ or a path such as $.order, not %s",
                                row);
    }
    if (q->engine >= 2) {
        out->separator = is_csv ? out->separator : "";
        out->row_separator = is_csv ? end : "";
        out->row_path = is_csv || strcmp(row, "$") == 0 ? "" : row;
        return build_columns(c, all, is_csv ? NULL : "$", out);
    }
    if (strlen(out->separator) > 1) {
        return refuse_old_engine(c, "A RecordColumnDelimiter of more than one byte");
    }
    if (is_csv && strcmp(end, "\n") != 0 && strcmp(end, "\r\n") != 0) {
        return refuse_old_engine(c, "A RecordRowDelimiter other than a line feed");
    }
    if (!is_csv && strchr(row, '[') != NULL) {
        return refuse_old_engine(c, "An array as the RecordRowPath");
    }
    return build_columns(c, all, is_csv ? NULL : row, out);
}

/* ---- ARNs ---- */

/* Extracts NAME from "arn:PARTITION:SERVICE:REGION:ACCOUNT:KIND/NAME". Fails the call and returns
 * false if service, region, account or kind do not match. */
static bool parse_arn_name(struct call *c, const char *arn, const char *service, const char *kind,
                           const char **name)
{
    char begin[64], end[48];
    const char *region = call_region(c);
    snprintf(begin, sizeof begin, ":%s:%.40s:", service, region);
    snprintf(end, sizeof end, "%s:%s/", c->account, kind);
    const char *at = strstr(arn, begin);
    at = at != NULL ? at + strlen(begin) : NULL;
    if (at == NULL || strncmp(at, end, strlen(end)) != 0 || at[strlen(end)] == '\0') {
        return analytics_refuse(c, "%s is not a %s of account %s in %s.", arn,
                                strcmp(kind, "stream") == 0 ? "stream" : "delivery stream",
                                c->account, region);
    }
    *name = at + strlen(end);
    return true;
}

bool analytics_source(struct call *c, const char *arn, char **stream)
{
    const char *name = "";
    if (strstr(arn, ":firehose:") == NULL) {
        bool ok = parse_arn_name(c, arn, "kinesis", "stream", &name);
        *stream = ok ? (char *)(uintptr_t)name : NULL;
        return ok;
    }
    if (!parse_arn_name(c, arn, "firehose", "deliverystream", &name)) {
        return false;
    }
    const Sluice__JobInfo *job =
        call_job(c, SLUICE__JOB_KIND__DELIVERY, (struct aws_text){name, strlen(name)});
    if (job == NULL) {
        return analytics_refuse(c, "There is no delivery stream %s.", name);
    }
    if (job->stream[0] == '\0') {
        return analytics_refuse(
            c,
            "%s receives direct puts, which are deleted once they are delivered. Put the records "
            "into a stream that both the delivery stream and the application read.",
            name);
    }
    *stream = job->stream;
    return true;
}

/* Returns the ResourceARN of the member `one` or `other`. Fails the call and returns NULL unless
 * the item has exactly one of them. */
static const char *exclusive_arn(struct call *c, const json_t *item, const char *one,
                                 const char *other)
{
    const char *first = analytics_text(json_object_get(item, one), "ResourceARN");
    const char *second = analytics_text(json_object_get(item, other), "ResourceARN");
    if ((first[0] != '\0') == (second[0] != '\0')) {
        analytics_refuse(c, "Exactly one of %s and %s is required, with its ResourceARN.", one,
                         other);
        return NULL;
    }
    return first[0] != '\0' ? first : second;
}

/* ---- items ---- */

const char analytics_no_processing[] =
    "Preprocessing records with a function is not supported. Invoke the function from an event "
    "source mapping, have it put its results into a stream, and read that stream.";

void application_stream_name(const json_t *item, char out[APPLICATION_STREAM_SIZE])
{
    /* present only for an input that was created natively */
    const json_t *names = json_object_get(item, "InAppStreamNames");
    const char *name = json_string_value(json_array_get(names, 0));
    snprintf(out, APPLICATION_STREAM_SIZE, "%.150s%s",
             name != NULL ? name : analytics_text(item, "NamePrefix"), name != NULL ? "" : "_001");
}

static bool build_input(struct call *c, const Sluice__Query *q, const json_t *item,
                        ProtobufCMessage *m)
{
    Sluice__QueryInput *in = (Sluice__QueryInput *)m;
    struct analytics_record_schema s;
    char name[APPLICATION_STREAM_SIZE];
    if (json_object_get(item, "InputProcessingConfiguration") != NULL) {
        return analytics_refuse(c, "%s", analytics_no_processing);
    }
    const json_t *count = json_object_get(json_object_get(item, "InputParallelism"), "Count");
    if (count != NULL && json_integer_value(count) != 1 && q->engine < 2) {
        return refuse_old_engine(c, "An InputParallelism above 1");
    }
    application_stream_name(item, name);
    in->name = call_text(c, (struct aws_text){name, strlen(name)});
    const char *arn = in->name != NULL
                          ? exclusive_arn(c, item, "KinesisStreamsInput", "KinesisFirehoseInput")
                          : NULL;
    if (arn == NULL || !analytics_source(c, arn, &in->stream) ||
        !parse_schema(c, q, json_object_get(item, "InputSchema"), &s)) {
        return false;
    }
    in->format = s.format;
    in->separator = (char *)(uintptr_t)s.separator;
    in->row_separator = (char *)(uintptr_t)s.row_separator;
    in->row_path = (char *)(uintptr_t)s.row_path;
    in->columns = s.columns;
    in->n_columns = s.n_columns;
    return true;
}

static bool build_output(struct call *c, const Sluice__Query *q, const json_t *item,
                         ProtobufCMessage *m)
{
    Sluice__QueryOutput *out = (Sluice__QueryOutput *)m;
    if (json_object_get(item, "LambdaOutput") != NULL) {
        return analytics_refuse(c, "An output must be a stream or a delivery stream. To invoke a "
                                   "function with the rows, write them to a stream and create an "
                                   "event source mapping from that stream to the function.");
    }
    if (q->engine < 2 && q->errors[0] == '\0' &&
        strcasecmp(analytics_text(item, "Name"), "error_stream") == 0 &&
        strcasestr(q->text, "error_stream") == NULL) { /* old code may create its own */
        return refuse_old_engine(c, "The output error_stream");
    }
    const char *arn = exclusive_arn(c, item, "KinesisStreamsOutput", "KinesisFirehoseOutput"),
               *name = "";
    bool delivery = arn != NULL && strstr(arn, ":firehose:") != NULL;
    if (arn == NULL || !parse_arn_name(c, arn, delivery ? "firehose" : "kinesis",
                                       delivery ? "deliverystream" : "stream", &name)) {
        return false;
    }
    const char *format =
        analytics_text(json_object_get(item, "DestinationSchema"), "RecordFormatType");
    out->name = member_string(item, "Name");
    *(delivery ? &out->delivery : &out->stream) = (char *)(uintptr_t)name;
    out->format = strcmp(format, "CSV") == 0 ? SLUICE__QUERY_FORMAT__QUERY_CSV
                                             : SLUICE__QUERY_FORMAT__QUERY_JSON;
    return true;
}

static bool build_table(struct call *c, const Sluice__Query *q, const json_t *item,
                        ProtobufCMessage *m)
{
    Sluice__QueryTable *t = (Sluice__QueryTable *)m;
    const json_t *s3 = json_object_get(item, "S3ReferenceDataSource");
    const char *bucket = strrchr(analytics_text(s3, "BucketARN"), ':');
    struct analytics_record_schema s;
    if (bucket == NULL || bucket[1] == '\0' || analytics_text(s3, "FileKey")[0] == '\0') {
        return analytics_refuse(
            c, "Reference data needs an S3ReferenceDataSource, with BucketARN and FileKey.");
    }
    if (!parse_schema(c, q, json_object_get(item, "ReferenceSchema"), &s)) {
        return false;
    }
    t->name = member_string(item, "TableName");
    t->bucket = (char *)(uintptr_t)(bucket + 1);
    t->object = member_string(s3, "FileKey");
    t->format = s.format;
    t->separator = (char *)(uintptr_t)s.separator;
    t->row_separator = (char *)(uintptr_t)s.row_separator;
    t->row_path = (char *)(uintptr_t)s.row_path;
    t->columns = s.columns;
    t->n_columns = s.n_columns;
    return true;
}

/* ---- lists ---- */

struct analytics_list_builder {
    const ProtobufCMessageDescriptor *of;
    /* builds one message from an item; returns false if the call has been failed */
    bool (*build)(struct call *c, const Sluice__Query *q, const json_t *item, ProtobufCMessage *m);
    ProtobufCMessage *const *before;
    size_t n_before;
};

/* Builds the array of messages for one list of the tree. An item with a "Native" index keeps the
 * query's previous message unchanged. Returns NULL if the call has been failed. */
static void *build_list(struct call *c, const Sluice__Query *q, json_t *list,
                        const struct analytics_list_builder *x, size_t *n)
{
    size_t i, count = json_array_size(list);
    json_t *item;
    ProtobufCMessage **all = call_room(c, (count + 1) * sizeof *all);
    json_array_foreach(list, i, item)
    {
        const json_t *native = json_object_get(item, "Native");
        size_t at = (size_t)json_integer_value(native);
        if (all == NULL) {
            return NULL;
        }
        if (native != NULL && at < x->n_before) {
            all[i] = x->before[at];
            json_object_set_new(item, "Native", json_integer((json_int_t)i));
            continue;
        }
        all[i] = call_room(c, x->of->sizeof_message);
        if (all[i] == NULL) {
            return NULL;
        }
        protobuf_c_message_init(x->of, all[i]);
        if (!x->build(c, q, item, all[i])) {
            return NULL;
        }
    }
    *n = count;
    return all;
}

bool analytics_settings(struct call *c, const json_t *all, Sluice__Query *q)
{
    const struct analytics_list_builder inputs = {&sluice__query_input__descriptor, build_input,
                                                  (ProtobufCMessage *const *)q->inputs,
                                                  q->n_inputs};
    const struct analytics_list_builder outputs = {&sluice__query_output__descriptor, build_output,
                                                   (ProtobufCMessage *const *)q->outputs,
                                                   q->n_outputs};
    const struct analytics_list_builder tables = {&sluice__query_table__descriptor, build_table,
                                                  (ProtobufCMessage *const *)q->tables,
                                                  q->n_tables};
    q->inputs = build_list(c, q, json_object_get(all, "Inputs"), &inputs, &q->n_inputs);
    q->outputs = q->inputs != NULL
                     ? build_list(c, q, json_object_get(all, "Outputs"), &outputs, &q->n_outputs)
                     : NULL;
    q->tables = q->outputs != NULL ? build_list(c, q, json_object_get(all, "ReferenceDataSources"),
                                                &tables, &q->n_tables)
                                   : NULL;
    return q->tables != NULL;
}
