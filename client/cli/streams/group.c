/* sluice group list|describe|lag|reset|delete: the consumer groups of Kafka clients.
 *
 * Clients choose the names of groups and members, so those are printed only through tables, which
 * replace control characters. */
#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/jobs/job.h"
#include "client/cli/kafka_terms.h"
#include "client/cli/streams/app.h"
#include "client/cli/streams/group_offsets.h"
#include "client/cli/streams/group_plan.h"
#include "client/cli/undo.h"
#include "client/common/json_values.h"
#include "client/common/moment.h"
#include "proto/util/strbuf.h"

enum { OPTIONAL_TIMEOUT_MS = 3000 };

/* ---- formatting ---- */

struct app_lag group_lag(const Sluice__KafkaGroupInfo *g)
{
    return (struct app_lag){.known = g->lag_known,
                            .records = g->records_behind,
                            .millis = g->millis_behind,
                            .undecided = g->records_undecided};
}

static json_t *group_json(const Sluice__KafkaGroupInfo *g)
{
    json_t *streams = json_string_array(g->streams, g->n_streams);
    return json_pack("{s:o, s:s, s:s, s:o, s:I, s:o}", "name", json_utf8_or_ascii(g->name), "state",
                     g->state, "type", g->type, "streams", streams, "member_count",
                     (json_int_t)g->member_count, "behind", app_lag_json(group_lag(g)));
}

static struct cli_table begin_group_table(void)
{
    static const char *const titles[] = {"KAFKA GROUP",    "STREAMS",     "MEMBERS",
                                         "RECORDS BEHIND", "TIME BEHIND", "STATE"};
    return cli_table_begin(titles, ARRAY_LEN(titles));
}

static void add_group_row(struct cli_table *t, const Sluice__KafkaGroupInfo *g)
{
    struct strbuf streams = {0};
    for (size_t i = 0; i < g->n_streams; i++) {
        strbuf_printf(&streams, "%s%s", i > 0 ? ", " : "", g->streams[i]);
    }
    cli_table_cell(t, "%s", g->name);
    cli_table_cell(t, "%s", streams.len > 0 ? streams.data : "-");
    cli_table_cell(t, "%u", g->member_count);
    app_lag_cells(t, group_lag(g));
    cli_table_cell(t, "%s", g->state);
    strbuf_free(&streams);
}

static int print_partitions(struct cli *c, Sluice__KafkaGroupPartition *const *v, size_t n)
{
    static const char *const titles[] = {"STREAM",         "PARTITION",   "OFFSET",
                                         "RECORDS BEHIND", "TIME BEHIND", "MEMBER"};
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        const Sluice__KafkaGroupPartition *p = v[i];
        const struct app_lag lag = {
            .known = p->lag_known, .records = p->records_behind, .millis = p->millis_behind};
        json_t *offset = p->offset >= 0 ? json_integer(p->offset) : json_null();
        json_t *end = p->lag_known ? json_integer((json_int_t)p->end_offset) : json_null();
        json_array_append_new(all, json_pack("{s:s, s:I, s:o, s:o, s:o, s:o}", "stream", p->stream,
                                             "partition", (json_int_t)p->partition, "offset",
                                             offset, "end_offset", end, "behind", app_lag_json(lag),
                                             "member", json_utf8_or_ascii(p->member)));
        cli_table_cell(&t, "%s", p->stream);
        cli_table_cell(&t, "%u", p->partition);
        if (p->offset >= 0) {
            cli_table_cell(&t, "%" PRId64, p->offset);
        } else {
            cli_table_cell(&t, "none");
        }
        app_lag_cells(&t, lag);
        cli_table_cell(&t, "%s", p->member[0] != '\0' ? p->member : "none");
    }
    return cli_print_list(c, all, &t);
}

/* ---- list ---- */

Sluice__KafkaGroupsReply *group_try_list(struct cli *c)
{
    const Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    const struct sluice_call_options o = {.timeout_ms = OPTIONAL_TIMEOUT_MS, .once = true};
    Sluice__KafkaGroupsReply *reply;
    return cli_ask(c, FRAME_KAFKA_GROUPS, &m.base, &o, &reply, NULL, 0) == 0 ? reply : NULL;
}

void group_print_summary(struct cli *c)
{
    Sluice__KafkaGroupsReply *reply = group_try_list(c);
    if (reply == NULL) {
        return;
    }
    if (reply->n_groups > 0) {
        struct cli_table t = begin_group_table();
        for (size_t i = 0; i < reply->n_groups; i++) {
            add_group_row(&t, reply->groups[i]);
        }
        putchar('\n');
        cli_table_print(&t, stdout);
    }
    if (reply->more) {
        fputs("sluice: there are more Kafka groups; see 'sluice group list'\n", stderr);
    }
    cli_free(reply);
}

static char *stream_option(const struct cli *c)
{
    const char *stream = cli_value(c, "stream");
    return (char *)(uintptr_t)(stream != NULL ? stream : "");
}

static int run_list(struct cli *c)
{
    Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    struct cli_table t = begin_group_table();
    json_t *all = json_array();
    m.stream = stream_option(c);
    m.after = xstrdup("");
    while (m.after != NULL) {
        Sluice__KafkaGroupsReply *reply;
        int status = cli_request(c, FRAME_KAFKA_GROUPS, &m.base, NULL, &reply);
        free(m.after);
        if (status != CLI_DONE) {
            return cli_finish_list(c, status, all, &t);
        }
        size_t n = reply->n_groups;
        for (size_t i = 0; i < n; i++) {
            add_group_row(&t, reply->groups[i]);
            json_array_append_new(all, group_json(reply->groups[i]));
        }
        m.after = reply->more && n > 0 ? xstrdup(reply->groups[n - 1]->name) : NULL;
        cli_free(reply);
    }
    return cli_print_list(c, all, &t);
}

/* ---- one group ---- */

static json_t *transactions_json(const Sluice__KafkaGroupInfo *g)
{
    json_t *all = json_array();
    for (size_t i = 0; i < g->n_transactions; i++) {
        const Sluice__OpenTransaction *x = g->transactions[i];
        json_array_append_new(all,
                              json_pack("{s:o, s:I}", "id", json_utf8_or_ascii(x->transactional_id),
                                        "began_ms", (json_int_t)x->began_ms));
    }
    return all;
}

/* Prints the open transactions, whose pending offsets make the group's consumers wait. */
static void print_transactions(const Sluice__KafkaGroupInfo *g)
{
    static const char *const titles[] = {"OPEN TRANSACTION", "SINCE"};
    if (g->n_transactions == 0) {
        return;
    }
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    for (size_t i = 0; i < g->n_transactions; i++) {
        char began[32];
        cli_time_text(g->transactions[i]->began_ms, began);
        cli_table_cell(&t, "%s", g->transactions[i]->transactional_id);
        cli_table_cell(&t, "%s", began);
    }
    putchar('\n');
    cli_table_print(&t, stdout);
}

static int print_group_json(const Sluice__KafkaGroupInfo *g)
{
    json_t *members = json_array();
    for (size_t i = 0; i < g->n_members; i++) {
        const Sluice__KafkaGroupMember *m = g->members[i];
        json_array_append_new(members, json_pack("{s:o, s:o, s:o, s:s, s:I}", "id",
                                                 json_utf8_or_ascii(m->id), "instance_id",
                                                 json_utf8_or_ascii(m->instance_id), "client_id",
                                                 json_utf8_or_ascii(m->client_id), "host", m->host,
                                                 "partitions", (json_int_t)m->partitions));
    }
    json_t *json = group_json(g);
    json_object_update_new(json, json_pack("{s:o, s:o, s:i, s:I, s:o}", "protocol_type",
                                           json_utf8_or_ascii(g->protocol_type), "assignor",
                                           json_utf8_or_ascii(g->assignor), "generation",
                                           g->generation, "coordinator", (json_int_t)g->coordinator,
                                           "members", members));
    json_object_set_new(json, "transactions", transactions_json(g));
    cli_print_json(json);
    return CLI_DONE;
}

static int print_group(struct cli *c, const Sluice__KafkaGroupInfo *g)
{
    static const char *const titles[] = {"MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS"};
    if (c->json) {
        return print_group_json(g);
    }
    struct cli_table t = begin_group_table();
    add_group_row(&t, g);
    cli_table_print(&t, stdout);
    printf("\n%s protocol, generation %d, coordinated by node %u\n", g->type, g->generation,
           g->coordinator);
    app_print_undecided("", g->records_undecided);
    print_transactions(g);
    if (g->n_members == 0) {
        return CLI_DONE;
    }
    t = cli_table_begin(titles, ARRAY_LEN(titles));
    for (size_t i = 0; i < g->n_members; i++) {
        const Sluice__KafkaGroupMember *m = g->members[i];
        cli_table_cell(&t, "%s", m->id);
        cli_table_cell(&t, "%s", m->instance_id[0] != '\0' ? m->instance_id : "-");
        cli_table_cell(&t, "%s", m->client_id);
        cli_table_cell(&t, "%s", m->host);
        cli_table_cell(&t, "%u", m->partitions);
    }
    putchar('\n');
    cli_table_print(&t, stdout);
    return CLI_DONE;
}

static int print_lag(struct cli *c, const Sluice__KafkaGroupInfo *g)
{
    return print_partitions(c, g->partitions, g->n_partitions);
}

static int show_group(struct cli *c, int (*print)(struct cli *c, const Sluice__KafkaGroupInfo *g))
{
    if (!cli_named(c, 0, "group")) {
        return CLI_USAGE;
    }
    Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    Sluice__KafkaGroupsReply *reply;
    m.group = (char *)(uintptr_t)c->words[0];
    int status = cli_request(c, FRAME_KAFKA_GROUPS, &m.base, NULL, &reply);
    if (status == CLI_DONE) {
        status = reply->n_groups > 0
                     ? print(c, reply->groups[0])
                     : cli_error("group '%s' does not exist; see 'sluice group list'", m.group);
        cli_free(reply);
    }
    return status;
}

static int run_describe(struct cli *c)
{
    return show_group(c, print_group);
}

static int run_lag(struct cli *c)
{
    return show_group(c, print_lag);
}

/* ---- changes ---- */

/* The reply to a reset has neither lag nor members. */
static void print_new_offsets(struct cli *c, const Sluice__KafkaGroupChangeReply *reply)
{
    static const char *const titles[] = {"STREAM", "PARTITION", "NEW OFFSET"};
    if (c->json) {
        print_partitions(c, reply->partitions, reply->n_partitions);
        return;
    }
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    for (size_t i = 0; i < reply->n_partitions; i++) {
        cli_table_cell(&t, "%s", reply->partitions[i]->stream);
        cli_table_cell(&t, "%u", reply->partitions[i]->partition);
        cli_table_cell(&t, "%" PRId64, reply->partitions[i]->offset);
    }
    cli_table_print(&t, stdout);
}

/* Sends one request for each start, and returns all new offsets in one reply. `moves` has the
 * stream of each start, or is NULL. */
static int send_change(struct cli *c, Sluice__KafkaGroupChange m, size_t n_starts,
                       const struct group_move *moves, Sluice__KafkaGroupChangeReply **out)
{
    m.stream = moves != NULL ? moves[0].stream : m.stream;
    m.start = m.arrival_ms != 0 ? NULL : m.start;
    int status = cli_request(c, FRAME_KAFKA_GROUP_CHANGE, &m.base, NULL, out);
    for (size_t i = 1; status == CLI_DONE && i < n_starts; i++) {
        Sluice__KafkaGroupChangeReply *all = *out, *next = NULL;
        m.start++;
        m.stream = moves != NULL ? moves[i].stream : m.stream;
        status = cli_request(c, FRAME_KAFKA_GROUP_CHANGE, &m.base, NULL, &next);
        if (status == CLI_DONE && next->n_partitions == 1) {
            all->partitions = xrealloc(all->partitions, (all->n_partitions + 1) * sizeof(void *));
            all->partitions[all->n_partitions++] = next->partitions[0];
            next->partitions[0] = NULL;
        }
        cli_free(next);
    }
    return status;
}

static int change_group(struct cli *c, Sluice__KafkaGroupChange *m, size_t n_starts,
                        const struct group_move *moves)
{
    m->group = (char *)(uintptr_t)c->words[0];
    struct cli_undo undo = {0};
    int status = cli_undo_prepare(c, &undo, NULL);
    if (status != CLI_DONE) {
        return status;
    }
    Sluice__KafkaGroupsReply *before = c->json ? NULL : group_offsets_fetch(c, m->group);
    Sluice__KafkaGroupChangeReply *reply = NULL;
    status = send_change(c, *m, n_starts, moves, &reply);
    if (reply != NULL && m->change == SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET) {
        print_new_offsets(c, reply);
        fflush(stdout);
    } else if (reply != NULL && c->json) {
        cli_print_json(json_pack("{s:o}", "deleted", json_utf8_or_ascii(m->group)));
    } else if (reply != NULL) {
        fprintf(stderr, "deleted %s\n", m->group);
    }
    if (reply != NULL && !group_offsets_print_undo(before, m)) {
        cli_undo_print(c, &undo);
    }
    cli_free(before);
    cli_free(reply);
    return status;
}

static int reset_or_preview(struct cli *c, Sluice__KafkaGroupChange *m, size_t n_starts)
{
    if (!cli_flag(c, "dry-run")) {
        return change_group(c, m, n_starts, NULL);
    }
    struct group_plan plan = {
        .group = c->words[0], .stream = m->stream, .starts = m->start, .n_starts = n_starts};
    plan.by_arrival = m->arrival_ms != 0;
    int status = group_plan_make(c, &plan);
    status = status == CLI_DONE ? group_plan_print(c, &plan) : status;
    group_plan_free(&plan);
    return status;
}

static int shift_offsets(struct cli *c, Sluice__KafkaGroupChange *m, const char *text)
{
    uint64_t distance;
    if (cli_value(c, "start") != NULL || cli_value(c, "offsets") != NULL) {
        return cli_usage(c, "--shift cannot be combined with --start or --offsets");
    }
    if (!cli_parse_number(text + (text[0] == '-' || text[0] == '+'), &distance) ||
        distance > INT64_MAX) {
        return cli_usage(c, "--shift: expected a number such as 10 or -10, not '%s'", text);
    }
    struct group_plan plan = {.group = c->words[0], .stream = m->stream};
    plan.shift = text[0] == '-' ? -(int64_t)distance : (int64_t)distance;
    int status = group_plan_make(c, &plan);
    if (status == CLI_DONE && cli_flag(c, "dry-run")) {
        status = group_plan_print(c, &plan);
    } else if (status == CLI_DONE && plan.n_members > 0) { /* they may commit before they leave */
        status = cli_error("group reset: the group has members: stop its consumers first");
    } else if (status == CLI_DONE) {
        m->start = xcalloc(plan.n_moves, sizeof *m->start);
        for (size_t i = 0; i < plan.n_moves; i++) {
            sluice__position__init(&m->start[i]);
            m->start[i].kind = SLUICE__POSITION__KIND__AT_OFFSET;
            m->start[i].shard = plan.moves[i].partition;
            m->start[i].offset = (uint64_t)plan.moves[i].to;
        }
        status = change_group(c, m, plan.n_moves, plan.moves);
        free(m->start);
    }
    group_plan_free(&plan);
    return status;
}

static int set_offsets(struct cli *c, Sluice__KafkaGroupChange *m)
{
    if (cli_value(c, "start") != NULL || m->stream[0] == '\0') {
        return cli_usage(c, "--offsets needs --stream, and excludes --start");
    }
    size_t n;
    m->start = group_offsets_parse(cli_value(c, "offsets"), &n);
    int status = m->start != NULL
                     ? group_offsets_check(c, m->stream, m->start, n)
                     : cli_usage(c, "--offsets: expected PARTITION:OFFSET,... such as 0:15,1:8");
    status = status == CLI_DONE ? reset_or_preview(c, m, n) : status;
    free(m->start);
    return status;
}

static int run_reset(struct cli *c)
{
    Sluice__KafkaGroupChange m = SLUICE__KAFKA_GROUP_CHANGE__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    m.change = SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET;
    m.stream = stream_option(c);
    m.create = cli_flag(c, "create");
    if (!cli_named(c, 0, "group")) {
        return CLI_USAGE;
    }
    if (m.create && m.stream[0] == '\0') {
        return cli_usage(c, "--create needs --stream");
    }
    const char *timestamp = cli_value(c, "timestamp");
    if (timestamp != NULL && (cli_value(c, "start") != NULL || cli_value(c, "shift") != NULL ||
                              cli_value(c, "offsets") != NULL)) {
        return cli_usage(c, "--timestamp cannot be combined with --start, --shift or --offsets");
    }
    if (cli_value(c, "offsets") != NULL && cli_value(c, "shift") == NULL) {
        return set_offsets(c, &m);
    }
    if (cli_value(c, "stream") != NULL && m.stream[0] == '\0') { /* it would mean all streams */
        return cli_usage(c, "--stream: the name is empty");
    }
    if (cli_value(c, "shift") != NULL) {
        return shift_offsets(c, &m, cli_value(c, "shift"));
    }
    m.start = &start;
    if (timestamp != NULL) {
        start.kind = SLUICE__POSITION__KIND__AT_TIME;
        if (cli_resembles_offset(timestamp) || !cli_parse_time(c, timestamp, &start.time_ms)) {
            return cli_usage(c, "--timestamp: expected a time: " MOMENT_FORMS);
        }
        return cli_time_is_past(c, "timestamp", start.time_ms) ? reset_or_preview(c, &m, 1)
                                                               : CLI_USAGE;
    }
    if (cli_value(c, "start") == NULL) {
        return cli_usage(c, "--start is required: oldest, latest or a time");
    }
    if (cli_resembles_offset(cli_value(c, "start"))) {
        return cli_usage(c, "--start takes a time, not an offset; to set an offset, use "
                            "--offsets PARTITION:OFFSET");
    }
    if (!cli_start_position(c, &start)) {
        return CLI_USAGE;
    }
    m.arrival_ms = start.time_ms;
    return reset_or_preview(c, &m, 1);
}

static int run_delete(struct cli *c)
{
    Sluice__KafkaGroupChange m = SLUICE__KAFKA_GROUP_CHANGE__INIT;
    m.change = SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE;
    return cli_named(c, 0, "group") ? change_group(c, &m, 0, NULL) : CLI_USAGE;
}

const struct cli_command cli_group_list = {
    "group",
    "list",
    "",
    0,
    0,
    "List the consumer groups of Kafka clients with their lag.",
    {{"stream", "STREAM", "list only the groups that read this stream"}},
    run_list};
const struct cli_command cli_group_describe = {
    "group",          "describe",  "NAME", 1, 1, "Show a Kafka group's state and members.",
    {{.name = NULL}}, run_describe};
const struct cli_command cli_group_lag = {
    "group",
    "lag",
    "NAME",
    1,
    1,
    "Show a Kafka group's committed offset and lag per partition.",
    {{.name = NULL}},
    run_lag};
const struct cli_command cli_group_reset = {
    "group",
    "reset",
    "NAME",
    1,
    1,
    "Move a Kafka group to another position. The group must have no members.",
    {{"start", "POSITION", "the new position: oldest, latest, or an arrival time: " MOMENT_FORMS},
     {"timestamp", "TIME", "instead of --start: a producer timestamp, as in Kafka's tools"},
     {"stream", "STREAM", "reset only this stream"},
     {"create", NULL, "with --stream: create the group if it does not exist"},
     {"offsets", "PARTITION:OFFSET,...", "instead of --start: set these offsets in --stream"},
     {"shift", "N",
      "instead of --start: add N to each partition's offset, within its retained records; a "
      "negative N moves back"},
     {"dry-run", NULL, "show the current and the new offsets, and change nothing"}},
    run_reset};
const struct cli_command cli_group_delete = {
    "group",
    "delete",
    "NAME",
    1,
    1,
    "Delete a Kafka group and its offsets. The group must have no members.",
    {{.name = NULL}},
    run_delete};
