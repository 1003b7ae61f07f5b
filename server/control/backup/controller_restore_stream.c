/* controller_restore_stream.c: restores a stream of a backup, on the controller's leader.
 *
 * One entry creates the stream with its key, policy and tags. One entry for each consumer creates
 * it with its policy, its tags and its old ARN. Columns and formats come last. Every prefix of
 * these entries is safe, and a repeated request proposes only those that are missing.
 *
 * The stream stores its origin in place of the id of the request that created it. The origin
 * distinguishes it from an unrelated stream of the same name. It is derived from the backup's
 * root, so a user cannot forge it as the request id of an ordinary STREAM_CREATE. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/log_group.h"
#include "proto/internal_stream.h"
#include "proto/migration.h"
#include "proto/record_formats.h"
#include "proto/stream_options.h"
#include "proto/util/array.h"
#include "server/control/backup/backup_impl.h"
#include "server/control/limit_messages.h"
#include "server/control/placement/stream_replicas.h"
#include "server/control/quotas/quotas.h"
#include "server/control/streams/streams.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/replica_count.h"

enum { ACTIVE_WAIT_MS = CALL_TIMEOUT_MS / 2, DEFAULT_RETENTION_HOURS = 24 };

static int refuse_stream(struct restore *x, int code, const char *reason)
{
    x->err = reason;
    return code;
}

/* ---- validation: all of it precedes the first entry ---- */

static int check_protection(struct restore *x, Sluice__Tag *const *tags, size_t n_tags,
                            const char *policy)
{
    if (strlen(policy) > POLICY_BYTES) {
        return refuse_stream(x, SLUICE_E_INVALID, "a policy is longer than 20 KiB");
    }
    int code = check_tags(tags, n_tags, &x->err);
    return code == SLUICE_E_OK ? restore_check_policy(x, policy) : code;
}

static bool stream_is_valid(const Sluice__StreamInfo *s)
{
    const struct internal_kind *kind = internal_stream_validate(s->name);
    bool known = kind == NULL ? topic_name_ok(s->name)
                              : kind->in_backup_file && (kind->type != INTERNAL_LOG_EVENTS ||
                                                         log_group_name_of(s) != NULL);
    bool named = known && account_ok(s->account) && s->id.len == 16;
    bool sized = s->shard_count >= 1 && s->shard_count <= STREAM_SHARDS_MAX &&
                 replica_count_is_valid(s->replicas, s->wanted_replicas) &&
                 s->warm_mibps <= STREAM_SHARDS_MAX && s->max_shards <= STREAM_SHARDS_MAX &&
                 s->record_max <= RECORD_MAX_MOST;
    bool keyed = s->key_id.len == (s->key[0] != '\0' ? 16 : 0) && strlen(s->key) <= KEY_NAME_BYTES;
    return named && sized && keyed && (s->on_demand ? !s->by_partition : !s->spread) &&
           (s->metrics & ~(uint32_t)METRICS_ALL) == 0;
}

static int check_backup_stream(struct restore *x, const Sluice__BackupStream *b)
{
    const Sluice__StreamInfo *s = b->stream;
    if (s == NULL || !stream_is_valid(s) || b->n_consumers > CONSUMERS_MAX) {
        return refuse_stream(x, SLUICE_E_INVALID, "the stream's settings are not valid");
    }
    unsigned columns_level = 0;
    if (s->columns != NULL && !stream_columns_check(s->columns, &columns_level, x->text)) {
        return refuse_stream(x, SLUICE_E_INVALID, x->text);
    }
    if (!record_formats_check(s->formats, x->text)) {
        return refuse_stream(x, SLUICE_E_INVALID, x->text);
    }
    if (s->formats != NULL && x->call->c->map->level < RECORD_FORMATS_LEVEL) {
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED,
                             "the stream declares formats: upgrade all nodes first");
    }
    if (x->call->c->map->level < columns_level) {
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED,
                             "the stream's columns have newer types: upgrade all nodes first");
    }
    if (s->topic != NULL && x->call->c->map->level < FEATURE_LEVEL_KAFKA) {
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED,
                             "the stream has Kafka topic settings: upgrade all nodes first");
    }
    if (s->topic != NULL && x->call->c->map->level < FEATURE_LEVEL_MIGRATION &&
        ARRAY_HAS(s->topic->configs, s->topic->n_configs, ->key, MIGRATION_MARKER)) {
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED,
                             "the stream comes from a migration: upgrade all nodes first");
    }
    for (size_t i = 0; s->topic != NULL && i < s->topic->n_configs; i++) {
        if (map_origins_is_setting(s->topic->configs[i]->key) &&
            x->call->c->map->level < FEATURE_LEVEL_SAFE_DEFAULTS) {
            return refuse_stream(x, SLUICE_E_NOT_SUPPORTED,
                                 "the stream records its origins: upgrade all nodes first");
        }
    }
    const struct stream_option *newer = stream_options_find_newer(s, x->call->c->map->level);
    if (newer != NULL) {
        err_set(x->text, "the stream has the setting --%s: upgrade all nodes first", newer->flag);
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED, x->text);
    }
    if (s->topic != NULL && topic_settings_check(s->topic, 0, true, &x->err) != SLUICE_E_OK) {
        return SLUICE_E_INVALID;
    }
    int code = check_protection(x, s->tags, s->n_tags, b->policy);
    for (size_t i = 0; i < b->n_consumers && code == SLUICE_E_OK; i++) {
        const Sluice__ConsumerInfo *info = b->consumers[i]->consumer;
        code = info != NULL && stream_name_ok(info->name) && info->created_ms != 0
                   ? check_protection(x, info->tags, info->n_tags, b->consumers[i]->policy)
                   : refuse_stream(x, SLUICE_E_INVALID, "a consumer has no name or creation time");
    }
    return code;
}

/* ---- entries ---- */

static void stream_entry_applied(struct call *call, const struct controller_result *r)
{
    /* The next step finds out whether a name was taken by another attempt of this restore. */
    if (r->code == SLUICE_E_OK || r->code == SLUICE_E_EXISTS || r->code == SLUICE_E_IN_USE) {
        lead_restore(call);
    } else {
        limit_fail_creation(call, r->code);
    }
}

/* Chooses the key by its id, because its alias may have been moved or deleted since. */
static void set_stream_key(const struct cluster_keys *keys, const Sluice__StreamInfo *s,
                           const uint8_t old_own_key[16], struct controller_entry *e)
{
    if (s->key[0] == '\0') {
        return;
    }
    bool own = memcmp(s->key_id.data, old_own_key, sizeof e->key) == 0;
    memcpy(e->key, own ? keys->own->id : s->key_id.data, sizeof e->key);
    bool stale_name =
        own && cluster_keys_named(keys, s->account, s->key, strlen(s->key)) != keys->own;
    e->key_name = stale_name ? (char *)(uintptr_t)KEY_OWN_ALIAS : s->key;
}

static int propose_stream(struct restore *x, const uint8_t origin[16],
                          const uint8_t old_own_key[16])
{
    struct controller *c = x->call->c;
    const Sluice__BackupStream *b = x->m->item->stream;
    const Sluice__StreamInfo *s = b->stream;
    struct controller_entry e = {
        .kind = s->spread ? CONTROLLER_STREAM_CREATE_AUTO : CONTROLLER_STREAM_CREATE_WITH,
        .restored = true,
        .shards = s->shard_count,
        .retention_hours = s->retention_hours,
        .record_max = s->record_max != 0 ? s->record_max : (uint32_t)c->settings->record_max,
        .on_demand = s->on_demand,
        .limits_off = s->limits_off,
        .warm_mibps = s->warm_mibps,
        .metrics_on = s->metrics,
        .policy = b->policy,
    };
    if (strlen(s->name) > SHORT_NAME_MAX && c->map->level < FEATURE_LEVEL_LONG_NAMES) {
        return refuse_stream(x, SLUICE_E_NOT_SUPPORTED, "its long name needs feature level 15");
    }
    if (!controller_place_shards(c, (uint32_t)max_u64(s->replicas, s->wanted_replicas), &e)) {
        return refuse_stream(x, SLUICE_E_INVALID, "every node is draining: add or undrain one");
    }
    env_random(c->o.env, e.stream_id, sizeof e.stream_id);
    memcpy(e.origin, origin, sizeof e.origin);
    snprintf(e.account, sizeof e.account, "%s", s->account);
    snprintf(e.name, sizeof e.name, "%s", s->name);
    replicas_record_wanted(c, &e,
                           replica_count_to_restore(s->name, s->replicas, s->wanted_replicas),
                           s->spare_replica && s->wanted_replicas == REPLICAS_WITH_SPARE);
    quotas_set_creator(c, &e, b->creator);
    set_stream_key(c->map->keys, s, old_own_key, &e);
    entry_take_tags(&e, s->tags, s->n_tags);
    if (s->topic != NULL) {
        e.kind = CONTROLLER_TOPIC_CREATE;
        e.distribution = s->spread ? DISTRIBUTION_AUTO : DISTRIBUTION_BY_KEYS;
        e.distribution = s->by_partition ? DISTRIBUTION_KAFKA : e.distribution;
        e.retention_hours = DEFAULT_RETENTION_HOURS; /* the topic's retention takes precedence */
        e.topic = topic_change_from_message(s->topic);
    }
    call_propose(x->call, &e, stream_entry_applied);
    topic_change_deinit(&e.topic);
    free(e.tags);
    free(e.placement);
    return SLUICE_E_OK;
}

static void propose_consumer(struct call *call, const struct map_stream *s,
                             const Sluice__BackupConsumer *b)
{
    struct controller_entry e = {
        .kind = CONTROLLER_CONSUMER_REGISTER,
        .restored = true,
        .time_ms = b->consumer->created_ms,
        .policy = b->policy,
    };
    memcpy(e.stream_id, s->id, sizeof e.stream_id);
    snprintf(e.name, sizeof e.name, "%s", b->consumer->name);
    entry_take_tags(&e, b->consumer->tags, b->consumer->n_tags);
    call_propose(call, &e, stream_entry_applied);
    free(e.tags);
}

/* Takes the next step for a stream that this backup has created. */
static int complete_stream(struct restore *x, const struct map_stream *s)
{
    const Sluice__BackupStream *b = x->m->item->stream;
    const struct map_consumer *unrelated = NULL;
    for (size_t i = 0; i < b->n_consumers; i++) {
        const Sluice__ConsumerInfo *want = b->consumers[i]->consumer;
        const struct map_consumer *have = cluster_map_consumer(s, want->name, strlen(want->name));
        if (have == NULL) {
            propose_consumer(x->call, s, b->consumers[i]);
            return SLUICE_E_OK;
        }
        unrelated = have->created_ms != want->created_ms ? have : unrelated;
    }
    Sluice__StreamDeclaration declaration = SLUICE__STREAM_DECLARATION__INIT;
    if (b->stream->columns != NULL) {
        declaration.columns = b->stream->columns->columns;
        declaration.n_columns = b->stream->columns->n_columns;
        declaration.table_key = b->stream->columns->table_key;
        declaration.view_version = b->stream->columns->view_version;
    }
    declaration.formats = record_formats_are_plain(b->stream->formats) ? NULL : b->stream->formats;
    if (s->columns == NULL && (declaration.n_columns > 0 || declaration.formats != NULL)) {
        stream_declaration_propose(x->call, s, &declaration, NULL, stream_entry_applied);
    } else if (b->stream->kafka_splits == SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC &&
               !map_scaling_limits(s->scaling).ignores_readers) {
        struct controller_entry e = {.kind = CONTROLLER_STREAM_CHANGE,
                                     .kafka_splits = KAFKA_SPLITS_AUTOMATIC};
        memcpy(e.stream_id, s->id, sizeof e.stream_id);
        call_propose(x->call, &e, stream_entry_applied);
    } else if (b->stream->max_shards != 0 && map_scaling_limits(s->scaling).max_shards == 0) {
        struct controller_entry e = {.kind = CONTROLLER_STREAM_CHANGE,
                                     .set_max_shards = true,
                                     .max_shards = b->stream->max_shards};
        memcpy(e.stream_id, s->id, sizeof e.stream_id);
        call_propose(x->call, &e, stream_entry_applied);
    } else if (unrelated != NULL) {
        snprintf(
            x->text, sizeof x->text,
            "the stream has a different consumer named %s, which was not changed: remove it first",
            unrelated->name);
        return refuse_stream(x, SLUICE_E_EXISTS, x->text);
    } else if (s->status == STREAM_CREATING &&
               controller_now(x->call->c) - x->call->began_ms < ACTIVE_WAIT_MS) {
        /* only for convenience: the stream is complete and becomes active by itself */
        call_wait(x->call);
    } else {
        restore_reply(x->call, false);
    }
    return SLUICE_E_OK;
}

int restore_stream(struct restore *x, const uint8_t old_own_key[16])
{
    int code = check_backup_stream(x, x->m->item->stream);
    if (code != SLUICE_E_OK) {
        return code;
    }
    const Sluice__StreamInfo *want = x->m->item->stream->stream;
    const struct map_stream *s = cluster_map_stream(x->call->c->map, want->account, want->name);
    uint8_t origin[CRYPT_KEY];
    crypt_derive(x->root, "restored stream", (struct crypt_bytes){want->id.data, want->id.len},
                 origin);
    if (s == NULL) {
        return propose_stream(x, origin, old_own_key);
    }
    if (s->status == STREAM_DELETING) {
        return refuse_stream(
            x, SLUICE_E_IN_USE,
            "a stream with this name is being deleted: retry when the deletion has finished");
    }
    if (map_stream_has_items(s)) { /* a backup has only the name of an application */
        restore_reply(x->call, true);
        return SLUICE_E_OK;
    }
    if (memcmp(s->request_id, origin, sizeof s->request_id) != 0) {
        return refuse_stream(
            x, SLUICE_E_EXISTS,
            "a different stream with this name exists and was not changed: delete it first");
    }
    return complete_stream(x, s);
}
