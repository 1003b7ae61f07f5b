/* config_rules.c: see config_rules.h. */
#include "server/control/config/config_rules.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "server/control/config/voter_setting.h"

#define FROM_FILES SLUICE__CLUSTER_SETTING__SOURCE__FILES
#define FROM_COMMAND SLUICE__CLUSTER_SETTING__SOURCE__COMMAND

static bool equal(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* Returns true if `value` is how newer programs report files for which older ones report `old`. */
static bool is_renamed_default(const char *name, const char *old, const char *value)
{
    return voter_setting_is_unset(name, value) && equal(old, VOTERS_OLD_DEFAULT);
}

static void replace_string(char **field, const char *value)
{
    char *copy = xstrdup(value);
    if (*field != protobuf_c_empty_string) {
        free(*field);
    }
    *field = copy;
}

Sluice__ClusterConfig *config_load(const struct map_config *stored)
{
    Sluice__ClusterConfig *config =
        stored != NULL ? sluice__cluster_config__unpack(unpack_memory(), stored->n, stored->bytes)
                       : NULL;
    if (config == NULL) {
        config = xmalloc(sizeof *config);
        sluice__cluster_config__init(config);
    }
    return config;
}

void config_free(Sluice__ClusterConfig *config)
{
    sluice__cluster_config__free_unpacked(config, NULL);
}

Sluice__ClusterSetting *config_find(const Sluice__ClusterConfig *config, const char *name)
{
    for (size_t i = 0; i < config->n_settings; i++) {
        if (equal(config->settings[i]->name, name)) {
            return config->settings[i];
        }
    }
    return NULL;
}

Sluice__NodeSetting *config_find_node(const Sluice__ClusterSetting *s, uint32_t node)
{
    for (size_t i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i]->node == node) {
            return s->nodes[i];
        }
    }
    return NULL;
}

/* ---- the nodes' files ---- */

static Sluice__ClusterSetting *add_setting(Sluice__ClusterConfig *config, const char *name)
{
    Sluice__ClusterSetting *s = xmalloc(sizeof *s);
    sluice__cluster_setting__init(s);
    s->name = xstrdup(name);
    config->settings =
        xrealloc(config->settings, (config->n_settings + 1) * sizeof *config->settings);
    config->settings[config->n_settings++] = s;
    return s;
}

/* A new node's files count as unchanged since the command, unless it joins in the middle of a
 * rollout and already has the new value. */
static const char *overridden_for_new_node(const Sluice__ClusterSetting *s, const char *value)
{
    for (size_t i = 0; i < s->n_nodes; i++) {
        if (equal(s->nodes[i]->value, value) && !equal(s->nodes[i]->overridden, value)) {
            return s->nodes[i]->overridden;
        }
    }
    return value;
}

static void add_node(Sluice__ClusterSetting *s, uint32_t node, const char *value)
{
    Sluice__NodeSetting *x = xmalloc(sizeof *x);
    sluice__node_setting__init(x);
    x->node = node;
    x->value = xstrdup(value);
    if (s->source == FROM_COMMAND) {
        x->overridden = xstrdup(overridden_for_new_node(s, value));
    }
    s->nodes = xrealloc(s->nodes, (s->n_nodes + 1) * sizeof *s->nodes);
    size_t at = s->n_nodes++;
    for (; at > 0 && s->nodes[at - 1]->node > node; at--) {
        s->nodes[at] = s->nodes[at - 1];
    }
    s->nodes[at] = x;
}

void config_record(Sluice__ClusterConfig *config, uint32_t node, const char *name,
                   const char *value)
{
    if (!settings_belongs_to_cluster(name) || value[0] == '\0' ||
        strlen(value) >= SETTING_VALUE_MAX) {
        return;
    }
    Sluice__ClusterSetting *s = config_find(config, name);
    s = s != NULL ? s : add_setting(config, name);
    Sluice__NodeSetting *x = config_find_node(s, node);
    if (x == NULL) {
        add_node(s, node, value);
    } else if (!equal(x->value, value)) {
        if (is_renamed_default(name, x->overridden, value)) {
            replace_string(&x->overridden, value); /* an upgrade must not undo a command */
        }
        replace_string(&x->value, value);
    }
}

void config_record_files(Sluice__ClusterConfig *config, uint32_t node, const struct settings *files)
{
    const char *name;
    for (size_t i = 0; (name = settings_cluster_name(i)) != NULL; i++) {
        char value[SETTING_VALUE_MAX];
        settings_format(files, name, value);
        config_record(config, node, name, value);
    }
}

void config_forget_node(Sluice__ClusterConfig *config, uint32_t node)
{
    for (size_t i = 0; i < config->n_settings; i++) {
        Sluice__ClusterSetting *s = config->settings[i];
        size_t kept = 0;
        for (size_t k = 0; k < s->n_nodes; k++) {
            if (s->nodes[k]->node == node) {
                sluice__node_setting__free_unpacked(s->nodes[k], NULL);
            } else {
                s->nodes[kept++] = s->nodes[k];
            }
        }
        s->n_nodes = kept;
    }
}

/* ---- deciding ---- */

static size_t count_nodes_with(const Sluice__ClusterSetting *s, const char *value)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n_nodes; i++) {
        n += equal(s->nodes[i]->value, value);
    }
    return n;
}

static const char *danger_of_change(const char *name, const char *from, const char *to)
{
    if (equal(name, "time-scale") && strverscmp(to, from) > 0) {
        return "it shortens the retention of all streams, and deletes their older records";
    }
    if (equal(name, "encryption") && equal(from, "true") && equal(to, "false")) {
        return "new records of streams without a KMS key are then stored unencrypted, unless an "
               "object store is set without --plain";
    }
    return NULL;
}

const char *config_danger(const Sluice__ClusterSetting *s, const char *value)
{
    return danger_of_change(s->name, s->value, value);
}

static bool is_better(const Sluice__ClusterSetting *s, const char *a, const char *b)
{
    if (danger_of_change(s->name, a, b) != NULL || danger_of_change(s->name, b, a) != NULL) {
        return danger_of_change(s->name, a, b) != NULL;
    }
    size_t with_a = count_nodes_with(s, a), with_b = count_nodes_with(s, b);
    return with_a != with_b ? with_a > with_b : strverscmp(a, b) > 0; /* "true" is above "false" */
}

const char *config_choose(const Sluice__ClusterSetting *s)
{
    const char *best = s->n_nodes > 0 ? s->nodes[0]->value : s->value;
    for (size_t i = 1; i < s->n_nodes; i++) {
        best = is_better(s, s->nodes[i]->value, best) ? s->nodes[i]->value : best;
    }
    return best;
}

void config_set(Sluice__ClusterSetting *s, const char *value)
{
    s->source = value != NULL ? FROM_COMMAND : FROM_FILES;
    replace_string(&s->value, value != NULL ? value : config_choose(s));
    for (size_t i = 0; i < s->n_nodes; i++) {
        replace_string(&s->nodes[i]->overridden, value != NULL ? s->nodes[i]->value : "");
    }
}

/* Returns true if all recorded files have one value, and that value should be the cluster's. */
static bool files_prevail(const Sluice__ClusterSetting *s)
{
    if (s->n_nodes == 0 || count_nodes_with(s, s->nodes[0]->value) < s->n_nodes) {
        return false;
    }
    bool all_changed = true;
    for (size_t i = 0; i < s->n_nodes; i++) {
        all_changed = all_changed && !equal(s->nodes[i]->value, s->nodes[i]->overridden);
    }
    return all_changed || equal(s->value, s->nodes[0]->value);
}

void config_decide(Sluice__ClusterConfig *config, const uint32_t *members, unsigned n_members,
                   bool majority_suffices)
{
    for (size_t i = 0; i < config->n_settings; i++) {
        Sluice__ClusterSetting *s = config->settings[i];
        unsigned known = 0;
        for (unsigned k = 0; k < n_members; k++) {
            known += config_find_node(s, members[k]) != NULL;
        }
        bool all = known == n_members;
        bool first = s->value[0] == '\0' && (all || (majority_suffices && 2 * known > n_members));
        if (settings_belongs_to_cluster(s->name) && (first || (all && files_prevail(s)))) {
            config_set(s, NULL);
        }
    }
}

bool config_restore(Sluice__ClusterConfig *config, const Sluice__ClusterConfig *backup,
                    const struct settings *current)
{
    bool changed = false;
    for (size_t i = 0; i < backup->n_settings; i++) {
        const Sluice__ClusterSetting *old = backup->settings[i];
        Sluice__ClusterSetting *s = config_find(config, old->name);
        char value[SETTING_VALUE_MAX], err[ERR_MAX];
        if (old->source == FROM_COMMAND && s != NULL && s->source == FROM_FILES &&
            settings_parse_change(current, old->name, old->value, value, err) == SLUICE_E_OK &&
            !equal(s->value, value) && config_danger(s, value) == NULL) {
            config_set(s, value);
            changed = true;
        }
    }
    return changed;
}

/* ---- reading ---- */

bool config_node_differs(const Sluice__ClusterSetting *s, const Sluice__NodeSetting *node)
{
    return s->value[0] != '\0' && !equal(node->value, s->value) &&
           !equal(node->value, node->overridden) &&
           !is_renamed_default(s->name, s->value, node->value);
}

void config_apply(const Sluice__ClusterConfig *config, struct settings *s)
{
    for (size_t i = 0; i < config->n_settings; i++) {
        const Sluice__ClusterSetting *x = config->settings[i];
        char err[ERR_MAX];
        if (x->value[0] != '\0' && settings_belongs_to_cluster(x->name)) {
            settings_set(s, x->name, x->value, err); /* its proposer has validated it */
        }
    }
}
