/* sluice stream trim: deletes a stream's oldest records. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

#include "client/cli/cli.h"
#include "client/cli/streams/stream_compaction.h"
#include "client/cli/streams/stream_loss.h"
#include "client/common/moment.h"
#include "proto/compaction.h"

#define ALL_SHARDS UINT64_MAX

struct trim_options {
    uint64_t shard; /* or ALL_SHARDS */
    Sluice__Position to;
};

static bool parse_trim_options(struct cli *c, struct trim_options *o)
{
    const char *before = cli_value(c, "before");
    bool by_offset = cli_value(c, "offset") != NULL;
    if ((before != NULL) + by_offset + cli_flag(c, "all") != 1) {
        cli_usage(c, "exactly one of --before, --offset and --all is required");
        return false;
    }
    if (by_offset && cli_value(c, "shard") == NULL) {
        cli_usage(c, "--offset requires --shard");
        return false;
    }
    if (cli_flag(c, "compacted") && (!cli_flag(c, "all") || cli_value(c, "shard") != NULL)) {
        cli_usage(c, "--compacted requires --all, and excludes --shard");
        return false;
    }
    if (before != NULL && !cli_parse_time(c, before, &o->to.time_ms)) {
        cli_usage(c, "--before: expected a time (" MOMENT_FORMS "), not '%s'", before);
        return false;
    }
    o->to.log_only = true; /* resolve_compacted() queries the compacted copy */
    o->to.uncommitted = true;
    o->to.kind = before != NULL ? SLUICE__POSITION__KIND__AT_TIME : SLUICE__POSITION__KIND__LATEST;
    return (before == NULL || cli_time_is_past(c, "before", o->to.time_ms)) &&
           cli_number(c, "shard", ALL_SHARDS, 0, UINT32_MAX, &o->shard) &&
           cli_number(c, "offset", 0, 0, INT64_MAX, &o->to.offset);
}

static bool includes_compacted(const struct cli *c)
{
    return cli_flag(c, "all") && cli_value(c, "shard") == NULL;
}

/* All offsets are resolved first, so that neither a retried request nor a slow answer to the
 * question deletes newer records. */
struct shard_trim {
    uint32_t shard;
    uint64_t offset;
    uint64_t first;     /* of the shard's log, before the trim */
    uint64_t oldest;    /* likewise, but including its compacted records */
    uint64_t compacted; /* how many of those the trim deletes */
};

static int resolve_shard(struct cli *c, const Sluice__Position *to, struct shard_trim *out)
{
    const struct sluice_call_options call = {.stream = c->words[0], .shard = to->shard};
    Sluice__PositionReply *position;
    int status = cli_request(c, FRAME_POSITION, &to->base, &call, &position);
    if (status != CLI_DONE) {
        return status;
    }
    *out = (struct shard_trim){.shard = to->shard,
                               .offset =
                                   cli_value(c, "offset") != NULL ? to->offset : position->offset,
                               .first = position->first_offset,
                               .oldest = position->first_offset};
    if (out->offset > position->end_offset && cli_may_ask(c)) {
        status = cli_error("the offset is past the end of the shard, which is at %" PRIu64,
                           position->end_offset);
    }
    cli_free(position);
    return status;
}

static uint64_t count_deleted(const struct shard_trim *t)
{
    return t->offset - min_u64(t->first, t->offset) + t->compacted;
}

/* Counts the shard's compacted records that precede the position. A time among them lowers
 * t->offset, for which the log alone gives its own start. Returns the exit status. */
static int resolve_compacted(struct cli *c, const Sluice__Position *to, struct shard_trim *t)
{
    const struct sluice_call_options call = {.stream = c->words[0], .shard = to->shard};
    Sluice__Position m = *to;
    Sluice__PositionReply *oldest, *kept;
    m.log_only = false;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    m.kind = SLUICE__POSITION__KIND__AT_TIME; /* unlike the trim horizon, it finds a record */
    m.time_ms = 0;
    int status = cli_request(c, FRAME_POSITION, &m.base, &call, &oldest);
    if (status != CLI_DONE) {
        return status;
    }
    bool by_time = to->kind == SLUICE__POSITION__KIND__AT_TIME && t->offset == t->first;
    m.kind = by_time ? to->kind : SLUICE__POSITION__KIND__AT_OFFSET;
    m.time_ms = to->time_ms;
    m.offset = min_u64(t->offset, t->first);
    status = cli_request(c, FRAME_POSITION, &m.base, &call, &kept);
    if (status == CLI_DONE) {
        t->oldest = min_u64(t->first, oldest->offset);
        t->offset = by_time ? min_u64(t->offset, kept->offset) : t->offset;
        if (kept->offset > oldest->offset) { /* `absent` can be an estimate */
            uint64_t absent = oldest->absent - min_u64(oldest->absent, kept->absent);
            uint64_t offsets = kept->offset - oldest->offset;
            t->compacted = offsets - min_u64(absent, offsets - 1);
        }
        cli_free(kept);
    }
    cli_free(oldest);
    return status;
}

/* The copy can only delete a partition's oldest records, which may be those of earlier shards. If
 * all shards are trimmed, they go anyway once this shard loses a record. */
static int check_compacted(struct cli *c, const Sluice__StreamInfo *s, const struct trim_options *o,
                           struct shard_trim *t)
{
    if (s->topic == NULL || stream_is_compacted(s)) {
        return CLI_DONE;
    }
    int status =
        t->first > 0 && !includes_compacted(c) ? resolve_compacted(c, &o->to, t) : CLI_DONE;
    bool has_earlier = false;
    if (status == CLI_DONE && o->shard != ALL_SHARDS && count_deleted(t) > 0) {
        status = stream_compaction_find_earlier(c, s, t->shard, &has_earlier);
    }
    if (status == CLI_DONE && has_earlier) {
        return cli_error("cannot trim only shard %u: that would delete the compacted records of "
                         "earlier shards in its partition. Trim those first, or omit --shard",
                         t->shard);
    }
    return status;
}

/* A Kafka partition starts after its last deleted record, which hides those of earlier shards. */
static void warn_of_earlier_shards(struct cli *c, const Sluice__StreamInfo *s, size_t index)
{
    const Sluice__ShardInfo *trimmed = s->shards[index];
    for (size_t i = 0; i < index && s->partitions > 0; i++) {
        const Sluice__ShardInfo *earlier = s->shards[i];
        if (earlier->partition != trimmed->partition) {
            continue;
        }
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.stream_id = s->id;
        m.shard = earlier->shard;
        m.kind = SLUICE__POSITION__KIND__LATEST;
        const struct sluice_call_options call = {.stream = c->words[0], .shard = m.shard};
        Sluice__PositionReply *range = NULL;
        if (cli_ask(c, FRAME_POSITION, &m.base, &call, &range, NULL, 0) == 0 &&
            range->first_offset < range->end_offset + range->unstable) {
            cli_error("warning: shard %u has older records of the same partition. Kafka consumers "
                      "skip them once shard %u is trimmed",
                      earlier->shard, trimmed->shard);
        }
        cli_free(range);
    }
}

static int trim_shard(struct cli *c, const Sluice__StreamInfo *s, const struct shard_trim *t,
                      json_t *results)
{
    const struct sluice_call_options call = {.stream = c->words[0], .shard = t->shard};
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = s->id;
    m.shard = t->shard;
    m.offset = t->offset;
    m.force = cli_is_forced(c);
    for (size_t i = 0; i < s->n_shards; i++) {
        m.group = s->shards[i]->shard == t->shard ? s->shards[i]->group : m.group;
    }
    uint64_t deleted = count_deleted(t), first = max_u64(t->oldest, t->offset);
    Sluice__StreamTrimReply *reply;
    int status = cli_request(c, FRAME_STREAM_TRIM, &m.base, &call, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(reply);
    /* The node trims the copy only if this very request shortens the shard's log. */
    status = deleted > 0 ? stream_compaction_trim_shard(c, s, t->shard, t->offset) : CLI_DONE;
    if (status != CLI_DONE) {
        return status;
    }
    json_array_append_new(results,
                          json_pack("{s:I, s:I, s:I}", "shard", (json_int_t)m.shard, "deleted",
                                    (json_int_t)deleted, "first", (json_int_t)first));
    if (!c->json) {
        fprintf(stderr, "shard %u: deleted %" PRIu64 " record%s; the first offset is %" PRIu64 "\n",
                m.shard, deleted, deleted == 1 ? "" : "s", first);
    }
    return CLI_DONE;
}

static int confirm_trims(struct cli *c, const Sluice__StreamInfo *s, const struct shard_trim *trims,
                         size_t n, struct cli_undo *undo)
{
    struct stream_loss loss = {0};
    for (size_t i = 0; i < n; i++) {
        loss.records += count_deleted(&trims[i]);
    }
    if (includes_compacted(c)) {
        loss.compacted = stream_loss_count_compacted(c, s);
    }
    char text[LOSS_TEXT_MAX], count[LOSS_COUNT_MAX];
    snprintf(text, sizeof text, "This deletes %s of stream %s, whether they were read or not.",
             stream_loss_text(&loss, count), s->name);
    /* The node explains its refusal. */
    bool refused = stream_is_compacted(s) && !cli_flag(c, "compacted");
    return refused || loss.records + loss.compacted == 0 ? CLI_DONE
                                                         : cli_undo_prepare(c, undo, text);
}

static int set_cleanup(struct cli *c, const Sluice__StreamInfo *s,
                       Sluice__TopicSettings__Cleanup cleanup)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    Sluice__StreamReply *reply;
    topic.cleanup = cleanup;
    /* Nothing may prevent the return to the stream's own policy. */
    m.force = cli_is_forced(c) || cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.stream_id = s->id;
    m.topic = &topic;
    int status = cli_request(c, FRAME_STREAM_UPDATE, &m.base, NULL, &reply);
    if (status == CLI_DONE) {
        cli_free(reply);
    }
    return status;
}

/* Sets COMPACTION_TRIM_MARKER to the version of the settings, which every such trim raises. */
static void mark_trimmed(struct cli *c, const Sluice__StreamInfo *s)
{
    char value[24], err[SLUICE_MESSAGE_MAX] = "";
    snprintf(value, sizeof value, "%" PRIu64, s->settings_version);
    Sluice__Tag marker = SLUICE__TAG__INIT, *configs = &marker;
    marker.key = (char *)COMPACTION_TRIM_MARKER;
    marker.value = value;
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.configs = &configs;
    topic.n_configs = 1;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.stream_id = s->id;
    m.topic = &topic;
    Sluice__StreamReply *reply;
    if (cli_ask(c, FRAME_STREAM_UPDATE, &m.base, NULL, &reply, err, sizeof err) == 0) {
        cli_free(reply);
    } else {
        cli_error("warning: queries that read stream %s keep its deleted rows until you run "
                  "'sluice query resync', and their status may not show that: %s",
                  s->name, err);
    }
}

/* Keeps signals from ending the command while the stream's records can expire. */
static int begin_policy_change(struct cli *c, const Sluice__StreamInfo *s)
{
    static const int ignored[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    for (size_t i = 0; i < ARRAY_LEN(ignored); i++) {
        signal(ignored[i], SIG_IGN);
    }
    fprintf(stderr,
            "the cleanup policy is compact,delete during the trim. If this command does not "
            "finish, run 'sluice stream update %s --cleanup compact'\n",
            s->name);
    return set_cleanup(c, s, SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE);
}

static int run_trims(struct cli *c, const Sluice__StreamInfo *s, const struct shard_trim *trims,
                     size_t n)
{
    struct cli_undo undo = {.stream = s->name};
    int status = confirm_trims(c, s, trims, n, &undo);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *results = json_array();
    bool changes_policy = stream_is_compacted(s) && cli_flag(c, "compacted");
    if (changes_policy) {
        status = begin_policy_change(c, s);
    } else if (cli_flag(c, "compacted")) {
        cli_error("warning: the records of stream %s expire. If an interrupted trim has caused "
                  "that, run 'sluice stream update %s --cleanup compact'",
                  s->name, s->name);
    }
    if (status == CLI_DONE && includes_compacted(c)) {
        status = stream_compaction_trim_all(c, s);
    }
    for (size_t i = 0; i < n && status == CLI_DONE; i++) {
        status = trim_shard(c, s, &trims[i], results);
    }
    if (changes_policy && set_cleanup(c, s, SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT) != CLI_DONE) {
        status = cli_error("records may expire until you run 'sluice stream update %s --cleanup "
                           "compact'",
                           s->name);
    }
    if (json_array_size(results) > 0) {
        if (changes_policy) {
            mark_trimmed(c, s);
        }
        cli_undo_print(c, &undo);
    }
    if (c->json) {
        cli_print_json(json_incref(results));
    }
    json_decref(results);
    return status;
}

static int trim_stream(struct cli *c)
{
    struct trim_options o = {.to = SLUICE__POSITION__INIT};
    Sluice__StreamReply *reply;
    if (!parse_trim_options(c, &o)) {
        return CLI_USAGE;
    }
    int status = cli_describe(c, c->words[0], &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__StreamInfo *s = reply->stream;
    struct shard_trim *trims = xcalloc(s->n_shards + 1, sizeof *trims);
    size_t n = 0;
    o.to.stream_id = s->id;
    for (size_t i = 0; i < s->n_shards && status == CLI_DONE; i++) {
        o.to.shard = s->shards[i]->shard; /* parents come first */
        if (o.shard == ALL_SHARDS || o.shard == o.to.shard) {
            struct shard_trim *t = &trims[n++];
            status = resolve_shard(c, &o.to, t);
            status = status == CLI_DONE ? check_compacted(c, s, &o, t) : status;
            if (status == CLI_DONE && o.shard != ALL_SHARDS && count_deleted(t) > 0 &&
                !stream_is_compacted(s)) {
                warn_of_earlier_shards(c, s, i);
            }
        }
    }
    if (status == CLI_DONE) {
        status = n > 0 ? run_trims(c, s, trims, n)
                       : cli_error("stream '%s' has no shard %" PRIu64, c->words[0], o.shard);
    } else if (c->json) {
        cli_print_json(json_array());
    }
    free(trims);
    cli_free(reply);
    return status;
}

const struct cli_command cli_stream_trim = {
    "stream",
    "trim",
    "NAME",
    1,
    1,
    "Delete a stream's oldest records, including unread ones. Only the backup can undo this.",
    {{"before", "TIME", "delete the records that arrived before this time"},
     {"offset", "N", "with --shard: delete the records before this offset of the shard"},
     {"all", NULL, "delete all records"},
     {"compacted", NULL, "with --all: change --cleanup compact to compact,delete during the trim"},
     {"shard", "N", "trim only this shard"},
     CLI_FORCE_OPTION,
     CLI_YES_OPTION},
    trim_stream};
