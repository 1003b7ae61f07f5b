/* controller_store_read.c: STORE_DESCRIBE. The byte counts come from the shards' leaders at the
 * time of the request, so they add nothing to the nodes' periodic reports. */
#include "server/tiering/control/store_control_impl.h"
#include "server/tiering/control/store_guard_impl.h"

#include <stdlib.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/access/recovery_rights.h"
#include "server/state/map/map_compaction.h"
#include "server/tiering/control/store_damage_report.h"
#include "server/tiering/store/handover.h"
#include "server/tiering/store/store_role.h"
#include "server/tiering/verify/store_verify.h"

/* A row of a stream takes this much besides its name. A list of 10,000 streams always fits. */
enum { STREAM_ROW_BYTES = 50, STREAM_LIST_BYTES_MAX = FRAME_MESSAGE_MAX / 4 * 3 };

/* Below the second for which another node waits for a read that it has forwarded. */
enum { STATUS_TIMEOUT_MS = 700 };
enum { POINTS_TIMEOUT_MS = CALL_TIMEOUT_MS - 1000 };

#define NO_REPLY "no reply, so the shards that it leads are not counted"

struct store_node_status {
    struct store_description *description;
    Sluice__StoreNode info;
    bool replied;
    char error[ERR_MAX];
    struct damage_report damage;
};

struct store_description {
    struct call *call;
    struct cluster_map *map;
    Sluice__StoreStream *streams; /* in the order of the map's */
    struct store_node_status nodes[NODES_MAX];
    unsigned n_nodes, pending;
    Sluice__RestorePoint **points;
    size_t n_points;
    bool more_points;
    char points_error[ERR_MAX];
};

static uint32_t count_tombstones(const struct cluster_map *map)
{
    const struct access_object *o = store_find_object(map, STORE_TOMBSTONES_NAME);
    Sluice__StoreTombstones *m =
        o != NULL ? sluice__store_tombstones__unpack(unpack_memory(), o->n, o->body) : NULL;
    uint32_t n = m != NULL ? (uint32_t)m->n_tombstones : 0;
    sluice__store_tombstones__free_unpacked(m, NULL);
    return n;
}

/* The backup also knows it while the shard's replicas have not reported to a new leader. */
static bool has_opened(const struct controller *c, const struct map_stream *s,
                       const struct map_shard *m)
{
    const struct actual_group *a = actual_group(c, m->group);
    const struct backup_entry *e =
        backup_table_find(&c->store->rounds.catalog.table, s->id, m->shard);
    return (a != NULL && a->opened) || (e != NULL && e->group == m->group && e->section.len > 0);
}

static uint32_t count_restoring(const struct controller *c)
{
    uint32_t n = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        uint32_t unopened = 0;
        for (unsigned k = 0; k < s->n_shards; k++) {
            unopened += s->shards[k].origin.restored && !has_opened(c, s, &s->shards[k]);
        }
        /* Until the stream is active, AWS clients would get an error that they do not retry. */
        bool is_inactive =
            s->status == STREAM_CREATING && s->n_shards > 0 && s->shards[0].origin.restored;
        n += (uint32_t)max_u64(unopened, is_inactive);
    }
    return n;
}

static char *get_last_error(struct store_control *s)
{
    return s->claim.error[0] != '\0'   ? s->claim.error
           : s->sweep_error[0] != '\0' ? s->sweep_error
                                       : s->window.error;
}

bool store_status_note(struct controller *c, char note[ERR_MAX])
{
    const Sluice__StoreConfig *m = store_control_config(c);
    if (store_role_explain(store_role_of(m)) != NULL) {
        err_set(note, "%s", store_role_explain(store_role_of(m)));
        return true;
    }
    if (m != NULL && handover_phase_of(m->handover) != HANDOVER_NONE) {
        err_set(note, HANDOVER_RUNNING ": see 'sluice store describe'");
        return true;
    }
    if (m != NULL && m->fenced[0] != '\0') {
        err_set(note,
                "this cluster is fenced from its object store, so it uploads and backs up "
                "nothing: %s",
                m->fenced);
        return true;
    }
    if (get_last_error(c->store)[0] != '\0') {
        err_set(note, "the last check of the object store failed: see 'sluice store describe'");
        return true;
    }
    bool first_round =
        m != NULL && controller_ready(c) && store_backup_status(c)->owner != m->owner;
    uint32_t restoring = first_round ? count_restoring(c) : 0;
    if (restoring > 0) {
        err_set(note,
                "the backup starts when all shards are restored (%u left): see 'sluice store "
                "describe'",
                restoring);
    }
    return restoring > 0 || store_deletions_note(c, note);
}

static void fill_backup(struct controller *c, Sluice__StoreBackupInfo *info)
{
    const Sluice__StoreBackup *status = store_backup_status(c);
    sluice__store_backup_info__init(info);
    info->recovery_ms = status->recovery_ms;
    info->interval_s = store_config_interval_s(c->store->config.m);
    info->error = c->store->rounds.error;
    info->keys_pending = status->round > 0 && c->map->keys->version > status->keys_version;
    info->restoring_shards = count_restoring(c);
    info->recovery_window_hours =
        store_has_points(c) ? store_config_window_hours(c->store->config.m) : 0;
    info->oldest_point_ms = max_u64(status->oldest_point_ms, c->store->window.oldest_ms);
}

void store_reply_fill(struct controller *c, Sluice__StoreReply *reply,
                      Sluice__StoreBackupInfo *backup)
{
    const Sluice__StoreConfig *m = store_control_config(c);
    struct store_control *s = c->store;
    sluice__store_reply__init(reply);
    reply->map_version = c->map->version;
    if (m == NULL) {
        return;
    }
    reply->state = m->fenced[0] != '\0' ? SLUICE__STORE_REPLY__STATE__FENCED
                   : m->paused          ? SLUICE__STORE_REPLY__STATE__PAUSED
                                        : SLUICE__STORE_REPLY__STATE__ACTIVE;
    reply->url = m->url;
    reply->connection = m->connection;
    reply->address = m->address;
    reply->region = m->region;
    reply->local_hours = m->local_hours;
    reply->keep_deleted_hours = m->keep_deleted_hours;
    reply->plain = m->plain;
    reply->owner = m->owner;
    reply->replaced = store_role_of(m) == STORE_ROLE_REPLACED;
    reply->read_only = store_role_of(m) == STORE_ROLE_DRILL;
    if (reply->read_only) { /* earlier clients advise a fenced cluster to take the store over */
        reply->state = SLUICE__STORE_REPLY__STATE__PAUSED;
    } else {
        reply->fenced = m->fenced;
    }
    reply->error = get_last_error(s);
    reply->claimed_ms = m->claimed_ms;
    reply->tombstones = count_tombstones(c->map);
    store_handover_describe(c, reply);
    if (store_config_backs_up(m)) {
        fill_backup(c, backup);
        reply->backup = backup;
    }
}

void store_reply_changed(struct call *call)
{
    Sluice__StoreReply reply;
    Sluice__StoreBackupInfo backup;
    store_reply_fill(call->c, &reply, &backup);
    store_verify_describe(call, &reply);
    call_answer(call, FRAME_STORE_CHANGE_REPLY, &reply);
    store_verify_free_description(&reply);
}

static bool is_listed(const struct call *call, const Sluice__StoreDescribe *m,
                      const struct map_stream *s)
{
    const struct rights r = call_rights(call);
    return !map_stream_hidden(s) && strcmp(s->account, m->account) == 0 &&
           (m->stream[0] == '\0' || strcmp(s->name, m->stream) == 0) &&
           recovery_may_name_stream(&r, &call->caller, s);
}

struct deleted_row {
    Sluice__DeletedStream m;
    char id[33];
};

static Sluice__DeletedStream *describe_deleted(const struct controller *c,
                                               const struct deleted_stream *d)
{
    const struct map_stream *s = d->stream;
    struct deleted_row *row = xcalloc(1, sizeof *row);
    sluice__deleted_stream__init(&row->m);
    hex_write(row->id, s->id, sizeof s->id);
    row->m.id = row->id;
    row->m.name = (char *)(uintptr_t)s->name;
    row->m.deleted_ms = d->deleted_ms;
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct backup_entry *e =
            backup_table_find(&c->store->rounds.catalog.table, s->id, s->shards[i].shard);
        row->m.records += e != NULL ? e->end : 0;
    }
    return &row->m;
}

static void list_deleted(const struct call *call, const Sluice__StoreDescribe *m,
                         Sluice__StoreBackupInfo *info)
{
    info->deleted_streams = xcalloc(BACKUP_DELETED_MAX, sizeof *info->deleted_streams);
    size_t position = 0;
    const struct deleted_stream *d;
    while ((d = store_catalog_next_deleted(call->c, m->account, &position)) != NULL) {
        if (is_listed(call, m, d->stream)) {
            info->deleted_streams[info->n_deleted_streams++] = describe_deleted(call->c, d);
        }
    }
}

static bool may_restore_cluster(const struct call *call, char *account)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.account = account;
    size_t len;
    uint8_t *packed = message_pack(&m.base, &len);
    const struct rights r = call_rights(call);
    struct rights_asked asked = {0};
    char err[ERR_MAX];
    int code = rights_message(&r, &call->caller, FRAME_STORE_RESTORE, packed, len, &asked, err);
    free(packed);
    return code == SLUICE_E_OK;
}

/* Lists each damage under only one of the nodes that have reported it. A caller who may restore
 * the cluster also sees that of hidden streams and other accounts. */
static void list_damage(struct store_description *d, const Sluice__StoreDescribe *m, unsigned node)
{
    struct store_node_status *status = &d->nodes[node];
    struct damage_report all = status->damage;
    status->damage = (struct damage_report){0};
    damage_report_sort(&all);
    for (unsigned i = 0; i < node; i++) {
        damage_report_subtract(&all, &d->nodes[i].damage);
        status->damage.elsewhere += d->nodes[i].damage.n;
    }
    bool sees_all = all.n > 0 && m->stream[0] == '\0' && may_restore_cluster(d->call, m->account);
    for (size_t i = 0; i < all.n; i++) {
        const struct map_stream *s =
            map_copy_source(d->map, all.v[i]->account, all.v[i]->stream); /* a compacted topic */
        s = s != NULL ? s : cluster_map_stream(d->map, all.v[i]->account, all.v[i]->stream);
        if (sees_all || all.v[i]->stream[0] == '\0' || (s != NULL && is_listed(d->call, m, s))) {
            damage_report_add(&status->damage, all.v[i]);
        }
    }
    damage_report_deinit(&all);
    damage_report_sort(&status->damage);
    status->info.damage = status->damage.v;
    status->info.n_damage = status->damage.n;
}

/* Returns NULL if the node has replied, or was not asked. */
static struct store_node_status *find_silent_node(struct store_description *d, uint32_t id)
{
    for (unsigned i = 0; i < d->n_nodes; i++) {
        if (d->nodes[i].info.id == id && !d->nodes[i].replied) {
            return &d->nodes[i];
        }
    }
    return NULL;
}

/* A majority has committed a shard's losses. Below level 15 only one replica has them. */
static void mark_unknown_losses(struct store_description *d, const struct map_shard *shard)
{
    struct store_node_status *silent[REPLICAS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < shard->n_replicas; i++) {
        silent[n] = find_silent_node(d, shard->replicas[i].node);
        n += silent[n] != NULL;
    }
    bool known = d->map->level >= FEATURE_LEVEL_POINTS && n <= shard->n_replicas / 2;
    for (unsigned i = 0; !known && i < n; i++) {
        err_set(silent[i]->error, NO_REPLY ", and what their restore has lost is unknown");
        silent[i]->info.reason = SLUICE_REASON_LOSSES_UNKNOWN;
    }
}

static void check_restored_shards(struct store_description *d, const Sluice__StoreDescribe *m)
{
    for (unsigned i = 0; i < d->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(d->map, i);
        const struct map_stream *topic = map_copy_source(d->map, s->account, s->name);
        bool requested = m->stream[0] == '\0' || is_listed(d->call, m, topic != NULL ? topic : s);
        for (unsigned k = 0; requested && k < s->n_shards; k++) {
            if (s->shards[k].origin.section.len > 0) {
                mark_unknown_losses(d, &s->shards[k]);
            }
        }
    }
}

static void send_description(struct store_description *d)
{
    struct call *call = d->call;
    Sluice__StoreDescribe *m =
        sluice__store_describe__unpack(unpack_memory(), call->len, call->message);
    Sluice__StoreReply reply;
    Sluice__StoreNode *nodes[NODES_MAX];
    Sluice__StoreBackupInfo backup = SLUICE__STORE_BACKUP_INFO__INIT;
    store_reply_fill(call->c, &reply, &backup);
    if (reply.backup != NULL && controller_ready(call->c)) {
        list_deleted(call, m, &backup);
    }
    backup.points = d->points;
    backup.n_points = d->n_points;
    backup.more_points = d->more_points;
    const Sluice__StoreConfig *config = call->c->store->config.m;
    reply.nodes = nodes;
    check_restored_shards(d, m);
    for (; reply.n_nodes < d->n_nodes; reply.n_nodes++) {
        Sluice__StoreNode *n = &d->nodes[reply.n_nodes].info;
        n->short_of_space = store_config_is_short_of_space(config, n->id);
        list_damage(d, m, (unsigned)reply.n_nodes);
        nodes[reply.n_nodes] = n;
    }
    reply.streams = xcalloc(d->map->n_streams + 1, sizeof *reply.streams);
    size_t listed_bytes = 0;
    for (unsigned i = 0; i < d->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(d->map, i);
        Sluice__StoreStream *stream = &d->streams[i];
        reply.local_bytes += stream->local_bytes;
        reply.stored_bytes += stream->stored_bytes;
        if (reply.more_streams || strcmp(s->name, m->after) <= 0 || !is_listed(call, m, s)) {
            continue;
        }
        listed_bytes += strlen(s->name) + STREAM_ROW_BYTES;
        reply.more_streams = listed_bytes > STREAM_LIST_BYTES_MAX;
        if (!reply.more_streams) {
            stream->name = (char *)s->name;
            stream->id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)s->id};
            stream->excluded = store_config_excludes(config, s->id);
            reply.streams[reply.n_streams++] = stream;
        }
    }
    store_verify_describe(call, &reply);
    call_answer(call, FRAME_STORE_DESCRIBE_REPLY, &reply);
    store_verify_free_description(&reply);
    free(reply.streams);
    for (size_t i = 0; i < backup.n_deleted_streams; i++) {
        free(backup.deleted_streams[i]);
    }
    free(backup.deleted_streams);
    sluice__store_describe__free_unpacked(m, NULL);
}

static void end_part(struct store_description *d)
{
    if (--d->pending > 0) {
        return;
    }
    d->call->pending--;
    if (d->call->answered) {
        call_retry(d->call, SLUICE_E_SHUTTING_DOWN); /* only frees it */
    } else if (d->points_error[0] != '\0') {
        call_error(d->call,
                   controller_ready(d->call->c) ? SLUICE_E_REFUSED : SLUICE_E_NO_CONTROLLER,
                   d->points_error);
    } else {
        send_description(d);
    }
    for (unsigned i = 0; i < d->n_nodes; i++) {
        damage_report_deinit(&d->nodes[i].damage);
    }
    cluster_map_unref(d->map);
    free(d->points);
    free(d->streams);
    free(d);
}

static void set_points_error(struct store_description *d, const char *error)
{
    err_set(d->points_error, "cannot list the restore points: %s", error);
}

static void add_points(void *arg, Sluice__RestorePoint **rows, size_t n, bool more,
                       const char *error)
{
    struct store_description *d = arg;
    d->points = rows;
    d->n_points = n;
    d->more_points = more;
    if (rows == NULL) {
        set_points_error(d, error);
    }
    end_part(d);
}

static void query_points(struct store_description *d)
{
    struct controller *c = d->call->c;
    Sluice__StoreDescribe *m =
        sluice__store_describe__unpack(unpack_memory(), d->call->len, d->call->message);
    if (m->max_points > 0 && store_config_backs_up(c->store->config.m)) {
        if (controller_ready(c) && c->store->objects != NULL) {
            d->pending++;
            store_points_list(c, m, d->call->began_ms + POINTS_TIMEOUT_MS, add_points, d);
        } else {
            set_points_error(d, "the controller has no leader that has opened the store");
        }
    }
    sluice__store_describe__free_unpacked(m, NULL);
}

/* `status` is NULL if the node did not reply. */
static void add_status(void *arg, const Sluice__StoreProbeReply *status)
{
    struct store_node_status *node = arg;
    struct store_description *d = node->description;
    node->replied = status != NULL;
    err_set(node->error, "%s", status != NULL ? status->error : NO_REPLY);
    for (size_t i = 0; status != NULL && i < status->n_streams; i++) {
        const Sluice__StoreStream *from = status->streams[i];
        const struct map_stream *s =
            from->id.len == 16 ? cluster_map_stream_by_id(d->map, from->id.data) : NULL;
        if (s != NULL) { /* a compacted copy counts for its source */
            s = cluster_map_stream_by_id(d->map, map_stream_store_id(d->map, s));
            d->streams[cluster_map_position(d->map, s)].local_bytes += from->local_bytes;
            d->streams[cluster_map_position(d->map, s)].stored_bytes += from->stored_bytes;
        }
    }
    for (size_t i = 0; status != NULL && i < status->n_damage; i++) {
        damage_report_add(&node->damage, status->damage[i]);
    }
    end_part(d);
}

static void on_peer_status(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    Sluice__StoreProbeReply *status =
        code == SLUICE_E_OK && kind == FRAME_STORE_PROBE_REPLY
            ? sluice__store_probe_reply__unpack(unpack_memory(), len, message)
            : NULL;
    add_status(arg, status);
    sluice__store_probe_reply__free_unpacked(status, NULL);
}

static void query_node(struct store_description *d, uint32_t id)
{
    struct controller *c = d->call->c;
    struct store_node_status *node = &d->nodes[d->n_nodes++];
    const Sluice__StoreProbe m = SLUICE__STORE_PROBE__INIT;
    node->description = d;
    sluice__store_node__init(&node->info);
    node->info.reason = SLUICE_REASON_OTHER;
    node->info.id = id;
    node->info.error = node->error;
    d->pending++;
    if (id == c->self) {
        store_collect_status(c, add_status, node);
    } else if (controller_ask(c, id, FRAME_STORE_PROBE, &m, STATUS_TIMEOUT_MS, on_peer_status,
                              node) != SLUICE_E_OK) {
        add_status(node, NULL);
    }
}

bool store_read_lists_points(const struct call *call)
{
    Sluice__StoreDescribe *m =
        call->kind == FRAME_STORE_DESCRIBE
            ? sluice__store_describe__unpack(unpack_memory(), call->len, call->message)
            : NULL;
    bool lists = m != NULL && m->max_points > 0;
    sluice__store_describe__free_unpacked(m, NULL);
    return lists;
}

void read_store(struct call *call)
{
    struct controller *c = call->c;
    if (store_control_config(c) == NULL) {
        Sluice__StoreReply reply;
        Sluice__StoreBackupInfo backup;
        store_reply_fill(c, &reply, &backup);
        call_answer(call, FRAME_STORE_DESCRIBE_REPLY, &reply);
        return;
    }
    struct store_description *d = xcalloc(1, sizeof *d);
    d->call = call;
    d->map = cluster_map_ref(c->map);
    d->streams = xcalloc(d->map->n_streams + 1, sizeof *d->streams);
    for (unsigned i = 0; i < d->map->n_streams; i++) {
        sluice__store_stream__init(&d->streams[i]);
    }
    call->pending++;
    call->state = CALL_ORDERED;
    d->pending = 1; /* keeps `d` alive until every query has been sent */
    query_node(d, c->self);
    query_points(d);
    for (unsigned i = 0; i < d->map->n_nodes; i++) {
        if (d->map->nodes[i].id != c->self && d->map->nodes[i].state != NODE_REMOVED &&
            d->n_nodes < NODES_MAX) {
            query_node(d, d->map->nodes[i].id);
        }
    }
    end_part(d);
}
