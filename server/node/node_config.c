/* node_config.c: see node_config.h. */
#include "server/node/node_config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/control/config/config_rules.h"
#include "server/node/config_file.h"
#include "server/shard/shard_settings.h"

enum { SETTLE_TIMEOUT_MS = 5000, SAVE_RETRY_MS = 60000 };

struct config_save {
    struct env_job job;
    struct out_buffer bytes;
    uint64_t version;
    int status;
    bool running;
    void (*done)(void *arg); /* set while the node waits to stop */
};

struct node_config {
    struct node *node;
    struct settings settings;
    struct map_config *stored; /* the newest of the disk's copy and the maps; NULL: none */
    uint64_t saved_version, save_after_ms;
    struct config_save save;
    uint64_t storable_since_ms; /* when a map first had FEATURE_LEVEL_CONFIG; 0: none has */
    /* from the leader's latest check */
    uint64_t checked_version, time_scale;
    unsigned n_differing;
    char warned[CLUSTER_SETTINGS_MAX][SETTING_VALUE_MAX]; /* the cluster's value, by setting */
};

const struct settings *node_config_settings(const struct node *n)
{
    return &n->config->settings;
}

unsigned node_config_count_differing(const struct node *n)
{
    return n->config->n_differing;
}

/* ---- the copy on the disk ---- */

static void write_copy(struct env_job *j)
{
    struct node_config *x = container_of(j, struct node_config, save.job);
    const struct node_shared *shared = &x->node->shared;
    x->save.status = config_file_store(shared->env, shared->settings.data, &x->save.bytes);
}

static void save_copy(struct node_config *x);

static void finish_save(struct env_job *j)
{
    struct node_config *x = container_of(j, struct node_config, save.job);
    struct node_shared *shared = &x->node->shared;
    out_free(&x->save.bytes);
    x->save.running = false;
    if (x->save.status == 0) {
        x->saved_version = x->save.version;
    } else {
        x->save_after_ms = env_now_ms(shared->env) + SAVE_RETRY_MS;
        log_warn(&shared->log, "cannot save the cluster's settings",
                 "file=\"%s/" CONFIG_FILE_NAME "\" reason=\"%s\"", shared->settings.data,
                 strerror(-x->save.status));
    }
    save_copy(x);
    if (!x->save.running && x->save.done != NULL) {
        x->save.done(x->node);
    }
}

static void save_copy(struct node_config *x)
{
    struct node_shared *shared = &x->node->shared;
    if (x->stored == NULL || x->stored->version == x->saved_version || x->save.running ||
        env_now_ms(shared->env) < x->save_after_ms) {
        return;
    }
    x->save.running = true;
    x->save.version = x->stored->version;
    x->save.bytes = (struct out_buffer){0};
    config_file_encode(shared->identity.cluster_id, x->stored, &x->save.bytes);
    env_job_submit(shared->env, ENV_QUEUE_BULK, &x->save.job, write_copy, finish_save);
}

bool node_config_wait_for_save(struct node *n, void (*done)(void *arg))
{
    n->config->save.done = done;
    return n->config->save.running;
}

/* ---- the settings in effect ---- */

static bool lists_only(const Sluice__ClusterConfig *config, uint32_t node)
{
    const Sluice__ClusterSetting *s = config->n_settings > 0 ? config->settings[0] : NULL;
    return s != NULL && s->n_nodes == 1 && s->nodes[0]->node == node;
}

static void compute_settings(const struct node_config *x, struct settings *out)
{
    const struct node_shared *shared = &x->node->shared;
    Sluice__ClusterConfig *config = config_load(x->stored);
    uint32_t self = shared->identity.node_id;
    if (x->checked_version == 0 && lists_only(config, self)) {
        /* A single node anticipates its own decision, so that it starts with its changed files. */
        config_record_files(config, self, &shared->settings);
        config_decide(config, &self, 1, false);
    }
    memcpy(out, &shared->settings, sizeof *out);
    config_apply(config, out);
    config_free(config);
    out->confirmed_time_scale = min_u64(out->time_scale, x->time_scale);
}

/* ARNs name the region, so those that clients and policies already have match nothing any more. */
static void compare_region(struct node_config *x)
{
    struct node_shared *shared = &x->node->shared;
    char *before = shared->identity.region;
    if (strcmp(before, x->settings.region) == 0) {
        return;
    }
    if (before[0] != '\0') {
        log_warn(&shared->log, "the region was changed: ARNs with the old region no longer match",
                 "region=%s before=%s todo=\"restore the region setting, or update the ARNs in "
                 "policies and clients\"",
                 x->settings.region, before);
    }
    /* The clean shutdown saves it. */
    snprintf(before, sizeof shared->identity.region, "%.63s", x->settings.region);
}

/* Writes only the fields that change, because helper threads may be reading others. */
static void copy_changes(struct node_config *x, const struct settings *next)
{
    const char *name;
    for (size_t i = 0; (name = settings_cluster_name(i)) != NULL; i++) {
        char before[SETTING_VALUE_MAX], now[SETTING_VALUE_MAX], err[ERR_MAX];
        settings_format(&x->settings, name, before);
        settings_format(next, name, now);
        if (strcmp(before, now) != 0) {
            log_info(&x->node->shared.log, "using the cluster's value of a setting",
                     "setting=%s value=%s before=%s", name, now, before);
            settings_set(&x->settings, name, now, err);
        }
    }
    x->settings.confirmed_time_scale = next->confirmed_time_scale;
}

static void receive_settings(struct lane *l, void *arg)
{
    struct settings *next = arg;
    if (!l->closing) {
        shard_apply_settings(l, next);
    }
    free(next);
}

static void update_settings(struct node_config *x)
{
    struct node *n = x->node;
    struct settings *next = xmalloc(sizeof *next);
    compute_settings(x, next);
    bool of_access = next->strict_keys != x->settings.strict_keys ||
                     strcmp(next->account, x->settings.account) != 0 ||
                     strcmp(next->region, x->settings.region) != 0;
    copy_changes(x, next);
    free(next);
    compare_region(x);
    copy_budget_set_limit(&n->clocks.copy_budget, x->settings.copy_rate);
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        struct settings *copy = xmalloc(sizeof *copy);
        *copy = x->settings;
        lane_run(n->shared.lanes[i], receive_settings, copy);
    }
    if (of_access && n->access != NULL) {
        node_rebuild_access(n);
    }
}

static void replace_stored(struct node_config *x, struct map_config *stored)
{
    map_config_unref(x->stored);
    x->stored = map_config_ref(stored);
    x->save_after_ms = 0;
    update_settings(x);
    save_copy(x);
}

void node_config_open(struct node *n)
{
    struct node_config *x = n->config = xcalloc(1, sizeof *x);
    const struct node_shared *shared = &n->shared;
    x->node = n;
    int rc = shared->identity.formed ? config_file_load(shared->env, shared->settings.data,
                                                        shared->identity.cluster_id, &x->stored)
                                     : 0;
    if (rc != 0 && rc != -ENOENT) {
        log_warn(&shared->log,
                 "cannot read the copy of the cluster's settings; the controller will restore it",
                 "file=\"%s/" CONFIG_FILE_NAME "\" reason=\"%s\"", shared->settings.data,
                 strerror(-rc));
    }
    x->saved_version = map_config_version(x->stored);
    compute_settings(x, &x->settings);
    compare_region(x);
    copy_budget_set_limit(&n->clocks.copy_budget, x->settings.copy_rate);
}

void node_config_close(struct node *n)
{
    map_config_unref(n->config->stored);
    free(n->config);
}

void node_config_follow_map(struct node *n)
{
    struct node_config *x = n->config;
    if (x->storable_since_ms == 0 && n->map->level >= FEATURE_LEVEL_CONFIG) {
        x->storable_since_ms = env_now_ms(n->shared.env) + 1;
    }
    if (map_config_version(n->map->config) > map_config_version(x->stored)) {
        replace_stored(x, n->map->config);
    }
}

/* ---- the leader's check ---- */

static const char *find_differing(const Sluice__ConfigCheck *check, const char *name)
{
    for (size_t i = 0; i < check->n_differing; i++) {
        if (strcmp(check->differing[i]->name, name) == 0) {
            return check->differing[i]->value;
        }
    }
    return "";
}

static void warn_of_differences(struct node_config *x, const Sluice__ConfigCheck *check)
{
    const struct node_shared *shared = &x->node->shared;
    if (check->n_differing == 0 && x->n_differing == 0) {
        return;
    }
    x->n_differing = (unsigned)check->n_differing;
    const char *name;
    for (size_t i = 0; (name = settings_cluster_name(i)) != NULL; i++) {
        const char *value = find_differing(check, name);
        if (value[0] != '\0' && strcmp(value, x->warned[i]) != 0) {
            char own[SETTING_VALUE_MAX];
            settings_format(&shared->settings, name, own);
            log_warn(&shared->log,
                     check->version != 0
                         ? "a setting in this node's files differs from the cluster's; ignoring it"
                         : "a setting in this node's files differs from the other nodes'",
                     "setting=%s files=%s cluster=%.63s todo=\"give all nodes the same value; see "
                     "'sluice cluster config'\"",
                     name, own, value);
        }
        snprintf(x->warned[i], sizeof x->warned[i], "%s", value);
    }
}

void node_config_receive_check(void *node, const Sluice__ConfigCheck *check)
{
    struct node *n = node;
    struct node_config *x = n->config;
    bool rescaled = x->time_scale != check->time_scale;
    x->time_scale = check->time_scale;
    x->checked_version = check->version;
    if (n->map != NULL && map_config_version(n->map->config) == check->version &&
        map_config_version(x->stored) != check->version) {
        replace_stored(x, n->map->config); /* the copy is from a log whose loss was accepted */
    } else if (rescaled) {
        update_settings(x);
    }
    warn_of_differences(x, check);
    save_copy(x);
}

bool node_config_is_settled(const struct node *n)
{
    const struct node_config *x = n->config;
    return x->storable_since_ms == 0 ||
           (x->checked_version != 0 && map_config_version(x->stored) >= x->checked_version) ||
           env_now_ms(n->shared.env) >= x->storable_since_ms + SETTLE_TIMEOUT_MS;
}
