/* query_options.c: see query.h. */
#include "client/cli/jobs/query.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/sql/query_program.h"
#include "client/common/column_text.h"
#include "proto/util/err.h"

enum { TEXT_KIB = 98, FILE_KIB = 64 };

/* ---- texts of messages, which own them ---- */

static void set(char **to, const char *text, size_t n)
{
    char *copy = strndup(text, n);
    sluice_assert(copy != NULL);
    if (*to != protobuf_c_empty_string) {
        free(*to);
    }
    *to = copy;
}

static void set_all(char **to, const char *text)
{
    set(to, text, strlen(text));
}

/* Adds an entry to a list of messages. */
static void *add(void *list, size_t *n, const ProtobufCMessageDescriptor *kind)
{
    ProtobufCMessage ***to = list;
    ProtobufCMessage *m = xmalloc(kind->sizeof_message);
    protobuf_c_message_init(kind, m);
    *to = xrealloc(*to, (*n + 1) * sizeof **to);
    (*to)[(*n)++] = m;
    return m;
}

static void drop_all(void *list, size_t *n)
{
    ProtobufCMessage ***from = list;
    for (size_t i = 0; i < *n; i++) {
        cli_free((*from)[i]);
    }
    free(*from);
    *from = NULL;
    *n = 0;
}

/* The value behind NAME=; NULL: it is not written so. */
static const char *behind_name(struct cli *c, const char *option, const char *text, size_t *n)
{
    const char *equals = strchr(text, '=');
    if (equals == NULL || equals == text || equals[1] == '\0') {
        cli_usage(c, "--%s: NAME=VALUE is needed, not '%s'", option, text);
        return NULL;
    }
    *n = (size_t)(equals - text);
    return equals + 1;
}

/* ---- tables ---- */

/* JSON has objects on its lines. */
static Sluice__QueryFormat format_of(const char *name, const uint8_t *data, size_t n)
{
    size_t len = strlen(name);
    static const char *const endings[] = {".json", ".jsonl", ".ndjson", ".json.gz", ".jsonl.gz"};
    bool json = n > 0 && data[0] == '{';
    for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
        size_t end = strlen(endings[i]);
        json |= len > end && strcmp(name + len - end, endings[i]) == 0;
    }
    return json ? SLUICE__QUERY_FORMAT__QUERY_JSON : SLUICE__QUERY_FORMAT__QUERY_CSV;
}

static bool take_file(struct cli *c, Sluice__QueryTable *t, const char *path)
{
    char *text = cli_read_text(path, FILE_KIB);
    if (text == NULL) {
        cli_usage(c, "--table %s: larger files lie in S3: NAME(COLUMNS)=s3://BUCKET/KEY", t->name);
        return false;
    }
    t->data = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    if (t->data.len == 0) {
        cli_usage(c, "--table %s: '%s' has nothing in it", t->name, path);
        return false;
    }
    t->format = format_of(path, t->data.data, t->data.len);
    return true;
}

static bool take_object(struct cli *c, Sluice__QueryTable *t, const char *url)
{
    const char *bucket = url + 5, *slash = strchr(bucket, '/');
    if (slash == NULL || slash == bucket || slash[1] == '\0') {
        cli_usage(c, "--table %s: s3://BUCKET/KEY is needed, not '%s'", t->name, url);
        return false;
    }
    set(&t->bucket, bucket, (size_t)(slash - bucket));
    set_all(&t->object, slash + 1);
    t->format = format_of(url, NULL, 0);
    return true;
}

/* NAME or NAME(COLUMNS) */
static bool take_name(struct cli *c, Sluice__QueryTable *t, const char *text, size_t n)
{
    const char *open = memchr(text, '(', n);
    char why[ERR_MAX];
    set(&t->name, text, open != NULL ? (size_t)(open - text) : n);
    if (open == NULL) {
        return true;
    }
    char *columns = strndup(open + 1, n - (size_t)(open - text) - 2);
    sluice_assert(columns != NULL);
    Sluice__StreamColumns *all = column_text_read(columns, why);
    free(columns);
    if (all == NULL) {
        cli_usage(c, "--table %s: %s", t->name, why);
        return false;
    }
    t->columns = all->columns;
    t->n_columns = all->n_columns;
    all->columns = NULL;
    all->n_columns = 0;
    cli_free(all);
    return true;
}

/* Behind the name and its columns, which may have = in paths. */
static const char *source_of(const char *text)
{
    const char *open = strchr(text, '('), *equals = strchr(text, '=');
    if (open != NULL && equals != NULL && open < equals) {
        equals = strstr(open, ")=");
        equals = equals != NULL ? equals + 1 : NULL;
    }
    return equals != NULL && equals > text && equals[1] != '\0' ? equals + 1 : NULL;
}

static bool take_table(struct cli *c, Sluice__Query *q, const char *text)
{
    const char *from = source_of(text);
    if (from == NULL) {
        cli_usage(c,
                  "--table: NAME=FILE, NAME(COLUMNS)=s3://BUCKET/KEY or NAME(COLUMNS)=postgres:"
                  "SELECT... is needed, not '%s'",
                  text);
        return false;
    }
    Sluice__QueryTable *t = add(&q->tables, &q->n_tables, &sluice__query_table__descriptor);
    if (!take_name(c, t, text, (size_t)(from - text) - 1)) {
        return false;
    }
    bool object = strncmp(from, "s3://", 5) == 0, rows = strncmp(from, "postgres:", 9) == 0;
    if ((object || rows) && t->n_columns == 0) {
        cli_usage(c, "--table %s: its columns are needed, as in '%s(id BIGINT, name VARCHAR)=...'",
                  t->name, t->name);
        return false;
    }
    if (rows) {
        set_all(&t->sql, from + 9);
    }
    return rows || (object ? take_object(c, t, from) : take_file(c, t, from));
}

static bool take_connection(struct cli *c, Sluice__Query *q, const char *text)
{
    size_t n;
    const char *name = behind_name(c, "connection", text, &n);
    for (size_t i = 0; name != NULL && i < q->n_tables; i++) {
        Sluice__QueryTable *t = q->tables[i];
        if (strlen(t->name) == n && memcmp(t->name, text, n) == 0) {
            set_all(&t->connection, name);
            return true;
        }
    }
    if (name != NULL) {
        cli_usage(c, "--connection: the query has no table '%.*s'", (int)n, text);
    }
    return false;
}

static bool take_tables(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *text;
    uint64_t refresh = 0;
    unsigned at = 0;
    if (cli_value(c, "table") != NULL) { /* all of them anew */
        drop_all(&q->tables, &q->n_tables);
        *planned = true;
    }
    while ((text = cli_each_value(c, "table", &at)) != NULL) {
        if (!take_table(c, q, text)) {
            return false;
        }
    }
    at = 0;
    while ((text = cli_each_value(c, "connection", &at)) != NULL) {
        if (!take_connection(c, q, text)) {
            return false;
        }
    }
    if (!cli_job_time(c, "refresh", &refresh)) {
        return false;
    }
    for (size_t i = 0; i < q->n_tables && refresh != 0; i++) {
        q->tables[i]->refresh_ms = refresh;
    }
    return true;
}

/* ---- Kinesis's dialect: streams of its own ---- */

static bool take_inputs(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *text;
    size_t n;
    if (cli_value(c, "source") != NULL) {
        drop_all(&q->inputs, &q->n_inputs);
        *planned = true;
    }
    for (unsigned at = 0; (text = cli_each_value(c, "source", &at)) != NULL;) {
        const char *stream = behind_name(c, "source", text, &n);
        if (stream == NULL) {
            return false;
        }
        Sluice__QueryInput *in = add(&q->inputs, &q->n_inputs, &sluice__query_input__descriptor);
        set(&in->name, text, n);
        set_all(&in->stream, stream);
    }
    return true;
}

static bool take_outputs(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *text;
    size_t n;
    if (cli_value(c, "target") != NULL) {
        drop_all(&q->outputs, &q->n_outputs);
        *planned = true;
    }
    for (unsigned at = 0; (text = cli_each_value(c, "target", &at)) != NULL;) {
        const char *to = behind_name(c, "target", text, &n);
        if (to == NULL) {
            return false;
        }
        Sluice__QueryOutput *out =
            add(&q->outputs, &q->n_outputs, &sluice__query_output__descriptor);
        bool delivery = strncmp(to, "delivery:", 9) == 0;
        set(&out->name, text, n);
        set_all(delivery ? &out->delivery : &out->stream, delivery ? to + 9 : to);
    }
    return true;
}

static bool take_dialect(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *dialect = cli_value(c, "dialect");
    bool kinesis = dialect != NULL && strcmp(dialect, "kinesis") == 0;
    if (dialect != NULL && !kinesis && strcmp(dialect, "sluice") != 0) {
        cli_usage(c, "--dialect: sluice or kinesis, not '%s'", dialect);
        return false;
    }
    if (dialect != NULL) {
        *planned = true;
        q->dialect = kinesis ? SLUICE__QUERY__DIALECT__KINESIS : SLUICE__QUERY__DIALECT__SLUICE;
    }
    kinesis = q->dialect == SLUICE__QUERY__DIALECT__KINESIS;
    if (!kinesis && (cli_value(c, "source") != NULL || cli_value(c, "target") != NULL)) {
        cli_usage(c, "--source and --target are for --dialect kinesis: other statements name the "
                     "streams themselves");
        return false;
    }
    if (!take_inputs(c, q, planned) || !take_outputs(c, q, planned)) {
        return false;
    }
    if (kinesis && (q->n_inputs == 0 || q->n_outputs == 0)) {
        cli_usage(c, "--dialect kinesis: its streams need places, such as --source "
                     "SOURCE_SQL_STREAM_001=orders --target DESTINATION_SQL_STREAM=counts");
        return false;
    }
    return true;
}

/* ---- all ---- */

static bool take_text(struct cli *c, Sluice__Query *q, bool *planned)
{
    const char *file = cli_value(c, "file");
    if (file != NULL && c->n_words == 2) {
        cli_usage(c, "--file and the statements themselves exclude each other");
        return false;
    }
    char *text = file != NULL      ? cli_read_text(file, TEXT_KIB)
                 : c->n_words == 2 ? xstrdup(c->words[1])
                                   : NULL;
    if (text != NULL) {
        set_all(&q->text, text);
        *planned = true;
        free(text);
    } else if (q->text[0] == '\0' && file == NULL) {
        cli_usage(c, "the statements are needed: as 'INSERT INTO ... SELECT ...', or --file FILE");
    }
    return text != NULL || (file == NULL && q->text[0] != '\0');
}

bool query_options_read(struct cli *c, Sluice__Query *q, bool *planned)
{
    uint64_t partitions = 0, memory = 0;
    *planned = false;
    if (!take_text(c, q, planned) || !take_tables(c, q, planned) || !take_dialect(c, q, planned) ||
        !cli_number(c, "memory", q->memory_mib, 64, 16384, &memory) ||
        (cli_has(c, "partitions") && !cli_number(c, "partitions", 0, 1, 64, &partitions))) {
        return false;
    }
    q->memory_mib = (uint32_t)memory;
    if (cli_has(c, "partitions")) {
        q->partitions = (uint32_t)partitions;
    }
    if (cli_value(c, "errors") != NULL) {
        set_all(&q->errors,
                strcmp(cli_value(c, "errors"), "none") == 0 ? "" : cli_value(c, "errors"));
    }
    if (*planned && q->dialect == SLUICE__QUERY__DIALECT__SLUICE) {
        drop_all(&q->inputs, &q->n_inputs); /* the text names them */
    }
    return true;
}

int query_complete(struct cli *c, const Sluice__Query *q, Sluice__Query **out)
{
    const char *arguments[] = {"sluice-query", "complete", c->endpoints, NULL};
    return query_program_ask(arguments, &q->base, &sluice__query__descriptor, out);
}
