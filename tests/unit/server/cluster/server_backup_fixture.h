/* server_backup_fixture.h: the tiering fixture with a continuous backup, and the means to lose its
 * cluster and restore it. A round takes a second. */
#ifndef SERVER_BACKUP_FIXTURE_H
#define SERVER_BACKUP_FIXTURE_H

#include "server_tier_fixture.h"

#include "server/tiering/store/backup_point.h"

#define STORE_URL "s3://bucket/prefix"

static const uint8_t passphrase_key[CRYPT_KEY] = {7};

static inline unsigned any_node(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        if (w->nodes[i].node != NULL) {
            return i;
        }
    }
    CHECK(!"a node runs");
    return 0;
}

static inline void set_passphrase(struct world *w, const uint8_t secret[CRYPT_KEY])
{
    uint8_t public_key[CRYPT_PUBLIC], parameters[BACKUP_KEY_PARAMETERS] = {0};
    crypt_box_public(secret, public_key);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.backup_key = (ProtobufCBinaryData){sizeof public_key, public_key};
    m.backup_parameters = (ProtobufCBinaryData){sizeof parameters, parameters};
    CHECK(decode(ask(w, any_node(w), FRAME_STORE_CHANGE, &m)).code == 0);
}

static inline void set_window(struct world *w, uint32_t hours)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_recovery_window = true;
    m.recovery_window_hours = hours;
    CHECK(decode(ask(w, any_node(w), FRAME_STORE_CHANGE, &m)).code == 0);
}

static inline void backup_open(struct world *w)
{
    tier_open(w);
    set_passphrase(w, passphrase_key);
}

static inline const Sluice__StoreReply *describe_store(struct world *w)
{
    const Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    const struct got *g = ask(w, any_node(w), FRAME_STORE_DESCRIBE, &m);
    CHECK(g != NULL && g->kind == FRAME_STORE_DESCRIBE_REPLY);
    return sluice__store_reply__unpack(NULL, g->len, g->message);
}

static inline void await_recovery_point(struct world *w)
{
    uint64_t now = env_wall_ms(w->env);
    for (unsigned i = 0; describe_store(w)->backup->recovery_ms <= now; i++) {
        CHECK(i < 100);
        run_ms(w, 500);
    }
}

/* Replaces the cluster by a new one. */
static inline void lose_cluster(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        node_down(w, i, SIM_CRASH_KILL);
        sim_disk_wipe(w->nodes[i].host);
    }
    for (unsigned i = 0; i < w->first; i++) {
        node_up(w, i);
    }
    run_ms(w, 8000);
}

/* Encrypts 32 bytes with the cluster's import key. */
static inline void box_for_cluster(struct world *w, const char *purpose, const uint8_t *secret,
                                   uint8_t box[KEY_SHARE])
{
    const Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
    const struct got *g = ask(w, any_node(w), FRAME_KEY_LIST, &m);
    CHECK(g != NULL && g->kind == FRAME_KEY_LIST_REPLY);
    const Sluice__KeyListReply *keys = sluice__key_list_reply__unpack(NULL, g->len, g->message);
    CHECK(keys->import_key.len == CRYPT_PUBLIC &&
          crypt_box_close((const uint8_t[CRYPT_KEY]){9}, keys->import_key.data, purpose,
                          (struct crypt_bytes){secret, CRYPT_KEY}, box));
}

static inline bool open_root(const uint8_t *secret, const uint8_t *box, uint8_t root[CRYPT_KEY])
{
    return crypt_box_open(&(struct crypt_pair){secret, NULL}, BACKUP_BOX_STORED,
                          (struct crypt_bytes){box, KEY_SHARE}, root);
}

/* Fetches the backup's header, and sets m->root, which points to `box`. Returns that reply. */
static inline const struct got *unlock_backup(struct world *w, Sluice__StoreRestore *m,
                                              uint8_t box[KEY_SHARE])
{
    uint8_t root[CRYPT_KEY];
    m->url = (char *)STORE_URL;
    const struct got *g = ask(w, 1, FRAME_STORE_RESTORE, m);
    if (decode(g).code == 0) {
        const Sluice__StoreRestoreReply *r =
            sluice__store_restore_reply__unpack(NULL, g->len, g->message);
        CHECK(open_root(passphrase_key, r->box.data, root));
        box_for_cluster(w, BACKUP_BOX_RESTORED, root, box);
        m->root = (ProtobufCBinaryData){KEY_SHARE, box};
    }
    return g;
}

static inline const struct got *request_restore(struct world *w, bool read_only)
{
    uint8_t box[KEY_SHARE];
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.read_only = read_only;
    const struct got *g = unlock_backup(w, &m, box);
    return decode(g).code != 0 ? g : ask(w, 1, FRAME_STORE_RESTORE, &m);
}

/* Returns the stream of the world's requests, valid until the world runs. */
static inline const struct map_stream *current_stream(struct world *w)
{
    const struct map_stream *s =
        cluster_map_stream_by_id(w->nodes[any_node(w)].node->map, w->stream_id);
    CHECK(s != NULL);
    return s;
}

/* Turns the world's requests to the restored first shard, and forgets the batches that it lacks. */
static inline const Sluice__StoreRestoreReply *accept_restore(struct world *w, const struct got *g)
{
    CHECK(g != NULL && g->kind == FRAME_STORE_RESTORE_REPLY);
    run_ms(w, 300);
    const struct map_shard *first = &current_stream(w)->shards[0];
    CHECK(first->origin.end % RECORDS == 0 && first->origin.end <= end_offset());
    w->group = first->group;
    tier.batches = first->origin.end / RECORDS;
    return sluice__store_restore_reply__unpack(NULL, g->len, g->message);
}

static inline void await_restored(struct world *w)
{
    for (unsigned i = 0; describe_store(w)->backup->restoring_shards > 0; i++) {
        CHECK(i < 200);
        run_ms(w, 500);
    }
    CHECK(await_agreement(w, 20000));
}

static inline const Sluice__StoreRestoreReply *restore_cluster(struct world *w)
{
    const Sluice__StoreRestoreReply *r = accept_restore(w, request_restore(w, false));
    await_restored(w);
    return r;
}

static inline size_t list_objects(const char *prefix)
{
    size_t n = object_sim_list(tier.store, prefix, tier.objects, OBJECTS_MAX);
    CHECK(n <= OBJECTS_MAX);
    return n;
}

static inline unsigned controller_leader(struct world *w)
{
    return controller_leader_node(w->nodes[any_node(w)].node->controller) - 1;
}

#endif
