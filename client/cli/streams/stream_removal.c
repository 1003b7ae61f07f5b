/* stream_removal.c: see stream_removal.h. */
#include "client/cli/streams/stream_removal.h"

#include <inttypes.h>

#include "client/cli/streams/stream_compaction.h"
#include "client/cli/streams/stream_loss.h"
#include "client/common/stream_readers.h"
#include "proto/retention.h"
#include "proto/util/strbuf.h"

#define CLEANUP(name) SLUICE__TOPIC_SETTINGS__CLEANUP__##name

enum { TITLE_SIZE = 264, POLL_MS = 200, ID_TEXT_SIZE = 33 };

/* ---- readers ---- */

static int report_readers(const struct cli *c, const char *stream,
                          const struct stream_readers *found)
{
    struct strbuf writers = {0}, idle = {0};
    readers_list_append(&found->writers, &writers);
    readers_list_append(&found->idle, &idle);
    if (found->denied[0] != '\0') {
        cli_error("warning: you lack the permission to check all readers of stream '%s': %s",
                  stream, found->denied);
    }
    if (found->writers.n > 0) { /* not a refusal: released scripts delete such streams */
        cli_error("warning: stream '%s' is written by %s, which cannot continue without it", stream,
                  writers.data);
    }
    int status = cli_refuse_deletion(c, found, "stream", stream);
    if (status == CLI_DONE && found->idle.n > 0) {
        cli_error("note: stream '%s' has readers that are not running: %s", stream, idle.data);
    }
    strbuf_free(&writers);
    strbuf_free(&idle);
    return status;
}

int stream_removal_check_readers(struct cli *c, const char *stream)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    struct readers_check *check = readers_check_open("", stream, READERS_ALL);
    cli_run_series(c, readers_check_series(check));
    int status = report_readers(c, stream, readers_check_result(check));
    readers_check_close(check);
    return status;
}

/* ---- deletion ---- */

/* Repeats the deletion, because a new leader knows nothing of --force, and so that the cluster can
 * report that the backup has stalled. Returns the exit status. */
static int await_removal(struct cli *c, Sluice__StreamDelete m, const Sluice__StreamInfo *s)
{
    fprintf(stderr, "%s accepts no more records; waiting until the backup has the last ones\n",
            s->name);
    m.stream_id = s->id;
    for (bool deleting = true; deleting;) {
        Sluice__StreamReply *r;
        char err[SLUICE_MESSAGE_MAX];
        cli_sleep(c, POLL_MS);
        int code = cli_ask(c, FRAME_STREAM_DELETE, &m.base, NULL, &r, err, sizeof err);
        if (code != 0) {
            return code == SLUICE_E_REFUSED ? cli_error("%s", err) : CLI_DONE;
        }
        deleting = r->stream != NULL;
        cli_free(r);
    }
    return CLI_DONE;
}

static uint64_t count_received(const Sluice__StreamInfo *s)
{
    uint64_t n = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        n += s->shards[i]->end_offset != CLI_NO_OFFSET ? s->shards[i]->end_offset : 0;
        n += s->shards[i]->unstable;
    }
    return n;
}

/* Compares the backup's copy with the stream as it was before the deletion. */
static void report_backup(struct cli *c, struct cli_undo *u, const Sluice__StreamInfo *s)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    Sluice__StoreReply *r;
    m.stream = s->name;
    if (cli_ask(c, FRAME_STORE_DESCRIBE, &m.base, NULL, &r, NULL, 0) != 0) {
        return;
    }
    char id[ID_TEXT_SIZE], count[LOSS_COUNT_MAX];
    cli_hex(&s->id, id);
    const Sluice__DeletedStream *kept = NULL;
    for (size_t i = 0; r->backup != NULL && i < r->backup->n_deleted_streams; i++) {
        if (strcmp(r->backup->deleted_streams[i]->id, id) == 0) {
            kept = r->backup->deleted_streams[i];
        }
    }
    uint64_t received = count_received(s), saved = kept != NULL ? kept->records : 0;
    if (saved < received) {
        cli_error("warning: the backup lacks %s of %s",
                  kept != NULL
                      ? stream_loss_text(&(struct stream_loss){.records = received - saved}, count)
                      : "all records",
                  s->name);
    }
    if (u->partial) {
        cli_error("warning: the backup may lack the latest records of the shards of %s that had no "
                  "leader",
                  s->name);
    }
    u->partial = u->partial || saved < received;
    if (kept != NULL && !c->json) {
        fputs(u->required ? "To read its records: " : cli_undo_lead_in(u), stderr);
        cli_undo_print_restore(c, u);
        fprintf(stderr, " --stream-id %s%s\n", id, u->required ? " --as NAME" : "");
    }
    cli_free(r);
}

/* Sets *before to the stream with its offsets, or to NULL if it is not needed or not available. */
static int confirm_and_delete(struct cli *c, const Sluice__StreamDelete *m, struct cli_undo *u,
                              Sluice__StreamReply **before)
{
    char title[TITLE_SIZE], text[LOSS_TEXT_MAX];
    snprintf(title, sizeof title, "stream %s", m->name);
    int code = cli_may_ask(c) ? stream_loss_describe(c, m->name, before) : SLUICE_E_NOT_FOUND;
    const char *loss =
        code == SLUICE_E_NOT_FOUND
            ? NULL
            : stream_loss_of_deletion(c, code == 0 ? (*before)->stream : NULL, title, text);
    int status = cli_undo_prepare(c, u, loss);
    if (status == CLI_DONE && u->url[0] != '\0' && *before == NULL &&
        stream_loss_describe(c, m->name, before) == 0) {
        cli_ask_ends(c, (*before)->stream);
    }
    Sluice__StreamReply *reply = NULL;
    Sluice__StreamDelete request = *m;
    request.force = cli_is_forced(c);
    if (status == CLI_DONE) {
        status = cli_request(c, FRAME_STREAM_DELETE, &request.base, NULL, &reply);
    }
    if (status == CLI_DONE && reply->stream != NULL) {
        status = await_removal(c, request, reply->stream);
    }
    cli_free(reply);
    return status;
}

int stream_removal_delete(struct cli *c, const Sluice__StreamDelete *m)
{
    struct cli_undo u = {.stream = m->name, .deletion = true};
    Sluice__StreamReply *before = NULL;
    int status = cli_open(c) ? confirm_and_delete(c, m, &u, &before) : CLI_FAILED;
    if (status == CLI_DONE && c->json) {
        cli_print_json(json_pack("{s:s}", "deleted", m->name));
    } else if (status == CLI_DONE) {
        fprintf(stderr, "deleted %s\n", m->name);
    }
    if (status == CLI_DONE && u.by_point) {
        cli_undo_print(c, &u);
    } else if (status == CLI_DONE && before != NULL && u.url[0] != '\0') {
        report_backup(c, &u, before->stream);
    }
    cli_free(before);
    return status;
}

int cli_delete_stream(struct cli *c, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    struct cli_undo u = {.stream = name, .required = true};
    Sluice__StreamReply *before = NULL;
    m.name = (char *)(uintptr_t)name;
    int status = cli_open(c) ? confirm_and_delete(c, &m, &u, &before) : CLI_FAILED;
    if (status == CLI_DONE) {
        cli_undo_print(c, &u);
    }
    cli_free(before);
    return status;
}

int stream_removal_delete_namesake(struct cli *c, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    struct cli_undo u = {.stream = name, .deletion = true, .required = true};
    Sluice__StreamReply *before = NULL;
    m.name = (char *)(uintptr_t)name;
    int status = confirm_and_delete(c, &m, &u, &before);
    if (status == CLI_DONE && before != NULL && u.url[0] != '\0') {
        fprintf(stderr, "records that the new stream had received: at least %" PRIu64 "\n",
                count_received(before->stream));
        report_backup(c, &u, before->stream);
    }
    cli_free(before);
    return status;
}

/* ---- updates ---- */

/* Applies the retention and the cleanup policy of `t`, where they are set. */
static void apply_settings(const Sluice__TopicSettings *t, struct retention_limits *limits,
                           Sluice__TopicSettings__Cleanup *cleanup)
{
    if (t->retention_ms != 0) {
        limits->ms = t->retention_ms > 0 ? (uint64_t)t->retention_ms : RETENTION_FOREVER_MS;
    }
    if (t->retention_bytes != 0) {
        limits->bytes = t->retention_bytes > 0 ? (uint64_t)t->retention_bytes : UINT64_MAX;
    }
    *cleanup = t->cleanup != CLEANUP(SAME) ? t->cleanup : *cleanup;
}

static const char *describe_compaction(struct cli *c, Sluice__StreamInfo *s,
                                       char text[LOSS_TEXT_MAX])
{
    struct stream_loss loss = {0};
    char count[LOSS_COUNT_MAX];
    cli_ask_ends(c, s);
    loss.partial = !cli_records(s, &loss.records);
    snprintf(text, LOSS_TEXT_MAX,
             "Stream %s has %s. Compaction deletes all but the newest record of each key.", s->name,
             stream_loss_text(&loss, count));
    return loss.partial || loss.records > 0 ? text : NULL;
}

static int prepare_described(struct cli *c, const struct stream_topic_options *o,
                             Sluice__StreamInfo *s, struct cli_undo *u)
{
    static const struct retention_limits none = {RETENTION_FOREVER_MS, UINT64_MAX};
    struct retention_limits old = {retention_period_ms(s->retention_ms, s->retention_hours),
                                   UINT64_MAX};
    Sluice__TopicSettings__Cleanup cleanup = CLEANUP(DELETE);
    if (s->topic != NULL) {
        apply_settings(s->topic, &old, &cleanup);
    }
    struct retention_limits next = old;
    next.ms = o->retention_hours != 0 ? retention_period_ms(0, o->retention_hours) : next.ms;
    apply_settings(&o->settings, &next, &cleanup);
    char title[TITLE_SIZE], text[LOSS_TEXT_MAX];
    snprintf(title, sizeof title, "stream %s", s->name);
    bool lowers = cleanup != CLEANUP(COMPACT) &&
                  retention_is_lower(stream_is_compacted(s) ? &none : &old, &next);
    if (!lowers) {
        u->needs_yes = true;
        return cleanup == CLEANUP(DELETE) || o->settings.cleanup == CLEANUP(SAME) ||
                       stream_compacts(s)
                   ? CLI_DONE
                   : cli_undo_prepare(c, u, describe_compaction(c, s, text));
    }
    const char *loss = stream_loss_of_retention(c, s, title, &next, text, &u->needs_yes);
    u->needs_yes = u->needs_yes || stream_topic_may_mean_months(c);
    return cli_undo_prepare(c, u, loss);
}

int stream_removal_prepare_update(struct cli *c, const struct stream_topic_options *o,
                                  struct cli_undo *u)
{
    const Sluice__TopicSettings *t = &o->settings;
    if (o->retention_hours == 0 && t->retention_ms <= 0 && t->retention_bytes <= 0 &&
        t->cleanup == CLEANUP(SAME)) {
        return CLI_DONE;
    }
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    Sluice__StreamReply *r;
    int code = stream_loss_describe(c, u->stream, &r);
    if (code != 0) { /* the update itself reports a missing stream */
        return code == SLUICE_E_NOT_FOUND || !cli_may_ask(c)
                   ? CLI_DONE
                   : cli_undo_prepare(c, u, "This may delete records, which cannot be counted.");
    }
    int status = prepare_described(c, o, r->stream, u);
    cli_free(r);
    return status;
}
