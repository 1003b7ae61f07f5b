/* controller_machine_adopt.c: applies ADOPT, which restores a cluster or a stream from an image
 * (restore_image.h). */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/internal_stream.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/key_draft.h"
#include "server/state/map/map_config.h"
#include "server/state/map/partition_chains.h"
#include "server/state/restore/restore_copy.h"
#include "server/state/restore/restore_image.h"
#include "server/state/restore/restore_lineage.h"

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
    return machine_stream_by_id(m, s->id) != NULL ||
           machine_stream_by_name(m, s->account, s->name) != NULL;
}

static bool is_replacement(const struct controller_machine *image)
{
    bool has_source =
        image->n_streams == 2 || (image->n_streams == 1 && !map_stream_hidden(image->streams[0]));
    return has_source && restore_copy_source(image)->replacing_below != 0;
}

static int check_streams(const struct controller_machine *m, const struct controller_machine *image,
                         bool whole)
{
    uint64_t index = whole ? image->index : m->index;
    if (m->n_streams + image->n_streams > cluster_stream_limit(m->level) ||
        controller_machine_counted_shards(m) + controller_machine_counted_shards(image) >
            restore_shard_limit(m->level, whole) ||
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
        if (!valid || (!whole && !is_replacement(image) && has_stream_like(m, s))) {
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

static void discard_stream(struct controller_machine *m, struct map_stream *s)
{
    struct controller_entry deletion = {.done = true};
    struct controller_result unused = {0};
    machine_touch(m, s);
    s->status = STREAM_DELETING;
    memcpy(deletion.stream_id, s->id, sizeof deletion.stream_id);
    machine_stream_delete(m, &deletion, &unused);
    machine_usage_track(m, deletion.stream_id);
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

static void assign_groups(struct controller_machine *m, struct map_stream *s)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        s->shards[i].group = m->next_group++;
    }
}

static void adopt_streams(struct controller_machine *m, struct controller_machine *image)
{
    for (unsigned i = 0; i < image->n_streams; i++) {
        struct map_stream *s = image->streams[i];
        assign_groups(m, s);
        if (m->level >= FEATURE_LEVEL_KAFKA) {
            partition_chains_begin(s);
        }
        bool inserted = machine_stream_insert(m, s);
        sluice_assert(inserted);
        machine_usage_track(m, s->id);
        m->resource_bytes += machine_stream_resource_bytes(s);
    }
    image->n_streams = 0;
}

/* ---- the replacement of a live stream ---- */

int machine_stream_replacing(struct controller_machine *m, const struct controller_entry *e)
{
    struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    if (s == NULL || s->n_partitions == 0) {
        return SLUICE_E_NOT_FOUND;
    }
    s->settings.version += e->done && s->replacing_below != 0; /* retention applies again */
    s->replacing_below = e->done ? 0 : s->next_shard;
    return SLUICE_E_OK;
}

static bool is_copy_of(const struct map_stream *copy, const struct map_stream *s)
{
    return strcmp(copy->account, s->account) == 0 &&
           strcmp(copy->name, internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, s->id).text) == 0;
}

/* Returns true if the shards that are being replaced have ended, and take part in no reshard. */
static bool has_final_shards(const struct map_stream *s)
{
    for (unsigned i = map_stream_count_shards_below(s, s->replacing_below); i-- > 0;) {
        if (!s->shards[i].ended || s->shards[i].coming || s->shards[i].reshard != 0) {
            return false;
        }
    }
    return true;
}

static bool may_replace(const struct controller_machine *m, const struct controller_machine *image)
{
    const struct map_stream *s = restore_copy_source(image), *live = machine_stream_by_id(m, s->id);
    if (live == NULL || live->status == STREAM_DELETING ||
        live->replacing_below != s->replacing_below || s->n_partitions > live->n_partitions ||
        s->shards[s->n_shards - 1].shard >= s->replacing_below) {
        return false;
    }
    for (unsigned i = 0; i < image->n_streams; i++) {
        const struct map_stream *copy = image->streams[i];
        const struct map_stream *same = machine_stream_by_id(m, copy->id);
        if (copy != s && (!is_copy_of(copy, live) || (same != NULL && !is_copy_of(same, live)))) {
            return false;
        }
    }
    return has_final_shards(live) && has_final_shards(s);
}

static void replace_shards(struct controller_machine *m, struct map_stream *live,
                           struct map_stream *s)
{
    unsigned replaced = map_stream_count_shards_below(live, live->replacing_below);
    unsigned kept = live->n_shards - replaced;
    for (unsigned i = 0; i < replaced; i++) {
        id_table_take(&m->groups, live->shards[i].group);
    }
    assign_groups(m, s);
    struct map_shard *all = xcalloc((size_t)s->n_shards + kept, sizeof *all);
    memcpy(all, s->shards, s->n_shards * sizeof *all);
    memcpy(all + s->n_shards, live->shards + replaced, kept * sizeof *all);
    free(live->shards);
    live->shards = all;
    live->n_shards = s->n_shards + kept;
    m->n_shards = m->n_shards - replaced + s->n_shards;
    machine_index_shards(m, live);
}

/* Removes the live compacted copy, and leaves only the point's copy in the image, if it has one. */
static void replace_stream(struct controller_machine *m, struct controller_machine *image)
{
    struct map_stream *s = restore_copy_source(image), *live = machine_stream_by_id(m, s->id);
    machine_touch(m, live);
    replace_shards(m, live, s);
    m->resource_bytes -= machine_stream_resource_bytes(live);
    restore_lineage_take_settings(live, s);
    m->resource_bytes += machine_stream_resource_bytes(live);
    live->restore_number = s->restore_number;
    live->restored_below = live->replacing_below;
    live->replacing_below = 0;
    machine_usage_track(m, live->id);
    for (unsigned i = m->n_streams; i-- > 0;) {
        if (is_copy_of(m->streams[i], live)) {
            discard_stream(m, m->streams[i]);
        }
    }
    image->n_streams--;
    image->streams[0] = image->streams[image->streams[0] == s ? image->n_streams : 0];
    machine_stream_free(s);
}

/* ---- the entry ---- */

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
    bool replaces = !whole && is_replacement(image);
    r->code = whole                                ? check_cluster(m, e, image)
              : replaces && !may_replace(m, image) ? SLUICE_E_CONFLICT
                                                   : SLUICE_E_OK;
    if (r->code == SLUICE_E_OK) {
        r->code = check_streams(m, image, whole);
    }
    if (r->code == SLUICE_E_OK) {
        if (whole) {
            while (m->n_streams > 0) {
                discard_stream(m, m->streams[0]);
            }
            adopt_cluster(m, image, e->owner);
        } else if (replaces) {
            replace_stream(m, image);
        }
        adopt_streams(m, image);
    }
    controller_machine_free(image);
}
