/* controller_machine_adopt.c: applies ADOPT, which restores a cluster or a stream from an image
 * (restore_image.h). */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/key_draft.h"
#include "server/state/map_config.h"
#include "server/state/partition_chains.h"
#include "server/state/restore_image.h"

static bool is_placed(const struct controller_machine *m, const struct map_stream *s)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        for (unsigned k = 0; k < s->shards[i].n_replicas; k++) {
            const struct map_node *n = machine_node(m, s->shards[i].replicas[k].node);
            if (n == NULL || n->state == NODE_REMOVED || n->state == NODE_JOINING) {
                return false;
            }
        }
    }
    return true;
}

static bool has_stream_like(const struct controller_machine *m, const struct map_stream *s)
{
    for (unsigned i = 0; i < m->n_streams; i++) {
        const struct map_stream *other = m->streams[i];
        if (memcmp(other->id, s->id, sizeof s->id) == 0 ||
            (strcmp(other->name, s->name) == 0 && strcmp(other->account, s->account) == 0)) {
            return true;
        }
    }
    return false;
}

static int check_streams(const struct controller_machine *m, const struct controller_machine *image,
                         bool whole)
{
    uint64_t index = whole ? image->index : m->index;
    if (m->n_streams + image->n_streams > CLUSTER_STREAMS_MAX ||
        m->n_shards + image->n_shards > restore_shard_limit(m->level, whole) ||
        m->resource_bytes + image->resource_bytes >
            reserve_limit(RESOURCES_BYTES_MAX, m->reserve)) {
        return SLUICE_E_TOO_LARGE;
    }
    for (unsigned i = 0; i < image->n_streams; i++) {
        const struct map_stream *s = image->streams[i];
        bool valid = s->n_reshards == 0 && s->keying == 0;
        for (unsigned k = 0; k < s->n_consumers; k++) {
            valid = valid && s->consumers[k].id <= index;
        }
        if (!valid || (!whole && has_stream_like(m, s))) {
            return valid ? SLUICE_E_EXISTS : SLUICE_E_INVALID;
        }
        if (!is_placed(m, s)) {
            return SLUICE_E_CONFLICT;
        }
    }
    return SLUICE_E_OK;
}

static int check_cluster(const struct controller_machine *m, const struct controller_entry *e,
                         const struct controller_machine *image)
{
    if (image->keys == NULL || image->index > MACHINE_INDEX_MAX || m->index_base != 0) {
        return SLUICE_E_INVALID;
    }
    for (unsigned i = 0; i < m->n_streams; i++) {
        if (!restore_discards_stream(m->streams[i], m->level)) {
            return SLUICE_E_EXISTS;
        }
    }
    return m->keys != NULL && m->keys->version == e->known ? SLUICE_E_OK : SLUICE_E_CONFLICT;
}

static void discard_streams(struct controller_machine *m)
{
    while (m->n_streams > 0) {
        struct controller_entry deletion = {.done = true};
        struct controller_result unused = {0};
        m->streams[0]->status = STREAM_DELETING;
        memcpy(deletion.stream_id, m->streams[0]->id, sizeof deletion.stream_id);
        machine_stream_delete(m, &deletion, &unused);
    }
}

static void adopt_objects(struct access_state **to, struct access_state **from, uint64_t index)
{
    access_state_unref(*to);
    *to = *from;
    *from = NULL;
    if (*to == NULL) {
        return;
    }
    /* No map refers to them yet. Nodes cache objects by index, so no index may be reused. */
    struct access_object *objects = (struct access_object *)(uintptr_t)(*to)->objects;
    for (unsigned i = 0; i < (*to)->n; i++) {
        objects[i].index += RESTORE_INDEX_JUMP;
    }
    (*to)->version = index;
}

static void adopt_cluster(struct controller_machine *m, struct controller_machine *image,
                          uint32_t owner)
{
    m->index_base = image->index + RESTORE_INDEX_JUMP;
    m->index += m->index_base;
    m->restored_owner = owner;
    struct key_draft d;
    key_draft_begin(&d, image->keys);
    d.version = m->index;
    cluster_keys_unref(m->keys);
    m->keys = key_draft_end(&d);
    adopt_objects(&m->access, &image->access, m->index);
    adopt_objects(&m->jobs, &image->jobs, m->index);
    if (image->config != NULL) {
        map_config_unref(m->config);
        m->config = map_config_new(m->index, image->config->bytes, image->config->n);
    }
    free(m->accounts);
    m->accounts = image->accounts;
    m->n_accounts = image->n_accounts;
    image->accounts = NULL;
}

static void adopt_streams(struct controller_machine *m, struct controller_machine *image)
{
    for (unsigned i = 0; i < image->n_streams; i++) {
        struct map_stream *s = image->streams[i];
        for (unsigned k = 0; k < s->n_shards; k++) {
            s->shards[k].group = m->next_group++;
        }
        if (m->level >= FEATURE_LEVEL_KAFKA) {
            partition_chains_begin(s);
        }
        bool inserted = machine_stream_insert(m, s);
        sluice_assert(inserted);
        machine_usage_track(m, s->id);
    }
    m->resource_bytes += image->resource_bytes;
    image->n_streams = 0;
}

void machine_adopt(struct controller_machine *m, const struct controller_entry *e,
                   struct controller_result *r)
{
    struct controller_machine *image = NULL;
    if (controller_machine_restore(&image, e->image, e->image_len) != SLUICE_E_OK ||
        image->level > m->level) {
        controller_machine_free(image);
        r->code = SLUICE_E_INVALID;
        return;
    }
    bool whole = e->owner != 0;
    r->code = whole ? check_cluster(m, e, image) : SLUICE_E_OK;
    if (r->code == SLUICE_E_OK) {
        r->code = check_streams(m, image, whole);
    }
    if (r->code == SLUICE_E_OK) {
        if (whole) {
            discard_streams(m);
            adopt_cluster(m, image, e->owner);
        }
        adopt_streams(m, image);
    }
    controller_machine_free(image);
}
