/* originals.c: see originals.h. */
#include "client/worker/queries/originals.h"

#include <stdlib.h>

#include "client/lib/aggregate.h"
#include "client/query/engine/engine.h"
#include "client/lib/unpack.h"
#include "proto/base.h"
#include "proto/record_extras.h"
#include "proto/util/array.h"

enum {
    FETCH_BYTES = 1 << 20,
    FETCH_MS = 10000,
    RANGE_BYTES = 2 << 20, /* no further record is added to a range of this size */
    RANGE_RECORDS = 10000,
    LOOKAHEAD_OUTPUTS = 20000
};

void original_range_clear(struct original_range *r)
{
    for (size_t i = 0; i < r->n; i++) {
        free((void *)(uintptr_t)r->v[i].key);
    }
    free(r->v);
    *r = (struct original_range){0};
}

/* Appends a copy of the key and data of `from`, at `position`. */
static void range_add(struct original_range *r, const struct batch_record *from,
                      struct sluice_consumer_record position)
{
    ARRAY_GROW(r->v, r->n, r->capacity, 16);
    size_t size = (size_t)from->key_len + from->data_len + extras_copy_size(position.extras);
    uint8_t *bytes = xmalloc(size + 1);
    memcpy(bytes, from->key, from->key_len);
    if (from->data_len > 0) {
        memcpy(bytes + from->key_len, from->data, from->data_len);
    }
    position.key = bytes;
    position.key_len = from->key_len;
    position.data = bytes + from->key_len;
    position.data_len = from->data_len;
    position.extras = extras_copy(position.extras, bytes + from->key_len + from->data_len);
    r->v[r->n++] = position;
    r->bytes += sizeof position + size;
}

/* Adds a stored record, or the user records of an aggregate, as the consumer delivers them. */
static void range_add_stored(struct original_range *r, const struct batch_record *stored,
                             const struct batch_extras *extras, uint64_t time_ms)
{
    struct sluice_consumer_record at = {.offset = stored->offset, .time_ms = time_ms, .subs = 1};
    struct aggregate_reader aggregate = {0};
    if (aggregate_open(&aggregate, stored->data, stored->data_len)) {
        at.subs = aggregate.n;
        for (struct batch_record one = {0}; aggregate_next(&aggregate, &one); at.sub++) {
            range_add(r, &one, at);
        }
    } else {
        at.extras = extras;
        range_add(r, stored, at);
    }
    aggregate_reader_deinit(&aggregate);
    r->until = stored->offset + 1;
}

bool original_range_unpack(struct original_range *r, const struct sluice_fetched *f, uint64_t until,
                           char err[ERR_MAX])
{
    struct unpacker unpacker = {0};
    const char *reason = "";
    int code = 0;
    uint32_t len = 0;
    for (size_t at = 0; at < f->len && code == 0 && r->bytes < RANGE_BYTES; at += len) {
        struct sluice_records batch = {0};
        code = unpack_batch(&unpacker, f->data + at, f->offset, until, &batch, &len, &reason);
        for (size_t i = 0; code == 0 && i < batch.n && r->bytes < RANGE_BYTES; i++) {
            range_add_stored(r, &batch.v[i], sluice_record_extras(&batch, i), batch.time_ms);
        }
        if (code == 0 && r->bytes < RANGE_BYTES) { /* the batch may end with absent offsets */
            r->until = max_u64(r->until, min_u64(unpacker.end, until));
        }
    }
    unpacker_free(&unpacker);
    return code == 0 || err_fail(err, "%s", reason);
}

/* Reads the start of the offsets [r->from, until). Afterwards the range has at least r->from. */
static bool range_fetch(struct query_originals *o, struct original_range *r, uint64_t until,
                        char err[ERR_MAX])
{
    /* Only a confirmed leader can show that a record is missing. */
    const struct sluice_fetch_options options = {.offset = r->from,
                                                 .extras = true,
                                                 .accepts = UNPACK_ACCEPTS,
                                                 .from_horizon = true,
                                                 .fresh = true,
                                                 .max_bytes = FETCH_BYTES,
                                                 .max_records = (uint32_t)(until - r->from),
                                                 .timeout_ms = FETCH_MS};
    struct sluice_fetched f;
    int code = job_fetch(o->job, o->query->inputs[r->input]->stream, r->shard, &options, &f, err);
    if (code == SLUICE_E_NOT_FOUND) { /* a closed shard is removed with its last record */
        r->until = until;
        return true;
    }
    if (code != 0) {
        return false;
    }
    r->shard_created_s = f.shard_created_s;
    r->until = r->from >= f.end_offset ? until : f.offset;
    bool ok = original_range_unpack(r, &f, until, err);
    free(f.data);
    return ok && (r->until > r->from || err_fail(err, "the node returned no record"));
}

static struct engine_rejection read_rejection(const struct query_output *output)
{
    struct engine_rejection r;
    memcpy(&r, output->data, sizeof r);
    return r;
}

/* Returns the offset after the last rejected record that a fetch for outputs[0] should include. */
static uint64_t find_range_end(const struct query_output *outputs, size_t n)
{
    struct engine_rejection first = read_rejection(outputs);
    uint64_t last = first.offset;
    for (size_t i = 1; i < min_u64(n, LOOKAHEAD_OUTPUTS); i++) {
        struct engine_rejection r =
            outputs[i].target == ENGINE_REJECTED ? read_rejection(&outputs[i]) : first;
        if (r.input == first.input && r.shard == first.shard &&
            r.offset < first.offset + RANGE_RECORDS) {
            last = max_u64(last, r.offset);
        }
    }
    return last + 1;
}

static struct original_range *find_range(struct query_originals *o,
                                         const struct engine_rejection *wanted)
{
    for (struct original_range *r = o->ranges; r < o->ranges + QUERY_ORIGINAL_RANGES; r++) {
        if (r->input == wanted->input && r->shard == wanted->shard && r->from <= wanted->offset &&
            wanted->offset < r->until) {
            return r;
        }
    }
    return NULL;
}

static int compare_positions(const void *a, const void *b)
{
    const struct sluice_consumer_record *x = a, *y = b;
    return x->offset != y->offset ? (x->offset > y->offset) - (x->offset < y->offset)
                                  : (x->sub > y->sub) - (x->sub < y->sub);
}

bool query_originals_get(struct query_originals *o, const struct query_output *outputs, size_t n,
                         struct query_error *error, char err[ERR_MAX])
{
    struct engine_rejection wanted = read_rejection(outputs);
    struct original_range *r = find_range(o, &wanted);
    if (r == NULL) {
        char reason[ERR_MAX];
        r = &o->ranges[o->next++ % QUERY_ORIGINAL_RANGES];
        original_range_clear(r);
        *r = (struct original_range){
            .input = wanted.input, .shard = wanted.shard, .from = wanted.offset};
        if (!range_fetch(o, r, find_range_end(outputs, n), reason)) {
            original_range_clear(r);
            return err_fail(err,
                            "cannot read a late or failed record from stream '%.128s', shard %u: "
                            "%.250s",
                            o->query->inputs[wanted.input]->stream, wanted.shard, reason);
        }
    }
    const struct sluice_consumer_record position = {.offset = wanted.offset, .sub = wanted.sub};
    const struct sluice_consumer_record *found =
        r->n > 0 ? bsearch(&position, r->v, r->n, sizeof *r->v, compare_positions) : NULL;
    error->record = found != NULL ? *found : position;
    error->shard_created_s = r->shard_created_s;
    error->expired = found == NULL;
    return true;
}

void query_originals_deinit(struct query_originals *o)
{
    for (size_t i = 0; i < QUERY_ORIGINAL_RANGES; i++) {
        original_range_clear(&o->ranges[i]);
    }
}
