/* firehose_put.c: PutRecord and PutRecordBatch. The records are stored in the delivery's hidden
 * stream (cluster_map.h). */

#include "proto/base.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/aws/kinesis/kinesis_put.h"

enum { BATCH_BYTES_MAX_AWS = 4 << 20 };

static const char slow_down[] = "Slow down.";

static void write_id(struct aws_writer *w, const struct put_slot *slot)
{
    char id[SEQNO_TEXT_MAX];
    call_sequence(id, slot->shard_created_s, slot->shard, slot->offset, slot->time_ms);
    aws_member_write_text(w, "RecordId", id);
}

/* Returns true if the record was definitely not stored and a retry may succeed. AWS clients retry
 * such errors automatically. */
static bool is_retryable(const struct put_slot *slot)
{
    return !slot->unknown && sluice_error_retry(slot->code) != SLUICE_RETRY_NEVER;
}

static const char *explain_retry(const struct put_call *p, const struct put_slot *slot)
{
    return put_is_over_quota(p, slot) ? p->quota_error : slow_down;
}

static void fail_call(struct put_call *p, int code)
{
    firehose_error(p->call,
                   &(struct sluice_result){.code = code, .message = put_explain_error(p, code)});
}

static void respond_put_record(struct put_call *p)
{
    const struct put_slot *slot = &p->slots[0];
    if (slot->code == 0) {
        struct aws_writer *w = call_writer(p->call);
        write_id(w, slot);
        aws_member_write_boolean(w, "Encrypted", p->kms);
        call_reply(p->call);
    } else if (is_retryable(slot)) {
        call_fail_text(p->call, AWS_E_ServiceUnavailableException, explain_retry(p, slot));
    } else if (slot->unknown) {
        call_fail_text(p->call, AWS_E_InternalFailure, "Internal service failure.");
    } else {
        fail_call(p, slot->code);
    }
}

static void respond_put_batch(struct put_call *p)
{
    uint32_t failed = 0, denied = 0;
    for (uint32_t i = 0; i < p->n; i++) {
        failed += p->slots[i].code != 0;
        denied += (p->slots[i].code == SLUICE_E_DENIED || p->slots[i].code == SLUICE_E_REFUSED) &&
                  !p->slots[i].unknown;
    }
    if (denied == p->n) { /* fail the whole call, because per-record errors would be retried */
        fail_call(p, p->slots[0].code);
        return;
    }
    struct aws_writer *w = call_writer(p->call);
    aws_member_write_integer(w, "FailedPutCount", failed);
    aws_member_write_boolean(w, "Encrypted", p->kms);
    aws_member_write_list(w, "RequestResponses");
    for (uint32_t i = 0; i < p->n; i++) {
        const struct put_slot *slot = &p->slots[i];
        aws_write_object(w);
        if (slot->code == 0) {
            write_id(w, slot);
        } else {
            aws_member_write_text(w, "ErrorCode",
                                  is_retryable(slot) ? "ServiceUnavailableException"
                                                     : "InternalFailure");
            aws_member_write_text(w, "ErrorMessage",
                                  is_retryable(slot) ? explain_retry(p, slot)
                                                     : "Internal service failure.");
        }
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    call_reply(p->call);
}

/* Returns the delivery's hidden stream, or NULL if the call has been failed or will be rerun. */
static const struct map_stream *resolve_direct_stream(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    const struct map_stream *s = job != NULL ? firehose_direct_stream(c, job) : NULL;
    if (job != NULL && job->stream[0] != '\0') {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "This operation is not permitted on KinesisStreamAsSource delivery stream type: "
                  "put to the stream %s.",
                  job->stream);
        return NULL;
    }
    if (job != NULL && s == NULL && !call_refresh(c)) {
        call_fail(c, AWS_E_ServiceUnavailableException, "%s is not ACTIVE yet.", job->name);
    }
    return s;
}

static void put_records(struct call *c, const struct aws_value *records, uint32_t n,
                        void (*respond)(struct put_call *p))
{
    const struct map_stream *s = resolve_direct_stream(c);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < n; i++) {
        bytes += aws_member_text(&records[i], AWS_M_Data).n;
    }
    if (s != NULL && bytes > BATCH_BYTES_MAX_AWS) {
        call_fail_text(c, AWS_E_InvalidArgumentException, "Records size exceeds 4 MB limit");
        return;
    }
    struct put_slot *slots = s != NULL ? call_room(c, n * sizeof *slots) : NULL;
    if (slots != NULL) {
        put_begin(c, s, records, slots, n, bytes, respond);
    }
}

void firehose_PutRecord(struct call *c)
{
    put_records(c, aws_member(c->input, AWS_M_Record), 1, respond_put_record);
}

void firehose_PutRecordBatch(struct call *c)
{
    const struct aws_value *list = aws_member(c->input, AWS_M_Records);
    put_records(c, list->list.v, list->list.n, respond_put_batch);
}
