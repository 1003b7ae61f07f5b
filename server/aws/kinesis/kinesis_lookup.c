/* kinesis_lookup.c: what an input names, in the lane's map; and the names of what is there. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/kinesis/kinesis_impl.h"
#include "server/aws/kinesis/kinesis_kcl.h"
#include "server/aws/endpoint/shard_filter.h"
#include "server/keys/seal.h"
#include "server/state/controller_entry.h"
#include "server/state/scaling/warm_up.h"

#define TEXT(t) (int)min_u64((t).n, 512), (t).n > 0 ? (t).p : ""

static struct aws_scope scope_of(const struct call *c) { return (struct aws_scope){.region = c->k->lane->settings.region, .account = c->account}; }
static struct aws_text text_of(const char *s) { return (struct aws_text){s, strlen(s)}; }

void call_no_stream(struct call *c, struct aws_text name)
{
    if (kcl_defer_read(c)) {
        return;
    }
    call_fail(c, AWS_E_ResourceNotFoundException, "Stream %.*s under account %s not found.", TEXT(name), c->account);
}

static const struct map_stream *find_or_answer(struct call *c, struct aws_text name)
{
    const struct map_stream *s = call_stream_known(c, c->account, name);
    if (s == NULL && !call_refresh(c)) {
        call_no_stream(c, name);
    }
    return s;
}

const struct map_stream *call_stream(struct call *c)
{
    struct aws_scope scope = scope_of(c);
    struct aws_text name;
    const char *message;
    enum aws_error e = aws_stream_of(c->input, &scope, &c->arena, &name, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return NULL;
    }
    return find_or_answer(c, name);
}

/* Of a split that is decided both children count as open, but they take puts only when it is over. */
uint32_t stream_warm_now(const struct call *c, const struct map_stream *s)
{
    uint32_t ready = s->n_open;
    for (unsigned i = 0; i < s->n_reshards; i++) {
        ready -= s->reshards[i].decided && s->reshards[i].n_children == 2;
    }
    uint64_t takes = ready * settings_write_limits(&c->k->lane->settings).bytes_per_s >> 20;
    return (uint32_t)min_u64(s->warm_mibps, takes);
}

const char *stream_status_name(const struct call *c, const struct map_stream *s)
{
    static const char *const names[] = {"CREATING", "ACTIVE", "UPDATING", "DELETING"};
    bool may_grow = s->status == STREAM_ACTIVE && s->on_demand && s->n_open < STREAM_SHARDS_MAX;
    bool warming = may_grow && stream_warm_now(c, s) < s->warm_mibps &&
                   !warm_up_must_wait(s, &c->k->lane->settings, env_wall_ms(c->k->lane->env));
    return names[warming ? STREAM_UPDATING : s->status];
}

bool stream_has_data(const struct map_stream *s) { return s->status == STREAM_ACTIVE || s->status == STREAM_UPDATING; }

const struct map_stream *call_data_stream(struct call *c)
{
    const struct map_stream *s = call_stream(c);
    if (s == NULL || stream_has_data(s)) {
        return s;
    }
    if (!call_refresh(c)) { /* it may long be there: this node perhaps has only heard that it is being made */
        call_no_stream(c, text_of(s->name));
    }
    return NULL;
}

static bool active(struct call *c, const struct map_stream *s)
{
    if (s->status == STREAM_ACTIVE) {
        return true;
    }
    call_fail(c, AWS_E_ResourceInUseException, "Stream %s under account %s not ACTIVE, instead in state %s", s->name, s->account, stream_status_name(c, s));
    return false;
}

const struct map_stream *call_active_stream(struct call *c)
{
    const struct map_stream *s = call_stream(c);
    return s != NULL && active(c, s) ? s : NULL;
}

const struct map_shard *call_shard(struct call *c, const struct map_stream *s, struct aws_text id)
{
    uint32_t number;
    bool sound = aws_shard_id_parse(id, &number);
    const struct map_shard *shard = sound ? cluster_map_shard(s, number) : NULL;
    if (shard != NULL && !shard->coming) {
        return shard;
    }
    if (call_refresh(c)) {
        return NULL;
    }
    char text[AWS_SHARD_ID_SIZE]; /* its full name, however it was written */
    if (sound) {
        aws_shard_id_format(text, number);
        id = text_of(text);
    }
    bool reshards = c->op_number == AWS_OP_SplitShard || c->op_number == AWS_OP_MergeShards;
    call_fail(c, AWS_E_ResourceNotFoundException, sound && !reshards ? "Shard %.*s in stream %s under account %s does not exist" : "Could not find shard %.*s in stream %s under account %s.",
              TEXT(id), s->name, s->account);
    return NULL;
}

/* Both of what an ARN of a consumer names. */
static bool consumer_of(struct call *c, const struct aws_arn *arn, const struct map_stream **s, const struct map_consumer **consumer)
{
    *s = find_or_answer(c, arn->stream);
    if (*s == NULL) {
        return false;
    }
    *consumer = cluster_map_consumer(*s, arn->consumer.p, arn->consumer.n);
    /* A consumer's ARN has the second of its creation: one that was made anew under the name is another. */
    if (*consumer == NULL || (arn->consumer_created_s >= 0 && (uint64_t)arn->consumer_created_s != (*consumer)->created_ms / 1000)) {
        if (call_refresh(c)) {
            return false;
        }
        call_fail(c, AWS_E_ResourceNotFoundException, "Consumer %.*s, stream %.*s in account %s not found.", TEXT(arn->consumer), TEXT(arn->stream), c->account);
        return false;
    }
    return true;
}

bool call_consumer(struct call *c, const struct map_stream **s, const struct map_consumer **consumer)
{
    struct aws_scope scope = scope_of(c);
    struct aws_arn arn;
    const char *message;
    enum aws_error e = aws_consumer_of(c->input, &scope, &c->arena, &arn, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    return consumer_of(c, &arn, s, consumer);
}

bool call_resource(struct call *c, const struct map_stream **s, const struct map_consumer **consumer)
{
    *consumer = NULL;
    if (aws_member(c->input, AWS_M_ResourceARN) == NULL) {
        *s = call_stream(c);
        return *s != NULL;
    }
    struct aws_scope scope = scope_of(c);
    struct aws_arn arn;
    const char *message;
    enum aws_error e = aws_resource_of(c->input, &scope, &c->arena, &arn, &message);
    if (e != AWS_E_NONE) {
        call_fail_text(c, e, message);
        return false;
    }
    if (arn.consumer.p != NULL) {
        return consumer_of(c, &arn, s, consumer);
    }
    *s = find_or_answer(c, arn.stream);
    return *s != NULL;
}

bool call_stream_named(struct call *c, char out[NAME_MAX_LEN + 1])
{
    struct aws_text name = aws_member_text(c->input, AWS_M_StreamName), token = aws_member_text(c->input, AWS_M_NextToken);
    struct aws_text text = aws_member_text(c->input, aws_member(c->input, AWS_M_StreamARN) != NULL ? AWS_M_StreamARN : AWS_M_ConsumerARN);
    struct aws_arn arn;
    if (name.p == NULL && text.p != NULL && aws_arn_parse(text, &arn)) {
        name = arn.stream;
    } else if (name.p == NULL && token.p != NULL && c->k->lane->map != NULL) {
        uint8_t cursor[AWS_CURSOR_MAX];
        size_t n;
        if (!call_token_open(c, token, cursor, &n)) {
            return false;
        }
        struct shard_filter f; /* ListShards: the other listings name their stream beside the token */
        const struct map_stream *s = shard_filter_unpack(&f, cursor, n) ? cluster_map_stream_by_id(c->k->lane->map, f.stream) : NULL;
        name = s != NULL ? text_of(s->name) : name;
    }
    snprintf(out, NAME_MAX_LEN + 1, "%.*s", TEXT(name));
    return true;
}

void call_stream_arn(const struct call *c, const struct map_stream *s, char out[AWS_ARN_SIZE])
{
    struct aws_arn arn = {.region = text_of(c->k->lane->settings.region), .account = text_of(s->account), .stream = text_of(s->name)};
    arn.region.n = min_u64(arn.region.n, 64);
    aws_arn_format(out, &arn);
}

void call_consumer_arn(const struct call *c, const struct map_stream *s, const struct map_consumer *consumer, char out[AWS_ARN_SIZE])
{
    struct aws_arn arn = {.region = text_of(c->k->lane->settings.region), .account = text_of(s->account), .stream = text_of(s->name),
                          .consumer = text_of(consumer->name), .consumer_created_s = (int64_t)(consumer->created_ms / 1000)};
    arn.region.n = min_u64(arn.region.n, 64);
    aws_arn_format(out, &arn);
}

bool call_dry_run_on(struct call *c, const struct map_stream *s)
{
    const struct keyring *keys = sealer_keys(c->k->lane->sealer);
    bool dry = aws_member_boolean(c->input, AWS_M_DryRun, false);
    int code = dry && s->key_name != NULL && keys != NULL ? keyring_usable(keys, s->key, NULL) : 0;
    if (code != 0) {
        call_native_error(c, code, NULL, text_of(s->name));
        return true;
    }
    return call_dry_run(c);
}

bool call_sequence_parse(struct aws_text text, struct seqno *out)
{
    char decimal[SEQNO_TEXT_MAX];
    if (text.p == NULL || text.n >= sizeof decimal) {
        return false;
    }
    memcpy(decimal, text.p, text.n);
    decimal[text.n] = '\0';
    return seqno_parse(decimal, out);
}

void call_sequence(char text[SEQNO_TEXT_MAX], uint64_t created_s, uint32_t shard, uint64_t offset, uint64_t time_ms)
{
    seqno_format(&(struct seqno){.shard_created_s = created_s, .shard = shard, .offset = offset, .time_s = time_ms / 1000}, text);
}
