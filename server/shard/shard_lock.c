/* A shard's refusals because of unusable keys. The internal streams and views that are derived
 * from a source's records are locked while the source's key is unusable. This also covers data that
 * another key encrypts, or none. */
#include "proto/util/err.h"
#include "server/keys/key_error.h"
#include "server/shard/shard.h"
#include "server/shard/shard_batches.h"
#include "server/state/key_state.h"
#include "server/state/map/map_internal.h"
#include "server/state/map/map_origins.h"

/* Returns the reason's buffer. It never moves, because reads and subscriptions point to it. */
static char *get_reason_buffer(struct shard *s)
{
    if (s->lock_reason == NULL) {
        s->lock_reason = xmalloc(ERR_MAX);
    }
    return s->lock_reason;
}

int shard_key_code(struct shard *s, const uint8_t key[16], int code, const char **err)
{
    const struct cluster_map *map = s->lane->map;
    const struct map_stream *m =
        map != NULL ? cluster_map_stream_by_id(map, s->state.identity.stream_id) : NULL;
    const struct keyring *have = sealer_keys(s->lane->sealer);
    bool known = m != NULL && m->settings.version >= s->state.settings.version && have != NULL &&
                 (map->keys == NULL || keyring_keys(have)->version >= map->keys->version);
    if (code == SLUICE_E_KEY_NOT_FOUND && !known) {
        *err = "this node has not received the key yet";
        return SLUICE_E_KEY_UNAVAILABLE;
    }
    char reason[KEY_ERROR_MAX];
    if (have != NULL && key_error_describe(keyring_keys(have), key, reason) == code) {
        err_set(get_reason_buffer(s), "%s", reason);
        s->lock_map_version = 0; /* the lock's reason was overwritten */
        *err = s->lock_reason;
    }
    return code;
}

int shard_lock_code(struct shard *s, const char **err)
{
    const struct cluster_map *m = s->lane->map;
    if (m != NULL && s->state.opened && s->lock_map_version != m->version) {
        const struct map_stream *own = cluster_map_stream_by_id(m, s->state.identity.stream_id);
        const struct map_stream *source = own != NULL ? map_internal_locked_source(m, own) : NULL;
        char title[STREAM_TITLE_MAX], reason[KEY_ERROR_MAX];
        s->lock_map_version = m->version;
        uint8_t key[16];
        bool deleted = source != NULL && map_origins_find_unusable_key(m, source, key);
        s->lock_code =
            source != NULL ? key_error_describe(m->keys, deleted ? key : source->key, reason) : 0;
        if (s->lock_code != 0) {
            err_set(get_reason_buffer(s), "this data is derived from the records of %s%s: %s",
                    deleted ? "a deleted source of " : "", stream_title(source->name, title),
                    reason);
        }
    }
    *err = s->lock_code != 0 ? s->lock_reason : *err;
    return s->lock_code;
}
