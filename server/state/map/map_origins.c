/* See map_origins.h. */
#include "server/state/map/map_origins.h"

#include <stdio.h>
#include <string.h>

#include "proto/util/array.h"
#include "proto/util/strbuf.h"
#include "server/state/key_state.h"
#include "server/state/map_resource.h"

bool map_origins_is_setting(const char *name)
{
    return strcmp(name, ORIGIN_NAMES) == 0 || strcmp(name, ORIGIN_KEYS) == 0;
}

static bool get_entry(const char *list, unsigned i, char out[NAME_MAX_LEN + 1])
{
    for (const char *p = list; p != NULL && *p != '\0'; p += strspn(p, " ")) {
        size_t len = strcspn(p, " ");
        if (i-- == 0) {
            snprintf(out, NAME_MAX_LEN + 1, "%.*s", (int)len, p);
            return true;
        }
        p += len;
    }
    return false;
}

static bool has_entry(const char *list, const char *wanted)
{
    char entry[NAME_MAX_LEN + 1];
    for (unsigned i = 0; get_entry(list, i, entry); i++) {
        if (strcmp(entry, wanted) == 0) {
            return true;
        }
    }
    return false;
}

bool map_origins_get_name(const struct map_stream *s, unsigned i, char out[NAME_MAX_LEN + 1])
{
    return get_entry(map_stream_config(s, ORIGIN_NAMES), i, out);
}

bool map_origins_get_key(const struct map_stream *s, unsigned i, uint8_t out[16])
{
    char id[NAME_MAX_LEN + 1];
    return get_entry(map_stream_config(s, ORIGIN_KEYS), i, id) && key_id_parse(id, strlen(id), out);
}

bool map_origins_find_unusable_key(const struct cluster_map *m, const struct map_stream *s,
                                   uint8_t out[16])
{
    for (unsigned i = 0; map_origins_get_key(s, i, out); i++) {
        if (cluster_key_usable(cluster_keys_find(m->keys, out)) != 0) {
            return true;
        }
    }
    return false;
}

bool map_origins_add(struct map_resource *configs, const char *setting, const char *list)
{
    size_t at = ARRAY_INDEX_OF(configs->tags, configs->n_tags, .key, setting);
    struct strbuf value = {0};
    strbuf_puts(&value, at < configs->n_tags ? configs->tags[at].value : "");
    char entry[NAME_MAX_LEN + 1];
    for (unsigned i = 0; get_entry(list, i, entry); i++) {
        if (!has_entry(value.data, entry)) {
            strbuf_printf(&value, "%s%s", value.len > 0 ? " " : "", entry);
        }
    }
    const struct map_tag tag = {(char *)setting, value.data};
    const struct resource_change change = {.tags = &tag, .n_tags = value.len > 0};
    struct map_resource changed;
    bool fits =
        value.len <= TAG_VALUE_BYTES && map_resource_change(configs, &change, &changed) == 0;
    if (fits) {
        map_resource_unref(configs);
        *configs = changed;
    }
    strbuf_free(&value);
    return fits;
}

bool map_origins_inherit(struct map_resource *configs, const struct map_stream *from)
{
    return map_origins_add(configs, ORIGIN_NAMES, map_stream_config(from, ORIGIN_NAMES)) &&
           map_origins_add(configs, ORIGIN_KEYS, map_stream_config(from, ORIGIN_KEYS));
}
