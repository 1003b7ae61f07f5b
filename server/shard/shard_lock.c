/* Locks the internal streams that are derived from a source's records while the source's key is
 * unusable. This also covers data that another key encrypts, or none. */
#include "proto/util/err.h"
#include "server/shard/shard.h"
#include "server/state/key_state.h"
#include "server/state/map_internal.h"

int shard_lock_code(struct shard *s, const char **err)
{
    const struct cluster_map *m = s->lane->map;
    if (m != NULL && s->state.opened && s->lock_map_version != m->version) {
        const struct map_stream *own = cluster_map_stream_by_id(m, s->state.identity.stream_id);
        const struct map_stream *source = own != NULL ? map_internal_locked_source(m, own) : NULL;
        s->lock_map_version = m->version;
        s->lock_code =
            source != NULL ? cluster_key_usable(cluster_keys_find(m->keys, source->key)) : 0;
        if (source != NULL) {
            char title[STREAM_TITLE_MAX];
            s->lock_reason = xrealloc(s->lock_reason, ERR_MAX);
            err_set(s->lock_reason, "this data is derived from the records of %s: %s",
                    stream_title(source->name, title), sluice_error_text(s->lock_code));
        }
    }
    *err = s->lock_code != 0 ? s->lock_reason : *err;
    return s->lock_code;
}
