/* `sluice migrate groups`: copies the committed offsets of stopped consumer groups (M9). */
#include "client/cli/migrate/commands.h"
#include "client/cli/migrate/retention.h"
#include "proto/utf8.h"
#include "proto/util/array.h"

struct group_move {
    struct migration *migration;
    const char *name;
    Sluice__KafkaGroupsReply *local; /* NULL if Sluice has no such group */
    unsigned copied, kept, omitted;  /* offsets */
};

/* Returns the selected topic of a committed offset, or NULL. */
static struct migrate_topic *find_topic(const struct migration *m, const struct rd_partition *p)
{
    size_t i = ARRAY_INDEX_OF(m->topics, m->n_topics, ->name, p->topic);
    return i < m->n_topics && p->offset >= 0 ? migrate_topic_at(m, i) : NULL;
}

static int explain_partition(int code, const struct rd_partition *p, const char *reason,
                             char err[ERR_MAX])
{
    return err_code(code, err, "topic '%s', partition %d: %s", p->topic, p->partition, reason);
}

static int await_records(struct group_move *g, const struct rd_partition *p, char err[ERR_MAX])
{
    struct migration *m = g->migration;
    struct migrate_topic *t = find_topic(m, p);
    char reason[ERR_MAX];
    int code = t != NULL ? migrate_describe(m, t, reason) : 0;
    if (t != NULL && (code == 0 || migrate_may_retry(code))) {
        code = migrate_await_offset(m, t, (uint32_t)p->partition, (uint64_t)p->offset,
                                    "the group is", reason);
    }
    return code != 0 ? explain_partition(code, p, reason, err) : 0;
}

/* Returns the group's offset in Sluice, or -1. */
static int64_t find_local_offset(const struct group_move *g, const struct rd_partition *p)
{
    const Sluice__KafkaGroupInfo *info =
        g->local != NULL && g->local->n_groups == 1 ? g->local->groups[0] : NULL;
    for (size_t i = 0; info != NULL && i < info->n_partitions; i++) {
        const Sluice__KafkaGroupPartition *local = info->partitions[i];
        if (local->partition == (uint32_t)p->partition && strcmp(local->stream, p->topic) == 0) {
            return local->offset;
        }
    }
    return -1;
}

/* Prints a message about a group. Returns CLI_FAILED. */
static int report_group(const struct group_move *g, const char *message)
{
    struct strbuf line = {0};
    strbuf_printf(&line, "group '%s': %s", g->name, message);
    utf8_tame(line.data, line.len, "");
    cli_error("%s", line.data);
    strbuf_free(&line);
    return CLI_FAILED;
}

static int check_local_offset(const struct group_move *g, const struct rd_partition *p,
                              char err[ERR_MAX])
{
    int64_t local = find_local_offset(g, p);
    if (local < 0 || local == p->offset || cli_flag(g->migration->cli, "overwrite")) {
        return 0;
    }
    return err_code(SLUICE_E_REFUSED, err,
                    "it is at offset %" PRId64 " in the source, but at %" PRId64
                    " in Sluice, so it would %s records. Unless it has already moved, stop its "
                    "consumers and use --overwrite",
                    p->offset, local, local > p->offset ? "skip" : "repeat");
}

static int check_start(const struct group_move *g, const struct migrate_topic *t,
                       const struct rd_partition *p, char err[ERR_MAX])
{
    struct migration *m = g->migration;
    uint64_t start, offset = (uint64_t)p->offset;
    int code = retention_find_start(m, t, (uint32_t)p->partition, &start, err);
    if (code != 0 || offset >= start) {
        return code;
    }
    err_set(err, "it is at offset %" PRIu64 ", but the copy starts at %" PRIu64, offset, start);
    if (migrate_matches(m->cli, "accept-loss", p->topic)) {
        migrate_report(t, p->partition, "accepted a loss: group '%s': %s", g->name, err);
        return 0;
    }
    bool in_source = (uint32_t)p->partition < t->source.n_partitions &&
                     t->source.ranges[p->partition].start < start;
    err_append(err,
               in_source ? ". Run its consumers on Kafka until they get there, or use "
                           "--accept-loss %s"
                         : ". Kafka has deleted those records, too. To let the group follow its "
                           "auto.offset.reset, use --accept-loss %s",
               p->topic);
    return SLUICE_E_REFUSED;
}

/* Returns REFUSED unless the group would continue exactly at the source's offset. */
static int check_offset(const struct group_move *g, const struct rd_partition *p, char err[ERR_MAX])
{
    const struct migrate_topic *t = find_topic(g->migration, p);
    char reason[ERR_MAX];
    int code = t != NULL ? check_local_offset(g, p, reason) : 0;
    code = t != NULL && code == 0 ? check_start(g, t, p, reason) : code;
    return code != 0 ? explain_partition(code, p, reason, err) : 0;
}

static uint64_t sum_offsets(const struct rd_partitions *offsets)
{
    uint64_t sum = 0;
    for (int i = 0; i < offsets->n; i++) {
        sum += (uint64_t)offsets->v[i].offset + 1;
    }
    return sum;
}

/* A consumer may have started during the wait, or may commit without being a member. */
static int check_unchanged(const struct group_move *g, const struct rd_partitions *offsets,
                           char err[ERR_MAX])
{
    struct kafka_source *source = &g->migration->source;
    void *event;
    const struct rd_partitions *now = source_query_group(source, g->name, &event, err);
    int code = now != NULL ? 0 : SLUICE_E_NO_CONNECTION;
    if (now != NULL && sum_offsets(now) != sum_offsets(offsets)) {
        code = err_code(SLUICE_E_REFUSED, err,
                        "a consumer still commits its offsets in the source. Stop it");
    }
    source->rd.event_destroy(event);
    return code;
}

static int copy_offset(struct group_move *g, const struct rd_partition *p, char err[ERR_MAX])
{
    if (find_topic(g->migration, p) == NULL) {
        g->omitted += p->offset >= 0;
        return 0;
    }
    if (find_local_offset(g, p) == p->offset) {
        g->kept++;
        return 0;
    }
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__AT_OFFSET;
    start.shard = (uint32_t)p->partition;
    start.offset = (uint64_t)p->offset;
    Sluice__KafkaGroupChange change = SLUICE__KAFKA_GROUP_CHANGE__INIT;
    change.change = SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET;
    change.group = (char *)g->name;
    change.stream = p->topic;
    change.start = &start;
    change.metadata = (ProtobufCBinaryData){p->metadata_len, p->metadata};
    int code =
        migrate_request(g->migration, FRAME_KAFKA_GROUP_CHANGE, &change.base, NULL, NULL, err);
    g->copied += code == 0;
    return code;
}

/* Sets no offset until all have passed their checks. */
static int move_group(struct group_move *g, char err[ERR_MAX])
{
    struct migration *m = g->migration;
    void *event;
    const struct rd_partitions *offsets = source_query_group(&m->source, g->name, &event, err);
    int code = offsets != NULL ? 0 : SLUICE_E_NO_CONNECTION;
    for (int i = 0; code == 0 && i < offsets->n; i++) {
        code = await_records(g, &offsets->v[i], err);
    }
    if (code == 0 && !cli_flag(m->cli, "force")) {
        code = check_unchanged(g, offsets, err);
    }
    if (code == 0) {
        Sluice__KafkaGroups describe = SLUICE__KAFKA_GROUPS__INIT;
        describe.group = (char *)g->name;
        code = migrate_request(m, FRAME_KAFKA_GROUPS, &describe.base, NULL, &g->local, err);
        code = code == SLUICE_E_NOT_FOUND ? 0 : code;
    }
    for (int i = 0; offsets != NULL && code == 0 && i < offsets->n; i++) {
        code = check_offset(g, &offsets->v[i], err);
    }
    for (int i = 0; offsets != NULL && code == 0 && i < offsets->n; i++) {
        code = copy_offset(g, &offsets->v[i], err);
    }
    cli_free(g->local);
    m->source.rd.event_destroy(event);
    return code;
}

/* `is_empty` is JSON's null if the source does not list the group. Returns the exit status. */
static int handle_group(struct group_move *g, const json_t *is_empty)
{
    char err[ERR_MAX];
    int code = SLUICE_E_REFUSED;
    if (json_is_true(is_empty) || cli_flag(g->migration->cli, "force")) {
        code = move_group(g, err);
    } else if (json_is_false(is_empty)) {
        err_set(err, "it is not empty in the source. Stop its consumers, and wait until their "
                     "sessions have expired");
    } else {
        err_set(err, "the source does not list it. If it has another protocol, such as "
                     "'streams', stop its members and use --force");
    }
    if (code == 0 && json_is_null(is_empty) && g->copied + g->kept + g->omitted == 0) {
        code = err_code(SLUICE_E_NOT_FOUND, err, "the source has no offsets for it");
    }
    if (code == 0) {
        return CLI_DONE;
    }
    report_group(g, err);
    return sluice_error_outcome(code) == SLUICE_UNKNOWN ? CLI_UNKNOWN : CLI_FAILED;
}

static int move_groups(struct migration *m)
{
    static const char *const titles[] = {"GROUP", "COPIED", "KEPT", "OMITTED", "RESULT"};
    char err[ERR_MAX];
    json_t *groups = source_list_groups(&m->source, err), *is_empty;
    if (groups == NULL) {
        return cli_error("%s", err);
    }
    const char *name;
    for (unsigned at = 0; (name = cli_each_value(m->cli, "group", &at)) != NULL;) {
        if (strpbrk(name, "*?") == NULL && json_object_get(groups, name) == NULL) {
            json_object_set_new(groups, name, json_null());
        }
    }
    struct cli_table table = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    int status = CLI_DONE;
    json_object_foreach(groups, name, is_empty)
    {
        if (!migrate_matches(m->cli, "group", name)) {
            continue;
        }
        struct group_move g = {.migration = m, .name = name};
        int own = handle_group(&g, is_empty);
        const char *result = own == CLI_DONE ? "moved" : own == CLI_FAILED ? "failed" : "unknown";
        status = own > status ? own : status;
        cli_table_cell(&table, "%s", name);
        cli_table_cell(&table, "%u", g.copied);
        cli_table_cell(&table, "%u", g.kept);
        cli_table_cell(&table, "%u", g.omitted);
        cli_table_cell(&table, "%s", result);
        json_array_append_new(all, json_pack("{s:s, s:i, s:i, s:i, s:s}", "group", name, "copied",
                                             (int)g.copied, "kept", (int)g.kept, "omitted",
                                             (int)g.omitted, "result", result));
    }
    json_decref(groups);
    status = json_array_size(all) > 0 ? status : cli_error("--group: no group matches");
    cli_print_list(m->cli, all, &table);
    return status;
}

static int run_groups(struct cli *c)
{
    return cli_value(c, "group") != NULL ? migrate_run(c, move_groups)
                                         : cli_usage(c, "specify --group; '*' selects all groups");
}

const struct cli_command cli_migrate_groups = {
    "migrate",
    "groups",
    "",
    0,
    0,
    "Copy the offsets of stopped Kafka consumer groups, so that they continue exactly there.",
    {MIGRATE_OPTIONS(MIGRATE_ALL_TOPICS),
     {"group", "PATTERN", "a group's name, with * and ? as wildcards; can be repeated (required)"},
     {"timeout", "DURATION", "how long to wait for the copy to reach the offsets (default: 1m)"},
     {"force", NULL, "do not check that the groups are empty in the source"},
     {"overwrite", NULL, "replace different offsets that the groups have in Sluice"},
     {"accept-loss", "PATTERN",
      "in these topics, copy an offset even if its records are deleted; can be repeated"}},
    run_groups};
