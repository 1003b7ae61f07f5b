/* `sluice migrate groups`: copies the committed offsets of stopped consumer groups (M9). */
#include "client/cli/migrate/commands.h"
#include "client/cli/migrate/group_move.h"
#include "proto/utf8.h"
#include "proto/util/array.h"

/* Returns true if the stream is being copied from the source's cluster. */
static bool is_copy_of_source(struct migration *m, char *name)
{
    Sluice__StreamDescribe request = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *reply = NULL;
    char err[ERR_MAX];
    request.name = name;
    int code = migrate_request(m, FRAME_STREAM_DESCRIBE, &request.base, NULL, &reply, err);
    const char *origin =
        code == 0 && reply->stream != NULL ? migration_source(reply->stream) : NULL;
    bool found =
        origin != NULL && strncmp(origin, m->topics[0]->id, strlen(m->source.cluster_id)) == 0;
    cli_free(reply);
    return found;
}

/* Kafka silently omits the offsets of topics that its user cannot see. Returns the exit status. */
static int check_hidden_topics(struct migration *m)
{
    Sluice__StreamList request = SLUICE__STREAM_LIST__INIT;
    int status = CLI_DONE;
    for (request.after = xstrdup(""); request.after != NULL;) {
        Sluice__StreamListReply *reply = NULL;
        char err[ERR_MAX];
        int code = migrate_request(m, FRAME_STREAM_LIST, &request.base, NULL, &reply, err);
        if (code != 0 && code != SLUICE_E_DENIED) { /* earlier guides did not allow the list */
            status = cli_error("cannot list the streams: %s", err);
        }
        size_t n = code == 0 ? reply->n_streams : 0;
        for (size_t i = 0; i < n; i++) {
            char *name = reply->streams[i]->name;
            if (reply->streams[i]->by_partition && migrate_is_selected(m->cli, name) &&
                !ARRAY_HAS(m->topics, m->n_topics, ->name, name) && is_copy_of_source(m, name)) {
                status = cli_error("topic '%s' is being migrated, but the Kafka user cannot see it "
                                   "or its offsets. Allow the user to read it, or use --exclude",
                                   name);
            }
        }
        free(request.after);
        request.after = n > 0 && reply->more ? xstrdup(reply->streams[n - 1]->name) : NULL;
        cli_free(reply);
    }
    return status;
}

/* `is_empty` is JSON's null if the source does not list the group. Returns the exit status. */
static int handle_group(struct migration *m, const char *name, const json_t *is_empty,
                        struct group_counts *n)
{
    char err[ERR_MAX];
    int code = SLUICE_E_REFUSED;
    if (json_is_true(is_empty) || cli_flag(m->cli, "force")) {
        code = group_move(m, name, n, err);
    } else if (json_is_false(is_empty)) {
        err_set(err, "it is not empty in the source. Stop its consumers, and wait until their "
                     "sessions have expired");
    } else {
        err_set(err, "the source does not list it. Check its name. If it has another protocol, "
                     "such as 'streams', stop its members and use --force");
    }
    if (code == 0 && json_is_null(is_empty) && n->copied + n->kept + n->omitted == 0) {
        code = err_code(SLUICE_E_NOT_FOUND, err, "the source has no offsets for it");
    }
    if (code == 0) {
        return CLI_DONE;
    }
    struct strbuf line = {0};
    strbuf_printf(&line, "group '%s': %s", name, err);
    utf8_tame(line.data, line.len, "");
    cli_error("%s", line.data);
    strbuf_free(&line);
    return sluice_error_outcome(code) == SLUICE_UNKNOWN ? CLI_UNKNOWN : CLI_FAILED;
}

static int move_groups(struct migration *m)
{
    static const char *const titles[] = {"GROUP", "COPIED", "KEPT", "OMITTED", "RESULT"};
    char err[ERR_MAX];
    if (check_hidden_topics(m) != CLI_DONE) {
        return CLI_FAILED;
    }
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
        struct group_counts g = {0};
        int own = handle_group(m, name, is_empty, &g);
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
     {"group", "PATTERN", "a group's name, with * and ? as wildcards; can be repeated (required)",
      CLI_REPEATABLE},
     {"timeout", "DURATION", "how long to wait for the copy to reach the offsets (default: 1m)"},
     {"force", NULL, "do not check that the groups are empty in the source"},
     {"overwrite", NULL, "replace different offsets that the groups have in Sluice"},
     {"accept-loss", "PATTERN",
      "in these topics, copy an offset even if its records are deleted; can be repeated",
      CLI_REPEATABLE}},
    run_groups};
