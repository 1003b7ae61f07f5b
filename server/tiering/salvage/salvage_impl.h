/* salvage_impl.h: what the files behind salvage.h share. Everything blocks. Functions that return a
 * bool set `error` when they return false. */
#ifndef SLUICE_SALVAGE_IMPL_H
#define SLUICE_SALVAGE_IMPL_H

#include "proto/base.h"
#include "raft/group.h"
#include "server/tiering/salvage/salvage.h"
#include "server/tiering/store/backup_state.h"
#include "server/tiering/store/store_config.h"
#include "storage/identity.h"

struct salvage_lane {
    struct journal *journal;
    struct recovered *recovered;
};

struct salvage {
    struct env *env;
    const struct settings *settings;
    const struct salvage_options *options;
    char error[ERR_MAX];
    char *passphrase;
    char *ca; /* the PEM text of --store-ca, or NULL */
    /* The node. */
    struct env_file *lock;
    struct identity identity;
    struct salvage_lane *lanes;
    unsigned n_lanes;
    /* The newer of the node's and the store's metadata, and its keys. */
    struct controller_machine *machine;
    struct cluster_map *map;
    uint8_t *root;
    struct keyring *ring;
    /* The store. */
    struct object_store *objects;
    bool elsewhere; /* it is not the one that the cluster had */
    uint32_t owner; /* as which the salvage writes */
    uint64_t round;
    struct backup_catalog catalog; /* starts as that of the store's newest backup */
    struct backup_table added;
    struct out_buffer tail;
    uint64_t tail_nonce;
    /* Results. */
    uint64_t uploaded_records, unconfirmed_entries;
    unsigned salvaged_shards, damaged_shards, missing_shards;
};

/* ---- salvage_node.c ---- */
/* Opens the journals, and loads the node's metadata and root key. */
bool salvage_open_node(struct salvage *x);
void salvage_close_node(struct salvage *x);
/* Returns the node's replica of a group and its journal, or NULL. */
struct recovered_group *salvage_find_group(const struct salvage *x, uint64_t group,
                                           struct journal **journal);
/* Replaces the metadata by `machine`, whose keys x->root decrypts. */
void salvage_use_machine(struct salvage *x, struct controller_machine *machine);

/* ---- salvage_store.c ---- */
/* Opens and claims the store, and loads its newest backup if it has one. */
bool salvage_open_store(struct salvage *x);
/* Writes an object and reads it back. Takes over `data`. */
bool salvage_put(struct salvage *x, const char *name, uint8_t *data, size_t len);
bool salvage_check_object(struct salvage *x, const char *name, bool *exists);
/* Uploads x->tail unless it is empty, and starts the next one. */
bool salvage_put_tail(struct salvage *x);

/* ---- salvage_watch.c ---- */
/* Waits until the store's owner counts as silent. Fails if it is running. */
bool salvage_await_silence(struct salvage *x);

/* ---- salvage_shard.c ---- */
/* Uploads what the node has of a shard beyond the store's backup, and adds its entry. */
bool salvage_shard(struct salvage *x, const struct map_shard *m);

#endif
