/* sluice logs tail: prints a log group's events in the order of their arrival. */
#include <unistd.h>

#include "client/cli/jobs/log_group.h"
#include "client/common/moment.h"
#include "proto/log_group.h"
#include "proto/utf8.h"
#include "proto/util/calendar.h"
#include "proto/util/strbuf.h"

enum { MARKERS_PER_REQUEST = 5000, READ_TIMEOUT_MS = 30000 };

struct log_tail {
    struct cli *cli;
    struct log_group_streams hidden;
    uint64_t since_ms;
    json_t *deleted; /* by log stream, the offset before which its events are hidden */
    struct strbuf line;
    bool terminal, ended;
    int code;
    char message[SLUICE_MESSAGE_MAX];
};

static int load_deleted_streams(struct log_tail *t)
{
    const struct sluice_call_options o = {.stream = t->hidden.index.text};
    char prefix[LOG_ITEM_KEY_SIZE];
    uint8_t after[LOG_ITEM_KEY_SIZE];
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = log_item_key(prefix, LOG_DELETED_PREFIX, "");
    m.after.data = after;
    m.limit = MARKERS_PER_REQUEST;
    m.fresh = true;
    for (bool more = true; more;) {
        Sluice__ItemsReply *reply;
        int status = cli_request(t->cli, FRAME_ITEMS, &m.base, &o, &reply);
        if (status != CLI_DONE) {
            return status;
        }
        for (size_t i = 0; i < reply->n_items; i++) {
            const Sluice__Item *item = reply->items[i];
            m.after.len = min_u64(item->key.len, sizeof after);
            memcpy(after, item->key.data, m.after.len);
            json_object_setn_new(t->deleted, (const char *)after + LOG_PREFIX_LEN,
                                 max_u64(m.after.len, LOG_PREFIX_LEN) - LOG_PREFIX_LEN,
                                 json_integer((json_int_t)log_item_decode(item).end_offset));
        }
        more = reply->more && reply->n_items > 0;
        cli_free(reply);
    }
    return CLI_DONE;
}

static void print_log_event(struct log_tail *t, const struct batch_record *r, uint64_t time_ms)
{
    const char *stream = (const char *)r->key, *message = (const char *)r->data;
    if (t->cli->json) {
        cli_print_json(json_pack("{s:I, s:o?, s:o?}", "time_ms", (json_int_t)time_ms, "stream",
                                 json_stringn(stream, r->key_len), "message",
                                 json_stringn(message, r->data_len)));
        return;
    }
    char time[CALENDAR_TEXT_MAX];
    strbuf_truncate(&t->line, 0);
    strbuf_printf(&t->line, "%s %.*s ", calendar_format_iso_ms(time, time_ms), (int)r->key_len,
                  stream);
    strbuf_add(&t->line, message, r->data_len);
    if (t->line.data[t->line.len - 1] != '\n') {
        strbuf_putc(&t->line, '\n');
    }
    size_t len = t->terminal ? utf8_tame(t->line.data, t->line.len, "\t\n") : t->line.len;
    fwrite(t->line.data, 1, len, stdout);
}

static void on_log_records(struct sluice_reader *reader, const struct sluice_records *batch,
                           void *user)
{
    struct log_tail *t = user;
    for (size_t i = 0; i < batch->n; i++) {
        const struct batch_record *r = &batch->v[i];
        const struct batch_extras *x = sluice_record_extras(batch, i);
        uint64_t time_ms =
            x != NULL && x->has_timestamp ? (uint64_t)x->timestamp_ms : batch->time_ms;
        const json_t *hidden = json_object_getn(t->deleted, (const char *)r->key, r->key_len);
        if (time_ms >= t->since_ms && r->offset >= (uint64_t)json_integer_value(hidden)) {
            print_log_event(t, r, time_ms);
        }
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        sluice_reader_pause(reader, true);
        t->ended = true;
        env_stop(t->cli->env);
    }
}

static void on_log_ended(struct sluice_reader *reader, const struct sluice_read_end *end,
                         void *user)
{
    (void)reader;
    struct log_tail *t = user;
    t->code = end->code;
    snprintf(t->message, sizeof t->message, "%s", end->message);
    t->ended = true;
    env_stop(t->cli->env);
}

static int read_log_events(struct log_tail *t)
{
    bool follow = cli_flag(t->cli, "follow");
    /* An event can arrive this much earlier than its own time. */
    const struct sluice_position start = {
        .kind = SLUICE_AT_TIME,
        .time_ms = t->since_ms - min_u64(t->since_ms, BATCH_TIMESTAMP_AHEAD_MS)};
    const struct sluice_reader_options o = {.no_follow = !follow,
                                            .timeout_ms = follow ? 0 : READ_TIMEOUT_MS,
                                            .records = on_log_records,
                                            .ended = on_log_ended,
                                            .user = t};
    struct sluice_reader *reader;
    t->code = sluice_reader_open(t->cli->client, t->hidden.events.text, 0, &start, &o, &reader);
    if (t->code == 0) {
        while (!t->ended) {
            env_uv_run(t->cli->env);
        }
        sluice_reader_close(reader);
    }
    return t->code == 0 ? CLI_DONE
                        : cli_failed(t->cli, "logs tail", t->code, SLUICE_REJECTED, t->message, "");
}

/* Also accepts "1h" for "-1h", as `aws logs tail` does. */
static bool parse_since(struct cli *c, const char *since, uint64_t *ms)
{
    char ago[32];
    return strcmp(since, "oldest") == 0 || cli_parse_time(c, since, ms) ||
           (snprintf(ago, sizeof ago, "-%s", since) < (int)sizeof ago &&
            cli_parse_time(c, ago, ms));
}

static int tail_log_group(struct cli *c)
{
    const char *since = cli_value(c, "since") != NULL ? cli_value(c, "since") : "-10m";
    struct log_tail t = {
        .cli = c, .hidden = log_group_streams(c->words[0]), .terminal = isatty(STDOUT_FILENO)};
    if (!parse_since(c, since, &t.since_ms)) {
        return cli_usage(c, "--since: expected oldest or a time (" MOMENT_FORMS "), not '%s'",
                         since);
    }
    t.deleted = json_object();
    int status = load_deleted_streams(&t);
    status = status == CLI_DONE ? read_log_events(&t) : status;
    json_decref(t.deleted);
    strbuf_free(&t.line);
    return status;
}

const struct cli_command cli_logs_tail = {
    "logs",
    "tail",
    "GROUP",
    1,
    1,
    "Print a log group's recent events. A function's group is /aws/lambda/NAME by default.",
    {{"since", "TIME", "begin at this time, or with the oldest event (default -10m)"},
     {"follow", NULL, "keep printing new events"}},
    tail_log_group};
