/* Buffers the outputs that the program's callbacks put, on the thread that runs them. */
#include "client/transform/transform_work.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/record_extras.h"
#include "storage/os/env_uv_threads.h"

enum {
    SHARE_MIN = 64 << 10, /* bytes that each shard may always buffer */
    SHARE_MAX = 8 << 20
};

/* ---- outputs ---- */

static void count_buffered(struct transform_work *w)
{
    size_t now = 0;
    for (unsigned i = 0; i < w->transform->n_targets; i++) {
        now += outputs_bytes(&w->outs[i].outputs);
    }
    __atomic_add_fetch(&w->transform->buffered, now - w->counted, __ATOMIC_RELAXED);
    w->counted = now;
}

void transform_discard_outputs(struct transform_work *w)
{
    for (unsigned i = 0; i < w->transform->n_targets; i++) {
        outputs_truncate(&w->outs[i].outputs, 0);
    }
    count_buffered(w);
}

/* ---- waiting for the loop ---- */

void transform_on_loop(struct transform_work *w, void (*f)(struct env_msg *m))
{
    w->thread_waiting = true;
    w->over = 0;
    env_post(w->lease->consumer->env, &w->msg, f);
    while (__atomic_load_n(&w->over, __ATOMIC_ACQUIRE) == 0) {
        env_uv_word_wait(&w->over, 0, UINT64_MAX);
    }
}

void transform_wake(struct transform_work *w)
{
    w->thread_waiting = false;
    __atomic_store_n(&w->over, 1, __ATOMIC_RELEASE);
    env_uv_word_wake(&w->over);
}

/* Blocks until all buffered outputs are in the targets. */
static void write_now(struct transform_work *w)
{
    transform_on_loop(w, transform_write_begin);
    transform_discard_outputs(w);
}

static bool buffer_is_full(const struct transform_work *w)
{
    const struct sluice_transform *t = w->transform;
    return w->counted > SHARE_MIN &&
           (w->counted > SHARE_MAX ||
            __atomic_load_n(&t->buffered, __ATOMIC_RELAXED) > t->options.buffered_bytes);
}

/* ---- putting ---- */

static uint32_t get_record_max(const struct transform_work *w)
{
    uint32_t max = __atomic_load_n(&w->to->record_max, __ATOMIC_RELAXED);
    return max != 0 ? max : BATCH_RECORD_BYTES_MAX;
}

static int validate_output(const struct transform_work *w, const struct sluice_record *r,
                           const struct batch_extras *x)
{
    if ((w->record == NULL && !w->time) || r->key_len == 0 || r->key_len > BATCH_KEY_MAX ||
        extras_check(x, r->key, r->key_len, r->data_len) != NULL) {
        return SLUICE_E_INVALID;
    }
    return r->data_len > BATCH_RECORD_BYTES_MAX ||
                   r->key_len + r->data_len + extras_bytes(x) > get_record_max(w)
               ? SLUICE_E_TOO_LARGE
               : 0;
}

int sluice_transform_put(struct sluice_consumer_shard *s, const struct sluice_record *r)
{
    return sluice_transform_put_extras(s, r, NULL);
}

int sluice_transform_put_extras(struct sluice_consumer_shard *s, const struct sluice_record *r,
                                const struct batch_extras *x)
{
    struct transform_work *w = work_of(s);
    const struct sluice_transform *t = w->transform;
    unsigned bits = transform_bits(t);
    if (w->broken != 0) {
        return w->broken;
    }
    struct sluice_record one = *r;
    struct batch_extras with_key;
    if (r->key_len == 0 && w->record != NULL) {
        one.key = w->record->key;
        one.key_len = w->record->key_len;
        if (w->record->extras != NULL && (x == NULL || x->key == NULL)) {
            with_key = x != NULL ? *x : (struct batch_extras){0};
            with_key.key = w->record->extras->key;
            with_key.key_len = w->record->extras->key_len;
            x = &with_key;
        }
    }
    x = extras_or_null(x);
    int code = validate_output(w, &one, x);
    if (code != 0) {
        return code;
    }
    if (w->count >= (1u << bits) - 1 ||
        (w->offset != UINT64_MAX && w->offset >= (1ull << (64 - bits)) - 1)) {
        snprintf(w->message, sizeof w->message, "record %llu has more than %u outputs",
                 (unsigned long long)w->offset, (1u << bits) - 1);
        w->where = t->targets[w->to - w->outs];
        return w->broken = SLUICE_E_LIMIT;
    }
    if (t->pool && buffer_is_full(w)) {
        write_now(w);
        if (w->broken != 0) {
            return w->broken;
        }
    }
    outputs_add(&w->to->outputs, transform_position(t, w->offset) | ++w->count, &one, x);
    count_buffered(w);
    return 0;
}

int transform_put_with_kafka_key(struct sluice_consumer_shard *s, const struct sluice_record *r,
                                 const struct batch_extras *x, const void *kafka_key, size_t len)
{
    struct transform_work *w = work_of(s);
    if (BATCH_DIGEST_KEY + len + r->data_len + extras_bytes(x) > get_record_max(w)) {
        return SLUICE_E_TOO_LARGE;
    }
    int code = sluice_transform_put_extras(s, r, x);
    if (code == 0) {
        outputs_set_kafka_key(&w->to->outputs, kafka_key, len);
        count_buffered(w);
    }
    return code;
}

int sluice_transform_to(struct sluice_consumer_shard *s, unsigned target)
{
    struct transform_work *w = work_of(s);
    if (target >= w->transform->n_targets) {
        return SLUICE_E_INVALID;
    }
    w->to = &w->outs[target];
    return 0;
}

int sluice_transform_of(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    struct transform_work *w = work_of(s);
    const struct sluice_consumer_record *last = w->record;
    if (w->time || (last != NULL && (r->offset < last->offset ||
                                     (r->offset == last->offset && r->sub < last->sub)))) {
        return SLUICE_E_INVALID;
    }
    w->count = r->offset == w->offset ? w->count : 0;
    w->offset = r->offset;
    w->record = r;
    return 0;
}

/* ---- outputs computed from many records ---- */

/* Numbers time-triggered outputs after those of the last record, including any that another worker
 * has already written for it. */
void transform_of_time(struct sluice_consumer_shard *s,
                       const struct sluice_consumer_record *unprocessed)
{
    struct transform_work *w = work_of(s);
    const struct lease *l = w->lease;
    bool within = l->step == STEP_PROCESS && l->records.n > 0;
    uint64_t end = (within ? l->given : l->next).offset;
    uint64_t offset = (unprocessed != NULL ? unprocessed->offset : end) - 1;
    uint64_t at = transform_position(w->transform, offset),
             mask = (1ull << transform_bits(w->transform)) - 1;
    if (w->time) {
        return;
    }
    w->count = offset == w->offset ? w->count : 0;
    for (size_t i = 0; i < w->n_reached; i++) {
        if ((w->reached[i] & ~mask) == at) {
            w->count = (uint32_t)max_u64(w->count, w->reached[i] & mask);
        }
    }
    w->offset = offset;
    w->record = NULL;
    w->time = true;
}

int transform_write(struct sluice_consumer_shard *s)
{
    struct transform_work *w = work_of(s);
    if (w->broken == 0) {
        write_now(w);
    }
    int code = w->broken;
    if (w->lease->step != STEP_PROCESS) {
        /* in process_all, keep the error so that the callback fails */
        w->broken = 0;
    }
    return code;
}

void transform_describe_failure(struct sluice_consumer_shard *s, int code, char err[ERR_MAX])
{
    const struct transform_work *w = work_of(s);
    bool described = code == w->failed && w->message[0] != '\0';
    err_set(err, "cannot write to stream '%s': %s",
            described ? w->where : w->transform->targets[w->to - w->outs],
            described ? w->message : sluice_error_text(code));
}

static void read_fences_begin(struct env_msg *m)
{
    struct transform_work *w = container_of(m, struct transform_work, msg);
    w->writing = 1;
    w->failed = 0;
    w->to->writes = true;
    writer_read_fences(w->to->writer);
}

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

int transform_reached(struct sluice_consumer_shard *s, unsigned target, uint64_t *offsets,
                      size_t max, size_t *n)
{
    struct transform_work *w = work_of(s);
    int code = sluice_transform_to(s, target);
    *n = 0;
    if (code != 0) {
        return code;
    }
    transform_on_loop(w, read_fences_begin);
    code = w->broken;
    w->broken = 0;
    if (code != 0) {
        return code;
    }
    free(w->reached);
    w->reached = writer_reached(w->to->writer, &w->n_reached);
    qsort(w->reached, w->n_reached, sizeof *w->reached, compare_u64);
    for (size_t i = 0; i < w->n_reached && *n < max; i++) {
        uint64_t record = w->reached[i] >> transform_bits(w->transform);
        if (record > 0 && (*n == 0 || offsets[*n - 1] != record - 1)) {
            offsets[(*n)++] = record - 1;
        }
    }
    return 0;
}

int transform_get_written_position(struct sluice_consumer_shard *s, unsigned target,
                                   uint64_t *position, char err[ERR_MAX])
{
    const struct transform_work *w = work_of(s);
    size_t n;
    int code = transform_reached(s, target, NULL, 0, &n);
    if (code != 0) {
        transform_describe_failure(s, code, err);
        return code;
    }
    *position = w->n_reached > 0 ? w->reached[w->n_reached - 1] : 0;
    return 0;
}

uint32_t transform_count_outputs(struct sluice_consumer_shard *s)
{
    return work_of(s)->count;
}

void transform_skip_output(struct sluice_consumer_shard *s)
{
    work_of(s)->count++;
}

struct transform_checkpoint_request {
    struct env_msg msg;
    struct sluice_consumer_shard *shard;
    const struct sluice_consumer_record *last;
    const void *note;
    size_t len;
    uint32_t over;
    int code;
};

static void checkpoint_saved(int code, void *user)
{
    struct transform_checkpoint_request *c = user;
    c->code = code;
    __atomic_store_n(&c->over, 1, __ATOMIC_RELEASE);
    env_uv_word_wake(&c->over);
}

/* Starts the checkpoint and the note in the same loop iteration, so that one request carries
 * both. */
static void checkpoint_begin(struct env_msg *m)
{
    struct transform_checkpoint_request *c =
        container_of(m, struct transform_checkpoint_request, msg);
    int code =
        c->last != NULL ? sluice_consumer_checkpoint_begin(c->shard, c->last, NULL, NULL) : 0;
    code = code == 0 ? sluice_consumer_note_begin(c->shard, c->note, c->len, checkpoint_saved, c)
                     : code;
    if (code != 0) {
        checkpoint_saved(code, c);
    }
}

int transform_checkpoint(struct sluice_consumer_shard *s, const struct sluice_consumer_record *last,
                         const void *note, size_t len)
{
    struct transform_checkpoint_request c = {.shard = s, .last = last, .note = note, .len = len};
    env_post(work_of(s)->lease->consumer->env, &c.msg, checkpoint_begin);
    while (__atomic_load_n(&c.over, __ATOMIC_ACQUIRE) == 0) {
        env_uv_word_wait(&c.over, 0, UINT64_MAX);
    }
    return c.code;
}

/* ---- running the program's callback ---- */

/* Discards the outputs of a record whose callback failed, keeping those of earlier records. */
static void rollback_outputs(struct transform_work *w, const size_t *n, uint32_t count)
{
    w->count = count;
    for (unsigned i = 0; i < w->transform->n_targets; i++) {
        outputs_truncate(&w->outs[i].outputs, n[i]);
    }
    count_buffered(w);
}

static int process_each_record(struct transform_work *w, struct sluice_consumer_shard *s,
                               const struct sluice_consumer_records *r)
{
    size_t n[TRANSFORM_TARGETS_MAX];
    for (size_t i = 0; i < r->n; i++) {
        const struct sluice_consumer_record *v = &r->v[i];
        struct sluice_consumer_position here = {.offset = v->offset, .sub = v->sub};
        if (position_compare(here, w->next) < 0) {
            continue;
        }
        int code = sluice_transform_of(s, v);
        sluice_assert(code == 0);
        uint32_t count = w->count;
        for (unsigned t = 0; t < w->transform->n_targets; t++) {
            n[t] = w->outs[t].outputs.n;
        }
        w->to = &w->outs[0];
        code = w->transform->options.process(s, v);
        if (code != 0 || w->broken != 0) {
            rollback_outputs(w, n, count);
            return code;
        }
        w->next = position_after(v);
    }
    return 0;
}

static int process_whole_batch(struct transform_work *w, struct sluice_consumer_shard *s,
                               const struct sluice_consumer_records *r)
{
    int code = w->transform->options.process_all(s, r);
    if (code != 0) {
        transform_discard_outputs(w);
    }
    return code;
}

int transform_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct transform_work *w = work_of(s);
    const struct sluice_consumer_position first = {.offset = r->n > 0 ? r->v[0].offset : 0,
                                                   .sub = r->n > 0 ? r->v[0].sub : 0};
    w->time = false;
    w->to = &w->outs[0];
    if (r->n > 0 &&
        (position_compare(first, w->next) >= 0 || w->transform->options.process == NULL)) {
        w->offset = UINT64_MAX; /* the first record's outputs are numbered from 1 */
        w->count = 0;
    }
    bool each = w->transform->options.process != NULL;
    w->code = each ? process_each_record(w, s, r) : process_whole_batch(w, s, r);
    w->code = w->code == SLUICE_CONSUMER_LATER ? 1 : w->code;
    w->record = NULL;
    return SLUICE_CONSUMER_LATER;
}

int transform_initialize(struct sluice_consumer_shard *s,
                         const struct sluice_consumer_position *checkpoint)
{
    struct transform_work *w = work_of(s);
    w->next = (struct sluice_consumer_position){0};
    w->offset = UINT64_MAX;
    w->count = 0;
    w->time = false;
    w->to = &w->outs[0];
    return w->transform->initialize != NULL ? w->transform->initialize(s, checkpoint) : 0;
}
