/* sluice logs create, list, describe, update and delete. */
#include "client/cli/jobs/log_group.h"

#include <inttypes.h>

#include "client/cli/existing.h"
#include "client/cli/printable.h"
#include "client/cli/streams/stream_loss.h"
#include "proto/log_group.h"
#include "proto/retention.h"

#define CHANGE(name) SLUICE__LOG_GROUP_CHANGE__CHANGE__##name
#define BORROW(string) ((char *)(uintptr_t)(string))

/* ---- changes ---- */

static bool option_is(const struct cli *c, const char *name, const char *value)
{
    return cli_value(c, name) != NULL && strcmp(cli_value(c, name), value) == 0;
}

static bool parse_group_settings(struct cli *c, Sluice__LogGroup *g)
{
    uint64_t days = 0;
    if (!option_is(c, "retention", "forever") &&
        !cli_duration_in(c, "retention", LOG_DAY_MS, 0, 1, LOG_RETENTION_DAYS_MAX, &days)) {
        return false;
    }
    g->retention_days = (uint32_t)days;
    if (cli_value(c, "key") != NULL && !option_is(c, "key", "none")) {
        g->key = BORROW(cli_value(c, "key"));
    }
    g->deletion_protected = option_is(c, "protect", "on");
    if (cli_value(c, "protect") != NULL && !g->deletion_protected &&
        !option_is(c, "protect", "off")) {
        cli_usage(c, "--protect: expected on or off");
        return false;
    }
    return option_is(c, "max-size", "none") ||
           cli_size(c, "max-size", 0, LOG_GROUP_BYTES_MIN, INT64_MAX, &g->max_bytes);
}

/* Calls cli_undo_prepare() if the change removes events. */
static int prepare_removal(struct cli *c, const Sluice__LogGroupChange *m, struct cli_undo *undo)
{
    if (m->change != CHANGE(DELETE) && m->change != CHANGE(RETENTION) &&
        m->change != CHANGE(SIZE)) {
        return CLI_DONE;
    }
    Sluice__StreamReply *r = NULL;
    int code = stream_loss_describe(c, log_group_streams(c->words[0]).events.text, &r);
    if (code != 0) {
        return code == SLUICE_E_NOT_FOUND
                   ? CLI_DONE
                   : cli_undo_prepare(c, undo, "This may delete events, which cannot be counted.");
    }
    Sluice__StreamInfo *s = r->stream;
    const struct retention_limits old = {retention_period_ms(s->retention_ms, s->retention_hours),
                                         s->topic != NULL ? (uint64_t)s->topic->retention_bytes
                                                          : UINT64_MAX};
    const struct retention_limits next = {
        m->group->retention_days != 0 ? (uint64_t)m->group->retention_days * LOG_DAY_MS : old.ms,
        m->group->max_bytes != 0 ? m->group->max_bytes : old.bytes};
    char title[LOG_NAME_MAX + sizeof "log group "], text[LOSS_TEXT_MAX];
    snprintf(title, sizeof title, "log group %s", c->words[0]);
    int status = CLI_DONE;
    if (m->change == CHANGE(DELETE)) {
        undo->deleted_stream = s->name;
        status = cli_undo_prepare(
            c, undo, cli_may_ask(c) ? stream_loss_of_deletion(c, s, title, text) : NULL);
    } else if (retention_is_lower(&old, &next)) {
        const char *loss = stream_loss_of_retention(c, s, title, &next, text, &undo->needs_yes);
        status = cli_undo_prepare(c, undo, loss);
    }
    undo->deleted_stream = NULL;
    cli_free(r);
    return status;
}

static int send_group_change(struct cli *c, const Sluice__LogGroupChange *m, const char *done)
{
    Sluice__LogGroupReply *reply;
    m->group->name = BORROW(c->words[0]);
    struct cli_undo undo = {0};
    int status = cli_open(c) ? prepare_removal(c, m, &undo) : CLI_FAILED;
    if (status == CLI_DONE) {
        status = cli_request(c, FRAME_LOG_GROUP_CHANGE, &m->base, NULL, &reply);
    }
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(reply);
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:b}", "name", c->words[0], done, true));
    } else {
        fprintf(stderr, "%s log group '%s'\n", done, c->words[0]);
    }
    cli_undo_print(c, &undo);
    return CLI_DONE;
}

static int apply_options(struct cli *c, Sluice__LogGroupChange__Change change)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    struct cli_tags tags = {0}, untag = {0};
    int status = CLI_USAGE;
    if (parse_group_settings(c, &g) && cli_tags(c, "tags", true, &tags) &&
        (!cli_has(c, "untag") || cli_tags(c, "untag", false, &untag))) {
        g.tags = tags.list;
        g.n_tags = tags.n;
        m.untag = untag.keys;
        m.n_untag = untag.n;
        m.change = change;
        m.force = cli_is_forced(c);
        m.group = &g;
        status = send_group_change(c, &m, change == CHANGE(CREATE) ? "created" : "updated");
    }
    cli_tags_free(&tags);
    cli_tags_free(&untag);
    return status;
}

static int create_log_group(struct cli *c)
{
    return apply_options(c, CHANGE(CREATE));
}

/* Each setting is a request of its own, so several could fail halfway. */
static int update_log_group(struct cli *c)
{
    static const struct {
        const char *option;
        Sluice__LogGroupChange__Change change;
    } changes[] = {
        {"retention", CHANGE(RETENTION)}, {"max-size", CHANGE(SIZE)}, {"key", CHANGE(KEY)},
        {"protect", CHANGE(PROTECT)},     {"tags", CHANGE(TAG)},      {"untag", CHANGE(TAG)}};
    size_t given = 0, last = 0;
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        if (cli_value(c, changes[i].option) != NULL) {
            given++;
            last = i;
        }
    }
    return given == 1 ? apply_options(c, changes[last].change)
                      : cli_usage(c, "specify exactly one setting to change");
}

static int delete_log_group(struct cli *c)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    m.change = CHANGE(DELETE);
    m.force = cli_is_forced(c);
    m.group = &g;
    return send_group_change(c, &m, "deleted");
}

/* ---- descriptions ---- */

static json_t *group_to_json(const Sluice__LogGroup *g)
{
    return json_pack(
        "{s:s, s:I, s:o, s:o, s:s, s:b, s:o}", "name", g->name, "created_ms",
        (json_int_t)g->created_ms, "retention_days",
        g->retention_days != 0 ? json_integer(g->retention_days) : json_null(), "max_bytes",
        g->max_bytes != 0 ? json_integer((json_int_t)g->max_bytes) : json_null(), "key", g->key,
        "protected", g->deletion_protected, "tags", cli_tags_json(g->tags, g->n_tags));
}

static const char *format_retention(const Sluice__LogGroup *g, char text[UNITS_TEXT_MAX])
{
    snprintf(text, UNITS_TEXT_MAX, "%ud", g->retention_days);
    return g->retention_days != 0 ? text : "forever";
}

static const char *format_max_size(const Sluice__LogGroup *g, char text[UNITS_TEXT_MAX])
{
    return g->max_bytes != 0 ? units_format_size(g->max_bytes, text) : "unlimited";
}

static int list_log_groups(struct cli *c)
{
    static const char *const headings[] = {"NAME", "RETENTION", "MAX SIZE", "KEY"};
    struct cli_table table = cli_table_begin(headings, ARRAY_LEN(headings));
    char after[LOG_NAME_MAX + 1] = "", text[UNITS_TEXT_MAX];
    Sluice__LogGroupList m = SLUICE__LOG_GROUP_LIST__INIT;
    m.prefix = c->n_words > 0 ? BORROW(c->words[0]) : m.prefix;
    m.after = after;
    json_t *all = json_array();
    for (bool more = true; more;) {
        Sluice__LogGroupListReply *reply;
        int status = cli_request(c, FRAME_LOG_GROUP_LIST, &m.base, NULL, &reply);
        if (status != CLI_DONE) {
            return cli_finish_list(c, status, all, &table);
        }
        for (size_t i = 0; i < reply->n_groups; i++) {
            const Sluice__LogGroup *g = reply->groups[i];
            json_array_append_new(all, group_to_json(g));
            cli_table_cell(&table, "%s", g->name);
            cli_table_cell(&table, "%s", format_retention(g, text));
            cli_table_cell(&table, "%s", format_max_size(g, text));
            cli_table_cell(&table, "%s", g->key[0] != '\0' ? g->key : "-");
            snprintf(after, sizeof after, "%s", g->name);
        }
        more = reply->more && reply->n_groups > 0;
        cli_free(reply);
    }
    return cli_print_list(c, all, &table);
}

static void print_log_group(const struct cli *c, const Sluice__LogGroup *g,
                            const Sluice__PositionReply *p)
{
    uint64_t events = p->end_offset - p->first_offset;
    if (c->json) {
        json_t *o = group_to_json(g);
        json_object_update_new(o, json_pack("{s:I, s:I, s:I}", "events", (json_int_t)events,
                                            "removed_events", (json_int_t)p->first_offset,
                                            "stored_bytes", (json_int_t)p->stored_bytes));
        cli_print_json(o);
        return;
    }
    char text[UNITS_TEXT_MAX], size[32];
    printf("name:       %s\nretention:  %s\n", g->name, format_retention(g, text));
    printf("size:       %s of %s\n", cli_bytes((double)p->stored_bytes, size),
           format_max_size(g, text));
    printf("events:     %" PRIu64 " stored, %" PRIu64 " removed for their age or the size limit\n",
           events, p->first_offset);
    cli_print_line("key:        %s", g->key[0] != '\0' ? g->key : "the cluster's own");
    printf("protected:  %s\n", g->deletion_protected ? "yes" : "no");
    for (size_t i = 0; i < g->n_tags; i++) {
        cli_print_line("tag:        %s=%s", g->tags[i]->key, g->tags[i]->value);
    }
}

static int describe_log_group(struct cli *c)
{
    const struct log_group_streams hidden = log_group_streams(c->words[0]);
    const Sluice__Position oldest = SLUICE__POSITION__INIT;
    Sluice__LogGroupList m = SLUICE__LOG_GROUP_LIST__INIT;
    Sluice__LogGroupListReply *list;
    Sluice__PositionReply *position;
    m.prefix = BORROW(c->words[0]);
    int status = cli_request(c, FRAME_LOG_GROUP_LIST, &m.base, NULL, &list);
    if (status != CLI_DONE) {
        return status;
    }
    if (list->n_groups == 0 || strcmp(list->groups[0]->name, m.prefix) != 0) {
        cli_free(list);
        return cli_failed(c, "logs describe", SLUICE_E_NOT_FOUND, SLUICE_REJECTED, "", "");
    }
    status = cli_request(c, FRAME_POSITION, &oldest.base,
                         &(struct sluice_call_options){.stream = hidden.events.text}, &position);
    if (status == CLI_DONE) {
        print_log_group(c, list->groups[0], position);
        cli_free(position);
    }
    cli_free(list);
    return status;
}

/* clang-format off */
#define SETTINGS \
    {"retention", "DAYS", "how long events are kept, or forever (default)"}, \
    {"max-size", "SIZE", "remove the oldest events beyond this size, or none (default)"}, \
    {"key", "KEY", "the KMS key that encrypts new events, or none for the cluster's own"}, \
    {"protect", "on|off", "refuse to delete the group (default off)"}, \
    {"tags", "KEY=VALUE,...", "tags to set"}
/* clang-format on */

const struct cli_command cli_logs_create = {"logs",
                                            "create",
                                            "GROUP",
                                            1,
                                            1,
                                            "Create a log group.",
                                            {SETTINGS, CLI_IF_NOT_EXISTS_OPTION},
                                            create_log_group};
const struct cli_command cli_logs_update = {
    "logs",
    "update",
    "GROUP",
    1,
    1,
    "Change one setting of a log group.",
    {SETTINGS, {"untag", "KEY,...", "tags to remove"}, CLI_FORCE_OPTION, CLI_YES_OPTION},
    update_log_group};
const struct cli_command cli_logs_list = {
    "logs", "list", "[PREFIX]", 0, 1, "List log groups.", {{0}}, list_log_groups};
const struct cli_command cli_logs_describe = {
    "logs", "describe",        "GROUP", 1, 1, "Show a log group's settings and size.",
    {{0}},  describe_log_group};
const struct cli_command cli_logs_delete = {
    "logs",
    "delete",
    "GROUP",
    1,
    1,
    "Delete a log group and its events.",
    {{"force", NULL,
      "do not ask, and delete it even if a shard has no leader, or a paused or failing backup "
      "lacks its events"},
     CLI_YES_OPTION},
    delete_log_group};
