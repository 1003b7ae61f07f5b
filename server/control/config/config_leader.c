/* config_leader.c: collects the values in the nodes' files, and stores what follows from them. */
#include <stdlib.h>
#include <string.h>

#include "proto/message.h"
#include "server/control/config/config.h"
#include "server/control/config/config_rules.h"
#include "server/control/config/voter_setting.h"

/* A new leader waits so long for all nodes before a majority decides the first values. */
enum { ALL_REPORTS_MS = 5000 };

/* What the view depends on, apart from the reports. */
struct config_inputs {
    uint64_t version;
    uint32_t members[NODES_MAX], n_members, n_nodes, n_removed;
    uint32_t level, majority_suffices, leading;
};

struct config_control {
    /* the values in this node's files, for its reports */
    char own_text[CLUSTER_SETTINGS_MAX][SETTING_VALUE_MAX];
    Sluice__SettingValue own[CLUSTER_SETTINGS_MAX + 1], *own_list[CLUSTER_SETTINGS_MAX + 1];
    size_t n_own;

    Sluice__ClusterConfig *reported; /* the nodes' values, as received in this leadership */
    Sluice__ClusterConfig *view;     /* the stored settings with the reports; NULL: outdated */
    struct config_inputs inputs;
    bool pending;     /* the view should be stored, and is not yet */
    bool own_checked; /* this node has received its check of this view */
    char account[13]; /* for which c->administered was determined */
};

static void add_own_value(struct config_control *x, const char *name, const char *value)
{
    Sluice__SettingValue *v = x->own_list[x->n_own] = &x->own[x->n_own];
    x->n_own++;
    sluice__setting_value__init(v);
    v->name = (char *)(uintptr_t)name;
    v->value = (char *)(uintptr_t)value;
}

void config_open(struct controller *c)
{
    struct config_control *x = c->config = xcalloc(1, sizeof *x);
    const char *name;
    for (size_t i = 0; (name = settings_cluster_name(i)) != NULL; i++) {
        settings_format(&c->o.node->settings, name, x->own_text[i]);
        bool unset = voter_setting_is_unset(name, x->own_text[i]);
        add_own_value(x, name, unset ? VOTERS_OLD_DEFAULT : x->own_text[i]);
        if (unset) {
            add_own_value(x, VOTERS_UNSET_MARK, "");
        }
    }
    config_begin_leading(c);
}

void config_close(struct controller *c)
{
    config_free(c->config->reported);
    config_free(c->config->view);
    free(c->config);
}

static void discard_view(struct config_control *x)
{
    config_free(x->view);
    x->view = NULL;
}

void config_begin_leading(struct controller *c)
{
    struct config_control *x = c->config;
    config_free(x->reported);
    x->reported = config_load(NULL);
    config_record_files(x->reported, c->self, &c->o.node->settings);
    discard_view(x);
}

void config_fill_report(const struct controller *c, Sluice__Report *report)
{
    report->settings = c->config->own_list;
    report->n_settings = report->complete ? c->config->n_own : 0;
}

void config_receive_report(struct controller *c, const Sluice__Report *report)
{
    struct config_control *x = c->config;
    if (!report->complete) {
        return;
    }
    config_forget_node(x->reported, report->node); /* it may run an older program now */
    for (size_t i = 0; i < report->n_settings; i++) {
        const Sluice__SettingValue *v = report->settings[i];
        bool unset = strcmp(v->name, VOTERS_UNSET_MARK) == 0;
        config_record(x->reported, report->node, unset ? VOTERS_SETTING : v->name,
                      unset ? VOTERS_UNSET : v->value);
    }
    discard_view(x);
}

/* ---- the view ---- */

static void read_inputs(const struct controller *c, const struct cluster_map *map,
                        struct config_inputs *in)
{
    memset(in, 0, sizeof *in);
    in->version = map_config_version(map->config);
    in->n_nodes = map->n_nodes;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        const struct map_node *n = &map->nodes[i];
        in->n_removed += n->state == NODE_REMOVED;
        if (n->state != NODE_REMOVED && n->state != NODE_JOINING) {
            in->members[in->n_members++] = n->id;
        }
    }
    in->leading = c->leading && controller_ready(c);
    in->level = map->level;
    in->majority_suffices = in->level < FEATURE_LEVEL_CONFIG ||
                            controller_now(c) - c->leading_since_ms >= ALL_REPORTS_MS;
}

static void add_reports(struct config_control *x, const struct cluster_map *map)
{
    for (size_t i = 0; i < x->reported->n_settings; i++) {
        const Sluice__ClusterSetting *s = x->reported->settings[i];
        for (size_t k = 0; k < s->n_nodes; k++) {
            const char *value = s->nodes[k]->value;
            if (x->inputs.level < FEATURE_LEVEL_RECOVERY &&
                voter_setting_is_unset(s->name, value)) {
                value = VOTERS_OLD_DEFAULT;
            }
            config_record(x->view, s->nodes[k]->node, s->name, value);
        }
    }
    for (unsigned i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].state == NODE_REMOVED) {
            config_forget_node(x->view, map->nodes[i].id);
            config_forget_node(x->reported, map->nodes[i].id);
        }
    }
    config_decide(x->view, x->inputs.members, x->inputs.n_members, x->inputs.majority_suffices);
}

/* Returns the cluster's time scale, or 0 while no setting is decided. */
static uint64_t decided_time_scale(const Sluice__ClusterConfig *config)
{
    const Sluice__ClusterSetting *s = config_find(config, "time-scale");
    return s != NULL ? strtoull(s->value, NULL, 10) : 0;
}

static bool is_stored(const Sluice__ClusterConfig *config, const struct map_config *stored)
{
    size_t n;
    uint8_t *bytes = message_pack(&config->base, &n);
    bool same = stored != NULL && stored->n == n && memcmp(stored->bytes, bytes, n) == 0;
    free(bytes);
    return same;
}

const Sluice__ClusterConfig *config_view(struct controller *c)
{
    struct config_control *x = c->config;
    const struct cluster_map *map = controller_ready(c) ? controller_fresh_map(c) : c->map;
    if (map == NULL) {
        return x->reported;
    }
    struct config_inputs now;
    read_inputs(c, map, &now);
    if (x->view != NULL && memcmp(&now, &x->inputs, sizeof now) == 0) {
        return x->view;
    }
    discard_view(x);
    memcpy(&x->inputs, &now, sizeof now);
    x->view = config_load(map->config);
    if (now.leading) {
        add_reports(x, map);
    }
    x->pending = now.leading && now.level >= FEATURE_LEVEL_CONFIG &&
                 decided_time_scale(x->view) != 0 && !is_stored(x->view, map->config);
    x->own_checked = false;
    return x->view;
}

Sluice__ConfigCheck *config_check_node(struct controller *c, uint32_t node,
                                       struct config_check *buffer)
{
    const struct config_control *x = c->config;
    const Sluice__ClusterConfig *view = config_view(c);
    Sluice__ConfigCheck *m = &buffer->message;
    sluice__config_check__init(m);
    m->version = x->inputs.version;
    m->time_scale = decided_time_scale(view);
    if (m->time_scale == 0 || !x->inputs.leading || x->pending ||
        config_find_node(x->reported->settings[0], node) == NULL) {
        return NULL;
    }
    m->differing = buffer->list;
    for (size_t i = 0; i < view->n_settings && m->n_differing < CLUSTER_SETTINGS_MAX; i++) {
        const Sluice__ClusterSetting *s = view->settings[i];
        const Sluice__NodeSetting *own = config_find_node(s, node);
        if (own != NULL && config_node_differs(s, own)) {
            Sluice__SettingValue *v = &buffer->values[m->n_differing];
            sluice__setting_value__init(v);
            v->name = s->name;
            v->value = s->value;
            m->differing[m->n_differing++] = v;
        }
    }
    return m;
}

/* ---- storing ---- */

struct config_proposal {
    struct controller *c;
    Sluice__ClusterConfig *before, *after;
};

static void audit_changes(const struct config_proposal *p)
{
    for (size_t i = 0; i < p->before->n_settings; i++) {
        const Sluice__ClusterSetting *old = p->before->settings[i];
        const Sluice__ClusterSetting *now = config_find(p->after, old->name);
        if (now != NULL && old->value[0] != '\0' && strcmp(old->value, now->value) != 0) {
            char reason[ERR_MAX];
            err_set(reason, "the files of all nodes have %s = %s, instead of %s", now->name,
                    now->value, old->value);
            controller_audit(p->c, "sluice:ChangeSettings", "*", reason);
        }
    }
}

static void finish_proposal(void *arg, int code, const struct controller_result *r)
{
    (void)r;
    struct config_proposal *p = arg;
    if (code == SLUICE_E_OK) {
        audit_changes(p);
    }
    config_free(p->before);
    config_free(p->after);
    free(p);
}

static void propose_view(struct controller *c, const Sluice__ClusterConfig *view)
{
    struct config_proposal *p = xmalloc(sizeof *p);
    *p = (struct config_proposal){c, config_load(c->map->config), message_clone(&view->base)};
    size_t n;
    uint8_t *bytes = message_pack(&view->base, &n);
    struct controller_entry e = {.kind = CONTROLLER_CONFIG,
                                 .known = map_config_version(c->map->config),
                                 .image = bytes,
                                 .image_len = (uint32_t)n};
    int code = controller_propose(c, &e, finish_proposal, p);
    if (code != SLUICE_E_OK) {
        finish_proposal(p, code, NULL); /* the next step retries */
    }
    free(bytes);
}

void config_step(struct controller *c)
{
    struct config_control *x = c->config;
    if (!controller_ready(c) || !controller_machine_initialized(c->machine)) {
        return;
    }
    if (strcmp(x->account, c->settings->account) != 0) {
        memcpy(x->account, c->settings->account, sizeof x->account);
        c->administered = 0;
    }
    const Sluice__ClusterConfig *view = config_view(c);
    if (x->pending && !controller_proposing(c, CONTROLLER_CONFIG)) {
        propose_view(c, view);
    } else if (!x->own_checked && c->o.config_checked != NULL) {
        struct config_check buffer;
        const Sluice__ConfigCheck *check = config_check_node(c, c->self, &buffer);
        x->own_checked = true;
        if (check != NULL) {
            c->o.config_checked(c->o.arg, check);
        }
    }
}
