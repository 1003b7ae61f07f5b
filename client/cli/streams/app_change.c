/* sluice app reset|streams|delete: commands that change applications. */
#include <stdlib.h>
#include <string.h>

#include "client/cli/streams/app.h"
#include "client/common/stream_readers.h"
#include "client/cli/undo.h"
#include "client/common/moment.h"

static int run_reset(struct cli *c)
{
    char group[APP_GROUP_NAME];
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    if (cli_value(c, "start") == NULL) {
        return cli_usage(c, "--start is required: oldest, latest or a time");
    }
    if (!cli_start_position(c, &start)) {
        return CLI_USAGE;
    }
    if (strncmp(c->words[0], "query:", 6) == 0) {
        /* A query's hidden stream holds partial results, which a plain reset would count twice. */
        return cli_error("app reset: this application belongs to query %s. To restart the query "
                         "from another position, run 'sluice query pause %s' and then 'sluice "
                         "query resume %s --start POSITION'",
                         c->words[0] + 6, c->words[0] + 6, c->words[0] + 6);
    }
    app_group(c->words[0], group);
    m.start = &start;
    struct cli_undo undo = {0};
    int status = cli_undo_prepare(c, &undo, NULL);
    status =
        status == CLI_DONE ? cli_request(c, FRAME_APPLICATION_RESET, &m.base, &o, &reply) : status;
    if (status == CLI_DONE) {
        if (c->json) {
            cli_print_json(
                json_pack("{s:s, s:I}", "reset", c->words[0], "run",
                          reply->application != NULL ? (json_int_t)reply->application->run : 0));
        } else {
            fprintf(stderr,
                    "reset %s: its consumer instances will continue from the new position within "
                    "seconds\n",
                    c->words[0]);
        }
        cli_undo_print(c, &undo);
        cli_free(reply);
    }
    return status;
}

const struct cli_command cli_app_reset = {
    "app",
    "reset",
    "NAME",
    1,
    1,
    "Move an application to another position in all shards. Its consumer instances can keep "
    "running.",
    {{"start", "POSITION", "the new position: oldest, latest, or a time: " MOMENT_FORMS}},
    run_reset};

/* Checks that a stream exists, so that a wrong name is reported before anything changes. Returns
 * the exit status. */
static int require_stream(struct cli *c, char *stream)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *reply;
    char message[SLUICE_MESSAGE_MAX];
    m.name = stream;
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, message, sizeof message);
    if (code == 0) {
        cli_free(reply);
        return CLI_DONE;
    }
    return cli_error("app streams: stream '%s': %s", stream,
                     code == SLUICE_E_NOT_FOUND
                         ? "the stream does not exist; see 'sluice stream list'"
                     : message[0] != '\0' ? message
                                          : sluice_error_text(code));
}

static int run_streams(struct cli *c)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    char group[APP_GROUP_NAME], *names = xstrdup(c->words[1]);
    Sluice__ApplicationStreams m = SLUICE__APPLICATION_STREAMS__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    int status = CLI_DONE;
    m.streams = xcalloc(strlen(names) + 1, sizeof *m.streams);
    for (char *rest = names, *one; status == CLI_DONE && (one = strsep(&rest, ",")) != NULL;) {
        m.streams[m.n_streams++] = one;
        status = one[0] != '\0'
                     ? require_stream(c, one)
                     : cli_usage(c, "expected stream names such as orders,payments, not '%s'",
                                 c->words[1]);
    }
    app_group(c->words[0], group);
    status = status == CLI_DONE ? cli_request(c, FRAME_APPLICATION_STREAMS, &m.base, &o, &reply)
                                : status;
    free(m.streams);
    free(names);
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(reply);
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:s}", "application", c->words[0], "streams", c->words[1]));
    } else {
        fprintf(stderr, "%s now reads %s; start new consumer instances with these stream names\n",
                c->words[0], c->words[1]);
    }
    return CLI_DONE;
}

const struct cli_command cli_app_streams = {
    "app",
    "streams",
    "NAME STREAM[,STREAM...]",
    2,
    2,
    "Change the streams that an application reads. Its consumer instances can keep running. "
    "Streams that stay in the list keep their checkpoints, and new streams start at the "
    "application's original start position.",
    {{.name = NULL}},
    run_streams};

/* Refuses if the application runs, is protected, or cannot be checked. Returns the exit status. */
static int check_instances(struct cli *c, const char *group)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    struct readers_check *check =
        readers_check_open("", group, cli_is_forced(c) ? READERS_PROTECTION : READERS_INSTANCES);
    cli_run_series(c, readers_check_series(check));
    int status = cli_refuse_deletion(c, readers_check_result(check), "application", c->words[0]);
    readers_check_close(check);
    return status;
}

static int run_delete(struct cli *c)
{
    char group[APP_GROUP_NAME];
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    Sluice__StreamReply *reply;
    app_group(c->words[0], group);
    m.name = group;
    int status = check_instances(c, group);
    if (status != CLI_DONE) {
        return status;
    }
    if (internal_stream_is(group, INTERNAL_KAFKA_TRANSACTIONS)) {
        cli_error("warning: deleting a coordinator aborts its transactions, so those that were "
                  "already committing may be left partly committed. If its nodes are permanently "
                  "lost, 'sluice cluster recover' keeps its decisions instead");
    }
    struct cli_undo undo = {0};
    status = cli_undo_prepare(c, &undo, NULL);
    status =
        status == CLI_DONE ? cli_request(c, FRAME_STREAM_DELETE, &m.base, NULL, &reply) : status;
    if (status == CLI_DONE) {
        cli_free(reply);
        if (c->json) {
            cli_print_json(json_pack("{s:s}", "deleted", c->words[0]));
        } else {
            fprintf(stderr, "deleted %s\n", c->words[0]);
        }
        cli_undo_print(c, &undo);
    }
    return status;
}

const struct cli_command cli_app_delete = {
    "app",
    "delete",
    "NAME",
    1,
    1,
    "Delete an application and its checkpoints. Its streams are not deleted.",
    {{"force", NULL,
      "delete the application even if it has live consumer instances, which then stop"}},
    run_delete};
