/* See key_error.h. */
#include "server/keys/key_error.h"

#include <stdio.h>

#include "server/state/key_state.h"

int key_error_describe(const struct cluster_keys *keys, const uint8_t id[16],
                       char out[KEY_ERROR_MAX])
{
    const struct cluster_key *key = cluster_keys_find(keys, id);
    int code = cluster_key_usable(key);
    if (code == 0) {
        return 0;
    }
    char name[37];
    key_id_text(id, name);
    if (key == NULL) {
        snprintf(out, KEY_ERROR_MAX, "no such key: %s has been deleted, which cannot be undone",
                 name);
    } else if (key->status == KEY_DISABLED) {
        snprintf(out, KEY_ERROR_MAX, "the key is disabled: run 'sluice key enable %s'", name);
    } else if (key->status == KEY_PENDING_DELETION) {
        snprintf(out, KEY_ERROR_MAX,
                 "the key is pending deletion: run 'sluice key cancel-deletion %s', then enable it",
                 name);
    } else {
        snprintf(out, KEY_ERROR_MAX, "the key has no key material: run 'sluice key import %s FILE'",
                 name);
    }
    return code;
}
