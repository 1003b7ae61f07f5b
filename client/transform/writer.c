/* The steps of one write.
 *
 *   MAP     find the shard for each hash key
 *   FENCE   fetch how far each shard has this source shard's outputs
 *   PUT     send batches to all shards concurrently, then call `written`
 *
 * Any step may return to MAP; see writer_impl.h. */
#include "client/transform/writer_impl.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/partitions.h"

enum {
    NS_PER_MS = 1000000,
    TOPIC_POLL_FACTOR = 5, /* a target without distribution KAFKA is polled that much less often */
    REQUESTS_IN_FLIGHT_MAX =
        64 /* limits concurrency, because a stream may have thousands of shards */
};

/* ---- ending a write ---- */

static void parts_stop(struct transform_writer *w)
{
    for (size_t i = 0; i < w->n_parts; i++) {
        part_stop(w->parts[i]);
        w->parts[i]->head = w->parts[i]->tail = 0;
    }
    w->left = w->requests_in_flight = 0;
}

void writer_end(struct transform_writer *w, int code, const char *message)
{
    char text[300]; /* copied, because stopping the parts may free the message */
    snprintf(text, sizeof text, "%s",
             message[0] != '\0' || code == 0 ? message : sluice_error_text(code));
    parts_stop(w);
    env_timer_stop(&w->turn);
    w->step = WRITER_IDLE;
    w->outputs = NULL;
    w->options.written(code, text, w->options.user);
}

bool writer_should_retry(struct transform_writer *w, int code, const char *err)
{
    uint64_t waited_ms = (env_now_ns(w->env) - w->progress_ns) / 1000000u;
    err = err[0] != '\0' ? err : sluice_error_text(code);
    if (w->options.patient(waited_ms, err, w->options.user)) {
        return true;
    }
    writer_end(w, code, err);
    return false;
}

void writer_abort(struct transform_writer *w)
{
    if (w->step != WRITER_IDLE) {
        writer_end(w, SLUICE_E_SUPERSEDED, "another worker may own the shard");
    }
}

/* ---- steps ---- */

static void schedule_step(struct transform_writer *w)
{
    env_timer_start_ns(&w->turn, 0);
}

static void enqueue_part(struct transform_writer *w, struct writer_part *p)
{
    if (!p->waits) {
        p->waits = true;
        w->left++;
        STAILQ_INSERT_TAIL(&w->ready, p, ready);
    }
}

/* Queues FENCE requests for the shard and its ancestors, unless their positions are known. */
static void enqueue_unknown_parts(struct transform_writer *w, struct writer_part *p)
{
    if (!p->known) {
        enqueue_part(w, p);
    }
    for (size_t k = 0; k < p->n_older; k++) {
        if (!p->older[k]->known) {
            enqueue_part(w, p->older[k]);
        }
    }
}

/* Queues FENCE requests for all shards whose position is unknown, or that lack the writer's
 * routing. Returns true if there are any. */
static bool fence_all_shards(struct transform_writer *w)
{
    for (uint32_t i = 0; i < w->n_routes; i++) {
        struct writer_part *p = parts_route(w, &w->routes[i].first);
        if (w->routing.generation > max_u64(p->routing.generation, ROUTING_FIRST)) {
            p->known = false;
        }
        enqueue_unknown_parts(w, p);
    }
    return w->left > 0;
}

static void choose_partition(const struct transform_writer *w, struct transform_output *o)
{
    o->partition = PARTITION_NONE;
    if (w->routing.partitions > 0) {
        struct output_record r;
        outputs_get_record(w->outputs, o, true, &r);
        o->number = w->options.source_shard; /* outputs with a null key stay in order */
        o->partition = partitions_choose(&r.record, &r.extras, w->routing.partitions, &o->number);
    }
}

/* Routes each output to its shard's list, and queues the FENCE requests that those shards need. */
static void route_outputs(struct transform_writer *w)
{
    w->routed = true;
    for (uint32_t i = 0; i < w->outputs->n && w->outputs->v[i].position <= w->limit; i++) {
        struct transform_output *o = &w->outputs->v[i];
        o->next = 0;
        if (!o->done) {
            choose_partition(w, o);
            struct writer_part *p = parts_route(w, output_route_key(w, o));
            *(p->tail != 0 ? &w->outputs->v[p->tail - 1].next : &p->head) = i + 1;
            p->tail = i + 1;
        }
    }
    for (size_t i = 0; i < w->n_parts; i++) {
        if (w->parts[i]->head != 0) {
            enqueue_unknown_parts(w, w->parts[i]);
        }
    }
}

static void begin_fence_step(struct transform_writer *w)
{
    w->step = WRITER_FENCE;
    w->routed = false;
    w->limit = UINT64_MAX;
    if (w->outputs == NULL) {
        fence_all_shards(w);
    } else if (!routing_needs_all_fences(w)) {
        route_outputs(w);
    } else if (fence_all_shards(w)) {
        return;
    } else if (!routing_choose(w)) {
        if (writer_should_retry(w, SLUICE_E_NOT_READY, "a partition has no open shard yet")) {
            writer_restart(w);
        }
    } else if (!fence_all_shards(w)) {
        route_outputs(w);
    }
}

/* Begins the steps again with the known shard map. No request is in flight. */
static void repeat_steps(struct transform_writer *w)
{
    parts_stop(w);
    w->step = WRITER_MAP;
    schedule_step(w);
}

static void begin_put_step(struct transform_writer *w)
{
    w->step = WRITER_PUT;
    for (size_t i = 0; i < w->n_parts; i++) {
        if (w->parts[i]->head != 0) {
            enqueue_part(w, w->parts[i]);
        }
    }
}

/* Ends the write and returns true if the target was deleted and recreated under the same name. */
static bool end_if_stream_replaced(struct transform_writer *w)
{
    if (!w->has_stream_id || memcmp(w->stream_id, w->stream->id, sizeof w->stream_id) == 0) {
        return false;
    }
    writer_end(w, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated");
    return true;
}

/* Applies the current shard map. Returns false if a newer map was requested, or if the write has
 * ended. */
static bool apply_shard_map(struct transform_writer *w)
{
    if (w->stream->known && end_if_stream_replaced(w)) {
        return false;
    }
    if (!parts_update(w)) {
        if (writer_should_retry(w, SLUICE_E_NOT_READY, "its shard map is not available yet")) {
            stream_refresh(w->stream);
        }
        return false;
    }
    w->has_stream_id = true;
    memcpy(w->stream_id, w->stream->id, sizeof w->stream_id);
    return true;
}

/* Continues the current step, or begins the next one. */
static void run_step(struct env_timer *t)
{
    struct transform_writer *w = container_of(t, struct transform_writer, turn);
    bool fenced = w->step == WRITER_FENCE; /* the replies may have revealed a routing */
    if (w->step == WRITER_MAP && apply_shard_map(w)) {
        begin_fence_step(w);
    }
    if (w->step == WRITER_FENCE && w->left == 0 && w->outputs == NULL) {
        writer_end(w, 0, "");
        return;
    }
    if (w->step == WRITER_FENCE && w->left == 0) {
        if (!w->routed || (fenced && routing_needs_all_fences(w))) {
            repeat_steps(w);
            return;
        }
        begin_put_step(w);
    }
    if (w->step == WRITER_PUT && w->left == 0) {
        if (w->limit != UINT64_MAX) {
            repeat_steps(w);
        } else {
            writer_end(w, 0, "");
        }
        return;
    }
    while (w->requests_in_flight < REQUESTS_IN_FLIGHT_MAX && !STAILQ_EMPTY(&w->ready)) {
        struct writer_part *p = STAILQ_FIRST(&w->ready);
        STAILQ_REMOVE_HEAD(&w->ready, ready);
        p->waits = false;
        w->requests_in_flight++;
        part_send(p); /* may end the write, which empties the list */
    }
}

void writer_part_done(struct writer_part *p)
{
    struct transform_writer *w = p->writer;
    sluice_assert(w->left > 0 && w->requests_in_flight > 0);
    w->left--;
    w->requests_in_flight--;
    schedule_step(w);
}

void writer_restart(struct transform_writer *w)
{
    parts_stop(w);
    env_timer_stop(&w->turn); /* nothing to do until the new map arrives */
    w->step = WRITER_MAP;
    w->map_version = 0;
    stream_refresh(w->stream);
}

static void map_changed(struct stream_watch *watch, int code, const char *message)
{
    struct transform_writer *w = container_of(watch, struct transform_writer, watch);
    if (w->step == WRITER_IDLE) {
        return; /* the next write will see the change */
    }
    if (w->checks_map && code != SLUICE_E_NOT_FOUND) {
        code = 0;
    }
    w->checks_map = false;
    if (code == SLUICE_E_NOT_FOUND || (map_refused(code) && w->step == WRITER_MAP)) {
        writer_end(w, code, message);
    } else if (code == 0) {
        if (!end_if_stream_replaced(w) && w->step == WRITER_MAP) {
            schedule_step(w);
        }
    } else if (w->step == WRITER_MAP && writer_should_retry(w, code, message)) {
        stream_refresh(w->stream);
    }
}

/* ---- public functions ---- */

void writer_open(const struct writer_options *o, struct transform_writer **out)
{
    struct transform_writer *w = xcalloc(1, sizeof *w);
    w->options = *o;
    w->env = o->client->env;
    w->routing.generation = ROUTING_FIRST;
    w->stream = stream_get(o->client, o->target);
    w->watch.changed = map_changed;
    stream_watch_add(w->stream, &w->watch);
    STAILQ_INIT(&w->ready);
    batch_builder_init(&w->builder);
    env_timer_init(w->env, &w->turn, run_step);
    if (!w->stream->known) {
        stream_refresh(w->stream);
    }
    *out = w;
}

void writer_read_fences(struct transform_writer *w)
{
    writer_write(w, NULL);
}

uint64_t *writer_reached(const struct transform_writer *w, size_t *n)
{
    uint64_t *all = xcalloc(w->n_parts + 1, sizeof *all);
    *n = 0;
    for (size_t i = 0; i < w->n_parts; i++) {
        if (w->parts[i]->known && w->parts[i]->sequence != 0) {
            all[(*n)++] = w->parts[i]->sequence;
        }
    }
    return all;
}

/* No reply reveals that a target has gained partitions, so its map is fetched regularly. Returns
 * true if it is too old to write by it meanwhile. */
static bool poll_shard_map(struct transform_writer *w)
{
    struct stream *s = w->stream;
    if (!s->is_topic || w->options.routing == TRANSFORM_ROUTING_HASH_RANGES) {
        return false;
    }
    uint64_t poll_ms = partitions_poll_ms(s) * (s->n_partitions > 0 ? 1 : TOPIC_POLL_FACTOR);
    uint64_t now = env_clock_ns(w->env);
    uint64_t age_ms = (now - (s->failures > 0 ? s->refreshed_ns : s->map_ns)) / NS_PER_MS;
    if (age_ms >= poll_ms / 2) {
        stream_refresh(s);
    }
    return age_ms >= poll_ms;
}

void writer_write(struct transform_writer *w, struct transform_outputs *o)
{
    sluice_assert(w->step == WRITER_IDLE);
    w->outputs = o;
    w->progress_ns = env_now_ns(w->env);
    w->step = WRITER_MAP;
    w->checks_map = poll_shard_map(w);
    if (!w->checks_map) {
        schedule_step(w);
    }
}

void writer_close(struct transform_writer *w)
{
    parts_free(w);
    free(w->partition_starts);
    env_timer_close(&w->turn);
    stream_watch_remove(&w->watch);
    stream_put(w->stream);
    batch_builder_deinit(&w->builder);
    free(w);
}

uint32_t writer_record_max(const struct transform_writer *w)
{
    return w->stream->record_max;
}

struct writer_counts writer_counts(struct transform_writer *w)
{
    struct writer_counts now = w->counts;
    w->counts = (struct writer_counts){0};
    return now;
}
