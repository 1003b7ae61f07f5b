/* sluice cluster check: shows whether the cluster is healthy and would survive a loss, or whether
 * nodes can be stopped. The controller's leader evaluates; this file prints and waits. */
#include "client/cli/cluster/check.h"

#include <stdlib.h>
#include <string.h>

#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

#define STATUS(name) SLUICE__CLUSTER_CHECK_REPLY__STATUS__##name
#define VERDICT(name) SLUICE__CLUSTER_CHECK_REPLY__VERDICT__##name

enum check_exit { CHECK_UNKNOWN = CLI_NO_LEADER, CHECK_FAILED = 5, CHECK_UNAVAILABLE = 6 };
enum {
    STOPS_MAX = 64,
    REQUEST_TIMEOUT_MS = 5000,
    RETRY_MS = 500,
    ELECTION_MS = 3000, /* an unknown or unavailable state is checked again for this long */
    WAIT_MAX_S = 7 * 24 * 3600
};

struct check_command {
    Sluice__ClusterCheck request;
    uint32_t nodes[STOPS_MAX];
    char *zones[STOPS_MAX];
    bool strict;
    uint64_t wait_s;
    Sluice__ClusterCheckReply *reply; /* the latest; NULL if the request failed */
    int code;
    char message[ERR_MAX];
};

/* ---- names ---- */

static const char *status_name(Sluice__ClusterCheckReply__Status status)
{
    static const char *const names[] = {"unknown", "healthy", "at_risk", "degraded", "unavailable"};
    return names[(unsigned)status < ARRAY_LEN(names) ? status : 0];
}

static const char *verdict_name(Sluice__ClusterCheckReply__Verdict verdict)
{
    static const char *const names[] = {"unknown", "yes", "no", "partly", "not_applicable"};
    return names[(unsigned)verdict < ARRAY_LEN(names) ? verdict : 0];
}

static const char *severity_name(Sluice__CheckFinding__Severity severity)
{
    static const char *const names[] = {"notice",      "risk",    "degraded",
                                        "unavailable", "unknown", "blocks_stop"};
    return (unsigned)severity < ARRAY_LEN(names) ? names[severity] : "unknown";
}

static Sluice__ClusterCheckReply__Status request_health(struct cli *c)
{
    Sluice__ClusterCheck m = SLUICE__CLUSTER_CHECK__INIT;
    Sluice__ClusterCheckReply *r = NULL;
    struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    int code = cli_ask(c, FRAME_CLUSTER_CHECK, &m.base, &o, &r, NULL, 0);
    Sluice__ClusterCheckReply__Status status = code == 0 ? r->status : STATUS(UNKNOWN);
    cli_free(r);
    return status;
}

const char *cli_check_get_status(struct cli *c, bool confirms)
{
    Sluice__ClusterCheckReply__Status status = request_health(c);
    for (int ms = 0; confirms && status == STATUS(UNAVAILABLE) && ms < ELECTION_MS;
         ms += RETRY_MS) {
        cli_sleep(c, RETRY_MS);
        status = request_health(c);
    }
    return status_name(status);
}

/* ---- arguments ---- */

static int parse_nodes(struct cli *c, struct check_command *k, const char *list)
{
    for (const char *p = list;; p++) {
        size_t len = strcspn(p, ",");
        char word[16] = "";
        uint64_t id;
        memcpy(word, p, len < sizeof word ? len : 0);
        if (!cli_parse_number(word, &id) || id == 0 || id > UINT32_MAX) {
            return cli_usage(c, "--stop: expected node IDs, not '%s'", list);
        }
        if (k->request.n_stop_nodes == STOPS_MAX) {
            return cli_usage(c, "--stop: at most %d nodes are allowed", STOPS_MAX);
        }
        k->nodes[k->request.n_stop_nodes++] = (uint32_t)id;
        p += len;
        if (*p == '\0') {
            return 0;
        }
    }
}

static int parse_options(struct cli *c, struct check_command *k)
{
    sluice__cluster_check__init(&k->request);
    k->request.stop_nodes = k->nodes;
    k->request.stop_zones = k->zones;
    k->request.all_shards = cli_flag(c, "all-shards");
    k->strict = cli_flag(c, "strict");
    const char *value;
    for (unsigned at = 0; (value = cli_each_value(c, "stop", &at)) != NULL;) {
        int status = parse_nodes(c, k, value);
        if (status != 0) {
            return status;
        }
    }
    for (unsigned at = 0; (value = cli_each_value(c, "stop-zone", &at)) != NULL;) {
        if (value[0] == '\0' || k->request.n_stop_zones == STOPS_MAX) {
            return cli_usage(c, "--stop-zone: expected the names of at most %d zones", STOPS_MAX);
        }
        k->zones[k->request.n_stop_zones++] = (char *)value;
    }
    return cli_duration_in(c, "wait", UNITS_SECOND_MS, 0, 0, WAIT_MAX_S, &k->wait_s) ? 0
                                                                                     : CLI_USAGE;
}

static bool has_stops(const struct check_command *k)
{
    return k->request.n_stop_nodes + k->request.n_stop_zones > 0;
}

/* ---- the check ---- */

/* Returns true if the error is about the request, so that waiting cannot help. */
static bool is_refusal(int code)
{
    return code != 0 && code != SLUICE_E_NOT_SUPPORTED && code != SLUICE_E_TIMEOUT &&
           code != SLUICE_E_NO_CONNECTION && code != SLUICE_E_UNKNOWN_OUTCOME &&
           sluice_error_retry(code) != SLUICE_RETRY_SAME &&
           sluice_error_retry(code) != SLUICE_RETRY_ELSEWHERE;
}

static int exit_status(const struct check_command *k)
{
    const Sluice__ClusterCheckReply *r = k->reply;
    if (r == NULL || r->status == STATUS(UNKNOWN)) {
        return CHECK_UNKNOWN;
    }
    if (has_stops(k)) {
        bool passes = r->stop == VERDICT(YES) || (r->stop == VERDICT(PARTLY) && !k->strict);
        return passes ? CLI_DONE : CHECK_FAILED;
    }
    if (r->status != STATUS(HEALTHY)) {
        return r->status == STATUS(UNAVAILABLE) ? CHECK_UNAVAILABLE : CHECK_FAILED;
    }
    bool partly = r->node_quorum == VERDICT(PARTLY) || r->zone_quorum == VERDICT(PARTLY);
    return k->strict && partly ? CHECK_FAILED : CLI_DONE;
}

/* Returns the main reason for which the check does not pass. */
static const char *main_reason(const struct check_command *k)
{
    if (k->reply == NULL) {
        return k->message;
    }
    return k->reply->n_findings > 0 ? k->reply->findings[0]->message : "";
}

static void request_check(struct cli *c, struct check_command *k)
{
    struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    cli_free(k->reply);
    k->code = cli_ask(c, FRAME_CLUSTER_CHECK, &k->request.base, &o, &k->reply, k->message,
                      sizeof k->message);
    if (k->code == SLUICE_E_NOT_SUPPORTED) {
        err_set(k->message, "A node runs a version that does not have this check.");
    } else if (k->code != 0 && !is_refusal(k->code)) {
        err_set(k->message, "The cluster did not respond: %s.", sluice_error_text(k->code));
    }
}

/* Repeats the request until the check passes, the request is refused or the time is over. */
static void check_until_passed(struct cli *c, struct check_command *k)
{
    uint64_t start_ns = env_clock_ns(c->env);
    char logged[ERR_MAX] = "";
    for (;;) {
        request_check(c, k);
        bool electing = k->reply != NULL && (k->reply->status == STATUS(UNKNOWN) ||
                                             k->reply->status == STATUS(UNAVAILABLE));
        uint64_t limit_ms = max_u64(k->wait_s * UNITS_SECOND_MS, electing ? ELECTION_MS : 0);
        if (exit_status(k) == CLI_DONE || is_refusal(k->code) ||
            (env_clock_ns(c->env) - start_ns) / 1000000 >= limit_ms) {
            return;
        }
        if (k->wait_s > 0 && strncmp(logged, main_reason(k), sizeof logged - 1) != 0) {
            err_set(logged, "%s", main_reason(k));
            fprintf(stderr, "waiting: %s\n", logged);
        }
        cli_sleep(c, RETRY_MS);
    }
}

/* ---- output ---- */

static bool is_about_stopped_shards(const Sluice__CheckFinding *f)
{
    return strcmp(f->kind, "unavailable") == 0;
}

/* Returns the entry that names the stream of `s`. A full list names each stream only once. */
static const Sluice__CheckShard *find_stream(const Sluice__CheckShard *s,
                                             const Sluice__CheckShard *previous)
{
    return s->stream[0] == '\0' && previous != NULL ? previous : s;
}

static json_t *finding_json(const Sluice__CheckFinding *f)
{
    json_t *zones = json_array(), *shards = json_array();
    for (size_t i = 0; i < f->n_zones; i++) {
        json_array_append_new(zones, json_string(f->zones[i]));
    }
    const Sluice__CheckShard *named = NULL;
    for (size_t i = 0; i < f->n_shards; i++) {
        const Sluice__CheckShard *s = f->shards[i];
        named = find_stream(s, named);
        json_t *shard = json_pack("{s:s, s:s, s:I}", "account", named->account, "stream",
                                  named->stream, "shard", (json_int_t)s->shard);
        if (is_about_stopped_shards(f)) {
            json_object_set_new(shard, "missing_nodes",
                                cli_ids(s->missing_nodes, s->n_missing_nodes));
            json_object_set_new(shard, "needed", json_integer(s->needed));
        }
        json_array_append_new(shards, shard);
    }
    return json_pack("{s:s, s:s, s:s, s:s, s:o, s:o, s:b, s:I, s:o}", "kind", f->kind, "severity",
                     severity_name(f->severity), "message", f->message, "remedy", f->remedy,
                     "nodes", cli_ids(f->nodes, f->n_nodes), "zones", zones, "controller",
                     f->controller, "shard_count", (json_int_t)f->shard_count, "shards", shards);
}

static json_t *loss_json(Sluice__ClusterCheckReply__Verdict quorum,
                         Sluice__ClusterCheckReply__Verdict space)
{
    return json_pack("{s:s, s:s}", "quorum", verdict_name(quorum), "space", verdict_name(space));
}

static void print_json(const struct check_command *k, const Sluice__ClusterCheckReply *r)
{
    json_t *findings = json_array();
    for (size_t i = 0; i < r->n_findings; i++) {
        json_array_append_new(findings, finding_json(r->findings[i]));
    }
    cli_print_json(json_pack("{s:b, s:s, s:o, s:o, s:s*, s:o}", "passed",
                             exit_status(k) == CLI_DONE, "status", status_name(r->status),
                             "node_loss", loss_json(r->node_quorum, r->node_space), "zone_loss",
                             loss_json(r->zone_quorum, r->zone_space), "stop",
                             has_stops(k) ? verdict_name(r->stop) : NULL, "findings", findings));
}

static void print_loss(const char *title, Sluice__ClusterCheckReply__Verdict quorum,
                       Sluice__ClusterCheckReply__Verdict space)
{
    if (quorum == VERDICT(NOT_APPLICABLE)) {
        printf("%-20snot checked: the nodes are not in different zones\n", title);
        return;
    }
    printf("%-20smajority kept: %s; space to rebuild: %s\n", title, verdict_name(quorum),
           space == VERDICT(NOT_APPLICABLE) ? "no spare node" : verdict_name(space));
}

static void add_needs_cell(struct cli_table *t, const Sluice__CheckShard *s)
{
    if (s->needed == 0 || s->needed > s->n_missing_nodes) {
        cli_table_cell(t, "%s", s->needed == 0 ? "-" : "recovery");
        return;
    }
    struct strbuf text = {0};
    if (s->needed < s->n_missing_nodes) {
        strbuf_printf(&text, "%u of ", s->needed);
    }
    strbuf_puts(&text, s->n_missing_nodes > 1 ? "nodes " : "node ");
    for (size_t i = 0; i < s->n_missing_nodes; i++) {
        strbuf_printf(&text, "%s%u", i > 0 ? "," : "", s->missing_nodes[i]);
    }
    char *needs = strbuf_detach(&text);
    cli_table_cell(t, "%s", needs);
    free(needs);
}

static void print_stopped_shards(const Sluice__CheckFinding *f)
{
    struct cli_table t = {.columns = 4};
    static const char *const heads[] = {"ACCOUNT", "RESOURCE", "SHARD", "NEEDS"};
    for (size_t i = 0; i < ARRAY_LEN(heads); i++) {
        cli_table_cell(&t, "%s", heads[i]);
    }
    const Sluice__CheckShard *named = NULL;
    for (size_t i = 0; i < f->n_shards; i++) {
        char title[STREAM_TITLE_MAX];
        named = find_stream(f->shards[i], named);
        cli_table_cell(&t, "%s", named->account);
        if (named->copy_of[0] != '\0') {
            cli_table_cell(&t, "compacted copy of %s", named->copy_of);
        } else {
            cli_table_cell(&t, "%s", stream_title(named->stream, title));
        }
        cli_table_cell(&t, "%u", f->shards[i]->shard);
        add_needs_cell(&t, f->shards[i]);
    }
    printf("\n");
    cli_table_print(&t, stdout);
    if (f->shard_count > f->n_shards) {
        printf("and %zu more\n", f->shard_count - f->n_shards);
    }
}

static void print_finding(const Sluice__CheckFinding *f, bool all_shards)
{
    bool blocks = f->severity == SLUICE__CHECK_FINDING__SEVERITY__BLOCKS_STOP;
    printf("\n%s: %s\n", blocks ? "cannot stop" : severity_name(f->severity), f->message);
    if (all_shards && is_about_stopped_shards(f) && f->n_shards > 0) {
        printf("  %s\n", f->remedy);
        print_stopped_shards(f);
        return;
    }
    for (size_t i = 0; i < f->n_shards; i++) {
        char title[STREAM_TITLE_MAX];
        const Sluice__CheckShard *s = f->shards[i];
        if (i > 0 && strcmp(s->stream, f->shards[i - 1]->stream) == 0 &&
            strcmp(s->account, f->shards[i - 1]->account) == 0) {
            printf(", %u", s->shard);
        } else if (s->copy_of[0] != '\0') {
            printf("%scompacted copy of %s, shard %u", i > 0 ? "; " : "  ", s->copy_of, s->shard);
        } else {
            printf("%s%s, shard %u", i > 0 ? "; " : "  ", stream_title(s->stream, title), s->shard);
        }
    }
    if (f->shard_count > f->n_shards) {
        printf("; and %zu more%s", f->shard_count - f->n_shards,
               is_about_stopped_shards(f) ? " (--all-shards lists them)" : "");
    }
    printf("%s  %s\n", f->n_shards > 0 ? "\n" : "", f->remedy);
}

static void print_text(const struct check_command *k, const Sluice__ClusterCheckReply *r)
{
    if (has_stops(k)) {
        printf("%-20s%s\n", "can be stopped",
               r->stop != VERDICT(PARTLY) ? verdict_name(r->stop)
               : k->strict                ? "no"
                                          : "yes, with an interruption");
    }
    printf("%-20s%s\n", "health",
           r->status == STATUS(AT_RISK) ? "at risk" : status_name(r->status));
    if (r->status != STATUS(UNKNOWN)) {
        print_loss("loss of a node", r->node_quorum, r->node_space);
        print_loss("loss of a zone", r->zone_quorum, r->zone_space);
    }
    for (size_t i = 0; i < r->n_findings; i++) {
        print_finding(r->findings[i], k->request.all_shards);
    }
    if (!has_stops(k) && r->status == STATUS(HEALTHY) && exit_status(k) != CLI_DONE) {
        printf("\nWith --strict, these notices fail the check.\n");
    }
}

/* Prints the reply. If there is none, prints the status "unknown" with the error as a finding. */
static void print_result(const struct cli *c, struct check_command *k)
{
    bool old = k->code == SLUICE_E_NOT_SUPPORTED;
    Sluice__CheckFinding finding = SLUICE__CHECK_FINDING__INIT;
    finding.kind = (char *)(old ? "old_version" : "no_response");
    finding.severity = SLUICE__CHECK_FINDING__SEVERITY__UNKNOWN;
    finding.message = k->message;
    finding.remedy = (char *)(old ? "Finish the upgrade. Until then, wait for 'sluice health' on "
                                    "every node before you stop one."
                                  : "Check the endpoints, and start the nodes that are down.");
    Sluice__CheckFinding *list = &finding;
    Sluice__ClusterCheckReply unknown = SLUICE__CLUSTER_CHECK_REPLY__INIT;
    unknown.findings = &list;
    unknown.n_findings = 1;
    (c->json ? print_json : print_text)(k, k->reply != NULL ? k->reply : &unknown);
}

static int run_check(struct cli *c)
{
    struct check_command k = {0};
    int status = parse_options(c, &k);
    if (status != 0) {
        return status;
    }
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    check_until_passed(c, &k);
    if (is_refusal(k.code)) {
        return cli_error("cluster check: %s",
                         k.message[0] != '\0' ? k.message : sluice_error_text(k.code));
    }
    print_result(c, &k);
    status = exit_status(&k);
    cli_free(k.reply);
    return status;
}

const struct cli_command cli_cluster_check = {
    "cluster",
    "check",
    "",
    0,
    0,
    "Check whether the cluster is healthy and would survive the loss of any one node or zone, or "
    "whether nodes can be stopped now. The exit status is 0 if the check passes, 4 if the result "
    "is unknown, 6 if shards are unavailable, and otherwise 5. With nodes to stop, it is 0, 4 or "
    "5.",
    {{"stop", "NODE,...", "check whether these nodes can be stopped together; may be repeated",
      CLI_REPEATABLE},
     {"stop-zone", "ZONE", "check whether all nodes of this zone can be stopped; may be repeated",
      CLI_REPEATABLE},
     {"wait", "DURATION", "repeat the check until it passes, for at most this long"},
     {"strict", NULL,
      "also fail for streams with fewer than three replicas, two zones, or a node without a zone"},
     {"all-shards", NULL, "list all stopped shards, with the nodes that would bring each back"}},
    run_check};
