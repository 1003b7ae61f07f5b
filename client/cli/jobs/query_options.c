/* query_options.c: see query.h. */
#include "client/cli/jobs/query.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/sql/query_program.h"
#include "client/common/column_text.h"
#include "proto/jobs/defaults.h"
#include "proto/util/err.h"

enum { TEXT_KIB = 98, FILE_KIB = 64 };

static void set_string(char **to, const char *text)
{
    job_string_set(to, text, strlen(text));
}

/* ---- tables ---- */

/* Returns JSON (one object per line) if the file's suffix or first byte indicates it, otherwise
 * CSV. */
static Sluice__QueryFormat detect_table_format(const char *name, const uint8_t *data, size_t n)
{
    size_t len = strlen(name);
    static const char *const suffixes[] = {".json", ".jsonl", ".ndjson", ".json.gz", ".jsonl.gz"};
    bool json = n > 0 && data[0] == '{';
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        size_t end = strlen(suffixes[i]);
        json |= len > end && strcasecmp(name + len - end, suffixes[i]) == 0;
    }
    return json ? SLUICE__QUERY_FORMAT__QUERY_JSON : SLUICE__QUERY_FORMAT__QUERY_CSV;
}

static bool load_table_file(struct cli *c, Sluice__QueryTable *t, const char *path)
{
    char *text = cli_read_text(path, FILE_KIB);
    if (text == NULL) {
        cli_usage(c, "--table %s: load larger files from S3, with NAME(COLUMNS)=s3://BUCKET/KEY",
                  t->name);
        return false;
    }
    t->data = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    if (t->data.len == 0) {
        cli_usage(c, "--table %s: '%s' is empty", t->name, path);
        return false;
    }
    t->format = detect_table_format(path, t->data.data, t->data.len);
    return true;
}

static bool parse_table_url(struct cli *c, Sluice__QueryTable *t, const char *url)
{
    const char *bucket = url + 5, *slash = strchr(bucket, '/');
    if (slash == NULL || slash == bucket || slash[1] == '\0') {
        cli_usage(c, "--table %s: expected s3://BUCKET/KEY, not '%s'", t->name, url);
        return false;
    }
    job_string_set(&t->bucket, bucket, (size_t)(slash - bucket));
    set_string(&t->object, slash + 1);
    t->format = detect_table_format(url, NULL, 0);
    return true;
}

/* Parses NAME or NAME(COLUMNS) into the table. Prints a usage error and returns false on
 * failure. */
static bool parse_table_name(struct cli *c, Sluice__QueryTable *t, const char *text, size_t n)
{
    const char *open = memchr(text, '(', n);
    char err[ERR_MAX];
    job_string_set(&t->name, text, open != NULL ? (size_t)(open - text) : n);
    if (open == NULL) {
        return true;
    }
    char *columns = strndup(open + 1, n - (size_t)(open - text) - 2);
    sluice_assert(columns != NULL);
    Sluice__StreamColumns *all = column_text_read(columns, err);
    free(columns);
    if (all == NULL) {
        cli_usage(c, "--table %s: %s", t->name, err);
        return false;
    }
    t->columns = all->columns;
    t->n_columns = all->n_columns;
    all->columns = NULL;
    all->n_columns = 0;
    cli_free(all);
    return true;
}

/* Returns the SOURCE in NAME=SOURCE or NAME(COLUMNS)=SOURCE, or NULL. Column paths may contain
 * '='. */
static const char *find_table_source(const char *text)
{
    const char *open = strchr(text, '('), *equals = strchr(text, '=');
    if (open != NULL && equals != NULL && open < equals) {
        equals = strstr(open, ")=");
        equals = equals != NULL ? equals + 1 : NULL;
    }
    return equals != NULL && equals > text && equals[1] != '\0' ? equals + 1 : NULL;
}

static bool parse_table(struct cli *c, struct job_field tables, const char *text)
{
    const char *from = find_table_source(text);
    if (from == NULL) {
        cli_usage(c,
                  "--table: expected NAME=FILE, NAME(COLUMNS)=s3://BUCKET/KEY or "
                  "NAME(COLUMNS)=postgres:SELECT..., not '%s'",
                  text);
        return false;
    }
    Sluice__QueryTable *t = job_field_append_message(tables);
    if (!parse_table_name(c, t, text, (size_t)(from - text) - 1)) {
        return false;
    }
    bool object = strncmp(from, "s3://", 5) == 0, rows = strncmp(from, "postgres:", 9) == 0;
    if ((object || rows) && t->n_columns == 0) {
        cli_usage(c, "--table %s: columns are required, as in '%s(id BIGINT, name VARCHAR)=...'",
                  t->name, t->name);
        return false;
    }
    if (rows) {
        set_string(&t->sql, from + 9);
    }
    return rows || (object ? parse_table_url(c, t, from) : load_table_file(c, t, from));
}

/* Copies the options that --table does not set from the table that `t` replaces. */
static void table_keep_options(Sluice__QueryTable *t, const Sluice__Query *before)
{
    for (size_t i = 0; i < before->n_tables; i++) {
        const Sluice__QueryTable *old = before->tables[i];
        if (strcmp(old->name, t->name) == 0 && (old->sql[0] == '\0') == (t->sql[0] == '\0') &&
            old->data.len == 0 && t->data.len == 0) {
            set_string(&t->connection, old->connection);
            t->refresh_ms = old->refresh_ms;
        }
    }
}

/* --table replaces all tables. */
static bool parse_tables(struct cli *c, Sluice__Query *q, bool *planned)
{
    if (cli_value(c, "table") == NULL) {
        return true;
    }
    Sluice__Query before = *q;
    q->tables = NULL;
    q->n_tables = 0;
    *planned = true;
    const char *text;
    bool ok = true;
    for (unsigned at = 0; ok && (text = cli_each_value(c, "table", &at)) != NULL;) {
        ok = parse_table(c, job_field_find(&q->base, "tables"), text);
        if (ok) {
            sluice_assert(q->tables != NULL);
            table_keep_options(q->tables[q->n_tables - 1], &before);
        }
    }
    job_field_clear(job_field_find(&before.base, "tables"));
    return ok;
}

/* ---- the whole query ---- */

static bool read_statements(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *file = cli_value(c, "file");
    if (file != NULL && c->n_words == 2) {
        cli_usage(c, "--file cannot be combined with statements on the command line");
        return false;
    }
    char *text = file != NULL      ? cli_read_text(file, TEXT_KIB)
                 : c->n_words == 2 ? xstrdup(c->words[1])
                                   : NULL;
    if (text != NULL) {
        set_string(&q->text, text);
        *planned = true;
        free(text);
    } else if (q->text[0] == '\0' && file == NULL) {
        cli_usage(c,
                  "SQL statements are required: pass 'INSERT INTO ... SELECT ...' or --file FILE");
    }
    return text != NULL || (file == NULL && q->text[0] != '\0');
}

bool query_options_read(struct cli *c, Sluice__JobInfo *job, bool creating, bool *planned)
{
    Sluice__Query *q = job->query;
    *planned = cli_value(c, "dialect") != NULL || cli_value(c, "source") != NULL ||
               cli_value(c, "target") != NULL || cli_value(c, "source-format") != NULL;
    if (!read_statements(c, q, planned) || !parse_tables(c, q, planned) ||
        !cli_job_apply_options(c, job, creating)) {
        return false;
    }
    bool kinesis = q->dialect == SLUICE__QUERY__DIALECT__KINESIS;
    if (kinesis && (q->n_inputs == 0 || q->n_outputs == 0)) {
        cli_usage(c, "--dialect kinesis requires stream mappings, such as --source "
                     "SOURCE_SQL_STREAM_001=orders --target DESTINATION_SQL_STREAM=counts");
        return false;
    }
    if (*planned && !kinesis) {
        job_field_clear(job_field_find(&q->base, "inputs")); /* the statements name them */
    }
    return true;
}

int query_complete(struct cli *c, const Sluice__Query *q, Sluice__Query **out)
{
    const char *arguments[] = {"sluice-query", "complete", c->endpoints, NULL};
    int status = query_program_call(arguments, &q->base, &sluice__query__descriptor, out);
    if (status == CLI_DONE && (*out)->engine == QUERY_ENGINE_NEWEST) {
        (*out)->engine = 0; /* an older sluice-query has planned version 1 */
    }
    return status;
}
