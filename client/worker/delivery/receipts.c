/* receipts.c: see receipts.h. */
#include "client/worker/delivery/receipts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/job.h"
#include "proto/base.h"
#include "proto/crc32c.h"

enum { PAGE_ITEMS = 500, TEXT_SIZE = 192, KEPT_RECEIPTS = 1000 };

static bool is_enabled(const struct job *j)
{
    return j != NULL && job_get_cluster_level(j) >= FEATURE_LEVEL_JOB_DEFAULTS;
}

static void format_key(char key[JOB_ITEM_KEY_MAX], uint32_t shard)
{
    snprintf(key, JOB_ITEM_KEY_MAX, JOB_RECEIPT_PREFIX "%08" PRIx32, shard);
}

static bool report_unavailable(char err[ERR_MAX])
{
    return err_fail(err, "cannot access the delivery's receipts: the cluster is unavailable");
}

/* ---- loading ---- */

void receipts_add(struct receipts *r, const struct receipt *one)
{
    r->v = xrealloc(r->v, (r->n + 1) * sizeof *r->v);
    r->v[r->n++] = *one;
}

static void add_item(struct receipts *r, const char *key, const char *text, uint64_t version)
{
    char *at;
    uint64_t first = strtoull(text, &at, 10);
    if (strcmp(key, RECEIPTS_EMPTIED_KEY) == 0) {
        r->emptied_run = first;
        return;
    }
    if (strcmp(key, RECEIPTS_STOPPED_KEY) == 0) {
        r->stopped_run = first;
        return;
    }
    if (strcmp(key, RECEIPTS_RESTORE_KEY) == 0) {
        r->checked_restore = first;
        return;
    }
    struct receipt one = {.shard = (uint32_t)strtoul(key + JOB_ITEM_PREFIX_LEN, NULL, 16),
                          .created_s = first,
                          .version = version};
    one.destination = (uint32_t)strtoul(at, &at, 10);
    one.committed.upto.offset = strtoull(at, &at, 10);
    one.committed.upto.sub = (uint32_t)strtoul(at, &at, 10);
    progress_parse_run(at, &one.committed);
    if (one.committed.run == r->run && r->run != 0) {
        receipts_add(r, &one);
    }
}

bool receipts_load_all(struct receipts *r, char err[ERR_MAX])
{
    char key[JOB_ITEM_KEY_MAX] = JOB_RECEIPT_PREFIX, text[TEXT_SIZE];
    r->has_all = true;
    for (bool more = is_enabled(r->job); more;) {
        Sluice__Items m = SLUICE__ITEMS__INIT;
        m.prefix = (ProtobufCBinaryData){JOB_ITEM_PREFIX_LEN, (uint8_t *)key};
        m.after = (ProtobufCBinaryData){strlen(key), (uint8_t *)key};
        m.limit = PAGE_ITEMS;
        m.fresh = true;
        Sluice__ItemsReply *reply = job_items_request(r->job, &m);
        if (reply == NULL) {
            return report_unavailable(err);
        }
        for (size_t i = 0; i < reply->n_items; i++) {
            const Sluice__Item *item = reply->items[i];
            snprintf(key, sizeof key, "%.*s", (int)item->key.len, (const char *)item->key.data);
            snprintf(text, sizeof text, "%.*s", (int)item->value.len,
                     item->value.len > 0 ? (const char *)item->value.data : "");
            add_item(r, key, text, item->version);
        }
        more = reply->more && reply->n_items > 0;
        sluice__items_reply__free_unpacked(reply, NULL);
    }
    return true;
}

bool receipts_load_shard(struct receipts *r, uint32_t shard, uint64_t created_s, char err[ERR_MAX])
{
    char key[JOB_ITEM_KEY_MAX];
    uint64_t version;
    if (!is_enabled(r->job)) {
        return true;
    }
    format_key(key, shard);
    char *text = job_item_load(r->job, key, &version);
    if (text == NULL) {
        return report_unavailable(err);
    }
    add_item(r, key, text, version);
    free(text);
    if (r->n > 0 && r->v[0].created_s != created_s) { /* the stream was created again */
        r->n = 0;
    }
    return r->n > 0 || receipts_load_all(r, err);
}

void receipts_free(struct receipts *r)
{
    free(r->v);
}

/* ---- comparing ---- */

/* Arrival times come first, because a restore of the stream reuses offsets. */
bool receipt_is_ahead(const struct delivery_progress *committed,
                      const struct delivery_progress *marker)
{
    if (marker->run != committed->run) {
        return marker->run < committed->run;
    }
    return marker->time_ms != committed->time_ms
               ? marker->time_ms < committed->time_ms
               : record_position_compare(&marker->upto, &committed->upto) < 0;
}

uint32_t receipt_hash_destination(const char *connection, const char *table)
{
    return crc32c(crc32c(0, connection, strlen(connection) + 1), table, strlen(table));
}

/* Another connection or table has lost nothing by lacking the marker: it starts where the delivery
 * was when it was updated. */
void receipt_set_found(struct receipt *r, uint32_t destination,
                       const struct delivery_progress *marker)
{
    r->found = *marker;
    r->is_lost = receipt_is_ahead(&r->committed, marker) &&
                 (marker->planned_ms != 0 || r->destination == destination);
}

void receipts_continue_stopped_run(const struct receipts *all, const struct sink_batch *b,
                                   struct delivery_progress *marker)
{
    if (all->stopped_run > all->emptied_run && b->run > all->stopped_run &&
        marker->run == all->stopped_run) {
        marker->run = b->run;
        marker->from = 0;
    }
}

bool receipts_check_batch(const struct receipts *all, struct sink_batch *b,
                          const struct delivery_progress *marker)
{
    bool is_lost = b->repaired != NULL && receipt_is_ahead(&b->repaired->found, marker);
    for (size_t i = 0; i < all->n; i++) {
        is_lost |= all->v[i].is_lost;
    }
    if (is_lost) {
        b->needs_repair = b->restart_retry_time = true;
    }
    return !is_lost;
}

/* ---- storing ---- */

/* Removes the item if `text` is NULL. `version` may be NULL, for any. */
static bool write_item(struct job *j, const char *key, const char *text, const uint64_t *version,
                       char err[ERR_MAX])
{
    if (!is_enabled(j)) {
        return true;
    }
    Sluice__Items__Write w = SLUICE__ITEMS__WRITE__INIT, *list[] = {&w};
    w.key = (ProtobufCBinaryData){strlen(key), (uint8_t *)(uintptr_t)key};
    w.value = (ProtobufCBinaryData){text != NULL ? strlen(text) : 0, (uint8_t *)(uintptr_t)text};
    w.remove = text == NULL;
    w.any = version == NULL;
    w.expected = version != NULL ? *version : 0;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = 1;
    Sluice__ItemsReply *reply = job_items_request(j, &m);
    bool ok = reply != NULL || report_unavailable(err);
    sluice__items_reply__free_unpacked(reply, NULL);
    return ok;
}

bool receipt_save(struct job *j, const struct receipt *r, bool if_unchanged, char err[ERR_MAX])
{
    char key[JOB_ITEM_KEY_MAX], run[PROGRESS_TEXT_SIZE], text[TEXT_SIZE];
    format_key(key, r->shard);
    progress_format_run(&r->committed, run);
    snprintf(text, sizeof text, "%" PRIu64 " %" PRIu32 " %" PRIu64 " %" PRIu32 "%s", r->created_s,
             r->destination, r->committed.upto.offset, r->committed.upto.sub, run);
    return write_item(j, key, text, if_unchanged ? &r->version : NULL, err);
}

bool receipt_save_batch(struct job *j, uint32_t destination, const struct sink_batch *b,
                        const struct delivery_progress *marker, char err[ERR_MAX])
{
    const struct receipt r = {.shard = b->shard,
                              .created_s = b->created_s,
                              .destination = destination,
                              .committed = *marker};
    if (marker->run != b->run) { /* nothing was written, or this worker has missed a reset */
        return true;
    }
    if (b->repaired != NULL) {
        b->repaired->found = *marker;
        return true;
    }
    return receipt_save(j, &r, false, err);
}

bool receipts_save_run(struct job *j, const char *key, uint64_t run, char err[ERR_MAX])
{
    char text[TEXT_SIZE];
    snprintf(text, sizeof text, "%" PRIu64, run);
    return write_item(j, key, text, NULL, err);
}

void receipts_prune(const struct receipts *r, uint64_t expired_ms)
{
    char key[JOB_ITEM_KEY_MAX], ignored[ERR_MAX];
    bool ok = true;
    for (size_t i = 0; ok && i + KEPT_RECEIPTS < r->n; i++) {
        format_key(key, r->v[i].shard);
        ok = r->v[i].committed.time_ms >= expired_ms ||
             write_item(r->job, key, NULL, &r->v[i].version, ignored);
    }
}
