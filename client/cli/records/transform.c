/* sluice transform: copies the records of streams to another one, or what a program makes of them, each
 * exactly once. */
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/records/filter.h"
#include "client/common/moment.h"
#include "client/transform/transform.h"
#include "proto/base64.h"
#include "proto/util/strbuf.h"

struct transforming {
    struct consume consume; /* the first field: the consumer's functions know it */
    struct filters *filters;
};

/* ---- copies -------------------------------------------------------------------------------------- */

static int copy(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    return sluice_transform_put(s,
                                &(struct sluice_record){.data = r->data, .data_len = r->data_len});
}

/* ---- answers ------------------------------------------------------------------------------------- */

/* The first record is given again behind the last one. If its answer is another one, the program does not
 * answer line by line, or not always the same: then no output would be sure to be there once. */
struct portion {
    struct transforming *t;
    struct sluice_consumer_shard *shard;
    const struct sluice_consumer_records *records;
    char *first; /* the answer to the first one */
    size_t first_len;
};

static bool refuse(const struct portion *p, size_t i, const char *what)
{
    if (__atomic_load_n(&p->t->consume.broken, __ATOMIC_RELAXED)) {
        return false; /* one reason is enough */
    }
    cli_error("transform: stream '%s', shard %u, record %llu: %s", p->shard->stream,
              p->shard->shard, (unsigned long long)p->records->v[i].offset, what);
    return false;
}

/* What will not get better by itself. */
static bool give_up(const struct portion *p, size_t i, const char *what)
{
    refuse(p, i, what);
    consume_give_up(&p->t->consume);
    return false;
}

static bool put(const struct portion *p, size_t i, const struct sluice_record *r)
{
    int code = sluice_transform_put(p->shard, r);
    if (code == SLUICE_E_TOO_LARGE || code == SLUICE_E_INVALID) {
        return refuse(p, i,
                      code == SLUICE_E_INVALID
                          ? "the answer's key has more than 1,024 bytes"
                          : "the answer is larger than a record of the target may be");
    }
    return code == 0; /* else the library tells */
}

/* A member as text or in base64, as records are printed. *own: free() it. False: it is neither. */
static bool member(const json_t *j, const char *name, const char *name_base64, const void **out,
                   size_t *len, char **own)
{
    const json_t *text = json_object_get(j, name), *coded = json_object_get(j, name_base64);
    if (json_is_string(text)) {
        *out = json_string_value(text);
        *len = json_string_length(text);
    } else if (text != NULL) { /* any other value as JSON */
        *out = *own = json_dumps(text, JSON_COMPACT | JSON_ENCODE_ANY);
        *len = strlen(*own);
    } else if (json_is_string(coded)) {
        size_t bad_at;
        *own = xmalloc(json_string_length(coded) + 1);
        *out = *own;
        return base64_decode((uint8_t *)*own, json_string_value(coded), json_string_length(coded),
                             len, &bad_at) == BASE64_OK;
    } else {
        return coded == NULL;
    }
    return true;
}

static bool put_object(const struct portion *p, size_t i, const json_t *j)
{
    struct sluice_record r = {0};
    char *key = NULL, *data = NULL;
    bool good = json_is_object(j) && member(j, "key", "key_base64", &r.key, &r.key_len, &key) &&
                member(j, "data", "data_base64", &r.data, &r.data_len, &data) && r.data != NULL;
    if (good) {
        good = put(p, i, &r);
    } else {
        give_up(
            p, i,
            "the answer is not an object with \"data\" (or \"data_base64\") and perhaps \"key\", "
            "nor an array of such");
    }
    free(key);
    free(data);
    return good;
}

static bool answer_json(const struct portion *p, size_t i, const char *line, size_t len)
{
    json_error_t why;
    json_t *j = json_loadb(line, len, JSON_DECODE_ANY, &why);
    bool good = true;
    if (j == NULL) {
        char what[300];
        snprintf(what, sizeof what, "the answer is not JSON: %s", why.text);
        return give_up(p, i, what);
    }
    if (json_is_array(j)) {
        for (size_t k = 0; good && k < json_array_size(j); k++) {
            good = put_object(p, i, json_array_get(j, k));
        }
    } else if (!json_is_null(j)) {
        good = put_object(p, i, j);
    }
    json_decref(j);
    return good;
}

static bool answered(void *arg, size_t i, const char *line, size_t len)
{
    struct portion *p = arg;
    if (i == p->records->n) {
        return (len == p->first_len && memcmp(line, p->first, len) == 0) ||
               give_up(p, 0,
                       "it has got two different answers. The command must answer each line with "
                       "exactly "
                       "one line, and the same record always with the same");
    }
    if (i == 0) {
        p->first = xmalloc(len + 1);
        p->first_len = len;
        memcpy(p->first, line, len);
    }
    bool blank = len == 0 || (len == 1 && line[0] == '\r');
    if (blank) {
        return true;
    }
    if (sluice_transform_of(p->shard, &p->records->v[i]) != 0) {
        return false;
    }
    return p->t->consume.json ? answer_json(p, i, line, len)
                              : put(p, i, &(struct sluice_record){.data = line, .data_len = len});
}

/* ---- lines --------------------------------------------------------------------------------------- */

static void add_line(struct strbuf *b, const void *data, size_t n)
{
    strbuf_add(b, data, n);
    strbuf_putc(b, '\n');
}

/* False: told. */
static bool add_record(struct strbuf *t, const struct portion *p, size_t i)
{
    const struct sluice_consumer_record *r = &p->records->v[i];
    if (p->t->consume.json) {
        struct batch_record v;
        struct sluice_records one;
        int64_t sub = consume_stored(p->shard, r, &v, &one);
        char *json = records_json(&one, 0, sub);
        add_line(t, json, strlen(json));
        free(json);
        return true;
    }
    const char *data = r->data;
    size_t len = r->data_len;
    len -= len > 0 && data[len - 1] == '\n'; /* its own end of the line */
    if (len > 0 && memchr(data, '\n', len) != NULL) {
        return give_up(p, i,
                       "it has several lines, so it cannot be given as one: use --format json");
    }
    add_line(t, data, len);
    return true;
}

static int filter(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct transforming *t = s->user;
    struct portion p = {.t = t, .shard = s, .records = r};
    struct strbuf text = {0};
    bool good = !__atomic_load_n(&t->consume.broken, __ATOMIC_RELAXED);
    for (size_t i = 0; good && r->n > 0 && i <= r->n; i++) {
        good = add_record(&text, &p, i % r->n);
    }
    good = good &&
           (r->n == 0 || filters_call(t->filters, text.data, text.len, r->n + 1, answered, &p));
    free(p.first);
    strbuf_free(&text);
    return good ? 0 : 1;
}

/* ---- the command --------------------------------------------------------------------------------- */

static void trouble(const char *text, void *user)
{
    const struct transforming *t = user;
    if (!__atomic_load_n(&t->consume.broken, __ATOMIC_RELAXED)) {
        cli_error("transform: %s", text);
    }
}

static int transform(struct cli *c)
{
    struct transforming t = {
        .consume = {.command = "transform", .program = c->program, .application = c->words[0]}};
    char worker[65] = "";
    struct sluice_client_options client = {.endpoints = c->endpoints};
    struct sluice_transform_options o = {.consumer = {.application = c->words[0],
                                                      .streams = c->words[1],
                                                      .trouble = trouble,
                                                      .user = &t,
                                                      .push = cli_flag(c, "push"),
                                                      .worker = cli_value(c, "worker"),
                                                      .client = &client},
                                         .target = c->words[2]};
    const char *format = cli_value(c, "format");
    uint64_t threads, timeout_s, shards;
    if (!cli_named(c, 0, "APPLICATION") || !cli_named(c, 1, "FROM") || !cli_named(c, 2, "TO") ||
        !consume_start(c, &o.consumer.start) || !cli_number(c, "parallel", 4, 1, 1000, &threads) ||
        !cli_number(c, "timeout", 60, 1, 86400, &timeout_s) ||
        !cli_number(c, "shards", 0, 1, 1000, &shards)) {
        return CLI_USAGE;
    }
    if (format != NULL && strcmp(format, "data") != 0 && strcmp(format, "json") != 0) {
        return cli_usage(c, "--format: data or json, not '%s'", format);
    }
    if (c->program == NULL && (format != NULL || cli_value(c, "timeout") != NULL)) {
        return cli_usage(c, "--format and --timeout are for a program: -- COMMAND ...");
    }
    if (!child_program_there(&t.consume)) {
        return CLI_FAILED;
    }
    if (o.consumer.worker == NULL && gethostname(worker, sizeof worker - 1) == 0) {
        o.consumer.worker = worker;
    }
    t.consume.json = format != NULL && strcmp(format, "json") == 0;
    o.consumer.threads = (unsigned)threads;
    o.consumer.leases_max = (uint32_t)shards;
    o.process = c->program == NULL ? copy : NULL;
    o.process_all = c->program != NULL ? filter : NULL;
    sluice_client_environment(&client);
    t.filters = filters_open(&t.consume, (unsigned)timeout_s);
    int code = sluice_transform_run(&o);
    filters_close(t.filters);
    return code == 0 && !t.consume.broken ? CLI_DONE : CLI_FAILED;
}

const struct cli_command cli_transform_command = {
    "transform",
    NULL,
    "APPLICATION FROM[,FROM...] TO [-- COMMAND ...]",
    3,
    3,
    "Write the records of streams to another stream, exactly once. Without COMMAND they are "
    "copied. Else "
    "COMMAND gets each record as a line, and answers with one line: what becomes of it, or an "
    "empty line "
    "for nothing. It runs on, and must give the same answer to the same record. All that run this "
    "command "
    "with the same APPLICATION share the shards. It runs until you stop it.",
    {{"from", "POSITION",
      "where a new application begins: trim-horizon (default), latest, or a time: " MOMENT_FORMS},
     {"format", "data|json",
      "a line is the data alone (default), or a JSON object. Then the answer is an object with "
      "\"data\" "
      "and perhaps \"key\", an array of such, or null"},
     {"timeout", "SECONDS", "end COMMAND if it does not answer for so long (default 60)"},
     {"parallel", "N", "work on N shards at a time, each with a COMMAND of its own (default 4)"},
     {"shards", "N", "take N shards at most (default 1000)"},
     {"push", NULL, "nodes push new records to a registered consumer, which is made if need be"},
     {"worker", "NAME", "what lists call this worker (default: the name of this machine)"}},
    transform};
