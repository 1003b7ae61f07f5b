/* sluice mapping create|update|list|describe|pause|resume|delete|logs: streams whose records go to a function. */
#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job.h"
#include "client/common/moment.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__MAPPING

/* ---- output ---- */

static const char *failures_text(const Sluice__MappingFailures *f, char out[160])
{
    const char *kind = f == NULL                ? ""
                       : f->stream[0] != '\0'   ? "stream:"
                       : f->delivery[0] != '\0' ? "delivery:"
                                                : "http:";
    const char *name = f == NULL                ? ""
                       : f->stream[0] != '\0'   ? f->stream
                       : f->delivery[0] != '\0' ? f->delivery
                                                : f->connection;
    snprintf(out, 160, "%s%.128s", kind, name);
    return out;
}

static json_t *to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    static const Sluice__Mapping none = SLUICE__MAPPING__INIT;
    const Sluice__Mapping *m = job->mapping != NULL ? job->mapping : &none;
    char failures[160];
    json_t *out = cli_job_json(job, s), *filters = json_array();
    for (size_t i = 0; i < m->n_filters; i++) {
        json_array_append_new(filters, json_string(m->filters[i]));
    }
    json_t *more = json_pack(
        "{s:s, s:s, s:s, s:i, s:I, s:i, s:b, s:o, s:I, s:b, s:o, s:s, s:I, s:o}", "from",
        job->stream, "function", m->function, "consumer", m->consumer, "batch",
        m->batch_records != 0 ? (int)m->batch_records : 100, "window_ms", (json_int_t)m->window_ms,
        "parallel", m->parallel != 0 ? (int)m->parallel : 1, "bisect", (int)m->bisect, "retries",
        m->gives_up ? json_integer((json_int_t)m->retries) : json_null(), "max_age_ms",
        (json_int_t)m->age_ms, "partial", (int)m->partial, "filters", filters, "failures",
        failures_text(m->failures, failures), "tumbling_ms", (json_int_t)m->tumbling_ms,
        "records_left_out", cli_job_count_json(s, s->sum.records_dropped));
    json_object_update(out, more);
    json_decref(more);
    return out;
}

static void cells(struct cli_table *t, const Sluice__JobInfo *job)
{
    cli_table_cell(t, "%s", job->stream);
    cli_table_cell(t, "%s", job->mapping != NULL ? job->mapping->function : "");
}

static int list(struct cli *c)
{
    static const struct cli_job_list mappings = {KIND, .titles = {"FROM", "FUNCTION"},
                                                 .cells = cells, .json = to_json};
    return cli_job_list(c, &mappings);
}

static void print_settings(const Sluice__Mapping *m)
{
    char text[160];
    printf("function    %s\n", m->function);
    if (m->consumer[0] != '\0') {
        printf("consumer    %s\n", m->consumer);
    }
    printf("batches     of up to %u records", m->batch_records != 0 ? m->batch_records : 100);
    if (m->window_ms != 0) {
        printf(", or after %s", cli_duration(m->window_ms, text));
    }
    printf(", %u of a shard at once\n", m->parallel != 0 ? m->parallel : 1);
    if (m->tumbling_ms != 0) {
        printf("windows     of %s\n", cli_duration(m->tumbling_ms, text));
    }
    printf("if it fails ");
    if (m->gives_up) {
        printf("%u retries%s", m->retries, m->bisect ? ", in halves" : "");
    } else {
        printf("tried again%s while the stream keeps the records", m->bisect ? " in halves" : "");
    }
    if (m->age_ms != 0) {
        printf(", until they are %s old", cli_duration(m->age_ms, text));
    }
    printf("\nfailures to %s\n",
           m->failures != NULL ? failures_text(m->failures, text) : "the log alone");
    for (size_t i = 0; i < m->n_filters; i++) {
        printf("%-12s%s\n", i == 0 ? "filter" : "or", m->filters[i]);
    }
}

static int describe(struct cli *c)
{
    Sluice__JobListReply *reply;
    struct cli_job_state s;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__JobInfo *job = reply->jobs[0];
    cli_job_state(c, reply, &s);
    if (c->json) {
        cli_print_json(to_json(job, &s));
    } else {
        printf("name        %s\n", job->name);
        cli_job_print_state(&s);
        printf("from        %s\n", job->stream);
        if (job->mapping != NULL) {
            print_settings(job->mapping);
        }
        if (s.status.started) {
            printf("records     %llu read, %llu failed, %llu left out by filters\n",
                   (unsigned long long)s.sum.records_in, (unsigned long long)s.sum.records_failed,
                   (unsigned long long)s.sum.records_dropped);
        }
        cli_job_print_lag(&s);
        cli_job_print_origin(job);
    }
    cli_free(reply);
    return status;
}

/* ---- settings ---- */

struct options {
    Sluice__Mapping mapping;
    Sluice__MappingFailures failures;
    Sluice__Position start;
    char *filter;
};

static bool take_failures(struct cli *c, struct options *o)
{
    const char *to = cli_value(c, "failures"), *colon = to != NULL ? strchr(to, ':') : NULL;
    if (to == NULL) {
        return true;
    }
    if (strcmp(to, "none") == 0) {
        o->mapping.failures = NULL;
        return true;
    }
    size_t n = colon != NULL ? (size_t)(colon - to) : 0;
    const struct {
        const char *noun;
        char **name;
    } places[] = {{"stream", &o->failures.stream},
                  {"delivery", &o->failures.delivery},
                  {"http", &o->failures.connection}};
    o->failures = (Sluice__MappingFailures)SLUICE__MAPPING_FAILURES__INIT;
    o->mapping.failures = &o->failures;
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        if (n > 0 && colon[1] != '\0' && strlen(places[i].noun) == n &&
            memcmp(places[i].noun, to, n) == 0) {
            *places[i].name = TEXT(colon + 1);
            return true;
        }
    }
    cli_usage(c, "--failures: stream:NAME, delivery:NAME, http:CONNECTION or none, not '%s'", to);
    return false;
}

/* A pattern, or a list of them as in AWS's FilterCriteria. */
static bool take_filters(struct cli *c, struct options *o)
{
    const char *text = cli_value(c, "filter");
    if (text == NULL) {
        return true;
    }
    o->mapping.filters = &o->filter;
    o->mapping.n_filters = text[0] != '\0';
    o->filter = TEXT(text);
    json_error_t error;
    json_t *parsed = text[0] != '\0' ? json_loads(text, 0, &error) : NULL;
    bool good = text[0] == '\0' || json_is_object(parsed);
    json_decref(parsed);
    if (!good) {
        cli_usage(c,
                  "--filter: a pattern of JSON such as {\"data\": {\"kind\": [\"order\"]}}, "
                  "not '%s'",
                  text);
    }
    return good;
}

static bool take_numbers(struct cli *c, Sluice__Mapping *m)
{
    uint64_t batch, parallel, retries;
    if (!cli_number(c, "batch", m->batch_records, 1, 10000, &batch) ||
        !cli_number(c, "parallel", m->parallel, 1, 10, &parallel) ||
        !cli_number(c, "retries", m->retries, 0, 10000, &retries) ||
        !cli_job_time(c, "window", &m->window_ms) || !cli_job_time(c, "max-age", &m->age_ms) ||
        !cli_job_time(c, "tumbling", &m->tumbling_ms)) {
        return false;
    }
    m->batch_records = (uint32_t)batch;
    m->parallel = (uint32_t)parallel;
    m->retries = (uint32_t)retries;
    m->gives_up = m->gives_up || cli_value(c, "retries") != NULL;
    m->bisect = m->bisect || cli_flag(c, "bisect");
    m->partial = m->partial || cli_flag(c, "partial");
    return true;
}

static bool options_read(struct cli *c, const Sluice__Mapping *old, struct options *o)
{
    *o = (struct options){.mapping = SLUICE__MAPPING__INIT, .start = SLUICE__POSITION__INIT};
    Sluice__Mapping *m = &o->mapping;
    if (old != NULL) {
        *m = *old;
    }
    m->function = cli_value(c, "function") != NULL ? TEXT(cli_value(c, "function")) : m->function;
    if (cli_has(c, "consumer") && cli_value(c, "consumer") != NULL) {
        m->consumer = TEXT(cli_value(c, "consumer"));
    }
    if (!take_numbers(c, m) || !take_failures(c, o) || !take_filters(c, o) ||
        (old == NULL && !cli_job_start(c, &o->start, &m->start))) {
        return false;
    }
    char why[ERR_MAX];
    if (!mapping_ok(m, why)) {
        cli_usage(c, "%s", why);
        return false;
    }
    return true;
}

/* ---- changing ---- */

static int create(struct cli *c)
{
    struct options o;
    struct cli_tags tags;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    if (cli_value(c, "from") == NULL || cli_value(c, "function") == NULL) {
        return cli_usage(c, "--from STREAM and --function NAME are needed");
    }
    if (!options_read(c, NULL, &o) || !cli_tags(c, "tags", true, &tags)) {
        return CLI_USAGE;
    }
    job.kind = KIND;
    job.stream = TEXT(cli_value(c, "from"));
    job.mapping = &o.mapping;
    job.tags = tags.list;
    job.n_tags = tags.n;
    m.change = CHANGE(CREATE);
    int status = cli_job_change(c, &m, &job, "created");
    cli_tags_free(&tags);
    return status;
}

static int update(struct cli *c)
{
    struct options o;
    Sluice__JobListReply *reply;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__JobInfo *now = reply->jobs[0];
    if (now->mapping == NULL) {
        status = cli_error("you may not see the settings of mapping %s, and so not change them",
                           c->words[0]);
    } else if (!options_read(c, now->mapping, &o)) {
        status = CLI_USAGE;
    } else {
        job.kind = KIND;
        job.mapping = &o.mapping;
        m.change = CHANGE(UPDATE);
        m.version = now->version;
        status = cli_job_change(c, &m, &job, "updated");
    }
    cli_free(reply);
    return status;
}

static int pause_it(struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(PAUSE), "paused");
}
static int resume(struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(RESUME), "resumed");
}
static int delete (struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(DELETE), "deleted");
}
static int logs(struct cli *c)
{
    return cli_job_logs(c, KIND);
}

#define OPTIONS \
    {"function", "NAME", "what is called"}, \
        {"batch", "N", "records in a call: 1 to 10000 (default 100)"}, \
        {"window", "TIME", "how long a batch may fill, up to 5m (default: it does not wait)"}, \
        {"parallel", "N", "batches of a shard at once, up to 10; each key stays in order"}, \
        {"bisect", NULL, "try a batch that failed in halves"}, \
        {"retries", "N", "give up after N retries (default: never)"}, \
        {"max-age", "TIME", "give up records that are older, up to 168h"}, \
        {"partial", NULL, "the function names the records that failed (batchItemFailures)"}, \
        {"filter", "JSON", "pass on only records that fit this pattern"}, \
        {"failures", "PLACE", \
         "where given up batches are told: stream:NAME, delivery:NAME, http:CONNECTION or none"}, \
    { \
        "tumbling", "TIME", "windows with a state that goes from call to call, up to 15m" \
    }

const struct cli_command cli_mapping_create = {
    "mapping",
    "create",
    "NAME",
    1,
    1,
    "Call a function with the records of a stream, in batches, in order per key.",
    {{"from", "STREAM", "stream to read"},
     OPTIONS,
     {"consumer", "NAME", "a registered consumer of the stream, which gets records pushed"},
     {"start", "POSITION", "trim-horizon (default), latest or a time: " MOMENT_FORMS},
     {"tags", "KEY=VALUE,...", "tags of the mapping"}},
    create};
const struct cli_command cli_mapping_update = {
    "mapping",
    "update",
    "NAME",
    1,
    1,
    "Change a mapping. What is not given stays. It has the rights of whoever updated it last.",
    {OPTIONS},
    update};
const struct cli_command cli_mapping_list = {
    "mapping", "list", "", 0, 0, "List the mappings, and how they are.", {{.name = NULL}}, list};
const struct cli_command cli_mapping_describe = {
    "mapping",
    "describe",
    "NAME",
    1,
    1,
    "Show a mapping: its settings, its state with the reason, and how far it is behind.",
    {{.name = NULL}},
    describe};
const struct cli_command cli_mapping_pause = {
    "mapping",
    "pause",
    "NAME",
    1,
    1,
    "Stop calling. Records wait in the stream, while it keeps them.",
    {{.name = NULL}},
    pause_it};
const struct cli_command cli_mapping_resume = {
    "mapping",        "resume", "NAME", 1, 1, "Go on where a paused mapping stopped.",
    {{.name = NULL}}, resume};
const struct cli_command cli_mapping_delete = {
    "mapping",        "delete", "NAME", 1, 1, "Delete a mapping. The function stays.",
    {{.name = NULL}}, delete};
const struct cli_command cli_mapping_logs = {
    "mapping",
    "logs",
    "NAME",
    1,
    1,
    "Show what a mapping's workers say: the last 500 lines are kept.",
    {CLI_JOB_LOGS_OPTIONS},
    logs};
