/* Lists the keys whose stored policies will be enforced; see level_notices.h.
 *
 * Each such key is listed. Whether a caller loses access can depend on the address, the time and
 * the session of a request, so an evaluation here could miss some. */
#include <stdlib.h>

#include "server/control/health/health_impl.h"
#include "server/control/health/level_notices.h"
#include "server/state/key_state.h"

void level_check_key_policies(struct controller *c, struct level_notices *notices)
{
    const struct cluster_keys *keys = c->map->keys;
    if (keys == NULL || !settings_auth(c->settings) || c->settings->strict_keys) {
        return;
    }
    unsigned *streams = xcalloc(keys->n_keys + 1, sizeof *streams);
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        const struct cluster_key *k = s->key_name != NULL ? cluster_keys_find(keys, s->key) : NULL;
        if (k != NULL && !map_stream_hidden(s)) {
            streams[k - keys->keys]++;
        }
    }
    for (unsigned i = 0; i < keys->n_keys; i++) {
        char id[37];
        key_id_text(keys->keys[i].id, id);
        if (keys->keys[i].resource.policy != NULL) {
            level_notices_add(notices,
                              "The policy of key %s in account %s is enforced from feature level "
                              "%d. Users and jobs that it does not allow will lose the key and its "
                              "%u stream%s.",
                              id, keys->keys[i].account, FEATURE_LEVEL_SAFE_DEFAULTS, streams[i],
                              streams[i] == 1 ? "" : "s");
        }
    }
    free(streams);
}
