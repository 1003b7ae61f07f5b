/* lane_store.c: see lane_store.h. */
#include "server/tiering/store/lane_store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/keys/seal.h"
#include "server/state/controller_entry.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_config.h"
#include "server/state/map/map_compaction.h"

_Static_assert(STORE_LEVEL == (int)FEATURE_LEVEL_STORE, "shards and controller use one level");

static void reopen_store(struct lane *l)
{
    struct lane_store *s = l->store;
    char err[ERR_MAX] = "", quoted[ERR_MAX];
    const struct keyring *ring = sealer_keys(l->sealer);
    object_store_close(s->objects);
    s->objects = store_config_open(s->config->m, ring, l->env, &l->node->settings, err);
    /* At startup the map may arrive before the keys. */
    if (s->objects == NULL && l->number == 0 && ring != NULL && strcmp(err, s->error) != 0) {
        log_warn(&l->log, "cannot open the object store", "reason=\"%s\"",
                 log_quoted(quoted, sizeof quoted, err));
    }
    err_set(s->error, "%s", s->objects == NULL ? err : "");
}

void lane_store_update(struct lane *l)
{
    if (l->closing || store_find_object(l->map, STORE_CONFIG_NAME) == NULL) {
        return;
    }
    bool was_plain = l->store == NULL || l->store->plain;
    if (l->store == NULL) {
        l->store = xcalloc(1, sizeof *l->store);
        l->store->config = xcalloc(1, sizeof *l->store->config);
    }
    struct lane_store *s = l->store;
    if (store_config_update(s->config, l->map) || s->objects == NULL) {
        reopen_store(l);
    }
    s->owner = s->config->m->owner;
    s->handover = s->config->m->handover;
    s->awaits_claim = s->config->m->awaits_claim;
    s->local_hours = s->config->m->local_hours;
    s->backs_up = store_config_backs_up(s->config->m);
    s->plain = s->config->m->plain;
    if (was_plain && !s->plain && !l->settings.encryption && l->number == 0) {
        log_warn(&l->log,
                 "ignoring encryption = false, because the object store was set without "
                 "--plain",
                 NULL);
    }
    s->writable = s->objects != NULL && store_config_is_writable(s->config->m);
}

void lane_store_close(struct lane *l)
{
    if (l->store != NULL) {
        object_store_close(l->store->objects);
        store_config_deinit(l->store->config);
        free(l->store->config);
        free(l->store);
        l->store = NULL;
    }
}

bool lane_store_includes(const struct lane *l, const uint8_t stream_id[16])
{
    const struct map_stream *s =
        l->store != NULL ? cluster_map_stream_by_id(l->map, stream_id) : NULL;
    return s != NULL && !map_stream_has_items(s) &&
           (!map_stream_hidden(s) || l->store->backs_up ||
            (l->map->level >= FEATURE_LEVEL_TIERED_COPIES &&
             internal_stream_is(s->name, INTERNAL_COMPACTED_COPY))) &&
           !store_config_excludes(l->store->config->m, map_stream_store_id(l->map, s));
}

uint64_t lane_store_keep_deleted_ms(const struct lane *l)
{
    if (l->store == NULL || !l->store->backs_up) {
        return 0;
    }
    const Sluice__StoreConfig *m = l->store->config->m;
    return settings_expiry_ms(&l->settings,
                              (uint32_t)max_u64(m->keep_deleted_hours, m->recovery_window_hours));
}

bool lane_store_is_short_of_space(const struct lane *l, uint32_t node)
{
    return l->store != NULL && store_config_is_short_of_space(l->store->config->m, node);
}

struct object_request *store_owners_request(uint32_t owner)
{
    struct object_request *r = object_request_new(OBJECT_LIST, STORE_OWNERS);
    store_sequence_prefix(STORE_OWNERS, owner, 0, r->after);
    return r;
}

bool lane_store_is_owner(const struct lane *l, const struct object_request *owners)
{
    struct store_owners found = {0};
    if (l->store != NULL && l->store->writable) {
        store_owners_evaluate(l->store->config->m, owners, &found);
    }
    return store_owners_confirm(&found);
}

size_t store_shard_prefix(const uint8_t stream_id[16], uint32_t shard, char out[OBJECT_NAME_MAX])
{
    char id[33];
    *hex_write(id, stream_id, 16) = '\0';
    return (size_t)snprintf(out, OBJECT_NAME_MAX, STORE_EXTENTS "%s/%010" PRIu32 "/", id, shard);
}
