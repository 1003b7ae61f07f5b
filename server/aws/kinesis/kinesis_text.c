/* kinesis_text.c: see kinesis_text.h. */
#include "server/aws/kinesis/kinesis_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/state/controller_entry.h"
#include "server/state/tag_text.h"

/* ---- inputs --------------------------------------------------------------------------------------------------------------------- */

/* A key or value, of characters that tags may have; how long each may be was checked with the input, the rest is the controller's. What is there already may be taken away, whatever it holds. */
static char *tag_text(struct call *c, struct aws_text t, bool (*ok)(const char *))
{
    char *text = call_text(c, t);
    if (text != NULL && (strlen(text) != t.n || !ok(text))) {
        call_fail_text(c, AWS_E_InvalidArgumentException, "Some tags contain invalid characters. Valid characters: Unicode letters, digits, white space, _ . / = + - % @.");
        return NULL;
    }
    return text;
}

bool call_tags(struct call *c, Sluice__Tag ***tags, size_t *n)
{
    const struct aws_value *v = aws_member(c->input, AWS_M_Tags);
    *n = v != NULL ? v->list.n : 0;
    if (*n == 0) {
        return true;
    }
    *tags = call_room(c, *n * sizeof **tags);
    Sluice__Tag *all = *tags != NULL ? call_room(c, *n * sizeof *all) : NULL;
    for (size_t i = 0; all != NULL && i < *n; i++) {
        struct aws_text key = v->list.v[2 * i].text, value = v->list.v[2 * i + 1].text;
        sluice__tag__init(&all[i]);
        (*tags)[i] = &all[i];
        all[i].key = tag_text(c, key, tag_line_ok);
        all[i].value = all[i].key != NULL ? tag_text(c, value, tag_line_ok) : NULL;
        if (all[i].value == NULL) {
            return false;
        }
    }
    return all != NULL;
}

bool call_tag_keys(struct call *c, char ***keys, size_t *n)
{
    const struct aws_value *v = aws_member(c->input, AWS_M_TagKeys);
    *n = v != NULL ? v->list.n : 0;
    if (*n == 0) {
        return true;
    }
    *keys = call_room(c, *n * sizeof **keys);
    for (size_t i = 0; *keys != NULL && i < *n; i++) {
        (*keys)[i] = tag_text(c, v->list.v[i].text, tag_value_ok);
        if ((*keys)[i] == NULL) {
            return false;
        }
    }
    return *keys != NULL;
}

bool call_shard_number(struct call *c, struct aws_text id, int64_t *number)
{
    uint32_t shard;
    if (!aws_shard_id_parse(id, &shard)) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "ExclusiveStartShardId %.*s is not a valid shard ID.", (int)id.n, id.p);
        return false;
    }
    *number = shard;
    return true;
}

void call_changed_error(struct call *c, const struct sluice_result *r)
{
    const struct map_stream *s = r->code == SLUICE_E_NOT_FOUND || r->code == SLUICE_E_NOT_ACTIVE ? call_active_stream(c) : NULL;
    if (s != NULL || (r->code != SLUICE_E_NOT_FOUND && r->code != SLUICE_E_NOT_ACTIVE)) { /* otherwise answered, with what the map says now */
        call_native_error(c, r->code, r->message, (struct aws_text){NULL, 0});
    }
}

/* ---- answers ------------------------------------------------------------------------------------------------------------------------- */

static void write_shard_id(struct aws_writer *w, const char *key, uint32_t shard)
{
    char id[AWS_SHARD_ID_SIZE];
    aws_shard_id_format(id, shard);
    aws_member_write_text(w, key, id);
}

void call_write_hash_range(struct aws_writer *w, const struct map_shard *shard)
{
    char key[40];
    aws_write_key(w, "HashKeyRange");
    aws_write_object(w);
    hash_to_decimal(&shard->first, key);
    aws_member_write_text(w, "StartingHashKey", key);
    hash_to_decimal(&shard->last, key);
    aws_member_write_text(w, "EndingHashKey", key);
    aws_write_object_end(w);
}

void call_write_shard(struct aws_writer *w, const struct map_shard *shard)
{
    char text[SEQNO_TEXT_MAX];
    aws_write_object(w);
    write_shard_id(w, "ShardId", shard->shard);
    if (shard->n_parents > 0) {
        write_shard_id(w, "ParentShardId", shard->parents[0]);
    }
    if (shard->n_parents > 1) {
        write_shard_id(w, "AdjacentParentShardId", shard->parents[1]);
    }
    call_write_hash_range(w, shard);
    aws_write_key(w, "SequenceNumberRange");
    aws_write_object(w);
    call_sequence(text, shard->created_s, shard->shard, 0, 0);
    aws_member_write_text(w, "StartingSequenceNumber", text);
    if (shard->closed) {
        call_sequence(text, shard->created_s, shard->shard, SEQNO_OFFSET_MAX, shard->ended ? shard->ended_ms : shard->created_s * 1000);
        aws_member_write_text(w, "EndingSequenceNumber", text);
    }
    aws_write_object_end(w);
    aws_write_object_end(w);
}

const char *const kinesis_metric_names[METRIC_BITS] = {
    "IncomingBytes", "IncomingRecords", "OutgoingBytes", "OutgoingRecords", "WriteProvisionedThroughputExceeded", "ReadProvisionedThroughputExceeded", "IteratorAgeMilliseconds"
};

void call_write_metrics(struct aws_writer *w, const char *key, uint32_t bits)
{
    aws_write_key(w, key);
    aws_write_list(w);
    for (unsigned i = 0; i < METRIC_BITS; i++) {
        if ((bits >> i & 1) != 0) {
            aws_write_text(w, kinesis_metric_names[i], strlen(kinesis_metric_names[i]));
        }
    }
    aws_write_list_end(w);
}

bool call_warm(struct call *c, bool on_demand, uint32_t *mibps)
{
    int64_t warm = aws_member_integer(c->input, AWS_M_WarmThroughputMiBps, 0);
    if (aws_member(c->input, AWS_M_WarmThroughputMiBps) != NULL && !on_demand) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "WarmThroughputMiBps requires a stream in ON_DEMAND mode.");
        return false;
    }
    if (warm > STREAM_SHARDS_MAX) {
        call_fail(c, AWS_E_LimitExceededException, "A stream has at most %d MiB/s of warm throughput. Target: %lld", STREAM_SHARDS_MAX, (long long)warm);
        return false;
    }
    *mibps = (uint32_t)warm;
    return true;
}

void call_write_warm(const struct call *c, struct aws_writer *w, const struct map_stream *s)
{
    aws_write_key(w, "WarmThroughput");
    aws_write_object(w);
    aws_member_write_integer(w, "TargetMiBps", s->warm_mibps);
    aws_member_write_integer(w, "CurrentMiBps", stream_warm_now(c, s));
    aws_write_object_end(w);
}

void call_write_tags(struct aws_writer *w, const struct map_tag *tags, unsigned n)
{
    aws_write_key(w, "Tags");
    aws_write_list(w);
    for (unsigned i = 0; i < n; i++) {
        aws_write_object(w);
        aws_member_write_text(w, "Key", tags[i].key);
        aws_member_write_text(w, "Value", tags[i].value);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
}
