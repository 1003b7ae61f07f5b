/* controller_backup.c: serves a copy of the controller's state, page by page, for `sluice cluster
 * backup`.
 *
 * All pages come from one version of the state; if it changes, the client starts again. So the copy
 * is consistent, and the leader keeps no state between pages. The copy contains no secret in
 * plaintext (sluice.proto). */
#include <stdlib.h>
#include <string.h>

#include "proto/log_group.h"
#include "proto/internal_stream.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/backup/backup.h"
#include "server/control/config/config_rules.h"
#include "server/control/keys/keys.h"
#include "server/control/streams/streams.h"
#include "server/keys/keys.h"

/* soft limit: the last item, such as a stream with 50 consumers, may exceed it */
enum { PAGE_BYTES = 1 << 20 };

struct backup_page {
    bool with_freed_names;
    ProtobufCBinaryData *items;
    size_t n, bytes;
};

static void add_item(struct backup_page *p, const Sluice__BackupItem *item)
{
    ProtobufCBinaryData packed;
    packed.data = message_pack(&item->base, &packed.len);
    p->items = xrealloc(p->items, (p->n + 1) * sizeof *p->items);
    p->items[p->n++] = packed;
    p->bytes += packed.len;
}

static void free_page(struct backup_page *p)
{
    for (size_t i = 0; i < p->n; i++) {
        free(p->items[i].data);
    }
    free(p->items);
}

/* Adds a key and its aliases, encoded as a key state that contains only this key. */
static void add_key(struct backup_page *p, const struct cluster_keys *all,
                    const struct cluster_key *k)
{
    /* a key state with a root must have at least one share of it */
    static const struct key_share placeholder = {.node = 1};
    struct key_alias *aliases = xcalloc(all->n_aliases + 1, sizeof *aliases);
    struct cluster_keys one = {.version = all->version, .root = all->root, .shares = &placeholder};
    one.n_shares = one.n_keys = 1;
    one.keys = k;
    one.aliases = aliases;
    for (unsigned i = 0; i < all->n_aliases; i++) {
        if (memcmp(all->aliases[i].key, k->id, sizeof k->id) == 0) {
            aliases[one.n_aliases++] = all->aliases[i];
        }
    }
    struct out_buffer state = {0};
    cluster_keys_encode(&one, &state);
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    Sluice__BackupKey key = SLUICE__BACKUP_KEY__INIT;
    char id[37];
    key_id_text(k->id, id);
    key.id = id;
    key.account = (char *)(uintptr_t)k->account;
    key.own = k->own;
    key.state = (ProtobufCBinaryData){.len = state.len, .data = state.data};
    item.key = &key;
    add_item(p, &item);
    free(state.data);
    free(aliases);
}

static void add_account(struct backup_page *p, const struct map_account *a)
{
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    Sluice__AccountChange account = SLUICE__ACCOUNT_CHANGE__INIT;
    account.account = (char *)(uintptr_t)a->account;
    account.commitment = a->commitment;
    item.account = &account;
    add_item(p, &item);
}

static void add_stream(struct backup_page *p, const struct cluster_map *map,
                       const struct map_stream *s)
{
    const struct internal_kind *kind = internal_stream_find(s->name, NULL);
    if (s->status == STREAM_DELETING || (kind != NULL && !kind->in_backup_file)) {
        return;
    }
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    Sluice__BackupStream stream = SLUICE__BACKUP_STREAM__INIT;
    Sluice__StreamInfo info;
    Sluice__BackupConsumer consumers[CONSUMERS_MAX], *list[CONSUMERS_MAX];
    Sluice__ConsumerInfo infos[CONSUMERS_MAX];
    Sluice__TopicSettings topic;
    struct tag_infos configs, tags, tags_of[CONSUMERS_MAX];
    controller_fill_stream(&info, map, s);
    info.wanted_replicas = s->wanted_replicas;
    tags_fill(&tags, &s->resource, &info.n_tags, &info.tags);
    for (unsigned i = 0; i < s->n_consumers; i++) {
        const struct map_consumer *x = &s->consumers[i];
        sluice__consumer_info__init(&infos[i]);
        infos[i].name = (char *)(uintptr_t)x->name;
        /* part of the consumer's ARN, which policies refer to */
        infos[i].created_ms = x->created_ms;
        tags_fill(&tags_of[i], &x->resource, &infos[i].n_tags, &infos[i].tags);
        sluice__backup_consumer__init(&consumers[i]);
        consumers[i].consumer = &infos[i];
        consumers[i].policy = x->resource.policy != NULL ? x->resource.policy : consumers[i].policy;
        list[i] = &consumers[i];
    }
    struct stream_declaration declaration;
    stream_declaration_describe(&declaration, s, true, &info);
    topic_settings_describe(&topic, &configs, s);
    info.topic = topic_settings_are_used(s) ? &topic : NULL;
    info.shard_count = s->by_partition ? s->n_partitions : info.shard_count;
    stream.stream = &info;
    stream.creator = (char *)(uintptr_t)s->creator;
    stream.policy = s->resource.policy != NULL ? s->resource.policy : stream.policy;
    stream.consumers = list;
    stream.n_consumers = s->n_consumers;
    item.stream = &stream;
    add_item(p, &item);
    stream_declaration_free(&declaration);
    tags_free(&tags);
    tags_free(&configs);
    for (unsigned i = 0; i < s->n_consumers; i++) {
        tags_free(&tags_of[i]);
    }
}

static void add_object(struct backup_page *p, const struct access_object *o)
{
    if (o->type == ACCESS_FREED_NAMES && !p->with_freed_names) {
        return;
    }
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    Sluice__BackupObject object = SLUICE__BACKUP_OBJECT__INIT;
    object.type = (Sluice__BackupObject__Type)o->type;
    object.account = (char *)(uintptr_t)o->account;
    object.name = (char *)(uintptr_t)o->name;
    object.body = (ProtobufCBinaryData){.len = o->n, .data = (uint8_t *)(uintptr_t)o->body};
    item.object = &object;
    add_item(p, &item);
}

/* Adds the settings that commands have set. The others are in the nodes' files. */
static void add_settings(struct backup_page *p, const struct cluster_map *map)
{
    Sluice__ClusterConfig *all = config_load(map->config);
    for (size_t i = 0; i < all->n_settings; i++) {
        Sluice__ClusterSetting setting = *all->settings[i], *list = &setting;
        Sluice__ClusterConfig one = SLUICE__CLUSTER_CONFIG__INIT;
        Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
        setting.n_nodes = 0;
        one.settings = &list;
        one.n_settings = 1;
        item.config = &one;
        if (setting.source == SLUICE__CLUSTER_SETTING__SOURCE__COMMAND) {
            add_item(p, &item);
        }
    }
    config_free(all);
}

/* Adds item number i of the state. Items are numbered in the order keys, accounts, streams, access
 * objects, jobs. Returns false if i is past the end. */
static bool add_item_at(struct backup_page *p, const struct cluster_map *map, uint32_t i)
{
    const struct access_state *const states[] = {map->access, map->jobs};
    if (i < map->keys->n_keys) {
        add_key(p, map->keys, &map->keys->keys[i]);
        return true;
    }
    i -= map->keys->n_keys;
    if (i < map->n_accounts) {
        add_account(p, &map->accounts[i]);
        return true;
    }
    i -= map->n_accounts;
    if (i < map->n_streams) {
        add_stream(p, map, cluster_map_at(map, i));
        return true;
    }
    i -= map->n_streams;
    for (unsigned k = 0; k < ARRAY_LEN(states); k++) {
        /* The object store's configuration is omitted. */
        unsigned n = k == 0 && states[k] != NULL ? states[k]->n : access_state_jobs_end(states[k]);
        if (i < n) {
            // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): n is 0 without a state
            add_object(p, &states[k]->objects[i]);
            return true;
        }
        i -= n;
    }
    return false;
}

static void send_page(struct call *call, const struct cluster_map *map, const Sluice__Backup *m,
                      ProtobufCBinaryData root)
{
    Sluice__BackupReply reply = SLUICE__BACKUP_REPLY__INIT;
    struct backup_page p = {.with_freed_names = m->freed_names};
    uint32_t at = m->from;
    bool more = true;
    if (m->config && at == 0) {
        add_settings(&p, map);
    }
    while (more && p.bytes < PAGE_BYTES) {
        more = add_item_at(&p, map, at);
        at += more;
    }
    reply.version = map->version;
    reply.next = more ? at : 0;
    reply.items = p.items;
    reply.n_items = p.n;
    reply.root = root;
    reply.cluster_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)map->cluster_id};
    call_answer(call, FRAME_BACKUP_REPLY, &reply);
    free_page(&p);
}

void lead_backup(struct call *call)
{
    struct controller *c = call->c;
    const struct cluster_map *map = controller_fresh_map(c);
    Sluice__Backup *m = sluice__backup__unpack(unpack_memory(), call->len, call->message);
    uint8_t box[KEY_SHARE];
    const char *err = NULL;
    int code = m == NULL ? SLUICE_E_PROTOCOL : SLUICE_E_OK;
    if (code == SLUICE_E_OK && m->to.len != CRYPT_PUBLIC) {
        code = SLUICE_E_INVALID;
        err = "a backup needs a public key (32 bytes) with which to encrypt its secrets";
    }
    code = code == SLUICE_E_OK ? controller_keys_missing(c, &err) : code;
    if (code == SLUICE_E_OK && m->from != 0 && m->version != map->version) {
        code = SLUICE_E_REFUSED; /* not CONFLICT, for which clients would retry the same page */
        err = "the cluster's state has changed since the previous page";
    }
    code = code == SLUICE_E_OK ? keys_backup_root(c->o.keys, map->keys->root, m->to.data, box, &err)
                               : code;
    if (code == SLUICE_E_OK) {
        send_page(call, map, m, (ProtobufCBinaryData){m->from == 0 ? sizeof box : 0, box});
    } else if (code == SLUICE_E_NOT_READY) {
        call_retry(call, code);
    } else {
        call_error(call, code, err);
    }
    sluice__backup__free_unpacked(m, NULL);
}
