/* See job_items.h. */
#include "proto/job_items.h"

#include <string.h>

#include "proto/base.h"

enum { STREAM_AT = JOB_ITEM_PREFIX_LEN, SHARD_AT = STREAM_AT + 16 };
enum { TIME_AT = JOB_ITEM_PREFIX_LEN, INDEX_AT = TIME_AT + 8, WORKER_AT = INDEX_AT + 4 };

static const uint8_t report_prefix[JOB_ITEM_PREFIX_LEN] = JOB_REPORT_PREFIX;
static const uint8_t line_prefix[JOB_ITEM_PREFIX_LEN] = JOB_LINE_PREFIX;

const uint8_t job_report_no_stream[16] = {0};

size_t job_report_key(uint8_t key[JOB_REPORT_KEY_LEN], const uint8_t stream_id[16], uint32_t shard)
{
    memcpy(key, report_prefix, sizeof report_prefix);
    memcpy(key + STREAM_AT, stream_id, 16);
    put_u32(key + SHARD_AT, __builtin_bswap32(shard));
    return JOB_REPORT_KEY_LEN;
}

bool job_report_key_parse(const void *key, size_t len, uint8_t stream_id[16], uint32_t *shard)
{
    const uint8_t *bytes = key;
    if (len != JOB_REPORT_KEY_LEN || memcmp(key, report_prefix, sizeof report_prefix) != 0) {
        return false;
    }
    memcpy(stream_id, bytes + STREAM_AT, 16);
    *shard = __builtin_bswap32(get_u32(bytes + SHARD_AT));
    return true;
}

void job_report_add(Sluice__JobState *to, const Sluice__JobState *from)
{
#define X(counter) to->counter += from->counter;
    JOB_COUNTERS(X)
#undef X
    to->delivered_ms = max_u64(to->delivered_ms, from->delivered_ms);
    to->failed_ms = max_u64(to->failed_ms, from->failed_ms);
}

size_t job_line_key(uint8_t key[JOB_ITEM_KEY_MAX], uint64_t time_ms, uint32_t index,
                    const char *worker)
{
    size_t worker_len = strnlen(worker, JOB_ITEM_KEY_MAX - WORKER_AT - 1);
    memcpy(key, line_prefix, sizeof line_prefix);
    put_u64(key + TIME_AT, __builtin_bswap64(time_ms));
    put_u32(key + INDEX_AT, __builtin_bswap32(index));
    memcpy(key + WORKER_AT, worker, worker_len);
    return WORKER_AT + worker_len;
}
