/* sluice stream trim: deletes a stream's oldest records. */
#include <inttypes.h>

#include "client/cli/cli.h"
#include "client/cli/streams/stream_compaction.h"
#include "client/common/moment.h"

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
    if (before != NULL && !cli_parse_time(c, before, &o->to.time_ms)) {
        cli_usage(c, "--before: expected a time (" MOMENT_FORMS "), not '%s'", before);
        return false;
    }
    o->to.kind = before != NULL ? SLUICE__POSITION__KIND__AT_TIME : SLUICE__POSITION__KIND__LATEST;
    return (before == NULL || cli_time_is_past(c, "before", o->to.time_ms)) &&
           cli_number(c, "shard", ALL_SHARDS, 0, UINT32_MAX, &o->shard) &&
           cli_number(c, "offset", 0, 0, INT64_MAX, &o->to.offset);
}

/* Resolves the offset first, so that a retried request deletes no newer records. */
static int trim_shard(struct cli *c, const Sluice__Position *to, json_t *results)
{
    const struct sluice_call_options call = {.stream = c->words[0], .shard = to->shard};
    Sluice__PositionReply *position;
    int status = cli_request(c, FRAME_POSITION, &to->base, &call, &position);
    if (status != CLI_DONE) {
        return status;
    }
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = to->stream_id;
    m.shard = to->shard;
    m.offset = cli_value(c, "offset") != NULL ? to->offset : position->offset;
    uint64_t first = max_u64(position->first_offset, m.offset);
    uint64_t deleted = first - position->first_offset;
    cli_free(position);
    Sluice__StreamTrimReply *reply;
    status = cli_request(c, FRAME_STREAM_TRIM, &m.base, &call, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(reply);
    json_array_append_new(results,
                          json_pack("{s:I, s:I, s:I}", "shard", (json_int_t)m.shard, "deleted",
                                    (json_int_t)deleted, "first", (json_int_t)first));
    if (!c->json) {
        fprintf(stderr, "shard %u: deleted %" PRIu64 " record%s; the first offset is %" PRIu64 "\n",
                m.shard, deleted, deleted == 1 ? "" : "s", first);
    }
    return CLI_DONE;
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
    json_t *results = json_array();
    o.to.stream_id = reply->stream->id;
    if (cli_flag(c, "all") && o.shard == ALL_SHARDS) {
        status = stream_compaction_trim_all(c, reply->stream);
    }
    for (size_t i = 0; i < reply->stream->n_shards && status == CLI_DONE; i++) {
        o.to.shard = reply->stream->shards[i]->shard; /* parents come first */
        if (o.shard == ALL_SHARDS || o.shard == o.to.shard) {
            status = trim_shard(c, &o.to, results);
        }
    }
    if (status == CLI_DONE && json_array_size(results) == 0) {
        status = cli_error("stream '%s' has no shard %" PRIu64, c->words[0], o.shard);
    } else if (c->json) {
        cli_print_json(json_incref(results));
    }
    json_decref(results);
    cli_free(reply);
    return status;
}

const struct cli_command cli_stream_trim = {
    "stream",
    "trim",
    "NAME",
    1,
    1,
    "Delete a stream's oldest records. This cannot be undone, and includes unread records.",
    {{"before", "TIME", "delete the records that arrived before this time"},
     {"offset", "N", "with --shard: delete the records before this offset of the shard"},
     {"all", NULL, "delete all records"},
     {"shard", "N", "trim only this shard"}},
    trim_stream};
