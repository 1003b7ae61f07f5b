/* log_writer.c: see log_writer.h. The producer is idempotent, so a change of the shard's leader
 * neither loses nor repeats an event. */
#include "client/worker/log_writer.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/worker/worker.h"
#include "proto/base.h"

/* The names of functions' log streams begin with the date, so the oldest sort first. */
#define DATED_STREAMS "2"

enum {
    DELIVERY_TIMEOUT_MS = 120000,
    INDEX_TIMEOUT_MS = 5000,
    ITEMS_PER_REQUEST = 100,
    INDEX_ATTEMPTS_MAX = 10
};

struct unindexed_stream {
    char key[LOG_ITEM_KEY_SIZE];
    Sluice__LogStreamItem item; /* covers the events that the stored item lacks */
};

static int note_failure(struct log_writer *w, int code, const char *message)
{
    if (code == SLUICE_E_NOT_FOUND) {
        return err_code(code, w->err, "it does not exist");
    }
    return err_code(code, w->err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
}

/* ---- records: on the job's loop ---- */

static Sluice__LogStreamItem *find_unindexed(struct log_writer *w, const char *stream)
{
    for (size_t i = w->n_unindexed; i > 0; i--) {
        if (strcmp(w->unindexed[i - 1].key + LOG_PREFIX_LEN, stream) == 0) {
            return &w->unindexed[i - 1].item;
        }
    }
    w->unindexed = xrealloc(w->unindexed, (w->n_unindexed + 1) * sizeof *w->unindexed);
    struct unindexed_stream *s = &w->unindexed[w->n_unindexed++];
    log_item_key(s->key, LOG_STREAM_PREFIX, stream);
    sluice__log_stream_item__init(&s->item);
    return &s->item;
}

static void signal_if_written(struct log_writer *w)
{
    if (w->writing && w->in_flight == 0 && (w->unsent == NULL || w->code != 0)) {
        w->writing = false;
        sem_post(&w->written);
    }
}

static void on_event_put(const struct sluice_put_result *r, void *user)
{
    struct log_writer *w = r->producer_user;
    struct queued_log_event *e = user;
    e->outcome = r->code == 0 ? SLUICE_DONE : r->outcome;
    if (r->code == 0) {
        log_item_add_event(find_unindexed(w, e->stream), r->offset, e->time_ms, r->time_ms);
    } else if (w->code == 0) {
        w->code = note_failure(w, r->code, r->message);
    }
    w->in_flight--;
    signal_if_written(w);
}

static void put_unsent_events(struct sluice_producer *producer, void *user)
{
    struct log_writer *w = user;
    while (w->writing && w->unsent != NULL && w->code == 0) {
        struct queued_log_event *e = w->unsent;
        const struct sluice_record record = {e->stream, strlen(e->stream), e->message, e->len,
                                             NULL};
        const struct batch_extras time = {.has_timestamp = true,
                                          .timestamp_ms = (int64_t)e->time_ms};
        int code = sluice_producer_put_extras(producer, &record, &time, on_event_put, e);
        if (code == SLUICE_E_BUSY) {
            return;
        }
        if (code != 0) {
            const char *message = "";
            sluice_producer_error(producer, &message);
            w->code = note_failure(w, code, message);
        } else {
            w->in_flight++;
            w->unsent = STAILQ_NEXT(e, next);
        }
    }
    signal_if_written(w);
}

static int begin_records(void *arg)
{
    struct log_writer *w = arg;
    const struct log_group_streams names = log_group_streams(w->group);
    const struct sluice_producer_options o = {.stop_at_failure = true,
                                              .no_space_wait = true,
                                              .delivery_timeout_ms = DELIVERY_TIMEOUT_MS,
                                              .writable = put_unsent_events,
                                              .user = w};
    int code = w->producer != NULL ? 0
                                   : sluice_producer_open(job_get_client(w->job), names.events.text,
                                                          &o, &w->producer);
    w->code = code != 0 ? note_failure(w, code, "") : 0;
    w->writing = true;
    put_unsent_events(w->producer, w);
    return 0;
}

/* Closes the producer, which also ends a write in progress. */
static int close_producer(void *arg)
{
    struct log_writer *w = arg;
    if (w->writing && w->code == 0) {
        w->code = note_failure(w, SLUICE_E_TIMEOUT, "");
    }
    if (w->producer != NULL) {
        sluice_producer_close(w->producer);
        w->producer = NULL;
    }
    signal_if_written(w);
    return 0;
}

/* ---- records: on the caller's thread ---- */

static int store_records(struct log_writer *w, struct log_event_list *events)
{
    w->unsent = STAILQ_FIRST(events);
    sem_init(&w->written, 0, 0);
    job_run_on_loop(w->job, begin_records, w);
    for (;;) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec++;
        if (sem_timedwait(&w->written, &until) == 0) {
            break;
        }
        uint64_t deadline_ms = atomic_load(w->deadline_ms);
        if (deadline_ms != 0 && worker_now_ms() >= deadline_ms) {
            job_run_on_loop(w->job, close_producer, w);
        }
    }
    sem_destroy(&w->written);
    if (w->code != 0) {
        job_run_on_loop(w->job, close_producer, w);
    }
    if (w->code == SLUICE_E_NOT_FOUND) {
        w->n_unindexed = 0; /* their events were deleted with the group */
    }
    return w->code;
}

static int create_log_group(struct log_writer *w)
{
    Sluice__LogGroup group = SLUICE__LOG_GROUP__INIT;
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    group.name = w->group;
    m.group = &group;
    struct job_reply reply;
    int code = job_request(w->job, FRAME_LOG_GROUP_CHANGE, &m.base, NULL, &reply);
    protobuf_c_message_free_unpacked(reply.message, NULL);
    return code == 0 || code == SLUICE_E_EXISTS ? 0 : note_failure(w, code, reply.reason);
}

/* ---- the index ---- */

/* Stores the reply in *out, which the caller frees. It is NULL after an error. */
static int call_index(struct log_writer *w, const Sluice__Items *m, Sluice__ItemsReply **out)
{
    const struct log_group_streams names = log_group_streams(w->group);
    const struct sluice_call_options o = {.stream = names.index.text,
                                          .timeout_ms = INDEX_TIMEOUT_MS};
    struct job_reply reply;
    int code = job_request(w->job, FRAME_ITEMS, &m->base, &o, &reply);
    *out = (Sluice__ItemsReply *)reply.message;
    return code == 0 ? 0 : note_failure(w, code, reply.reason);
}

/* Reads items, and then extends each by the corresponding entry of `added`, or removes it if
 * `added` is NULL. Returns CONFLICT if one of them has changed in between. */
static int rewrite_items(struct log_writer *w, const Sluice__Items *read,
                         const struct unindexed_stream *added)
{
    Sluice__Items__Write writes[ITEMS_PER_REQUEST], *list[ITEMS_PER_REQUEST];
    uint8_t values[ITEMS_PER_REQUEST][LOG_ITEM_VALUE_MAX];
    Sluice__ItemsReply *found, *result;
    int code = call_index(w, read, &found);
    if (code != 0) {
        return code;
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = min_u64(found->n_items, read->n_get + read->limit);
    for (size_t i = 0; i < m.n_writes; i++) {
        list[i] = &writes[i];
        sluice__items__write__init(&writes[i]);
        writes[i].key = found->items[i]->key;
        writes[i].expected = found->items[i]->version;
        writes[i].remove = added == NULL;
        if (added != NULL) {
            Sluice__LogStreamItem item = log_item_decode(found->items[i]);
            log_item_merge(&item, &added[i].item);
            writes[i].value = log_item_encode(&item, values[i]);
        }
    }
    code = call_index(w, &m, &result);
    code = code == 0 && result->conflict ? note_failure(w, SLUICE_E_CONFLICT, "") : code;
    sluice__items_reply__free_unpacked(result, NULL);
    sluice__items_reply__free_unpacked(found, NULL);
    return code;
}

static void evict_oldest_streams(struct log_writer *w)
{
    char prefix[LOG_ITEM_KEY_SIZE];
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = log_item_key(prefix, LOG_STREAM_PREFIX, DATED_STREAMS);
    m.limit = ITEMS_PER_REQUEST;
    if (rewrite_items(w, &m, NULL) == 0) {
        job_log(w->job, "log group %s has too many log streams: the oldest are no longer listed",
                w->group);
    }
}

static int update_stream_items(struct log_writer *w)
{
    for (unsigned failures = 0; w->n_unindexed > 0;) {
        ProtobufCBinaryData keys[ITEMS_PER_REQUEST];
        Sluice__Items m = SLUICE__ITEMS__INIT;
        m.get = keys;
        m.n_get = min_u64(w->n_unindexed, ITEMS_PER_REQUEST);
        struct unindexed_stream *last = &w->unindexed[w->n_unindexed - m.n_get];
        for (size_t i = 0; i < m.n_get; i++) {
            keys[i] = (ProtobufCBinaryData){strlen(last[i].key), (uint8_t *)last[i].key};
        }
        int code = rewrite_items(w, &m, last);
        bool evicts = code == SLUICE_E_LIMIT && w->creates_group;
        if (code == 0) {
            w->n_unindexed -= m.n_get;
        } else if (++failures == INDEX_ATTEMPTS_MAX || (code != SLUICE_E_CONFLICT && !evicts)) {
            return code;
        } else if (evicts) {
            evict_oldest_streams(w);
        }
    }
    return 0;
}

int log_writer_write(struct log_writer *w, struct log_event_list *events)
{
    int code = STAILQ_EMPTY(events) ? 0 : store_records(w, events);
    if (code == SLUICE_E_NOT_FOUND) { /* a new producer finds a group that was created again */
        code = store_records(w, events);
    }
    if (code == SLUICE_E_NOT_FOUND && w->creates_group) {
        code = create_log_group(w);
        code = code == 0 ? store_records(w, events) : code;
    }
    return code == 0 ? update_stream_items(w) : code;
}

void log_writer_reset(struct log_writer *w)
{
    if (w->producer != NULL) {
        job_run_on_loop(w->job, close_producer, w);
    }
    free(w->unindexed);
    w->unindexed = NULL;
    w->n_unindexed = 0;
}
