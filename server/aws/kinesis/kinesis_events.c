/* kinesis_events.c: what was pushed becomes events of the stream, each a frame of its own (server/aws/aws_event.h).
 *
 * An event holds records of one push, as many as fit. CBOR refers to the data where it lies: the push, and what LZ4 unpacked, live until the event has left.
 *
 * Consumers at the end of a shard receive identical pushes. An event that completes a push is
 * therefore shared: until it has left, a subscriber with the same push sends it too. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/batch_layout.h"
#include "server/aws/aws_event.h"
#include "server/aws/kinesis/kinesis_meters.h"
#include "server/aws/kinesis/kinesis_subscribe.h"

enum {
    EVENT_BYTES = 1 << 20, /* keys and data in one event, unless one record has more */
    EVENT_RECORDS = 10000
};

struct kept_memory { struct kept_memory *next; void *memory; };

/* Everything that determines the last event of a push. Batches name their stream and shard. */
struct event_origin {
    uint8_t *data;
    size_t len;
    uint64_t offset, created_s, millis_behind;
    enum aws_format format;
    struct record_style style;
};

struct event {
    unsigned sends;
    struct event_origin source; /* has data, which it owns, if the event is in kinesis.events */
    uint64_t bytes, records, millis_behind, next_offset;
    struct kept_memory *kept;
    struct aws_writer writer;
    struct aws_event frame;
    unsigned n_iov;
    struct iovec iov[];      /* head, payload, tail */
};

/* An event in one subscriber's response. */
struct event_send {
    struct event *event;
    struct call *call; /* held, because the writer's blocks belong to the endpoint */
    struct push *push; /* holds the subscriber's credit; may be NULL */
};

void push_unref(struct push *p)
{
    if (--p->refs > 0) {
        return;
    }
    if (p->s != NULL) {
        LIST_REMOVE(p, live);
        if (p->s->subscription != NULL && p->len > 0) {
            sluice_subscription_credit(p->s->subscription, p->len);
        }
    }
    free(p->data);
    free(p);
}

static void kept_free(struct kept_memory *k)
{
    while (k != NULL) {
        struct kept_memory *next = k->next;
        free(k->memory);
        free(k);
        k = next;
    }
}

static uint64_t hash_source(const struct event_origin *source)
{
    return (uint64_t)source->len << 32 | get_u32(source->data + POS_HEADER_CRC);
}

static bool sources_equal(const struct event_origin *a, const struct event_origin *b)
{
    return a->offset == b->offset && a->created_s == b->created_s &&
           a->millis_behind == b->millis_behind && a->format == b->format &&
           a->style.kms == b->style.kms && a->style.key_is_optional == b->style.key_is_optional &&
           a->len == b->len && memcmp(a->data, b->data, a->len) == 0;
}

static void event_free(struct kinesis *k, struct event *e)
{
    if (e->source.data != NULL) {
        id_table_remove(&k->events, hash_source(&e->source), e);
        free(e->source.data);
    }
    aws_writer_deinit(&e->writer);
    kept_free(e->kept);
    free(e);
}

static void event_left(void *arg)
{
    struct event_send *send = arg;
    if (--send->event->sends == 0) {
        event_free(send->call->k, send->event);
    }
    if (send->push != NULL) {
        push_unref(send->push);
    }
    call_release(send->call);
    free(send);
}

/* Takes ownership of the writer and of `kept`. Returns NULL if there is no memory. */
static struct event *event_seal(struct aws_writer *w, struct kept_memory *kept,
                                enum aws_error exception)
{
    const struct iovec *iov;
    unsigned n;
    size_t bytes;
    if (aws_writer_end(w, &iov, &n, &bytes) != 0 || bytes > AWS_EVENT_PAYLOAD_MAX) {
        aws_writer_deinit(w);
        kept_free(kept);
        return NULL;
    }
    struct event *e = xcalloc(1, sizeof *e + (n + 2) * sizeof e->iov[0]);
    *e = (struct event){.kept = kept, .writer = *w, .n_iov = n + 2};
    if (exception != AWS_E_NONE) {
        aws_event_seal_exception(&e->frame, w->format, exception, iov, n);
    } else {
        aws_event_seal(&e->frame, w->format, "SubscribeToShardEvent", iov, n);
    }
    e->iov[0] = (struct iovec){e->frame.head, e->frame.head_n};
    memcpy(e->iov + 1, iov, n * sizeof *iov);
    e->iov[n + 1] = (struct iovec){e->frame.tail, AWS_EVENT_TAIL};
    return e;
}

/* Returns false if the event is NULL or cannot be queued. The last send frees it. */
static bool event_send(struct subscriber *s, struct event *e, struct push *p)
{
    if (e == NULL) {
        return false;
    }
    struct event_send *send = xmalloc(sizeof *send);
    *send = (struct event_send){.event = e, .call = s->call, .push = p};
    e->sends++;
    call_hold(s->call);
    if (p != NULL) {
        p->refs++;
    }
    const struct http_bytes bytes = {
        .iov = e->iov, .n_iov = e->n_iov, .release = event_left, .arg = send};
    if (http_stream_write(s->call->http, &bytes) != 0) {
        event_left(send);
        return false;
    }
    return true;
}

static void event_begin(struct subscriber *s, struct aws_writer *w)
{
    aws_writer_init(w, s->call->format, AWS_EVENT_PAYLOAD_MAX, &s->k->blocks);
    aws_write_object(w);
}

static void continuation(const struct subscriber *s, struct aws_writer *w, uint64_t last_ms)
{
    char text[SEQNO_TEXT_MAX];
    if (last_ms != 0) {
        call_sequence(text, s->created_s, s->shard, s->next_offset - 1, last_ms);
    } else {
        call_sequence(text, s->created_s, s->shard, s->next_offset, 0);
    }
    aws_member_write_text(w, "ContinuationSequenceNumber", text);
}

/* An event in the making. */
struct gathering {
    struct aws_writer w;
    struct kept_memory *kept; /* what LZ4 unpacked and CBOR refers to */
    void *scratch;
    size_t scratch_size;
    uint64_t bytes, last_ms;
    uint64_t end_offset; /* of the last batch */
    unsigned records;
    struct record_style style;
    bool full;
};

/* The records of the push's present batch from s->next_offset on, as many as fit. False: it is damaged inside. */
static bool gather_batch(struct subscriber *s, struct push *p, struct gathering *g)
{
    const uint8_t *batch = p->data + p->pos;
    uint32_t len = get_u32(batch + 4); /* checked when it came */
    struct batch_reader br;
    struct batch_record r;
    if (batch_reader_open_verified(&br, batch, len, &g->scratch, &g->scratch_size, NULL) != 0) {
        return false;
    }
    struct record_place at = {.shard = s->shard,
                              .created_s = s->created_s,
                              .time_ms = br.header.time_ms,
                              .style = g->style};
    int got;
    while ((got = batch_reader_next(&br, &r)) == 1) {
        if (r.offset < s->next_offset) {
            continue;
        }
        g->full = g->records > 0 && (g->records == EVENT_RECORDS || g->bytes + r.key_len + r.data_len > EVENT_BYTES);
        if (g->full) {
            break;
        }
        kinesis_write_record(&g->w, &at, &r);
        g->bytes += r.key_len + r.data_len;
        g->last_ms = br.header.time_ms;
        g->records++;
        s->next_offset = r.offset + 1;
    }
    g->end_offset = batch_header_end(&br.header);
    p->pos += got == 0 ? len : 0;
    if (br.header.codec != BATCH_PLAIN && s->call->format == AWS_CBOR) {
        struct kept_memory *k = xcalloc(1, sizeof *k);
        *k = (struct kept_memory){.next = g->kept, .memory = g->scratch};
        g->kept = k;
        g->scratch = NULL;
        g->scratch_size = 0;
    }
    return got >= 0;
}

static bool empty_event(struct subscriber *s, uint64_t millis_behind)
{
    struct aws_writer w;
    event_begin(s, &w);
    aws_write_key(&w, "Records");
    aws_write_list(&w);
    aws_write_list_end(&w);
    continuation(s, &w, 0);
    aws_member_write_integer(&w, "MillisBehindLatest", (int64_t)millis_behind);
    kinesis_measured_event(s->k, s->stream_id, s->consumer_id, 0, 0, millis_behind);
    aws_write_object_end(&w);
    return event_send(s, event_seal(&w, NULL, AWS_E_NONE), NULL);
}

static bool send_records(struct subscriber *s, struct event *e, struct push *p)
{
    s->next_offset = e->next_offset;
    s->k->metrics.pushed_records_total += e->records;
    kinesis_measured_event(s->k, s->stream_id, s->consumer_id, e->bytes, e->records,
                           e->millis_behind);
    return event_send(s, e, p);
}

/* The next records of a push, as many as fit into one event. False: damaged, or no memory. */
static bool records_event(struct subscriber *s, struct push *p)
{
    const struct event_origin source = {.data = p->data,
                                        .len = p->len,
                                        .offset = s->next_offset,
                                        .created_s = s->created_s,
                                        .millis_behind = p->millis_behind,
                                        .format = s->call->format,
                                        .style = kinesis_record_style(s->k, s->stream_id)};
    struct event *e = ID_TABLE_FIND(&s->k->events, hash_source(&source), struct event, other,
                                    sources_equal(&other->source, &source));
    bool may_share = p->refs == 1; /* no earlier event refers to the push's data */
    if (e != NULL && may_share) {
        free(p->data);
        p->data = NULL;
        p->pos = p->len;
        return send_records(s, e, p);
    }
    struct gathering g = {.style = source.style};
    event_begin(s, &g.w);
    aws_write_key(&g.w, "Records");
    aws_write_list(&g.w);
    bool sound = true;
    while (sound && !g.full && p->pos < p->len) {
        sound = gather_batch(s, p, &g);
    }
    free(g.scratch);
    if (!sound || g.records == 0) {
        aws_writer_deinit(&g.w);
        kept_free(g.kept);
        /* A long gap has no heartbeats, and a new subscription must not start before it again. */
        s->next_offset = max_u64(s->next_offset, g.end_offset);
        return sound && empty_event(s, p->millis_behind);
    }
    aws_write_list_end(&g.w);
    continuation(s, &g.w, g.last_ms);
    uint64_t now = env_wall_ms(s->k->env), behind = p->pos == p->len ? p->millis_behind : now > g.last_ms ? now - g.last_ms : 1;
    aws_member_write_integer(&g.w, "MillisBehindLatest", (int64_t)behind);
    aws_write_object_end(&g.w);
    e = event_seal(&g.w, g.kept, AWS_E_NONE);
    if (e == NULL) {
        return false;
    }
    e->bytes = g.bytes;
    e->records = g.records;
    e->millis_behind = behind;
    e->next_offset = s->next_offset;
    if (p->pos == p->len && may_share) {
        e->source = source;
        p->data = NULL;
        id_table_add(&s->k->events, hash_source(&source), e);
    }
    return send_records(s, e, p);
}

bool events_write_push(struct subscriber *s)
{
    struct push *p = STAILQ_FIRST(&s->queue);
    s->next_offset = max_u64(s->next_offset, p->offset);
    bool fine = p->len > 0 ? records_event(s, p) : empty_event(s, p->millis_behind);
    if (fine && p->pos == p->len) {
        STAILQ_REMOVE_HEAD(&s->queue, next);
        push_unref(p);
    }
    return fine;
}

bool events_write_children(struct subscriber *s, const struct map_stream *m)
{
    struct aws_writer w;
    event_begin(s, &w);
    aws_write_key(&w, "Records");
    aws_write_list(&w);
    aws_write_list_end(&w);
    aws_member_write_integer(&w, "MillisBehindLatest", 0);
    kinesis_write_children(&w, m, s->children, s->n_children);
    aws_write_object_end(&w);
    return event_send(s, event_seal(&w, NULL, AWS_E_NONE), NULL);
}

bool events_write_exception(struct subscriber *s)
{
    struct aws_writer w;
    event_begin(s, &w);
    aws_member_write_text(&w, "message", s->message);
    aws_write_object_end(&w);
    return event_send(s, event_seal(&w, NULL, s->error), NULL);
}
