/* restore_expiry.c: see restore_expiry.h. */
#include "client/cli/backup/restore_expiry.h"

#include <inttypes.h>
#include <string.h>

#include "proto/retention.h"

#define NO_DELAY "below feature level 15, a restore does not delay their expiry"

void restore_print_delay(const Sluice__StoreRestoreReply *r)
{
    uint64_t minutes = r->expiry_delay_ms / 60000;
    if (minutes > 0) {
        printf("retention: the restored records expire %" PRIu64 "h %" PRIu64
               "m later, because their time in the backup does not count\n",
               minutes / 60, minutes % 60);
    }
}

/* Adds the shard's records that arrived before `time_ms`. Returns false if they are unknown. */
static bool count_older(struct cli *c, const Sluice__StreamInfo *s,
                        const Sluice__RestoredShard *row, uint64_t time_ms, uint64_t *records)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = s->id;
    m.shard = row->shard;
    m.kind = SLUICE__POSITION__KIND__AT_TIME;
    m.time_ms = time_ms;
    m.log_only = true;
    const struct sluice_call_options o = {.stream = s->name, .shard = row->shard};
    Sluice__PositionReply *reply;
    if (cli_ask(c, FRAME_POSITION, &m.base, &o, &reply, NULL, 0) != SLUICE_E_OK) {
        return false;
    }
    *records += reply->offset - min_u64(reply->offset, row->first_offset);
    cli_free(reply);
    return true;
}

/* The count is an upper limit, because these backups do not record each shard's first offset. */
static void warn_of_stream(struct cli *c, Sluice__RestoredShard *const *rows, size_t n)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = rows[0]->stream;
    m.account = rows[0]->account;
    Sluice__StreamReply *reply = NULL;
    bool known = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, NULL, 0) == SLUICE_E_OK &&
                 reply->stream != NULL;
    uint64_t now_ms = env_wall_ms(c->env), horizon_ms = 0, records = 0;
    if (known) {
        const Sluice__StreamInfo *s = reply->stream;
        horizon_ms =
            now_ms - min_u64(now_ms, retention_period_ms(s->retention_ms, s->retention_hours));
    }
    for (size_t i = 0; known && horizon_ms > 0 && i < n; i++) {
        known = rows[i]->end_offset == 0 ||
                count_older(c, reply->stream, rows[i], horizon_ms, &records);
    }
    if (!known) {
        fprintf(stderr, "warning: cannot count the expired records of stream %s; " NO_DELAY "\n",
                m.name);
    } else if (records > 0) {
        fprintf(stderr,
                "warning: up to %" PRIu64 " records of stream %s are older than its retention "
                "period and expire at once; " NO_DELAY "\n",
                records, m.name);
    }
    cli_free(reply);
}

static bool of_same_stream(const Sluice__RestoredShard *a, const Sluice__RestoredShard *b)
{
    return strcmp(a->stream, b->stream) == 0 && strcmp(a->account, b->account) == 0;
}

void restore_warn_of_expiry(struct cli *c, const Sluice__StoreRestoreReply *r, bool dry_run)
{
    for (size_t i = 0, end = 0; r->expiry_delay_ms == 0 && i < r->n_ends; i = end) {
        bool has_records = false;
        for (; end < r->n_ends && of_same_stream(r->ends[i], r->ends[end]); end++) {
            has_records |= r->ends[end]->end_offset > 0;
        }
        if (has_records && dry_run) {
            fputs("warning: records that are older than their stream's retention period would "
                  "expire at once; " NO_DELAY "\n",
                  stderr);
            return;
        }
        if (has_records) {
            warn_of_stream(c, r->ends + i, end - i);
        }
    }
}
