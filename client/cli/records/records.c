/* Which shards are read when, and their records in one order.
 *
 * A source per shard; with several shards their batches are merged by arrival time. A shard whose parents are being read begins when they have ended. When a shard ends while
 * we follow, the map is asked for its children, and they are read on. A shard is paused while enough of its records wait. */
#include "client/cli/records/records.h"

#include <signal.h>
#include <stdlib.h>

#include "client/cli/records/records_last.h"
#include "client/cli/records/records_select.h"
#include "client/lib/held_shards.h"
#include "proto/compaction.h"
#include "client/common/moment.h"
#include "proto/jobs/option.h"

enum { BUFFERED_MAX = 4 << 20, OUTPUT_WATCH_MS = 500, MAP_AGAIN_MS = 50 };

static void stop(struct records *g, int status)
{
    if (!g->done) {
        g->done = true;
        g->status = status;
        env_stop(g->cli->env);
    }
}

/* Told when the loop has ended: what does not exist is looked up first. */
static void fail(struct records *g, int code, const char *message, const struct records_shard *s, uint64_t offset)
{
    if (g->done) {
        return;
    }
    g->failed_code = code;
    snprintf(g->failed_message, sizeof g->failed_message, "%s", message);
    snprintf(g->failed_what, sizeof g->failed_what, "%s", g->cli->command->noun);
    if (s != NULL) {
        snprintf(g->failed_what, sizeof g->failed_what, "%s: shard %u at offset %llu", g->cli->command->noun, s->shard, (unsigned long long)offset);
    }
    stop(g, CLI_FAILED);
}

static void flush(struct records *g)
{
    if (!records_out_flush(&g->out)) {
        stop(g, CLI_FAILED);
    }
}

static void watch_output(struct env_timer *t)
{
    struct records *g = container_of(t, struct records, watch);
    if (records_out_gone()) {
        stop(g, CLI_FAILED);
        return;
    }
    env_timer_start_ms(t, OUTPUT_WATCH_MS);
}

/* What was merged is written, the subscriptions or readers are closed, and that is told by the exit status. */
static void interrupted(struct env_signal *s)
{
    struct records *g = container_of(s, struct records, interrupt);
    flush(g);
    stop(g, CLI_INTERRUPTED);
}

/* ---- merging --------------------------------------------------------------------------------------------------------------- */

static void give_one(struct records *g, const struct sluice_records *b, size_t i,
                     int64_t sub_sequence, const struct kafka_base *base)
{
    if (!records_select_key(g, b, i)) {
        if (g->key_failed) {
            flush(g);
            stop(g, CLI_FAILED);
        }
        return;
    }
    if (g->visit != NULL ? !g->visit(g, b, i)
                         : !records_out_add(&g->out, b, i, sub_sequence, base)) {
        stop(g, CLI_FAILED);
    } else if (++g->given == g->limit) {
        flush(g);
        stop(g, CLI_DONE);
    }
}

static void give(struct records *g, const struct sluice_records *b)
{
    const struct kafka_base_key id = {g->cli->words[0], b->shard, b->shard_created_s};
    struct kafka_base found, *base = g->kafka != NULL ? &found : NULL;
    if (base != NULL && b->n > 0 && !g->done && !kafka_offsets_find(g->kafka, &id, base)) {
        flush(g);
        stop(g, CLI_FAILED);
    }
    for (size_t i = 0; i < b->n && !g->done; i++) {
        if (!g->apart || !aggregate_open(&g->aggregate, b->v[i].data, b->v[i].data_len)) {
            give_one(g, b, i, RECORDS_PLAIN, base);
            continue;
        }
        struct batch_record inside = b->v[i];
        struct sluice_records one = *b;
        one.v = &inside;
        one.n = 1;
        one.extras = NULL;
        for (uint32_t sub = 0; !g->done && aggregate_next(&g->aggregate, &inside); sub++) {
            give_one(g, &one, 0, sub, base);
        }
    }
}

static void give_merged(struct records *g)
{
    unsigned source;
    for (struct merge_block *b; !g->done && (b = merge_pop(g->merge, &source)) != NULL; free(b)) {
        const struct sluice_records r = {.shard = b->shard, .shard_created_s = b->shard_created_s,
                                         .time_ms = b->time_ms, .n = b->n, .v = b->v,
                                         .extras = b->extras};
        give(g, &r);
        struct records_shard *s = g->shards[source];
        if (s->paused && !s->ended && merge_source_bytes(g->merge, source) < BUFFERED_MAX / 2) {
            s->paused = false;
            g->source->pause(s, false);
        }
    }
    if (!g->done && merge_ended(g->merge)) {
        flush(g);
        stop(g, CLI_DONE);
    }
}

void records_came(struct records_shard *s, const struct sluice_records *b)
{
    struct records *g = s->all;
    if (b->time_ms >= g->until_ms) { /* arrival times never fall within a shard */
        g->source->close(s);
        s->from = NULL;
        records_ended(s, &(struct sluice_read_end){.message = ""});
        return;
    }
    s->brought = true;
    s->resume_ms = b->time_ms + 1;
    if (g->direct) {
        give(g, b);
        return;
    }
    merge_push(g->merge, s->source, merge_block_copy(b));
    if (merge_source_bytes(g->merge, s->source) >= BUFFERED_MAX) {
        s->paused = true;
        g->source->pause(s, true);
    }
    give_merged(g);
}

void records_caught_up(struct records_shard *s)
{
    struct records *g = s->all;
    if (g->follow && !g->done) {
        merge_source_idle(g->merge, s->source);
        give_merged(g);
        flush(g);
    }
}

static void start_ready(struct records *g);

/* ---- children -------------------------------------------------------------------------------------------------------------- */

static struct records_shard *find_shard(const struct records *g, uint32_t shard)
{
    for (size_t i = 0; i < g->n_shards; i++) {
        if (g->shards[i]->shard == shard && !g->shards[i]->retired) {
            return g->shards[i];
        }
    }
    return NULL;
}

static struct records_shard *add_shard(struct records *g, uint32_t shard)
{
    struct records_shard *s = xcalloc(1, sizeof *s);
    *s = (struct records_shard){.all = g, .shard = shard, .latest = CLI_NO_OFFSET};
    s->resume_ms = g->from.time_ms;
    s->source = merge_source_add(g->merge, shard);
    g->shards = xrealloc(g->shards, (g->n_shards + 1) * sizeof *g->shards);
    g->shards[g->n_shards++] = s;
    sluice_assert(s->source + 1 == g->n_shards);
    return s;
}

static void know_shard(struct records_shard *s, const Sluice__ShardInfo *info)
{
    s->known = true;
    s->open = info->open || info->unstable > 0;
    s->n_parents = (uint32_t)(info->n_parents < 2 ? info->n_parents : 2);
    for (uint32_t i = 0; i < s->n_parents; i++) {
        s->parents[i] = info->parents[i];
    }
    merge_source_wait(s->all->merge, s->source, true);
    if (!records_select_shard(s->all, info)) {
        s->open = false;
        s->started = s->ended = s->is_skipped = true;
        merge_source_end(s->all->merge, s->source);
    }
}

static void ask_map(struct records *g);

static void map_told(const struct sluice_result *r, void *user)
{
    struct records *g = user;
    const Sluice__StreamReply *reply = (const Sluice__StreamReply *)r->reply;
    g->asking = false;
    if (g->done) {
        return;
    }
    if (r->code != 0 && sluice_error_retry(r->code) == SLUICE_RETRY_NEVER) {
        fail(g, r->code, r->message, NULL, 0);
        return;
    }
    for (size_t i = 0; r->code == 0 && reply->stream != NULL && i < reply->stream->n_shards; i++) {
        struct records_shard *s = find_shard(g, reply->stream->shards[i]->shard);
        if (s != NULL && !s->known) {
            know_shard(s, reply->stream->shards[i]);
        }
    }
    ask_map(g); /* the node that answered may have an older one */
    start_ready(g);
    if (!g->direct) {
        give_merged(g);
    }
}

static void ask_again(struct env_timer *t)
{
    struct records *g = container_of(t, struct records, again);
    if (!g->done && sluice_stream_describe(g->cli->client, g->cli->words[0], map_told, g) != 0) {
        g->asking = false;
    }
}

/* For the parents of those shards of which only the number is known. */
static void ask_map(struct records *g)
{
    for (size_t i = 0; i < g->n_shards && !g->asking; i++) {
        if (!g->shards[i]->known) {
            g->asking = true;
            env_timer_start_ms(&g->again, MAP_AGAIN_MS);
        }
    }
}

static void add_children(struct records *g, const struct sluice_read_end *end)
{
    for (size_t i = 0; i < end->n_children && g->follow && g->whole; i++) {
        if (find_shard(g, end->children[i]) == NULL) {
            add_shard(g, end->children[i]); /* holds the others up until it is known when it begins */
            g->direct = false;
        }
    }
    ask_map(g);
}

/* Replaces a shard that a restore has removed by its parents, which are open again and continue
 * after their last record that was read. Returns false if they are not being read. */
static bool reopen_parents(struct records *g, struct records_shard *s)
{
    bool any = false;
    for (uint32_t p = 0; p < s->n_parents && g->follow; p++) {
        struct records_shard *old = find_shard(g, s->parents[p]);
        any = any || old != NULL;
        if (old != NULL && old->ended && !old->is_skipped) {
            old->retired = true;
            struct records_shard *again = add_shard(g, old->shard);
            again->known = again->open = again->reopened = true;
            again->resume_ms = old->resume_ms;
            again->n_parents = old->n_parents;
            memcpy(again->parents, old->parents, sizeof again->parents);
        }
    }
    s->retired = any;
    return any;
}

static void warn_of_omission(struct records *g, const char *warning)
{
    if (!g->warned && warning[0] != '\0') {
        g->warned = true;
        fprintf(stderr, "sluice: warning: %s\n", warning);
    }
}

void records_ended(struct records_shard *s, const struct sluice_read_end *end)
{
    struct records *g = s->all;
    s->ended = true;
    bool removed = end->code == SLUICE_E_REWOUND || (s->reopened && end->code == SLUICE_E_NOT_FOUND);
    if (end->code != 0 && !(removed && reopen_parents(g, s))) {
        flush(g);
        fail(g, end->code, end->message, s, end->next_offset);
        return;
    }
    warn_of_omission(g, end->code == 0 ? end->message : "");
    add_children(g, end);
    start_ready(g); /* before the parent ends, so that its children hold the others up */
    merge_source_end(g->merge, s->source);
    give_merged(g);
}

/* ---- starting -------------------------------------------------------------------------------------------------------------- */

/* Where to begin. Behind a parent that was read to its end nothing is left out, whatever the position was. */
static struct sluice_position begin_at(const struct records *g, const struct records_shard *s)
{
    if (s->reopened) {
        return (struct sluice_position){.kind = SLUICE_AT_TIME, .time_ms = s->resume_ms};
    }
    uint64_t start = records_last_get_start(g, s->shard);
    if (start != CLI_NO_OFFSET) {
        return (struct sluice_position){.kind = SLUICE_AT_OFFSET, .offset = start};
    }
    for (uint32_t p = 0; p < s->n_parents; p++) {
        const struct records_shard *parent = find_shard(g, s->parents[p]);
        if (parent != NULL && g->from.kind != SLUICE_AT_TIME && (parent->open || parent->brought || parent->behind)) {
            return (struct sluice_position){.kind = SLUICE_TRIM_HORIZON};
        }
    }
    if (s->latest != CLI_NO_OFFSET) { /* it may begin late, when its parents have ended */
        return (struct sluice_position){.kind = SLUICE_AT_OFFSET, .offset = s->latest};
    }
    return g->from;
}

/* Starts the shards whose parents, as far as they are read at all, have ended. */
static void start_ready(struct records *g)
{
    for (size_t i = 0; i < g->n_shards && !g->done; i++) {
        struct records_shard *s = g->shards[i];
        bool ready = !s->started && s->known;
        for (uint32_t p = 0; ready && p < s->n_parents; p++) {
            const struct records_shard *parent = find_shard(g, s->parents[p]);
            ready = parent == NULL || parent->ended;
        }
        if (!ready) {
            continue;
        }
        struct sluice_position from = begin_at(g, s);
        s->behind = from.kind == SLUICE_TRIM_HORIZON;
        s->started = true;
        merge_source_wait(g->merge, s->source, false);
        int code = g->source->open(s, &from);
        if (code != 0) {
            s->ended = true;
            s->from = NULL;
            fail(g, code, "", NULL, 0);
        }
    }
}

/* ---- options --------------------------------------------------------------------------------------------------------------- */

static bool parse_from(struct cli *c, enum sluice_position_kind otherwise, struct sluice_position *from, bool *sequence)
{
    const char *text = cli_value(c, "start");
    struct seqno q;
    *sequence = false;
    *from = (struct sluice_position){.kind = otherwise};
    if (text == NULL) {
        return true;
    }
    Sluice__Position__Kind named;
    if (job_parse_position_name(text, &named)) {
        from->kind = named == SLUICE__POSITION__KIND__LATEST ? SLUICE_LATEST : SLUICE_TRIM_HORIZON;
    } else if (seqno_parse(text, &q)) {
        from->kind = SLUICE_AT_SEQUENCE;
        from->sequence = text;
        *sequence = true;
    } else if (cli_parse_time(c, text, &from->time_ms)) {
        from->kind = SLUICE_AT_TIME;
    } else {
        cli_usage(c,
                  "--start: expected oldest, latest, a sequence number or a time (" MOMENT_FORMS
                  "), not '%s'",
                  text);
        return false;
    }
    return true;
}

/* A shard by number or by the name that the AWS tools use. */
static bool parse_shard(const char *text, uint64_t *shard)
{
    if (strncmp(text, "shardId-", 8) == 0) {
        text += 8;
    }
    return cli_parse_number(text, shard) && *shard <= UINT32_MAX;
}

int records_options(struct records *r, struct cli *c, enum sluice_position_kind otherwise)
{
    const char *shard = cli_value(c, "shard"), *format = cli_value(c, "format");
    uint64_t only = 0;
    r->cli = c;
    if (!parse_from(c, otherwise, &r->from, &r->by_sequence) || !cli_number(c, "limit", 0, 0, UINT64_MAX, &r->limit)) {
        return CLI_USAGE;
    }
    if (shard != NULL && !parse_shard(shard, &only)) {
        return cli_usage(c, "--shard: expected a shard ID, not '%s'", shard);
    }
    if (format != NULL && strcmp(format, "data") != 0 && strcmp(format, "json") != 0) {
        return cli_usage(c, "--format: expected data or json, not '%s'", format);
    }
    r->out.json = format != NULL ? strcmp(format, "json") == 0 : c->json;
    r->apart = cli_flag(c, "deaggregate");
    r->whole = shard == NULL;
    r->only = (uint32_t)only;
    int status = records_parse_partition(r);
    status = status == CLI_DONE ? records_select_parse(r) : status;
    return status == CLI_DONE ? records_last_parse(r) : status;
}

/* ---- running --------------------------------------------------------------------------------------------------------------- */

static int take_shards(struct records *g, const Sluice__StreamInfo *info)
{
    if (g->by_sequence && g->whole && info->n_shards > 1) {
        struct seqno q;
        seqno_parse(g->from.sequence, &q);
        return cli_usage(
            g->cli,
            "--start with a sequence number requires --shard (this number belongs to shard %u)",
            q.shard);
    }
    for (size_t i = 0; i < info->n_shards; i++) {
        if (g->whole ? info->shards[i]->unstable != HELD_BY_ANCESTOR
                     : info->shards[i]->shard == g->only) {
            struct records_shard *s = add_shard(g, info->shards[i]->shard);
            know_shard(s, info->shards[i]);
            s->latest = g->from.kind == SLUICE_LATEST ? info->shards[i]->end_offset : CLI_NO_OFFSET;
        }
    }
    if (g->n_shards == 0 && !g->whole) {
        return cli_error("%s: stream '%s' has no shard %u", g->cli->command->noun, info->name, g->only);
    }
    if (g->n_shards == 0) {
        return cli_error("%s: stream '%s' has no shards yet", g->cli->command->noun, info->name);
    }
    for (size_t i = 0; i < info->n_shards; i++) {
        const Sluice__ShardInfo *s = info->shards[i];
        bool is_read = find_shard(g, s->shard) != NULL && records_select_shard(g, s);
        if (is_read && s->open && s->leader == 0) { /* the wait needs an explanation */
            fprintf(stderr, "sluice: shard %u has no leader: waiting for one%s\n", s->shard,
                    g->follow ? "" : " for up to a minute");
            break;
        }
    }
    g->direct = g->n_shards == 1;
    return CLI_DONE;
}

static void run(struct records *g)
{
    struct env *env = g->cli->env;
    env_timer_init(env, &g->watch, watch_output);
    env_timer_init(env, &g->again, ask_again);
    if (g->follow) {
        env_timer_start_ms(&g->watch, OUTPUT_WATCH_MS);
    }
    bool signals = env_signal_start(env, &g->interrupt, SIGINT, interrupted) == 0; /* else it just ends the program */
    start_ready(g);
    give_merged(g); /* ends the command if --key leaves no shard to read */
    while (!g->done) {
        env_uv_run(env);
    }
    if (signals) {
        env_signal_stop(env, &g->interrupt);
    }
    env_timer_close(&g->watch);
    env_timer_close(&g->again);
    if (g->failed_code != 0) {
        cli_failed(g->cli, g->failed_what, g->failed_code, SLUICE_REJECTED, g->failed_message, g->source->hint(g->failed_code));
    }
}

int records_read(struct records *g, const Sluice__StreamInfo *info)
{
    g->done = false;
    g->merge = merge_open();
    int status = take_shards(g, info);
    if (status == CLI_DONE) {
        run(g);
        status = g->status;
    }
    for (size_t i = 0; i < g->n_shards; i++) {
        if (g->shards[i]->from != NULL) {
            g->source->close(g->shards[i]);
        }
        free(g->shards[i]);
    }
    merge_close(g->merge);
    free(g->shards);
    g->shards = NULL;
    g->n_shards = 0;
    return status;
}

static void flush_before_wait(void *arg)
{
    records_out_flush(arg);
}

static bool open_decoder(struct records *g, const Sluice__StreamInfo *info, bool keys)
{
    const struct record_decoder_options o = {.endpoints = g->cli->endpoints,
                                             .json = g->out.json,
                                             .keys = keys,
                                             .exits_on_interrupt = true,
                                             .will_wait = g->follow ? flush_before_wait : NULL,
                                             .arg = &g->out,
                                             .advice = ". Use --raw to print the stored bytes"};
    return cli_flag(g->cli, "raw") ||
           record_decoder_open(&o, info, keys ? &g->out.keys : &g->out.decoder);
}

int records_run(struct records *g)
{
    Sluice__StreamReply *reply = NULL;
    int status = cli_describe(g->cli, g->cli->words[0], &reply);
    if (status != 0) {
        return status;
    }
    if (g->from.kind == SLUICE_LATEST) {
        g->from.time_ms = env_wall_ms(g->cli->env); /* for resume_ms */
        cli_ask_ends(g->cli, reply->stream);
    } else if (compaction_hides_records(reply)) {
        warn_of_omission(g, COMPACTED_HIDDEN_WARNING);
    }
    if (!g->follow || g->by_last) {
        held_shards_find(g->cli->client, g->cli->env, reply);
    }
    if (g->follow && g->by_last) {
        held_shards_omit_descendants(reply->stream);
    }
    records_out_open(&g->out, g->out.json);
    g->out.shows_key = cli_flag(g->cli, "show-key");
    g->out.shows_headers = cli_flag(g->cli, "show-headers");
    if (g->key != NULL) {
        key_query_init(&g->key_query, g->key, false);
    }
    if ((g->key != NULL || g->out.shows_key) && !open_decoder(g, reply->stream, true)) {
        status = CLI_FAILED;
    }
    records_select_shards(g, reply->stream);
    bool is_empty = false;
    if (g->by_last && status == CLI_DONE) {
        g->from.time_ms = env_wall_ms(g->cli->env); /* for resume_ms */
        status = records_last_find(g, reply->stream, &is_empty);
    }
    g->kafka = kafka_offsets_open_stream(g->cli, reply->stream, g->out.json);
    status = status != CLI_DONE || is_empty           ? status
             : !open_decoder(g, reply->stream, false) ? CLI_FAILED
             : g->by_partition                        ? records_read_partition(g, reply->stream)
                                                      : records_read(g, reply->stream);
    record_decoder_close(g->out.decoder);
    record_decoder_close(g->out.keys);
    key_query_free(&g->key_query);
    cli_close(g->cli);
    kafka_offsets_close(g->kafka);
    records_out_close(&g->out);
    aggregate_reader_deinit(&g->aggregate);
    free(g->starts);
    cli_free(reply);
    return status;
}
