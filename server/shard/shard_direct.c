/* shard_direct.c: the hidden streams of jobs. They hold records put directly to a delivery
 * (">logs"), a function's code (">function:NAME"), and the rows that a query groups and joins
 * (">query:NAME").
 *
 * They have no time-based retention. The job's workers repeatedly report the first offset still
 * needed (DIRECT_TRIM), and earlier records are deleted. That offset need not be stored, because a
 * new leader soon receives it again. Puts are refused above a size limit: the setting direct-bytes,
 * or CODE_BYTES_MAX. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

/* Space for eight archives of the maximum size: the one in use, and those uploaded since the last
 * trim. */
static const uint64_t CODE_BYTES_MAX = 400 << 20;

/* Determines from the cluster map whether the shard belongs to a job's hidden stream, and returns
 * true if so. Names never change, so this is repeated only until the map lists the stream. */
bool shard_direct_look(struct shard *s)
{
    const struct cluster_map *m = s->lane->map;
    if (s->state.opened && m != NULL) {
        const struct map_stream *stream = cluster_map_stream_by_id(m, s->state.identity.stream_id);
        const char *job;
        Sluice__JobKind kind = stream != NULL && stream->name[0] == DIRECT_MARK
                                   ? job_of_records(stream->name, &job)
                                   : SLUICE__JOB_KIND__JOB_NONE;
        s->direct = stream == NULL                       ? DIRECT_UNKNOWN
                    : kind == SLUICE__JOB_KIND__JOB_NONE ? DIRECT_NO
                    : kind == SLUICE__JOB_KIND__FUNCTION ? DIRECT_CODE
                    : kind == SLUICE__JOB_KIND__QUERY    ? DIRECT_ROWS
                                                         : DIRECT_PUTS;
    }
    return s->direct >= DIRECT_PUTS;
}

/* Returns true if the size limit applies to this put. In a query's stream, rows from source streams
 * are limited, but what its own partitions write (forwarded rows and state) is not: they could
 * otherwise never free any space. */
static bool is_subject_to_limit(const struct shard *s, const struct put *put)
{
    const struct fence *f = fences_find(dedupe_fences(s->state.dedupe), put->header.producer_id);
    return s->direct != DIRECT_ROWS ||
           (f != NULL && memcmp(f->current.source.stream, s->state.identity.stream_id, 16) != 0);
}

bool shard_direct_full(struct shard *s, const struct put *put, char err[200])
{
    bool code = s->direct == DIRECT_CODE;
    uint64_t limit = code ? CODE_BYTES_MAX : s->lane->node->settings.direct_bytes;
    if (batch_log_bytes(s->batches) < limit || !is_subject_to_limit(s, put)) {
        return false;
    }
    if (code) {
        snprintf(err, 200,
                 "%llu MiB of the function's code wait to be deleted, which is the most: its "
                 "workers do that some minutes after a change; does sluice-worker run?",
                 (unsigned long long)limit >> 20);
        return true;
    }
    if (s->direct == DIRECT_ROWS) {
        snprintf(err, 200,
                 "%llu MiB of rows wait for a partition of the query, which is the most (setting "
                 "direct-bytes): 'sluice query describe' says why",
                 (unsigned long long)limit >> 20);
        return true;
    }
    snprintf(
        err, 200,
        "%llu MiB of this shard wait to be delivered, which is the most (setting direct-bytes): "
        "'sluice delivery describe' says why they are not",
        (unsigned long long)limit >> 20);
    return true;
}

void shard_direct_trim(struct shard *s, struct request *r)
{
    if (!shard_request_ok(s, r)) {
        return;
    }
    if (!s->ready) {
        shard_not_leader(s, r);
        return;
    }
    if (!shard_is_direct(s)) {
        request_error(r, SLUICE_E_INVALID, "only streams of jobs are trimmed by request", 0, 0);
        return;
    }
    s->direct_done = max_u64(s->direct_done, min_u64(r->u.trim, s->state.next));
    shard_retention_step(s); /* if it cannot run now, the periodic step trims within seconds */
    Sluice__DirectTrimReply reply = SLUICE__DIRECT_TRIM_REPLY__INIT;
    reply.first_offset = s->state.first;
    request_answer(r, FRAME_DIRECT_TRIM_REPLY, &reply);
}
