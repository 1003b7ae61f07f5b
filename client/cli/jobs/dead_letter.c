/* sluice dead-letter list|show|replay: the failed records in a dead-letter stream. */
#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/jobs/dead_letter_reader.h"
#include "client/cli/jobs/query_edits.h"
#include "client/common/extras_json.h"
#include "client/common/json_values.h"
#include "client/common/moment.h"
#include "client/common/replay_mark.h"
#include "proto/job.h"
#include "proto/utf8.h"

enum { LIST_DEFAULT = 1000, LIST_MAX = 1000000, CELL_MAX = 100 };

#define JOB_OPTION \
    { \
        "job", "KIND:NAME", \
            "select only the dead letters of this job, such as query:totals; STREAM is then " \
            "optional" \
    }
#define SINCE_OPTION \
    { \
        "since", "TIME", "select only dead letters written at or after this time: " MOMENT_FORMS \
    }

/* ---- list and show ---- */

static void add_tame_cell(struct cli_table *t, const char *value)
{
    char cell[CELL_MAX + 1];
    snprintf(cell, sizeof cell, "%s", value);
    utf8_tame(cell, strlen(cell), "");
    cli_table_cell(t, "%s", cell);
}

static void add_row(struct cli_table *t, const struct failed_letter *l)
{
    char failed[32];
    cli_time_text((uint64_t)json_integer_value(json_object_get(l->members, "failed_ms")), failed);
    cli_table_cell(t, "%s", failed);
    add_tame_cell(t, l->job);
    cli_table_cell(t, "%s%s", l->record, l->is_result ? " (result)" : "");
    cli_table_cell(t, "%zu", l->data.len);
    add_tame_cell(t, l->code);
    add_tame_cell(t, l->message);
}

static int run_list(struct cli *c)
{
    static const char *const titles[] = {"FAILED", "JOB", "RECORD", "BYTES", "CODE", "MESSAGE"};
    uint64_t limit;
    struct dead_letter_reader *r;
    if (!cli_number(c, "limit", LIST_DEFAULT, 1, LIST_MAX, &limit)) {
        return CLI_USAGE;
    }
    struct dead_letter_stream stream;
    int status = dead_letter_stream_find(c, &stream);
    if (status != CLI_DONE || (status = dead_letter_reader_open(c, &stream, &r)) != CLI_DONE) {
        return status;
    }
    json_t *all = json_array();
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    struct failed_letter *l;
    while ((l = dead_letter_reader_next(r)) != NULL && json_array_size(all) < limit) {
        add_row(&t, l);
        json_array_append(all, l->members);
        failed_letter_free(l);
    }
    cli_print_list(c, all, &t);
    if (l != NULL) {
        fprintf(stderr, "sluice: there are more than %" PRIu64 "; raise --limit to list more\n",
                limit);
        failed_letter_free(l);
    }
    bool is_cut = l != NULL && cli_value(c, "limit") == NULL;
    status = dead_letter_reader_close(r);
    return status == CLI_DONE && is_cut ? CLI_FAILED : status;
}

static void print_letter(const struct cli *c, const struct failed_letter *l)
{
    if (!c->json) {
        fwrite(l->data.data, 1, l->data.len, stdout);
        return;
    }
    json_object_set_new(l->members, "data", json_base64(l->data.data, l->data.len));
    extras_json_set_member(l->members, extras_or_null(&l->extras));
    cli_print_json(json_incref(l->members));
}

static int run_show(struct cli *c)
{
    struct dead_letter_reader *r;
    struct dead_letter_stream stream;
    int status = dead_letter_stream_find(c, &stream);
    if (status == CLI_DONE && stream.record == NULL) {
        return cli_usage(c, "RECORD is required: 'sluice dead-letter list' shows the records");
    }
    stream.rebuilt_ms = 0;
    if (status != CLI_DONE || (status = dead_letter_reader_open(c, &stream, &r)) != CLI_DONE) {
        return status;
    }
    struct failed_letter *l = dead_letter_reader_next(r);
    bool found = l != NULL;
    if (found) {
        print_letter(c, l);
        failed_letter_free(l);
    }
    status = dead_letter_reader_close(r);
    return found || status != CLI_DONE
               ? status
               : cli_error("stream %s has no dead letter for that record", stream.name.text);
}

/* ---- replay ---- */

struct letter_replay {
    struct cli *cli;
    struct sluice_producer *producer;
    uint64_t in_flight, replayed, failed, unknown, left_out;
    uint64_t retried;    /* letters that are omitted, because a rebuild has read their records */
    json_t *queries;     /* the cache of query_edits_check_letter() */
    uint32_t record_max; /* of the destination; 0 if its workers may not know replay_mark.h */
};

static void report_failure(struct letter_replay *p, int code, enum sluice_outcome outcome,
                           const char *message)
{
    if (p->failed + p->unknown == 0) {
        cli_failed(p->cli, "replay", code, outcome, message, "");
    }
    p->unknown += outcome == SLUICE_UNKNOWN;
    p->failed += outcome != SLUICE_UNKNOWN;
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct letter_replay *p = user;
    if (r->code != 0) {
        report_failure(p, r->code, r->outcome, r->message);
    }
    p->replayed += r->code == 0;
    if (--p->in_flight == 0) {
        env_stop(p->cli->env);
    }
}

static void on_writable(struct sluice_producer *producer, void *user)
{
    (void)producer;
    env_stop(((struct letter_replay *)user)->cli->env);
}

static int put_letter(struct letter_replay *p, const struct failed_letter *l,
                      const struct batch_extras *extras)
{
    const struct sluice_record record = {
        .key = l->key.data, .key_len = l->key.len, .data = l->data.data, .data_len = l->data.len};
    int code;
    while ((code = sluice_producer_put_extras(p->producer, &record, extras, on_put_done, p)) ==
           SLUICE_E_BUSY) {
        env_uv_run(p->cli->env);
    }
    return code;
}

static void replay_letter(struct letter_replay *p, const struct failed_letter *l, bool marks)
{
    struct batch_extras extras = l->extras;
    struct strbuf headers = {0};
    char mark[sizeof l->record + sizeof REPLAY_MARK_AGAIN];
    if (marks &&
        l->key.len + l->data.len + extras.headers_len + REPLAY_MARK_BYTES <= p->record_max) {
        snprintf(mark, sizeof mark, "%s%s", l->record,
                 cli_flag(p->cli, "retried") ? REPLAY_MARK_AGAIN : "");
        replay_mark_set(&extras, mark, &headers);
    }
    int code = put_letter(p, l, &extras);
    strbuf_free(&headers);
    if (code != 0) {
        const char *message = "";
        sluice_producer_error(p->producer, &message);
        report_failure(p, code, SLUICE_REJECTED, message);
    }
    p->in_flight += code == 0;
}

/* A query would count a record twice if it has read both the original and the copy. */
static void replay_unless_retried(struct letter_replay *p, const struct failed_letter *l,
                                  const char *to)
{
    const char *source = json_string_value(json_object_get(l->members, "stream"));
    const char *name;
    bool returns = source != NULL && strcmp(source, to) == 0 && !l->is_result &&
                   job_split(l->job, &name) == SLUICE__JOB_KIND__QUERY;
    enum letter_retry retry = returns && !cli_flag(p->cli, "retried")
                                  ? query_edits_check_letter(p->cli, p->queries, l)
                                  : LETTER_NOT_RETRIED;
    p->retried += retry == LETTER_RETRIED;
    p->failed += retry == LETTER_RETRY_UNKNOWN;
    if (retry == LETTER_NOT_RETRIED) {
        replay_letter(p, l, returns);
    }
}

static int print_replay(const struct letter_replay *p, const char *to)
{
    if (p->cli->json) {
        cli_print_json(json_pack("{s:I, s:I, s:I, s:I}", "replayed", (json_int_t)p->replayed,
                                 "failed", (json_int_t)p->failed, "unknown", (json_int_t)p->unknown,
                                 "left_out", (json_int_t)p->left_out + (json_int_t)p->retried));
    } else {
        fprintf(stderr,
                "replayed %" PRIu64 " records to %s; %" PRIu64 " failed, %" PRIu64 " unknown\n",
                p->replayed, to, p->failed, p->unknown);
    }
    if (p->left_out > 0 && !cli_flag(p->cli, "results")) {
        fprintf(stderr, "sluice: omitted %" PRIu64 " query rows; use --results to replay them\n",
                p->left_out);
    }
    if (p->retried > 0) {
        fprintf(stderr,
                "sluice: omitted %" PRIu64 " records that a rebuild of their query has already "
                "retried. Its append-only targets, and results that it did not rebuild, still "
                "lack them. --retried replays them, but rebuilt results then count them twice\n",
                p->retried);
    }
    return p->unknown > 0 ? CLI_UNKNOWN : p->failed > 0 ? CLI_FAILED : CLI_DONE;
}

static uint32_t fetch_record_max(struct cli *c, const char *stream)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *r;
    m.name = (char *)(uintptr_t)stream;
    m.omit_closed = true;
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &r, NULL, 0);
    bool marks = code == 0 && r->stream != NULL && r->feature_level >= REPLAY_MARK_LEVEL;
    uint32_t record_max = marks ? r->stream->record_max : 0;
    cli_free(r);
    return record_max;
}

static int replay_all(struct letter_replay *p, struct dead_letter_reader *r, const char *stream)
{
    const struct sluice_producer_options o = {.writable = on_writable, .user = p};
    int code = sluice_producer_open(p->cli->client, stream, &o, &p->producer);
    if (code != 0) {
        return cli_failed(p->cli, "replay", code, SLUICE_REJECTED, "", "");
    }
    for (struct failed_letter *l; (l = dead_letter_reader_next(r)) != NULL;) {
        if (l->is_result == cli_flag(p->cli, "results")) {
            replay_unless_retried(p, l, stream);
        } else {
            p->left_out++;
        }
        failed_letter_free(l);
    }
    while (p->in_flight > 0) {
        env_uv_run(p->cli->env);
    }
    sluice_producer_close(p->producer);
    return print_replay(p, cli_value(p->cli, "to"));
}

static int run_replay(struct cli *c)
{
    const char *to = cli_value(c, "to");
    const char *name;
    struct internal_name direct_puts;
    struct dead_letter_stream stream = {0};
    int status = to != NULL && to[0] != '\0' ? dead_letter_stream_find(c, &stream) : CLI_DONE;
    if (status != CLI_DONE) {
        return status;
    }
    if (to == NULL || strcmp(to, stream.name.text) == 0) {
        return cli_usage(c, "--to is required, and must be a different stream or delivery:NAME");
    }
    /* Otherwise, it omits what `list` omits, such as the records of a source that was replaced. */
    if (stream.record != NULL || cli_flag(c, "retried")) {
        stream.rebuilt_ms = 0;
    }
    if (job_split(to, &name) == SLUICE__JOB_KIND__DELIVERY) {
        direct_puts = internal_stream_name(INTERNAL_DIRECT_PUTS, name);
        to = direct_puts.text;
    }
    struct dead_letter_reader *r;
    status = dead_letter_reader_open(c, &stream, &r);
    if (status != CLI_DONE) {
        return status;
    }
    struct letter_replay p = {
        .cli = c, .queries = json_object(), .record_max = fetch_record_max(c, to)};
    status = replay_all(&p, r, to);
    json_decref(p.queries);
    int read_status = dead_letter_reader_close(r);
    if (status == CLI_DONE && read_status == CLI_DONE && stream.record != NULL &&
        p.replayed + p.retried == 0) {
        return cli_error("stream %s has no dead letter for that record", stream.name.text);
    }
    return status != CLI_DONE ? status : read_status;
}

const struct cli_command cli_dead_letter_list = {
    "dead-letter",
    "list",
    "[STREAM]",
    0,
    1,
    "List the failed records in a dead-letter stream. Each record is shown with its error.",
    {JOB_OPTION, SINCE_OPTION, {"limit", "N", "stop after N records (default: fail beyond 1000)"}},
    run_list};
const struct cli_command cli_dead_letter_show = {
    "dead-letter",
    "show",
    "[STREAM] RECORD",
    1,
    2,
    "Print the original bytes of a failed record. With -o json, print the complete dead letter.",
    {JOB_OPTION, SINCE_OPTION},
    run_show};
const struct cli_command cli_dead_letter_replay = {
    "dead-letter",
    "replay",
    "[STREAM] [RECORD]",
    0,
    2,
    "Replay failed records into a stream. The records keep their original keys, data, headers "
    "and timestamps, and those that return to a query's source gain the header " REPLAY_MARK_HEADER
    ". The dead letters are not removed, so a second replay writes them again.",
    {{"to", "DEST",
      "destination stream, or delivery:NAME for a delivery that accepts direct puts (required)"},
     JOB_OPTION,
     SINCE_OPTION,
     {"retried", NULL,
      "also replay into their source the records that a rebuild of their query has read again"},
     {"results", NULL,
      "replay the rows that queries could not process, instead of source records"}},
    run_replay};
