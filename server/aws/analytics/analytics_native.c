/* analytics_native.c: describes natively created or changed queries in AWS's format, as far as that
 * format can express them. */
#include <stdio.h>

#include "server/aws/analytics/analytics_impl.h"
#include "proto/aws_partition.h"

static json_t *make_arn(const struct call *c, const char *service, const char *kind,
                        const char *name)
{
    const char *region = call_region(c);
    return json_sprintf("arn:%s:%s:%s:%s:%s/%s", aws_partition(region), service, region, c->account,
                        kind, name);
}

/* Returns a placeholder role ARN. AWS's format requires one for each resource, but Sluice uses no
 * roles. */
static json_t *placeholder_role(const struct call *c)
{
    return json_sprintf("arn:%s:iam::%s:role/sluice", aws_partition(call_region(c)), c->account);
}

static json_t *describe_resource(const struct call *c, const char *service, const char *kind,
                                 const char *name)
{
    return json_pack("{s:o, s:o}", "ResourceARN", make_arn(c, service, kind, name), "RoleARN",
                     placeholder_role(c));
}

/* `rows` is the row separator of CSV or the row path of JSON, and may be empty. */
static json_t *describe_schema(bool csv, const char *separator, const char *rows,
                               Sluice__QueryColumn *const *columns, size_t n)
{
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        json_t *column =
            json_pack("{s:s, s:s}", "Name", columns[i]->name, "SqlType", columns[i]->type);
        if (columns[i]->path[0] != '\0') {
            json_object_set_new(column, "Mapping", json_string(columns[i]->path));
        }
        json_array_append_new(all, column);
    }
    json_t *mapping =
        csv ? json_pack("{s:{s:s, s:s}}", "CSVMappingParameters", "RecordRowDelimiter",
                        rows[0] != '\0' ? rows : "\n", "RecordColumnDelimiter",
                        separator[0] != '\0' ? separator : ",")
            : json_pack("{s:{s:s}}", "JSONMappingParameters", "RecordRowPath",
                        rows[0] != '\0' ? rows : "$");
    return json_pack("{s:{s:s, s:o}, s:s, s:o}", "RecordFormat", "RecordFormatType",
                     csv ? "CSV" : "JSON", "MappingParameters", mapping, "RecordEncoding", "UTF-8",
                     "RecordColumns", all);
}

static json_t *describe_input(const struct call *c, const Sluice__QueryInput *in)
{
    const char *name = in->name[0] != '\0' ? in->name : in->stream;
    bool csv = in->format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    return json_pack("{s:s, s:[s], s:o, s:o}", "NamePrefix", name, "InAppStreamNames", name,
                     "KinesisStreamsInput", describe_resource(c, "kinesis", "stream", in->stream),
                     "InputSchema",
                     describe_schema(csv, in->separator, csv ? in->row_separator : in->row_path,
                                     in->columns, in->n_columns));
}

static json_t *describe_output(const struct call *c, const Sluice__QueryOutput *out)
{
    bool stream = out->stream[0] != '\0';
    return json_pack("{s:s, s:o, s:{s:s}}", "Name", out->name,
                     stream ? "KinesisStreamsOutput" : "KinesisFirehoseOutput",
                     stream ? describe_resource(c, "kinesis", "stream", out->stream)
                            : describe_resource(c, "firehose", "deliverystream", out->delivery),
                     "DestinationSchema", "RecordFormatType",
                     out->format == SLUICE__QUERY_FORMAT__QUERY_CSV ? "CSV" : "JSON");
}

/* Describes a reference table. Database tables and inline tables have no bucket, so they show
 * "none". */
static json_t *describe_table(const struct call *c, const Sluice__QueryTable *t)
{
    bool csv = t->format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    return json_pack("{s:s, s:{s:o, s:s, s:o}, s:o}", "TableName", t->name, "S3ReferenceDataSource",
                     "BucketARN",
                     json_sprintf("arn:%s:s3:::%s", aws_partition(call_region(c)),
                                  t->bucket[0] != '\0' ? t->bucket : "none"),
                     "FileKey", t->object[0] != '\0' ? t->object : "none", "ReferenceRoleARN",
                     placeholder_role(c), "ReferenceSchema",
                     describe_schema(csv, t->separator, csv ? t->row_separator : t->row_path,
                                     t->columns, t->n_columns));
}

json_t *analytics_native(const struct call *c, const Sluice__Query *q, enum analytics_list list)
{
    size_t n = list == INPUTS ? q->n_inputs : list == OUTPUTS ? q->n_outputs : q->n_tables;
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        json_t *item = list == INPUTS    ? describe_input(c, q->inputs[i])
                       : list == OUTPUTS ? describe_output(c, q->outputs[i])
                                         : describe_table(c, q->tables[i]);
        item = item != NULL ? item : json_object(); /* a string was not valid UTF-8 */
        json_object_set_new(item, analytics_lists[list].id, json_sprintf("1.%zu", i + 1));
        json_object_set_new(item, "Native", json_integer((json_int_t)i));
        json_array_append_new(all, item);
    }
    return all;
}
