/* edit_results.c: see edit_results.h. */
#include "client/query/engine/edit_results.h"

#include "client/query/engine/block.h"
#include "client/query/plan/result_key.h"
#include "proto/md5.h"
#include "proto/util/array.h"
#include "proto/util/hash_bytes.h"

enum { ENTRY_OVERHEAD = 80 }; /* bytes of the table, the list and the allocator */

struct edit_result {
    uint8_t *bytes; /* the key, then the new data */
    uint32_t key_len, data_len;
    int target;
    bool was_written;
    uint8_t written[16]; /* MD5 of the previous data */
};

struct result_key {
    const uint8_t *p;
    size_t len;
};

/* Returns the key without Kafka's part, which only one of the versions may have. */
static struct result_key get_documented_key(const uint8_t *key, size_t len)
{
    size_t prefix = strlen(RESULT_KEY_PREFIX);
    const uint8_t *colon = len > prefix && memcmp(key, RESULT_KEY_PREFIX, prefix) == 0
                               ? memchr(key + prefix, ':', len - prefix)
                               : NULL;
    return colon != NULL ? (struct result_key){colon + 1, len - (size_t)(colon + 1 - key)}
                         : (struct result_key){key, len};
}

static bool has_key(const struct edit_result *e, int target, struct result_key key)
{
    const struct result_key own = get_documented_key(e->bytes, e->key_len);
    return e->target == target && own.len == key.len && memcmp(own.p, key.p, key.len) == 0;
}

/* Finds or adds the entry of an output, and stores its key and `data_len` bytes of its data. */
static struct edit_result *store_output(struct edit_results *r, int target,
                                        const struct engine_output *o, uint32_t data_len)
{
    const struct result_key key = get_documented_key(o->key, o->key_len);
    uint64_t hash = hash_bytes(key.p, key.len);
    struct edit_result *found =
        ID_TABLE_FIND(&r->table, hash, struct edit_result, e, has_key(e, target, key));
    if (found == NULL) {
        found = xcalloc(1, sizeof *found);
        found->target = target;
        id_table_add(&r->table, hash, found);
        ARRAY_GROW(r->v, r->n, r->cap, 64);
        r->v[r->n++] = found;
        r->bytes += sizeof *found + ENTRY_OVERHEAD;
    }
    r->bytes += (uint64_t)o->key_len + data_len - found->key_len - found->data_len;
    found->bytes = xrealloc(found->bytes, (size_t)o->key_len + data_len + 1);
    found->key_len = o->key_len;
    found->data_len = data_len;
    memcpy(found->bytes, o->key, o->key_len);
    memcpy(found->bytes + o->key_len, o->data, data_len);
    return found;
}

void edit_results_add_previous(struct edit_results *r, int target, const struct engine_output *o)
{
    struct edit_result *e = store_output(r, target, o, 0);
    uint8_t digest[sizeof e->written];
    md5(o->data, o->data_len, digest);
    if (e->was_written && memcmp(digest, e->written, sizeof digest) != 0) {
        memset(digest, 0, sizeof digest); /* it is not known which of them the target has */
    }
    memcpy(e->written, digest, sizeof digest);
    e->was_written = true;
}

void edit_results_add_next(struct edit_results *r, const struct engine_output *o)
{
    store_output(r, o->target, o, o->data_len);
}

static bool needs_correction(const struct edit_result *e, enum edit_writes writes)
{
    if (e->data_len == 0) {
        return e->was_written;
    }
    uint8_t digest[sizeof e->written];
    md5(e->bytes + e->key_len, e->data_len, digest);
    return writes == EDIT_WRITES_ALL ||
           (writes == EDIT_WRITES_CHANGES && memcmp(digest, e->written, sizeof digest) != 0);
}

void edit_results_save(const struct edit_results *r, const struct edit_results_sink *to)
{
    struct out_buffer block = {0};
    block_begin(&block, BLOCK_RESULTS, to->plan);
    for (size_t i = 0; i < 2 * r->n; i++) { /* deletes first, because a row may have a new key */
        const struct edit_result *e = r->v[i < r->n ? i : i - r->n];
        if ((e->data_len == 0) != (i < r->n) || !needs_correction(e, to->writes)) {
            continue;
        }
        struct block_row row = {.n = e->target,
                                .key = (const char *)e->bytes,
                                .key_len = e->key_len,
                                .cells = e->bytes + e->key_len,
                                .cells_len = e->data_len};
        if ((size_t)BLOCK_HEAD + BLOCK_ROW + row.key_len + row.cells_len > to->block_max) {
            row = (struct block_row){
                .time = 1, .n = e->target, .key = row.key, .key_len = 1, .cells = row.cells};
        }
        if (block.len + BLOCK_ROW + row.key_len + row.cells_len > to->block_max) {
            to->block(to->user, block.data, block.len);
            block.len = BLOCK_HEAD;
        }
        block_put_row(&block, &row);
    }
    if (block.len > BLOCK_HEAD) {
        to->block(to->user, block.data, block.len);
    }
    out_free(&block);
}

void edit_results_deinit(struct edit_results *r)
{
    for (size_t i = 0; i < r->n; i++) {
        free(r->v[i]->bytes);
        free(r->v[i]);
    }
    free((void *)r->v);
    id_table_deinit(&r->table);
    *r = (struct edit_results){0};
}
