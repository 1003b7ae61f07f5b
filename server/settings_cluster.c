/* settings_cluster.c: see settings_cluster.h. */
#include "server/settings_cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/settings_impl.h"

#define COUNT(type, field, name, def, min, max, applies, text) \
    +(APPLIES_##applies >= APPLIES_CLUSTER) /* NOLINT(bugprone-macro-parentheses): a summand */
_Static_assert(0 SLUICE_SETTINGS(COUNT) <= CLUSTER_SETTINGS_MAX, "raise CLUSTER_SETTINGS_MAX");

const char *settings_cluster_name(size_t i)
{
    const struct setting *t;
    for (size_t k = 0; (t = setting_at(k)) != NULL; k++) {
        if (t->applies >= APPLIES_CLUSTER && i-- == 0) {
            return t->name;
        }
    }
    return NULL;
}

bool settings_belongs_to_cluster(const char *name)
{
    const struct setting *t = setting_find(name);
    return t != NULL && t->applies >= APPLIES_CLUSTER;
}

bool settings_is_files_only(const char *name)
{
    const struct setting *t = setting_find(name);
    return t != NULL && t->applies == APPLIES_FILES;
}

const char *setting_format_number(const struct setting *t, uint64_t v, char text[32])
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB", "TiB"};
    unsigned i = 0;
    while (t->type == TYPE_SIZE && v > 0 && v % 1024 == 0 && i + 1 < ARRAY_LEN(units)) {
        v /= 1024;
        i++;
    }
    snprintf(text, 32, "%llu%s", (unsigned long long)v, units[i]);
    return text;
}

void settings_format(const struct settings *s, const char *name, char value[SETTING_VALUE_MAX])
{
    const struct setting *t = setting_find(name);
    sluice_assert(t != NULL);
    const void *field = s != NULL ? (const char *)s + t->at : NULL;
    if (t->type == TYPE_TEXT) {
        snprintf(value, SETTING_VALUE_MAX, "%s", s != NULL ? (const char *)field : t->text_default);
    } else if (t->type == TYPE_BOOL) {
        bool on = s != NULL ? *(const bool *)field : t->number_default != 0;
        snprintf(value, SETTING_VALUE_MAX, "%s", on ? "true" : "false");
    } else {
        setting_format_number(t, s != NULL ? *(const uint64_t *)field : t->number_default, value);
    }
}

int settings_check_changeable(const char *name, char err[ERR_MAX])
{
    const struct setting *t = setting_find(name);
    if (t == NULL) {
        const char *meant = setting_meant(name);
        return meant != NULL ? setting_refuse_unknown(name, err)
                             : err_code(SLUICE_E_INVALID, err,
                                        "unknown setting \"%.60s\"; 'sluice cluster config' lists "
                                        "the cluster's settings",
                                        name);
    }
    if (strcmp(name, "seed-rate") == 0) {
        return err_code(SLUICE_E_INVALID, err,
                        "setting seed-rate belongs to each node, and limits each of its lanes: to "
                        "limit copies while the cluster runs, set copy-rate instead");
    }
    if (t->applies < APPLIES_CLUSTER) {
        return err_code(SLUICE_E_INVALID, err,
                        "setting %s belongs to each node: change it in the node's files, and "
                        "restart the node",
                        name);
    }
    if (t->applies == APPLIES_FILES) {
        return err_code(SLUICE_E_INVALID, err,
                        "setting %s is part of the ARNs and credentials that clients use, so a "
                        "change could lock everyone out: change it in the files of all nodes, and "
                        "restart them",
                        name);
    }
    return SLUICE_E_OK;
}

int settings_parse_change(const struct settings *s, const char *name, const char *value,
                          char canonical[SETTING_VALUE_MAX], char err[ERR_MAX])
{
    struct settings *changed = xmalloc(sizeof *changed);
    *changed = *s;
    int code = settings_check_changeable(name, err);
    code = code == SLUICE_E_OK ? settings_set(changed, name, value, err) : code;
    code = code == SLUICE_E_OK ? settings_check(changed, err) : code;
    if (code == SLUICE_E_OK) {
        settings_format(changed, name, canonical);
    }
    free(changed);
    return code;
}
