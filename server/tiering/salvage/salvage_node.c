/* salvage_node.c: reads a stopped node's identity, journals, metadata and root key. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/error.h"
#include "server/keys/keys_impl.h"
#include "server/keys/secret.h"
#include "server/keys/vault_file.h"
#include "server/tiering/salvage/salvage_impl.h"

enum { PATH_BYTES = 1200, CACHE_BYTES = 64 << 20 };

static bool read_identity(struct salvage *x)
{
    char path[PATH_BYTES];
    uint8_t bytes[IDENTITY_BYTES];
    struct env_file *file;
    snprintf(path, sizeof path, "%s/identity", x->settings->data);
    int rc = env_file_open(x->env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return err_fail(x->error, "cannot read %s: %s; --data must name a node's data directory",
                        path, strerror(-rc));
    }
    ssize_t n = env_file_pread(x->env, file, bytes, sizeof bytes, 0);
    env_file_close(x->env, file);
    if (n < 0 || identity_decode(bytes, (size_t)n, &x->identity) != 0) {
        return err_fail(x->error, "%s is damaged, or was written by a newer version", path);
    }
    /* The lock cannot be taken on a read-only file system, but no node can run there. */
    snprintf(path, sizeof path, "%s/lock", x->settings->data);
    if (env_lock(x->env, path, &x->lock) == -EWOULDBLOCK) {
        return err_fail(x->error, "a node is using %s: stop it first", x->settings->data);
    }
    return true;
}

static bool open_journals(struct salvage *x)
{
    x->lanes = xcalloc(x->identity.lanes + 1, sizeof *x->lanes);
    for (; x->n_lanes < x->identity.lanes; x->n_lanes++) {
        struct salvage_lane *l = &x->lanes[x->n_lanes];
        char directory[PATH_BYTES], err[ERR_MAX];
        snprintf(directory, sizeof directory, "%s/lane-%u", x->settings->data, x->n_lanes);
        struct journal_options o = {.env = x->env,
                                    .dir = directory,
                                    .node_id = x->identity.node_id,
                                    .lane = x->n_lanes,
                                    .incarnation = x->identity.incarnation + 1,
                                    .cache_bytes = CACHE_BYTES,
                                    .index = true,
                                    .read_only = true};
        memcpy(o.cluster_id, x->identity.cluster_id, sizeof o.cluster_id);
        int rc = journal_open(&l->journal, &o, &l->recovered, err);
        if (rc != 0) {
            return err_fail(x->error, "cannot read %s: %s", directory,
                            err[0] != '\0' ? err : strerror(-rc));
        }
        if (l->recovered->missing_to != 0 || l->recovered->gaps) {
            fprintf(stderr, "warning: part of the journal in %s is missing\n", directory);
        }
    }
    return true;
}

struct recovered_group *salvage_find_group(const struct salvage *x, uint64_t group,
                                           struct journal **journal)
{
    struct recovered_group *found = NULL;
    for (unsigned i = 0; i < x->n_lanes; i++) {
        const struct recovered *r = x->lanes[i].recovered;
        for (size_t k = 0; k < r->n_groups; k++) {
            struct recovered_group *g = &r->groups[k];
            if (g->group == group && !g->removed &&
                (found == NULL || g->raft_id > found->raft_id)) {
                found = g;
                *journal = x->lanes[i].journal;
            }
        }
    }
    return found;
}

/* ---- metadata ---- */

struct controller_replay {
    struct controller_machine *machine;
    bool unknown_entry;
};

static int restore_controller(void *arg, const void *data, uint32_t len, bool local)
{
    struct controller_replay *r = arg;
    struct controller_machine *m;
    (void)local;
    int code = controller_machine_restore(&m, data, len);
    if (code == SLUICE_E_OK) {
        controller_machine_free(r->machine);
        r->machine = m;
    }
    return code;
}

static void apply_controller(void *arg, uint64_t index, uint64_t term, const void *data,
                             uint32_t len, const struct place *place)
{
    struct controller_replay *r = arg;
    (void)term;
    (void)place;
    r->unknown_entry = r->unknown_entry ||
                       controller_machine_apply(r->machine, index, data, len, NULL) != SLUICE_E_OK;
}

static bool replay_controller(struct salvage *x)
{
    struct journal *journal = NULL;
    struct recovered_group *g = salvage_find_group(x, CONTROLLER_GROUP, &journal);
    struct controller_replay r = {.machine = controller_machine_new()};
    const struct group_sink sink = {
        .arg = &r, .restore = restore_controller, .apply = apply_controller};
    struct group_replay_result result;
    bool ok = g != NULL && group_replay(journal, g, &sink, &result) == 0 && !r.unknown_entry;
    x->machine = r.machine;
    x->map = controller_machine_map(x->machine);
    if (!ok || x->map == NULL || x->map->keys == NULL || x->map->keys->own == NULL) {
        return err_fail(x->error, "the node's copy of the cluster's metadata is missing or "
                                  "damaged, or was written by a newer version");
    }
    if (result.skipped > 0) {
        fprintf(stderr, "warning: the last %zu changes of the cluster's metadata are damaged\n",
                result.skipped);
    }
    return true;
}

/* ---- keys ---- */

static bool open_share(struct salvage *x, struct vault_provider *provider,
                       const struct vault_file *file)
{
    const struct key_share *share = cluster_keys_share(x->map->keys, x->identity.node_id);
    bool opened = false;
    err_set(x->error, "the node's vault does not decrypt the cluster's keys: pass the node's own "
                      "settings vault, vault-file and vault-secret");
    for (unsigned i = 0;
         share != NULL && file->provider == provider->kind && i < file->n && !opened; i++) {
        uint8_t secret[CRYPT_KEY];
        opened = provider->unlock(provider, file->pairs[i].locked, file->pairs[i].n, secret,
                                  x->error) == 0 &&
                 crypt_box_open(&(struct crypt_pair){secret, NULL}, KEYS_ROOT_PURPOSE,
                                (struct crypt_bytes){share->box, sizeof share->box}, x->root);
        explicit_bzero(secret, sizeof secret);
    }
    return opened;
}

static bool open_root(struct salvage *x)
{
    const struct settings *s = x->settings;
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s%s", s->vault_file[0] != '\0' ? s->vault_file : s->data,
             s->vault_file[0] != '\0' ? "" : "/vault");
    struct vault_provider *provider;
    if (vault_provider_make(x->env, s, &provider, x->error) != 0) {
        return false;
    }
    struct vault_file *file = secret_alloc(sizeof *file);
    x->root = secret_alloc(CRYPT_KEY);
    bool ok = vault_file_load(x->env, path, file, x->error) == 0 && open_share(x, provider, file);
    secret_free(file);
    provider->close(provider);
    x->ring = ok ? keyring_make(x->map->keys, x->root) : NULL;
    return ok;
}

void salvage_use_machine(struct salvage *x, struct controller_machine *machine)
{
    controller_machine_free(x->machine);
    cluster_map_unref(x->map);
    keyring_unref(x->ring);
    x->machine = machine;
    x->map = controller_machine_map(machine);
    x->ring = keyring_make(x->map->keys, x->root);
}

bool salvage_open_node(struct salvage *x)
{
    return read_identity(x) && open_journals(x) && replay_controller(x) && open_root(x);
}

void salvage_close_node(struct salvage *x)
{
    for (unsigned i = 0; i < x->n_lanes; i++) {
        journal_recovered_free(x->lanes[i].recovered);
        journal_close(x->lanes[i].journal);
    }
    free(x->lanes);
    if (x->lock != NULL) {
        env_file_close(x->env, x->lock);
    }
    controller_machine_free(x->machine);
    cluster_map_unref(x->map);
    keyring_unref(x->ring);
    secret_free(x->root);
}
