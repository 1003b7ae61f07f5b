/* One shard of the target: it is asked how far it is, then gets its batches, one at a time. What fails is
 * sent again, unchanged, for as long as it may succeed. */
#include <stdlib.h>

#include "client/transform/writer_impl.h"

enum { BATCH_BYTES = 256 << 10 /* of plain records, unless one alone is larger */ };

void part_stop(struct part *p)
{
    request_cancel(&p->request);
    env_timer_stop(&p->timer);
    if (p->batch != NULL) {
        p->known = false; /* it may arrive yet */
        blob_release(p->batch);
        p->batch = NULL;
    }
    free(p->packed);
    p->packed = NULL;
    if (p->waits) {
        STAILQ_REMOVE(&p->writer->ready, p, part, ready);
        p->waits = false;
    }
    p->failures = 0;
}

/* ---- answers ----------------------------------------------------------------------------------- */

static void wait_for(struct part *p, uint64_t ms)
{
    env_timer_start_ms(&p->timer, ms);
}

static void failed(struct part *p, const struct answer *a)
{
    struct writer *w = p->writer;
    switch (a->code) {
    case SLUICE_E_CLOSED:
    case SLUICE_E_WRONG_SHARD:
    case SLUICE_E_SEQUENCE_GAP:
    case SLUICE_E_SEQUENCE_OLD:
    case SLUICE_E_PRODUCER_UNKNOWN:
    case SLUICE_E_NOT_FOUND: /* a new map tells whether the shard or the stream is gone */
        if (writer_patient(w, a->code, a->message)) {
            p->known = false;
            writer_again(w);
        }
        return;
    case SLUICE_E_PRODUCER_FENCED:
        writer_end(w, SLUICE_E_SUPERSEDED, "another worker has the shard");
        return;
    default:
        break;
    }
    if (sluice_error_retry(a->code) == SLUICE_RETRY_NEVER) {
        writer_end(w, a->code, a->message);
    } else if (writer_patient(w, a->code, a->message)) {
        target_learn(&p->target, w->stream, p->shard, p->node, a);
        wait_for(p, target_pause_ms(&p->target, w->env, p->failures++, a));
    }
}

static void took(struct part *p)
{
    struct writer *w = p->writer;
    target_learn(&p->target, w->stream, p->shard, p->node, NULL);
    p->failures = 0;
    w->progress_ns = env_now_ns(w->env);
    free(p->packed);
    p->packed = NULL;
}

static const struct answer malformed = {
    .code = SLUICE_E_TIMEOUT, .message = "malformed answer", .hint = "", .leader_address = ""};

static void fence_answered(struct part *p, const struct answer *a)
{
    Sluice__FenceReply *m =
        (Sluice__FenceReply *)answer_unpack(&sluice__fence_reply__descriptor, a->frame);
    if (m == NULL || (m->producer_id.len != sizeof p->producer_id && !m->closed)) {
        failed(p, &malformed);
    } else if (!m->closed && !p->open) {
        /* The map knows of an end that this node has not heard of yet. */
        failed(p, &(struct answer){.code = SLUICE_E_NOT_READY,
                                   .message = "a closed shard has not ended yet",
                                   .hint = "",
                                   .leader_address = ""});
    } else {
        took(p);
        p->known = true;
        p->ended = m->closed;
        p->sequence = m->sequence;
        memcpy(p->producer_id, m->producer_id.data,
               min_u64(m->producer_id.len, sizeof p->producer_id));
        if (p->open && p->ended) {
            writer_again(p->writer); /* the map is old */
        } else {
            writer_part_over(p);
        }
    }
    if (m != NULL) {
        sluice__fence_reply__free_unpacked(m, NULL);
    }
}

/* The outputs of the batch are there, and those in front of it were before. */
static void batch_over(struct part *p)
{
    struct writer *w = p->writer;
    for (uint32_t i = p->head; i != 0; i = w->outputs->v[i - 1].next) {
        struct output *o = &w->outputs->v[i - 1];
        if (o->position > p->batch_sequence) {
            p->head = i;
            return;
        }
        if (!o->done) {
            w->counts.written++;
            w->counts.written_bytes += o->key_len + o->data_len;
        }
        o->done = true;
    }
    p->head = 0;
}

static void put_answered(struct part *p, const struct answer *a)
{
    Sluice__PutReply *m =
        (Sluice__PutReply *)answer_unpack(&sluice__put_reply__descriptor, a->frame);
    if (m == NULL || (!m->duplicate && m->count != p->batch_records)) {
        failed(p, &malformed);
    } else {
        took(p);
        p->lane = m->lane;
        p->sequence = p->batch_sequence;
        blob_release(p->batch);
        p->batch = NULL;
        batch_over(p);
        part_send(p);
    }
    if (m != NULL) {
        sluice__put_reply__free_unpacked(m, NULL);
    }
}

static void answered(struct request *r, const struct answer *a)
{
    struct part *p = container_of(r, struct part, request);
    if (a->code != 0) {
        failed(p, a);
    } else if (p->batch != NULL) {
        put_answered(p, a);
    } else {
        fence_answered(p, a);
    }
}

/* ---- requests ---------------------------------------------------------------------------------- */

static void request(struct part *p)
{
    struct writer *w = p->writer;
    struct node *n = target_choose(&p->target, w->stream, p->shard, false);
    p->lane = n == p->node ? p->lane : 0;
    p->node = n;
    p->request = (struct request){.kind = p->batch != NULL ? FRAME_PUT : FRAME_FENCE,
                                  .packed = p->packed,
                                  .packed_len = p->request.packed_len,
                                  .prefix = w->options.client->prefix,
                                  .payload = p->batch,
                                  .timeout_ms = w->options.client->options.request_timeout_ms,
                                  .done = answered};
    if (n != NULL && request_send(node_via(n, p->lane), &p->request) == 0) {
        return;
    }
    if (writer_patient(w, SLUICE_E_NO_CONNECTION, "no node that has the shard can be reached")) {
        stream_refresh(w->stream);
        wait_for(p, target_pause_ms(&p->target, w->env, p->failures++, NULL));
    }
}

static void fence_make(struct part *p)
{
    struct writer *w = p->writer;
    struct writer_options *o = &w->options;
    Sluice__Fence m = SLUICE__FENCE__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = p->shard;
    m.application_id = (ProtobufCBinaryData){sizeof o->application_id, o->application_id};
    m.run = o->run;
    m.source_id = (ProtobufCBinaryData){sizeof o->source_id, o->source_id};
    m.source_shard = o->source_shard;
    m.epoch = o->epoch;
    p->packed = message_pack(&m.base, &p->request.packed_len);
}

/* Gathers what is not there yet, and returns how many records that is. 0: nothing is left, or *code tells
 * why the next one cannot be taken. */
static uint32_t batch_gather(struct part *p, int *code)
{
    struct writer *w = p->writer;
    uint32_t n = 0;
    for (uint32_t i = p->head; i != 0; i = w->outputs->v[i - 1].next) {
        struct output *o = &w->outputs->v[i - 1];
        if (o->done || part_has(p, o)) {
            w->counts.left_out += !o->done;
            o->done = true;
            continue;
        }
        const uint8_t *key = w->outputs->bytes + o->at;
        size_t size = batch_builder_size_with(&w->builder, o->key_len, o->data_len, o->own_hash);
        if (n == BATCH_RECORDS_MAX || (n > 0 && size > BATCH_BYTES)) {
            break;
        }
        *code = batch_builder_add(&w->builder, key, o->key_len, key + o->key_len, o->data_len,
                                  &o->hash, o->own_hash);
        if (*code != 0) {
            break;
        }
        p->batch_sequence = o->position;
        n++;
    }
    *code = n > 0 ? 0 : *code;
    return n;
}

static int batch_make(struct part *p)
{
    struct writer *w = p->writer;
    int code = 0;
    p->batch_records = batch_gather(p, &code);
    if (p->batch_records == 0) {
        return code;
    }
    const struct batch_identity id = {.stream_id = w->stream_id,
                                      .shard = p->shard,
                                      .producer_id = p->producer_id,
                                      .producer_epoch = w->options.epoch,
                                      .producer_sequence = p->batch_sequence};
    void *data;
    size_t len;
    code = batch_builder_finish(&w->builder, &id, true, &data, &len);
    if (code != 0) {
        batch_builder_reset(&w->builder);
        return code;
    }
    p->batch = blob_new(data, len);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = p->shard;
    m.from = p->sequence;
    p->packed = message_pack(&m.base, &p->request.packed_len);
    return 0;
}

void part_send(struct part *p)
{
    struct writer *w = p->writer;
    if (p->packed == NULL && !p->known) {
        fence_make(p);
    } else if (p->packed == NULL) {
        int code = batch_make(p);
        if (code != 0) {
            writer_end(w, code, "a batch cannot be made");
            return;
        }
        if (p->batch == NULL) {
            writer_part_over(p);
            return;
        }
    }
    request(p);
}
