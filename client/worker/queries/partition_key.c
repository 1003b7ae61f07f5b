/* partition_key.c: rewrites a partition's state after the key of the hidden stream has changed.
 *
 * That change raises the stream's settings version, and each batch has the version under which it
 * was encrypted. The stored batches alone thus show what remains to be done, also after a crash. */
#include <stdlib.h>

#include "client/worker/queries/query.h"

enum { DESCRIBE_INTERVAL_MS = 5000, CHECK_INTERVAL_MS = 2000, TIMEOUT_MS = 2000 };

/* Returns the hidden stream's settings version. One partition refreshes it for all. */
static uint64_t get_settings_version(struct query_run *q)
{
    uint64_t now_ms = worker_now_ms();
    uint_fast64_t due_ms = atomic_load(&q->describe_due_ms);
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS};
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    struct job_reply reply;
    m.name = q->hidden;
    m.omit_closed = true;
    if (now_ms >= due_ms &&
        atomic_compare_exchange_strong(&q->describe_due_ms, &due_ms,
                                       now_ms + DESCRIBE_INTERVAL_MS) &&
        job_request(q->job, FRAME_STREAM_DESCRIBE, &m.base, &o, &reply) == 0) {
        const Sluice__StreamInfo *info = ((const Sluice__StreamReply *)reply.message)->stream;
        if (info != NULL) {
            atomic_store(&q->settings_version, info->settings_version);
        }
        protobuf_c_message_free_unpacked(reply.message, NULL);
    }
    return atomic_load(&q->settings_version);
}

/* Returns true if all batches from `offset` on are known to have this settings version. */
static bool has_version_from(const struct query_shard *h, uint64_t offset, uint64_t version)
{
    const struct sluice_fetch_options o = {.offset = offset,
                                           .from_horizon = true,
                                           .stream_id = h->consumer->stream_id,
                                           .max_records = 1,
                                           .timeout_ms = TIMEOUT_MS};
    struct batch_header first = {.settings_version = version};
    struct sluice_fetched f;
    char ignored[ERR_MAX];
    int code = job_fetch(h->run->job, h->run->hidden, h->consumer->shard, &o, &f, ignored);
    if (code == 0 && f.len > 0) {
        code = batch_header_decode(&first, f.data, f.len, false, NULL);
    }
    free(f.data);
    return code == 0 && first.settings_version == version;
}

bool query_partition_has_old_key(const struct query_shard *h, uint64_t offset)
{
    uint64_t version = get_settings_version(h->run);
    return version != h->settings_version && !has_version_from(h, offset, version);
}

void query_partition_follow_key(struct query_shard *h, bool idle)
{
    uint64_t version = get_settings_version(h->run);
    if (version == h->settings_version || h->run->update != NULL ||
        worker_now_ms() < h->key_check_due_ms) {
        return;
    }
    if (has_version_from(h, 0, version)) {
        h->settings_version = version;
        return;
    }
    /* A busy partition saves its state anyway. This checkpoint also passes the earlier pieces. */
    if (idle && h->read.subs > 0 && h->read.offset >= h->saved.checkpoint &&
        !has_version_from(h, h->saved.checkpoint, version)) {
        h->last = h->read;
        h->unsaved = true;
        query_shard_save(h);
    }
    query_partition_send_trim(h);
    h->key_check_due_ms = worker_now_ms() + CHECK_INTERVAL_MS;
}
