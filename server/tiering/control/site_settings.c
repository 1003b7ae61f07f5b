/* site_settings.c: see site_settings.h. */
#include "server/tiering/control/site_settings.h"

#include <stdlib.h>

#include "proto/feature_levels.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/config/config.h"
#include "server/control/config/config_rules.h"
#include "server/tiering/store/store_config.h"

static int compare_endpoints(const void *a, const void *b)
{
    return strcmp(((const struct private_endpoint *)a)->name,
                  ((const struct private_endpoint *)b)->name);
}

/* Policies refer to the names. The addresses differ between the sites. */
static void list_endpoint_names(const struct settings *s, char *out, size_t size)
{
    struct private_endpoint endpoints[PRIVATE_ENDPOINTS_MAX];
    char err[ERR_MAX];
    int n = private_endpoints_parse(s->private_endpoints, endpoints, err);
    qsort(endpoints, n > 0 ? (size_t)n : 0, sizeof *endpoints, compare_endpoints);
    out[0] = '\0';
    for (int i = 0; i < n; i++) {
        size_t len = strlen(out);
        snprintf(out + len, size - len, "%s%s", i > 0 ? "," : "", endpoints[i].name);
    }
}

static void read_node_settings(const struct controller *c, struct site_settings *out)
{
    const struct settings *s = &c->o.node->settings;
    list_endpoint_names(s, out->endpoint_names, sizeof out->endpoint_names);
    const char *const pairs[SITE_NODE_SETTINGS][2] = {{"auth", settings_auth(s) ? "on" : "off"},
                                                      {"kafka-msk-cluster", s->kafka_msk_cluster},
                                                      {"private-endpoints", out->endpoint_names}};
    for (size_t i = 0; i < SITE_NODE_SETTINGS; i++) {
        out->list[i] = &out->values[i];
        sluice__setting_value__init(out->list[i]);
        out->values[i].name = (char *)(uintptr_t)pairs[i][0];
        out->values[i].value = (char *)(uintptr_t)pairs[i][1];
    }
}

void site_settings_record(const struct controller *c, struct site_settings *buffer,
                          Sluice__StoreBackup *status)
{
    if (c->map->level >= FEATURE_LEVEL_SITE_SETTINGS) {
        read_node_settings(c, buffer);
        status->node_settings = buffer->list;
        status->n_node_settings = SITE_NODE_SETTINGS;
    }
}

static void compare_value(const char *name, const char *own, const char *original,
                          char differences[ERR_MAX])
{
    if (strcmp(own, original) != 0) {
        err_append(differences, "%s%s is '%s' instead of '%s'", differences[0] != '\0' ? "; " : "",
                   name, own, original);
    }
}

static void compare_cluster_settings(struct controller *c, const struct cluster_map *backup,
                                     char differences[ERR_MAX])
{
    static const char *const names[] = {"region", "account", "strict-keys"};
    Sluice__ClusterConfig *original = config_load(backup->config);
    Sluice__ClusterConfig *restored = message_clone(&config_view(c)->base);
    struct settings *own = xmalloc(sizeof *own);
    *own = *c->settings;
    config_restore(restored, original, c->settings);
    config_apply(restored, own);
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const Sluice__ClusterSetting *s = config_find(original, names[i]);
        char value[SETTING_VALUE_MAX];
        settings_format(own, names[i], value);
        if (s != NULL && s->value[0] != '\0') {
            compare_value(names[i], value, s->value, differences);
        }
    }
    free(own);
    config_free(restored);
    config_free(original);
}

static void compare_node_settings(const struct controller *c, const struct cluster_map *backup,
                                  char differences[ERR_MAX])
{
    const struct access_object *o = store_find_object(backup, STORE_BACKUP_NAME);
    Sluice__StoreBackup *status =
        o != NULL ? sluice__store_backup__unpack(unpack_memory(), o->n, o->body) : NULL;
    struct site_settings own;
    read_node_settings(c, &own);
    for (size_t i = 0; status != NULL && i < status->n_node_settings; i++) {
        const Sluice__SettingValue *original = status->node_settings[i];
        for (size_t k = 0; k < SITE_NODE_SETTINGS; k++) {
            if (strcmp(own.values[k].name, original->name) == 0) {
                compare_value(original->name, own.values[k].value, original->value, differences);
            }
        }
    }
    sluice__store_backup__free_unpacked(status, NULL);
}

void site_settings_compare(struct controller *c, const struct controller_machine *backup,
                           char differences[ERR_MAX])
{
    struct cluster_map *map = controller_machine_map(backup);
    differences[0] = '\0';
    compare_cluster_settings(c, map, differences);
    compare_node_settings(c, map, differences);
    cluster_map_unref(map);
}
