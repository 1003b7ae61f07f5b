/* rebuild_table.c: passes the keys of a view's table to a restart, as previous results.
 *
 * After a restore or recovery, the table can have rows of which the state and the blocks show
 * nothing. The restart must delete those too, unless its results have the same keys. */
#include <stdlib.h>

#include "client/lib/unpack.h"
#include "client/worker/queries/originals.h"
#include "client/worker/queries/rebuild.h"

enum { FETCH_BYTES = 1 << 20, FETCH_TIMEOUT_MS = 5000 };

struct table_keys {
    struct query_rebuild *rebuild;
    const struct query_task *task;
    const Sluice__StreamInfo *table;
    unsigned target; /* the table's number in the previous plan */
};

static bool pass_keys(const struct table_keys *s, const struct original_range *records)
{
    struct out_buffer bytes = {0};
    block_begin(&bytes, BLOCK_RESULTS, s->rebuild->update->edit.previous_plan);
    for (const struct sluice_consumer_record *r = records->v; r < records->v + records->n; r++) {
        if (r->key_len > 0 && r->data_len > 0) {
            block_put_row(&bytes, &(struct block_row){.n = s->target,
                                                      .key = r->key,
                                                      .key_len = (uint32_t)r->key_len,
                                                      .cells = r->data,
                                                      .cells_len = (uint32_t)r->data_len});
        }
    }
    const struct sluice_consumer_record block = {
        .key = "", .data = bytes.data, .data_len = bytes.len};
    bool ok = rebuild_run_task(s->rebuild, s->task, &(struct query_input){.v = &block, .n = 1});
    out_free(&bytes);
    return ok;
}

static bool scan_shard(const struct table_keys *s, uint32_t shard)
{
    struct query_rebuild *b = s->rebuild;
    struct sluice_fetch_options o = {.stream_id = s->table->id.data,
                                     .extras = true,
                                     .accepts = UNPACK_ACCEPTS,
                                     .from_horizon = true,
                                     .fresh = true,
                                     .max_bytes = FETCH_BYTES,
                                     .timeout_ms = FETCH_TIMEOUT_MS};
    bool ok = true;
    for (bool is_done = false; ok && !is_done;) {
        struct sluice_fetched f;
        char err[ERR_MAX];
        int code = job_fetch(b->run->job, s->table->name, shard, &o, &f, err);
        if (code == SLUICE_E_DENIED) {
            job_log_loss(b->run->job,
                         "the query may not read its table, which may keep stale rows");
            return true;
        }
        if (code != 0) {
            return err_fail(b->err, "cannot read the view's table: %.400s", err);
        }
        struct original_range records = {.until = f.offset};
        ok = original_range_unpack(&records, &f, UINT64_MAX, b->err) &&
             (records.n == 0 || pass_keys(s, &records));
        o.offset = records.n > 0 ? records.until : f.next_offset;
        is_done = o.offset >= f.end_offset;
        original_range_clear(&records);
        free(f.data);
    }
    return ok;
}

bool rebuild_pass_table_keys(struct query_rebuild *b, const struct query_task *previous)
{
    const struct query_run *q = b->update->run;
    struct table_keys s = {.rebuild = b, .task = previous};
    while (s.target < q->n_targets && q->targets[s.target] != q->clocks.table_target) {
        s.target++;
    }
    if (q->clocks.table[0] == '\0' || s.target == q->n_targets) {
        return true;
    }
    Sluice__StreamReply *reply = query_describe_stream(b->run, q->clocks.table, b->err);
    bool ok = reply != NULL;
    s.table = ok ? reply->stream : NULL;
    /* Only a restore or recovery closes a table's first shard. */
    bool was_closed = ok && (s.table->n_shards > 1 || s.table->shards[0]->shard != 0);
    for (size_t i = 0; was_closed && ok && i < s.table->n_shards; i++) {
        ok = scan_shard(&s, s.table->shards[i]->shard);
    }
    sluice__stream_reply__free_unpacked(reply, NULL);
    return ok;
}
