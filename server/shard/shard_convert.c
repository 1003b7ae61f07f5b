/* See shard_convert.h. A converted batch can be thousands of times as large as the stored one, so
 * the result is limited by the fetch-memory that the read has claimed. */
#include "server/shard/shard_convert.h"

#include <stdlib.h>

#include "proto/batch_layout.h"
#include "server/codec/batch_convert.h"
#include "server/shard/shard.h"

enum { CONVERT_ON_LANE_BYTES = 128 << 10 }; /* about a millisecond with gzip */

struct conversion_job {
    struct env_job job;
    struct shard_batches_read *read;
    struct batch_conversion conversion;
    int code;
    void (*done)(struct shard_batches_read *read);
};

static struct batch_conversion describe_conversion(const struct shard_batches_read *read)
{
    const struct shard_batches *b = read->owner;
    return (struct batch_conversion){.accepts = b->accepts,
                                     .lz4 = b->remote,
                                     .strip_extras = b->strip_extras,
                                     .horizon = shard_first_readable(b->shard),
                                     .from = read->read.offset,
                                     .limit = read->read.limit,
                                     .max_bytes = b->claim.bytes - FETCH_ROOM_OVERHEAD};
}

static bool has_later_codec(const void *batch)
{
    return ((const uint8_t *)batch)[POS_CODEC] > BATCH_LZ4;
}

enum shard_convert_plan shard_convert_plan(struct shard_batches_read *read)
{
    struct batch_read *r = &read->read;
    unsigned first = 0;
    while (first < r->n && !has_later_codec(r->reads[first].data)) {
        first++;
    }
    if (first == r->n) {
        return SHARD_CONVERT_NOTHING;
    }
    const struct batch_conversion c = describe_conversion(read);
    struct shard_batches *b = read->owner;
    bool converts = false;
    size_t bytes = 0;
    for (unsigned i = 0; i < r->n; i++) {
        const uint8_t *batch = r->reads[i].data;
        converts |= batch_needs_conversion(&c, batch);
        bytes += batch_conversion_bytes(&c, batch);
        if (bytes > c.max_bytes && i > 0) {
            r->limit = get_u64(batch + POS_FIRST_OFFSET);
            return SHARD_CONVERT_SOME;
        }
        /* A shard that is closing must not get new waiters. */
        if (bytes > c.max_bytes && converts && b->shard->phase == SHARD_RUNNING) {
            b->needs_offset = r->offset;
            b->needs_bytes = bytes;
            return SHARD_CONVERT_NEEDS_MORE;
        }
    }
    return converts ? SHARD_CONVERT_SOME : SHARD_CONVERT_NOTHING;
}

/* Returns the uncompressed size of the batches that need conversion. */
static uint64_t measure_work(const struct shard_batches_read *read,
                             const struct batch_conversion *c)
{
    uint64_t work = 0;
    for (unsigned i = 0; i < read->n; i++) {
        const uint8_t *batch = read->iov[i].iov_base, *end = batch + read->iov[i].iov_len;
        for (; batch < end; batch += get_u32(batch + POS_TOTAL_LEN)) {
            work += batch_needs_conversion(c, batch) ? get_u32(batch + POS_RAW_LEN) : 0;
        }
    }
    return work;
}

static void convert_batches(struct env_job *job)
{
    struct conversion_job *j = container_of(job, struct conversion_job, job);
    for (unsigned i = 0; i < j->read->n; i++) {
        const uint8_t *batch = j->read->iov[i].iov_base, *end = batch + j->read->iov[i].iov_len;
        for (; batch < end; batch += get_u32(batch + POS_TOTAL_LEN)) {
            j->code = batch_convert(&j->conversion, batch, get_u32(batch + POS_TOTAL_LEN));
            if (j->code != 0 || j->conversion.partial) {
                return;
            }
        }
    }
}

static void finish_conversion(struct env_job *job)
{
    struct conversion_job *j = container_of(job, struct conversion_job, job);
    struct shard_batches_read *read = j->read;
    const struct batch_conversion *c = &j->conversion;
    struct shard *s = read->owner->shard;
    s->lane->metrics.batches_converted_total += c->converted;
    s->lane->metrics.extras_stripped_total += c->stripped;
    free(read->opened);
    read->opened = c->out.len > 0 ? xrealloc(c->out.data, c->out.len) : c->out.data;
    read->iov[0] = (struct iovec){read->opened, c->out.len};
    read->n = 1;
    read->bytes = c->out.len;
    read->stripped = 0;
    read->partial = c->partial;
    read->read.next_offset = c->next_offset;
    if (c->out.len == 0) { /* otherwise the next read begins with the batch that failed */
        read->code = j->code == SLUICE_E_MEMORY ? SLUICE_E_MEMORY : SLUICE_E_CORRUPT;
    }
    if (read->code == SLUICE_E_CORRUPT) {
        read->why = "the records of a stored batch cannot be decoded";
        log_error(&s->lane->log, "cannot convert a batch", "group=%llu offset=%llu",
                  (unsigned long long)s->group_id, (unsigned long long)c->from);
    }
    void (*done)(struct shard_batches_read *) = j->done;
    free(j);
    done(read);
}

void shard_convert(struct shard_batches_read *read, void (*done)(struct shard_batches_read *read))
{
    const struct batch_conversion conversion = describe_conversion(read);
    uint64_t work = measure_work(read, &conversion);
    if (work == 0) {
        done(read);
        return;
    }
    struct conversion_job *j = xmalloc(sizeof *j);
    *j = (struct conversion_job){.read = read, .conversion = conversion, .done = done};
    if (work > CONVERT_ON_LANE_BYTES) {
        env_job_submit(read->owner->shard->lane->env, ENV_QUEUE_OPEN, &j->job, convert_batches,
                       finish_conversion);
        return;
    }
    convert_batches(&j->job);
    finish_conversion(&j->job);
}
