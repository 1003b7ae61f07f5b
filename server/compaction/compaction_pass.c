/* One pass of a compactor. For each partition it collects the keys of the new records, and then
 * appends the records that remain, from the old generation and the source. The manifest comes last
 * and commits the new generation (K14). */
#include "client/lib/aggregate.h"
#include "server/compaction/compactor_impl.h"
#include "server/compaction/key_index.h"
#include "server/lane/node_memory.h"

enum {
    READ_BYTES = 256 << 10,
    STEP_BYTES = 512 << 10,  /* of uncompressed records; one batch may exceed it */
    BATCH_BYTES = 512 << 10, /* unless the source's batch was larger */
    QUEUED_MS = 200
};

struct compaction_pass {
    struct copy_manifest manifest; /* of the new generation */
    struct key_index keys;
    struct aggregate_reader aggregate;
    struct batch_builder builder;
    struct copy_index_entry batch; /* describes the builder's records */
    struct hash128 origin;         /* any origin can be written into this hash key */
    compactor_step after_put;      /* NULL if the batch is the manifest */
    uint64_t removed;
};

static void start_partition(struct compactor *c, const struct compactor_view *v);
static void collect_keys(struct compactor *c, const struct compactor_view *v);
static void copy_records(struct compactor *c, const struct compactor_view *v);

static const struct copy_partition *old_partition(const struct compactor *c)
{
    return copy_manifest_partition(&c->manifest, c->slot);
}

static struct copy_partition *new_partition(const struct compactor *c)
{
    return &c->pass->manifest.partitions[c->slot];
}

static bool allocate_keys(struct compactor *c)
{
    struct lane *l = c->lane;
    bool ok = key_index_init(&c->pass->keys, c->goals[c->slot].dirty,
                             lane_memory(l, MEMORY_COMPACTION), env_random_u64(l->env));
    l->node->memory->compaction_bytes += key_index_bytes(&c->pass->keys);
    return ok;
}

static void free_keys(struct compactor *c)
{
    c->lane->node->memory->compaction_bytes -= key_index_bytes(&c->pass->keys);
    key_index_deinit(&c->pass->keys);
}

void compaction_pass_free(struct compactor *c)
{
    if (c->pass != NULL) {
        copy_manifest_deinit(&c->pass->manifest);
        free_keys(c);
        aggregate_reader_deinit(&c->pass->aggregate);
        batch_builder_deinit(&c->pass->builder);
        free(c->pass);
        c->pass = NULL;
        c->lane->compaction->has_pass = false;
    }
}

/* ---- writing ---- */

static void adopt_generation(struct compactor *c)
{
    copy_manifest_deinit(&c->manifest);
    struct out_buffer encoded = {0};
    copy_manifest_encode(&c->pass->manifest, &encoded);
    sluice_assert(copy_manifest_decode(&c->manifest, encoded.data, encoded.len) == 0);
    out_free(&encoded);
    c->manifest_end = c->position;
    c->trimmed = false;
    c->restarts = 0;
    c->code = 0;
    c->lane->metrics.compactions_total++;
    c->lane->metrics.compaction_removed_records_total += c->pass->removed;
    compaction_pass_free(c);
    compactor_next(c, compaction_review);
}

static void on_batch_written(struct partition_link *link, const struct front_shard_result *r)
{
    struct compactor *c = compactor_of(link);
    if (r->code != 0) {
        compactor_restart(c, "write the compacted copy", r->code);
        return;
    }
    c->position += ((const Sluice__PutReply *)r->reply)->count;
    if (c->pass->after_put != NULL) {
        compactor_next(c, c->pass->after_put);
    } else {
        adopt_generation(c);
    }
}

/* The shard accepts the batch only at c->position, so a deposed compactor cannot write. */
static void write_batch(struct compactor *c, const struct compactor_view *v, compactor_step next)
{
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = shard_stream_id(v->copy);
    m.shard = c->shard;
    m.from = c->position;
    struct front_shard_request request = {.kind = FRAME_PUT,
                                          .message = &m.base,
                                          .route = FRONT_ROUTE_NODE,
                                          .node = c->lane->node->identity.node_id};
    const struct batch_identity identity = {.stream_id = m.stream_id.data, .shard = c->shard};
    void *batch = NULL;
    if (c->pass->builder.count > 0 && batch_builder_finish(&c->pass->builder, &identity, true,
                                                           &batch, &request.payload_len) == 0) {
        request.payload = realloc(batch, request.payload_len + BATCH_SEAL_BYTES);
    }
    if (request.payload == NULL) {
        free(batch);
        compactor_restart(c, "write the compacted copy", SLUICE_E_MEMORY);
        return;
    }
    c->pass->after_put = next;
    partition_link_send(&c->read.link, &request, on_batch_written);
}

/* Begins a batch. If that fails, the builder stays empty, which write_batch() reports. */
static int add_control_record(struct compactor *c, const struct out_buffer *manifest)
{
    struct compaction_pass *pass = c->pass;
    stored_origin_encode(&pass->origin, CONTROL_PARTITION,
                         manifest != NULL ? c->position + 1 : c->manifest_end);
    return batch_builder_add(&pass->builder, "#", 1, manifest != NULL ? (void *)manifest->data : "",
                             manifest != NULL ? manifest->len : 0, &pass->origin, true);
}

/* Marks all tombstones for the next removal, unless earlier ones are still waiting for it. */
static void mark_tombstones(const struct compactor *c, struct copy_manifest *m)
{
    bool waiting = !c->removes_tombstones && copy_manifest_has_marks(&c->manifest);
    m->marked_ms = waiting ? c->manifest.marked_ms : 0;
    for (uint32_t i = 0; i < m->n_partitions; i++) {
        struct copy_partition *p = &m->partitions[i];
        if (waiting) {
            p->tombstones_below = copy_manifest_partition(&c->manifest, i)->tombstones_below;
        } else if (p->tombstones > 0) {
            p->tombstones_below = p->end;
        }
    }
}

static void write_manifest(struct compactor *c, const struct compactor_view *v)
{
    struct out_buffer encoded = {0};
    mark_tombstones(c, &c->pass->manifest);
    c->pass->manifest.committed_ms = shard_time(v->shard);
    copy_manifest_encode(&c->pass->manifest, &encoded);
    add_control_record(c, &encoded);
    out_free(&encoded);
    write_batch(c, v, NULL);
}

static void flush_records(struct compactor *c, const struct compactor_view *v)
{
    uint32_t max_entries = (COPY_INDEX_ENTRIES / 2 / c->n_goals + 1) * 2;
    copy_index_add(new_partition(c), c->pass->batch, max_entries);
    write_batch(c, v, copy_records);
}

/* ---- reading ---- */

/* Returns the record's key, or NULL if the record is always kept. The key of a KPL aggregate does
 * not stand for the records in it. */
static const uint8_t *compaction_key(struct compactor *c, const struct stored_record *r,
                                     uint32_t *len)
{
    bool aggregate = aggregate_open(&c->pass->aggregate, r->record.data, r->record.data_len);
    return aggregate ? NULL : batch_kafka_key(&r->record, &r->extras, len);
}

/* Returns 0 if it has consumed the record. */
typedef int (*record_visitor)(struct compactor *c, const struct stored_record *r,
                              const struct batch_header *h);

/* Visits the records below the new partition's end, and advances the read past those consumed.
 * Returns the first error, or TOO_LARGE if the builder must be flushed first. */
static int visit_records(struct compactor *c, struct partition_records *result,
                         record_visitor visit)
{
    const struct batch_builder *builder = &c->pass->builder;
    const struct batch_header *h = &result->records.reader.header;
    uint64_t end = new_partition(c)->end;
    if (result->code != 0 || result->bytes == 0) { /* a replica can lag behind the goal */
        return result->code != 0 || c->read.offset >= end ? result->code : SLUICE_E_STALE;
    }
    uint64_t from = c->read.offset, bytes = 0;
    while (bytes < STEP_BYTES && stored_records_next_batch(&result->records)) {
        size_t size = (size_t)h->raw_len + h->extras_len;
        if (builder->count > 1 && builder->len + builder->extras_len + size > BATCH_BYTES) {
            return SLUICE_E_TOO_LARGE;
        }
        struct stored_record r;
        while (stored_records_next_in_batch(&result->records, &r)) {
            c->read.offset = r.offset;
            int code = r.offset < end ? visit(c, &r, h) : 0;
            if (code != 0 || r.offset >= end) {
                return code;
            }
            c->read.offset++;
        }
        bytes += c->read.offset > from ? size : 0;
    }
    return result->records.damaged ? SLUICE_E_CORRUPT : 0;
}

static bool is_obsolete(struct compactor *c, const struct stored_record *r, bool *tombstone)
{
    uint32_t len = 0;
    const uint8_t *key = compaction_key(c, r, &len);
    *tombstone = key != NULL && r->extras.null_value;
    if (*tombstone && c->removes_tombstones && r->offset < old_partition(c)->tombstones_below) {
        return true;
    }
    return key != NULL && key_index_supersedes(&c->pass->keys, key, len, r->offset);
}

static int copy_record(struct compactor *c, const struct stored_record *r,
                       const struct batch_header *h)
{
    (void)h;
    struct compaction_pass *pass = c->pass;
    bool tombstone;
    if (is_obsolete(c, r, &tombstone)) {
        pass->removed++;
        return 0;
    }
    int code = pass->builder.count == 0 ? add_control_record(c, NULL) : 0;
    if (pass->builder.count == 1) {
        pass->batch = (struct copy_index_entry){
            .offset = r->offset, .position = c->position, .highest_ms = r->timestamp_ms};
    }
    if (code != 0 || r->offset - pass->batch.offset > INT32_MAX) { /* Kafka's offset delta */
        return code != 0 ? code : SLUICE_E_TOO_LARGE;
    }
    struct stored_record copy = *r;
    stored_origin_encode(&pass->origin, c->read.link.partition, r->offset);
    copy.record.hash = pass->origin;
    copy.record.has_hash = copy.extras.has_timestamp = true;
    copy.extras.timestamp_ms = r->timestamp_ms;
    code = batch_builder_add_extras(&pass->builder, &copy.record, &copy.extras);
    if (code == 0) {
        struct copy_partition *p = new_partition(c);
        p->records++;
        p->tombstones += tombstone;
        p->bytes += (uint64_t)r->record.key_len + r->record.data_len + r->extras.headers_len;
        if (r->timestamp_ms > pass->batch.highest_ms) {
            pass->batch.highest_ms = r->timestamp_ms;
        }
    }
    return code;
}

static void on_records_to_copy(struct partition_read *read, struct partition_records *result)
{
    struct compactor *c = compactor_of(&read->link);
    int code = visit_records(c, result, copy_record);
    if (code == 0) {
        compactor_next(c, copy_records);
    } else if (code == SLUICE_E_TOO_LARGE && c->pass->builder.count > 1) {
        compactor_next(c, flush_records);
    } else {
        compactor_retry(c, "copy the stream's records", code);
    }
}

static void copy_records(struct compactor *c, const struct compactor_view *v)
{
    if (c->read.offset < new_partition(c)->end) {
        partition_read_start(&c->read, on_records_to_copy);
    } else if (c->pass->builder.count > 1) {
        flush_records(c, v);
    } else {
        new_partition(c)->position_limit = c->position;
        batch_builder_reset(&c->pass->builder);
        free_keys(c);
        compactor_select(c, c->slot + 1);
        compactor_next(c, start_partition);
    }
}

static int collect_key(struct compactor *c, const struct stored_record *r,
                       const struct batch_header *h)
{
    uint32_t len = 0;
    const uint8_t *key = compaction_key(c, r, &len);
    if (key != NULL && !key_index_put(&c->pass->keys, key, len, r->offset)) {
        return SLUICE_E_TOO_LARGE;
    }
    new_partition(c)->newest_ms = max_u64(new_partition(c)->newest_ms, h->time_ms);
    return 0;
}

static void on_keys_to_collect(struct partition_read *read, struct partition_records *result)
{
    struct compactor *c = compactor_of(&read->link);
    int code = visit_records(c, result, collect_key);
    if (code == SLUICE_E_TOO_LARGE) {
        new_partition(c)->end = read->offset; /* a later pass continues here */
    } else if (code != 0) {
        compactor_retry(c, "read the stream's records", code);
        return;
    }
    compactor_next(c, collect_keys);
}

static void collect_keys(struct compactor *c, const struct compactor_view *v)
{
    (void)v;
    if (c->read.offset >= new_partition(c)->end) {
        c->read.offset = new_partition(c)->start;
        compactor_next(c, copy_records);
    } else if (c->pass->keys.capacity > 0 || allocate_keys(c)) {
        partition_read_start(&c->read, on_keys_to_collect);
    } else {
        compactor_retry(c, "allocate the table of keys", SLUICE_E_MEMORY);
    }
}

/* ---- partitions ---- */

static void begin_at(struct compactor *c, uint64_t start)
{
    const struct copy_partition *old = old_partition(c);
    uint64_t end = c->goals[c->slot].end;
    start = min_u64(max_u64(start, old->start), end);
    *new_partition(c) =
        (struct copy_partition){.start = start, .end = end, .newest_ms = old->newest_ms};
    /* A lagging replica may still have values whose tombstones this pass removes. */
    c->read.copy_below = old->end;
    c->read.offset = max_u64(start, old->end);
    c->read.max_bytes = READ_BYTES;
    compactor_next(c, collect_keys);
}

static void on_first_offset(const struct kafka_offsets *range, void *user)
{
    struct compactor *c = user;
    c->range = NULL;
    if (range->code != 0) {
        compactor_retry(c, "find the start of a partition", range->code);
    } else {
        begin_at(c, (uint64_t)range->start);
    }
}

static void start_partition(struct compactor *c, const struct compactor_view *v)
{
    if (c->slot == c->n_goals) {
        write_manifest(c, v);
    } else if (old_partition(c)->start == old_partition(c)->end && c->goals[c->slot].dirty > 0) {
        compactor_query_start(c, on_first_offset);
    } else {
        begin_at(c, c->goals[c->slot].start);
    }
}

static bool has_key_of_source(const struct compactor_view *v)
{
    const struct map_stream *copy = v->copy->stream;
    return memcmp(copy->key, v->source->key, sizeof copy->key) == 0 &&
           v->shard->state.settings.version == copy->settings.version;
}

void compaction_pass_start(struct compactor *c, const struct compactor_view *v)
{
    if (v->source->settings.version != c->settings_version) {
        compactor_next(c, compaction_review);
    } else if (!has_key_of_source(v)) {
        compactor_retry(c, "encrypt the copy with the stream's key", SLUICE_E_NOT_ACTIVE);
    } else if (c->lane->compaction->has_pass) {
        compactor_wait(c, compaction_pass_start, QUEUED_MS);
    } else {
        struct compaction_pass *pass = c->pass = xcalloc(1, sizeof *pass);
        c->lane->compaction->has_pass = true;
        pass->manifest.partitions = xcalloc(c->n_goals, sizeof *pass->manifest.partitions);
        pass->manifest.version = COPY_V1;
        pass->manifest.n_partitions = c->n_goals;
        batch_builder_init(&pass->builder);
        hash_middle(&v->copy->first, &v->copy->last, &pass->origin);
        compactor_select(c, 0);
        /* With a leading batch, even the first generation causes a trim, which the backup notes. */
        pass->manifest.first_position = c->position + 1;
        add_control_record(c, NULL);
        write_batch(c, v, start_partition);
    }
}
