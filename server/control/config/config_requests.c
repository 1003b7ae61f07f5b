/* config_requests.c: the requests that list, change and restore the cluster's settings. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/config/config.h"
#include "server/control/config/config_rules.h"
#include "server/control/config/voter_setting.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/control/store_guard.h"

/* ---- listing ---- */

/* Adds the fields that only replies have. */
static void describe_setting(Sluice__ClusterSetting *s, unsigned level)
{
    char value[SETTING_VALUE_MAX];
    settings_format(NULL, s->name, value);
    bool old = level < FEATURE_LEVEL_RECOVERY && voter_setting_is_unset(s->name, value);
    s->default_value = xstrdup(old ? VOTERS_OLD_DEFAULT : value);
    s->files_only = settings_is_files_only(s->name);
    for (size_t i = 0; i < s->n_nodes; i++) {
        s->nodes[i]->differs = config_node_differs(s, s->nodes[i]);
    }
}

/* Replies with the setting `only`, or with all if that is NULL. */
static void send_settings(struct call *call, uint8_t kind, const char *only)
{
    struct controller *c = call->c;
    Sluice__ClusterConfig *all = message_clone(&config_view(c)->base);
    Sluice__ClusterSetting *list[CLUSTER_SETTINGS_MAX];
    Sluice__ClusterConfig config = SLUICE__CLUSTER_CONFIG__INIT;
    config.settings = list;
    const char *name;
    for (size_t i = 0; (name = settings_cluster_name(i)) != NULL; i++) {
        Sluice__ClusterSetting *s = config_find(all, name);
        if (s != NULL && (only == NULL || strcmp(name, only) == 0)) {
            describe_setting(s, c->map->level);
            list[config.n_settings++] = s;
        }
    }
    Sluice__ConfigReply reply = SLUICE__CONFIG_REPLY__INIT;
    reply.config = &config;
    reply.stored = c->map->config != NULL;
    reply.map_version = c->map->version;
    call_answer(call, kind, &reply);
    config_free(all);
}

void config_serve_list(struct call *call)
{
    Sluice__Empty *m = sluice__empty__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
        return;
    }
    sluice__empty__free_unpacked(m, NULL);
    const struct cluster_map *map = call->c->map;
    if (map == NULL || (map->config == NULL && !controller_ready(call->c))) {
        call_error(call, SLUICE_E_NO_CONTROLLER, NULL); /* only the leader has the nodes' values */
    } else {
        send_settings(call, FRAME_CONFIG_LIST_REPLY, NULL);
    }
}

bool config_fill_status(struct controller *c, Sluice__ClusterStatusReply *reply,
                        struct config_status *buffer)
{
    const Sluice__ClusterConfig *view = config_view(c);
    const Sluice__NodeInfo *first = NULL;
    size_t total = 0;
    for (size_t i = 0; i < reply->n_nodes; i++) {
        Sluice__NodeInfo *n = reply->nodes[i];
        n->settings_differing = buffer->names[i];
        for (size_t k = 0; k < view->n_settings; k++) {
            const Sluice__ClusterSetting *s = view->settings[k];
            const Sluice__NodeSetting *own = config_find_node(s, n->id);
            if (own != NULL && config_node_differs(s, own) &&
                n->n_settings_differing < CLUSTER_SETTINGS_MAX) {
                n->settings_differing[n->n_settings_differing++] = s->name;
                first = first != NULL ? first : n;
                total++;
            }
        }
    }
    if (first == NULL) {
        return false;
    }
    const Sluice__ClusterSetting *s = config_find(view, first->settings_differing[0]);
    char more[48] = "";
    if (total > 1) {
        snprintf(more, sizeof more, " (one of %zu differences)", total);
    }
    snprintf(buffer->note, sizeof buffer->note,
             "node %u has %s = %.40s in its files, but %s %.40s%s: see 'sluice cluster config'",
             first->id, s->name, config_find_node(s, first->id)->value,
             c->map->config != NULL ? "the cluster uses" : "other nodes have", s->value, more);
    return true;
}

/* ---- changing ---- */

int config_check_change(struct call *call, const Sluice__ConfigChange *m, const char **err)
{
    char value[SETTING_VALUE_MAX];
    /* Older nodes would keep deleting after 7 days. */
    bool is_retention = strcmp(m->name, "kafka-retention-ms") == 0 ||
                        strcmp(m->name, "kafka-offsets-retention-ms") == 0;
    call->level = is_retention ? FEATURE_LEVEL_KAFKA_RETENTION : FEATURE_LEVEL_CONFIG;
    if (strcmp(m->name, "copy-rate") == 0) {
        call->level = FEATURE_LEVEL_RECOVERY; /* older nodes would ignore the limit */
    }
    *err = call->reason;
    if (m->unset) {
        return settings_check_changeable(m->name, call->reason);
    }
    int code = settings_parse_change(call->c->settings, m->name, m->value, value, call->reason);
    if (code == SLUICE_E_OK && voter_setting_is_unset(m->name, value)) {
        call->level = FEATURE_LEVEL_RECOVERY;
    }
    return code;
}

/* Returns a copy of the settings to change. Returns NULL after it has postponed the call. */
static Sluice__ClusterConfig *begin_change(struct call *call)
{
    const Sluice__ClusterConfig *view = config_view(call->c);
    if (call->c->map->config == NULL || controller_proposing(call->c, CONTROLLER_CONFIG)) {
        call_wait(call);
        return NULL;
    }
    return message_clone(&view->base);
}

static void propose_change(struct call *call, const Sluice__ClusterConfig *config,
                           const uint8_t *request_id,
                           void (*applied)(struct call *call, const struct controller_result *r))
{
    size_t n;
    uint8_t *bytes = message_pack(&config->base, &n);
    struct controller_entry e = {.kind = CONTROLLER_CONFIG,
                                 .known = call->c->map->config->version,
                                 .image = bytes,
                                 .image_len = (uint32_t)n};
    if (request_id != NULL) {
        memcpy(e.request_id, request_id, sizeof e.request_id);
    }
    call_propose(call, &e, applied);
    free(bytes);
}

static Sluice__ConfigChange *unpack_change(const struct call *call)
{
    Sluice__ConfigChange *m =
        sluice__config_change__unpack(unpack_memory(), call->len, call->message);
    sluice_assert(m != NULL); /* call_normalize() has packed it */
    return m;
}

static void finish_change(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
        return;
    }
    Sluice__ConfigChange *m = unpack_change(call);
    send_settings(call, FRAME_CONFIG_CHANGE_REPLY, m->name);
    sluice__config_change__free_unpacked(m, NULL);
}

static void change_setting(struct call *call, const Sluice__ConfigChange *m,
                           Sluice__ClusterConfig *config)
{
    Sluice__ClusterSetting *s = config_find(config, m->name);
    sluice_assert(s != NULL); /* the leader's own files have it */
    char value[SETTING_VALUE_MAX];
    int code = SLUICE_E_OK;
    if (m->unset) {
        snprintf(value, sizeof value, "%s", config_choose(s));
    } else {
        code = settings_parse_change(call->c->settings, m->name, m->value, value, call->reason);
    }
    if (code != SLUICE_E_OK) {
        call_error(call, code, call->reason);
    } else if (!m->confirmed && config_danger(s, value) != NULL) {
        err_set(call->reason, "changing %s from %s to %s needs a confirmation: %s", s->name,
                s->value, value, config_danger(s, value));
        call_error(call, SLUICE_E_REFUSED, call->reason);
    } else if (config_danger(s, value) == NULL || !store_guard_holds_call(call, NULL)) {
        config_set(s, m->unset ? NULL : value);
        propose_change(call, config, m->request_id.data, finish_change);
    }
}

void config_lead_change(struct call *call)
{
    Sluice__ConfigChange *m = unpack_change(call);
    struct controller_result known;
    if (controller_machine_known_request(call->c->machine, m->request_id.data, &known)) {
        finish_change(call, &known);
    } else {
        Sluice__ClusterConfig *config = begin_change(call);
        if (config != NULL) {
            change_setting(call, m, config);
        }
        config_free(config);
    }
    sluice__config_change__free_unpacked(m, NULL);
}

/* ---- restoring ---- */

bool config_lead_restore(struct call *call, const Sluice__ClusterConfig *backup,
                         void (*applied)(struct call *call, const struct controller_result *r))
{
    Sluice__ClusterConfig *config = begin_change(call);
    if (config == NULL) {
        return true;
    }
    bool changed = config_restore(config, backup, call->c->settings);
    if (changed) {
        propose_change(call, config, NULL, applied);
    }
    config_free(config);
    return changed;
}

void config_prepare_image(struct controller *c, struct controller_machine *image)
{
    Sluice__ClusterConfig *backup = config_load(controller_machine_config(image));
    Sluice__ClusterConfig *config = message_clone(&config_view(c)->base);
    size_t n = 0;
    bool changed = c->map->config != NULL && config_restore(config, backup, c->settings);
    uint8_t *bytes = changed ? message_pack(&config->base, &n) : NULL;
    restore_image_set_config(image, bytes, (uint32_t)n);
    free(bytes);
    config_free(config);
    config_free(backup);
}
