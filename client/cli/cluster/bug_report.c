/* `sluice cluster report` collects what a bug report needs into one JSON file.
 *
 * Requests run concurrently and share one deadline, so a node that hangs delays nothing else. A
 * reply can queue further requests: the status names the nodes, and a list its streams or jobs.
 *
 * Messages that can hold users' input contribute only the fields that are listed here, so a new
 * field stays out until someone adds it. Hash ranges are omitted, because a split can isolate the
 * hash of one partition key. So are jobs' errors, which can quote records. */
#include "client/cli/cluster/bug_report.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "client/common/message_json.h"
#include "proto/list.h"
#include "proto/requests.h"
#include "proto/version.h"

enum {
    IN_FLIGHT_MAX = 16, /* plus one for each client */
    ADDRESSES_MAX = 128,
    PAGE_ITEMS = 100,
    PRINTED_MAX = 20, /* of the parts that were not collected */
    LABEL_MAX = 320
};

static const char stream_fields[] =
    "name account id status created_ms replicas wanted_replicas spare_replica shards_pending "
    "max_shards "
    "shard_count target_shards partitions on_demand spread by_partition limits_off record_max "
    "retention_hours retention_ms consumers map_version";
static const char topic_fields[] = "retention_bytes cleanup";
static const char shard_fields[] = "shard group partition open parents leader term replicas damage";
static const char job_fields[] =
    "kind name account version created_ms updated_ms stream paused ready deleting draining";
static const char job_status_fields[] =
    "state started written_ms last_failed lag_known records_behind millis_behind workers shards "
    "shards_held shards_stuck shards_stalled state_bytes";
static const char store_fields[] =
    "state local_hours keep_deleted_hours plain tombstones local_bytes stored_bytes replaced "
    "read_only";

struct report_part;
typedef void (*report_handler)(const struct report_part *part, json_t *reply);

/* One request. */
struct report_part {
    struct bug_report *report;
    enum frame_kind kind;
    json_t *request; /* owned; NULL: an empty message */
    report_handler handle;
    json_t *into; /* the object or array of the report that gets the result */
    char label[LABEL_MAX];
    STAILQ_ENTRY(report_part) link;
};

struct bug_report {
    struct cli *cli;
    json_t *root, *missing;
    json_t *addresses;                                /* the set of those that have a client */
    struct sluice_client *clients[1 + ADDRESSES_MAX]; /* the cluster's, then one per address */
    unsigned n_clients, in_flight, collected;
    STAILQ_HEAD(, report_part) queue;
    uint64_t timeout_ms;
    struct env_timer deadline;
    bool expired;
};

/* ---- requests ---- */

static void note_missing(struct bug_report *r, const char *label, const char *reason)
{
    json_array_append_new(r->missing, json_pack("{s:o, s:o}", "part", json_lenient(label), "reason",
                                                json_lenient(reason)));
}

static struct report_part *create_part(struct report_part part, const char *label, const char *name)
{
    struct report_part *p = xmalloc(sizeof *p);
    *p = part;
    snprintf(p->label, sizeof p->label, "%s%s", label, name);
    return p;
}

static void queue_part(struct report_part part, const char *label, const char *name)
{
    struct report_part *p = create_part(part, label, name);
    STAILQ_INSERT_TAIL(&part.report->queue, p, link);
}

static void finish_part(const struct sluice_result *result, void *user)
{
    struct report_part *p = user;
    struct bug_report *r = p->report;
    if (r->expired) {
        note_missing(r, p->label, "the time ran out; raise --timeout");
    } else if (result->code == SLUICE_E_REFUSED && p->kind == FRAME_DIAGNOSTICS) {
        note_missing(r, p->label, "its version has no diagnostics, or it was removed");
    } else if (result->code != 0) {
        note_missing(r, p->label,
                     result->message[0] != '\0' ? result->message
                                                : sluice_error_text(result->code));
    } else {
        json_t *reply = message_to_json(result->reply);
        p->handle(p, reply);
        json_decref(reply);
        r->collected++;
    }
    r->in_flight--;
    json_decref(p->request);
    free(p);
    env_stop(r->cli->env);
}

static void send_part(struct sluice_client *client, struct report_part *p)
{
    struct bug_report *r = p->report;
    char err[ERR_MAX] = "";
    p->request = p->request != NULL ? p->request : json_object();
    ProtobufCMessage *m =
        message_from_json(request_info((uint8_t)p->kind)->message, p->request, err);
    /* Half of the time remains for the requests that depend on this one. */
    const struct sluice_call_options o = {.timeout_ms = (unsigned)(r->timeout_ms / 2),
                                          .patient = p->kind == FRAME_DIAGNOSTICS};
    r->in_flight++;
    if (m == NULL || r->expired || sluice_call(client, p->kind, m, &o, finish_part, p) != 0) {
        finish_part(&(struct sluice_result){.code = SLUICE_E_INVALID, .message = err}, p);
    }
    protobuf_c_message_free_unpacked(m, NULL);
}

/* Returns NULL if the endpoints or the TLS files are unusable. */
static struct sluice_client *open_client(struct bug_report *r, const char *endpoints)
{
    struct sluice_client_options o = {.endpoints = endpoints,
                                      .agent = "sluice-cli/" SLUICE_VERSION,
                                      .account = cli_value(r->cli, "account"),
                                      .in_order = true};
    sluice_client_environment(&o);
    if (r->n_clients == ARRAY_LEN(r->clients) ||
        sluice_client_open(r->cli->env, &o, &r->clients[r->n_clients]) != 0) {
        return NULL;
    }
    return r->clients[r->n_clients++];
}

/* ---- replies ---- */

static const char *get_string(const json_t *object, const char *key)
{
    const char *value = json_string_value(json_object_get(object, key));
    return value != NULL ? value : "";
}

/* Copies the members that `fields` names, separated by spaces. Returns `to`. */
static json_t *copy_fields(json_t *to, const json_t *from, const char *fields)
{
    while (*fields != '\0') {
        size_t n = strcspn(fields, " ");
        json_t *value = json_object_getn(from, fields, n);
        if (value != NULL) {
            json_object_setn(to, fields, n, value);
        }
        fields += n + strspn(fields + n, " ");
    }
    return to;
}

/* Replaces a string with the array of its complete lines, without comments. */
static void split_lines(json_t *object, const char *key)
{
    json_t *lines = json_array();
    const char *line = get_string(object, key);
    for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        if (line[0] != '#') {
            json_array_append_new(lines, json_stringn(line, (size_t)(end - line)));
        }
    }
    json_object_set_new(object, key, lines);
}

static void add_reply(const struct report_part *p, json_t *reply)
{
    json_object_set(p->into, p->label, reply);
}

static void add_store(const struct report_part *p, json_t *reply)
{
    json_object_set_new(p->into, p->label, copy_fields(json_object(), reply, store_fields));
}

static void add_node(const struct report_part *p, json_t *reply)
{
    char id[24];
    snprintf(id, sizeof id, "%lld", json_integer_value(json_object_get(reply, "node")));
    split_lines(reply, "settings");
    split_lines(reply, "metrics");
    split_lines(reply, "log");
    json_object_set(p->into, id, reply);
    if (json_is_true(json_object_get(reply, "metrics_truncated"))) {
        note_missing(p->report, p->label, "its last metrics did not fit into the reply");
    }
}

static void query_node(struct bug_report *r, const char *address)
{
    if (address[0] == '\0' || json_object_get(r->addresses, address) != NULL) {
        return;
    }
    json_object_set_new(r->addresses, address, json_true());
    struct sluice_client *client = open_client(r, address);
    if (client == NULL) {
        note_missing(r, address, "cannot open a client for this address");
        return;
    }
    const struct report_part part = {r, FRAME_DIAGNOSTICS, .handle = add_node,
                                     .into = json_object_get(r->root, "nodes")};
    send_part(client, create_part(part, "node at ", address));
}

static void add_status(const struct report_part *p, json_t *reply)
{
    add_reply(p, reply);
    const json_t *nodes = json_object_get(reply, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (strcmp(get_string(node, "state"), "REMOVED") != 0) {
            query_node(p->report, get_string(node, "address"));
        }
    }
}

static void queue_next_page(const struct report_part *p, const char *after)
{
    if (after[0] != '\0') {
        struct report_part next = *p;
        next.request = json_copy(p->request);
        json_object_set_new(next.request, "after", json_string(after));
        queue_part(next, p->label, "");
    }
}

static void add_shards(const struct report_part *p, json_t *reply)
{
    const json_t *stream = json_object_get(reply, "stream");
    json_t *shards = json_object_get(stream, "shards"), *rows = json_array();
    for (size_t i = 0; i < json_array_size(shards); i++) {
        json_array_append_new(rows,
                              copy_fields(json_object(), json_array_get(shards, i), shard_fields));
    }
    copy_fields(p->into, json_object_get(stream, "topic"), topic_fields);
    json_object_set_new(p->into, "shards", rows);
}

static void add_streams(const struct report_part *p, json_t *reply)
{
    const json_t *streams = json_object_get(reply, "streams");
    size_t n = json_array_size(streams);
    if (json_is_true(json_object_get(reply, "more"))) {
        queue_next_page(p, get_string(json_array_get(streams, n - 1), "name"));
    }
    for (size_t i = 0; i < n; i++) {
        json_t *row = copy_fields(json_object(), json_array_get(streams, i), stream_fields);
        json_t *request = copy_fields(json_pack("{s:b}", "leaders", true), row, "name");
        json_array_append_new(p->into, row);
        queue_part((struct report_part){p->report, FRAME_STREAM_DESCRIBE, request, add_shards,
                                        .into = row},
                   "shards of stream ", get_string(row, "name"));
    }
}

static void add_job_status(const struct report_part *p, json_t *reply)
{
    copy_fields(p->into, json_array_get(json_object_get(reply, "statuses"), 0), job_status_fields);
}

static void add_jobs(const struct report_part *p, json_t *reply)
{
    const json_t *jobs = json_object_get(reply, "jobs");
    queue_next_page(p, get_string(reply, "next"));
    for (size_t i = 0; i < json_array_size(jobs); i++) {
        json_t *row = copy_fields(json_object(), json_array_get(jobs, i), job_fields);
        json_t *request = copy_fields(json_object(), row, "kind name");
        json_array_append_new(p->into, row);
        queue_part(
            (struct report_part){p->report, FRAME_JOB_STATUS, request, add_job_status, .into = row},
            "status of job ", get_string(row, "name"));
    }
}

/* ---- the command ---- */

static void queue_first_parts(struct bug_report *r)
{
    static const struct {
        const char *label;
        enum frame_kind kind;
        report_handler handle;
    } parts[] = {{"status", FRAME_CLUSTER_STATUS, add_status},
                 {"check", FRAME_CLUSTER_CHECK, add_reply},
                 {"settings", FRAME_CONFIG_LIST, add_reply},
                 {"store", FRAME_STORE_DESCRIBE, add_store}};
    static const char *const job_kinds[] = {"DELIVERY", "FUNCTION", "MAPPING", "QUERY"};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        queue_part((struct report_part){r, parts[i].kind, NULL, parts[i].handle, .into = r->root},
                   parts[i].label, "");
    }
    json_t *request = json_pack("{s:i}", "limit", PAGE_ITEMS);
    queue_part((struct report_part){r, FRAME_STREAM_LIST, request, add_streams,
                                    .into = json_object_get(r->root, "streams")},
               "streams", "");
    for (size_t i = 0; i < ARRAY_LEN(job_kinds); i++) {
        request = json_pack("{s:s, s:i}", "kind", job_kinds[i], "limit", PAGE_ITEMS);
        queue_part((struct report_part){r, FRAME_JOB_LIST, request, add_jobs,
                                        .into = json_object_get(r->root, "jobs")},
                   "jobs of kind ", job_kinds[i]);
    }
}

/* The endpoints work even without a status, or if the nodes' own addresses are unreachable. */
static void query_endpoints(struct bug_report *r)
{
    char *list = xstrdup(r->cli->endpoints != NULL ? r->cli->endpoints : "");
    for (char *rest = list; rest != NULL;) {
        query_node(r, strsep(&rest, ","));
    }
    free(list);
}

static void on_deadline(struct env_timer *t)
{
    container_of(t, struct bug_report, deadline)->expired = true;
    env_stop(t->env);
}

static void on_client_closed(void *user)
{
    struct bug_report *r = user;
    r->n_clients--;
    env_stop(r->cli->env);
}

static void collect_report(struct bug_report *r)
{
    struct env *env = r->cli->env;
    env_timer_init(env, &r->deadline, on_deadline);
    env_timer_start_ms(&r->deadline, r->timeout_ms);
    STAILQ_INIT(&r->queue);
    queue_first_parts(r);
    query_endpoints(r);
    while (!STAILQ_EMPTY(&r->queue) || (r->in_flight > 0 && !r->expired)) {
        struct report_part *p = STAILQ_FIRST(&r->queue);
        if (p != NULL && (r->expired || r->in_flight < IN_FLIGHT_MAX + r->n_clients)) {
            STAILQ_REMOVE_HEAD(&r->queue, link);
            send_part(r->clients[0], p);
        } else {
            env_uv_run(env);
        }
    }
    env_timer_close(&r->deadline);
    for (unsigned i = r->n_clients; i-- > 0;) { /* this also ends the remaining requests */
        sluice_client_close(r->clients[i], on_client_closed, r);
    }
    while (r->n_clients > 0) {
        env_uv_run(env);
    }
}

/* Writes and closes the file. Returns false with errno set on failure. */
static bool write_report(const struct bug_report *r, int fd)
{
    char *json = json_dumps(r->root, JSON_INDENT(1));
    bool written = json != NULL && cli_write(fd, json, strlen(json)) && cli_write(fd, "\n", 1);
    free(json);
    return close(fd) == 0 && written;
}

static void print_summary(const struct bug_report *r, const char *path)
{
    size_t n = json_array_size(r->missing);
    for (size_t i = 0; i < n && i < PRINTED_MAX; i++) {
        const json_t *m = json_array_get(r->missing, i);
        cli_error("not collected: %s: %s", get_string(m, "part"), get_string(m, "reason"));
    }
    if (n > PRINTED_MAX) {
        cli_error("the report lists %zu more parts that were not collected", n - PRINTED_MAX);
    }
    if (strcmp(path, "-") == 0) {
        return;
    }
    if (r->cli->json) {
        cli_print_json(
            json_pack("{s:o, s:O}", "file", json_lenient(path), "not_collected", r->missing));
    } else {
        printf("wrote %s; it has names and addresses, so review it before you share it\n", path);
    }
}

static int run_report(struct cli *c)
{
    struct bug_report r = {.cli = c};
    const char *account = cli_value(c, "account");
    if (account != NULL && (strspn(account, "0123456789") != 12 || account[12] != '\0')) {
        return cli_usage(c, "--account: expected 12 digits, not '%s'", account);
    }
    uint64_t seconds;
    if (!cli_duration_in(c, "timeout", 1000, 30, 1, 3600, &seconds)) {
        return CLI_USAGE;
    }
    r.timeout_ms = seconds * 1000;
    if (!cli_open(c)) { /* it explains unusable endpoints and TLS files */
        return CLI_FAILED;
    }
    char name[64], created[32];
    cli_time_text(env_wall_ms(c->env), created);
    snprintf(name, sizeof name, "sluice-report-%" PRIu64 ".json", env_wall_ms(c->env) / 1000);
    const char *path = c->n_words > 0 ? c->words[0] : name;
    int fd = strcmp(path, "-") == 0 ? dup(STDOUT_FILENO)
                                    : open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return cli_error("cannot create %s: %s", path, strerror(errno));
    }
    if (open_client(&r, c->endpoints) == NULL) {
        close(fd);
        return cli_error("cannot open a client for the cluster");
    }
    r.addresses = json_object();
    r.missing = json_array();
    r.root = json_pack("{s:s, s:s, s:o, s:n, s:n, s:n, s:n, s:[], s:[], s:{}}", "created", created,
                       "cli_version", SLUICE_VERSION, "not_collected", r.missing, "status", "check",
                       "settings", "store", "streams", "jobs", "nodes");
    collect_report(&r);
    int status = r.collected > 0 ? CLI_DONE : CLI_FAILED;
    if (write_report(&r, fd)) {
        print_summary(&r, path);
    } else {
        status = cli_error("cannot write %s: %s", path, strerror(errno));
    }
    json_decref(r.root);
    json_decref(r.addresses);
    return status;
}

const struct cli_command cli_cluster_report = {
    "cluster",
    "report",
    "[FILE]",
    0,
    1,
    "Collect what a bug report needs into one file. It has the cluster's status, check and "
    "settings, the layout of streams and jobs, and each node's version, health, metrics and recent "
    "log lines, but no records, partition keys or secrets. FILE must not exist (default: "
    "sluice-report-TIME.json; - is standard output). The command lists what it could not collect, "
    "and exits with status 1 if it collected nothing.",
    {{"account", "ID", "the account whose streams and jobs are included (default: yours)"},
     {"timeout", "DURATION", "stop collecting after this time (default: 30s)"}},
    run_report};
