/* controller_store_copy.c: see store_copy.h. The shards' leaders then do the work (shard_copy.c).
 *
 * An earlier point can have grants that were revoked since. The source's newest version therefore
 * decides who may copy it, and how the copy is protected. An administrator needs no permission to
 * read another account's stream, because the copy stays in that account and grants nothing. */
#include "server/tiering/control/store_copy.h"

#include <jansson.h>
#include <stdlib.h>

#include "server/access/recovery_rights.h"
#include "server/keys/keys.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_origins.h"
#include "server/state/map_resource.h"
#include "server/state/restore/restore_copy.h"
#include "server/state/accounts/stream_quota.h"

int store_copy_check(struct controller *c, const Sluice__StoreRestore *m, char err[ERR_MAX])
{
    if (cluster_map_stream(c->map, m->account, m->as_name) != NULL) {
        return err_code(SLUICE_E_EXISTS, err, "stream %s exists: choose another name for the copy",
                        m->as_name);
    }
    if (store_control_config(c)->paused) {
        return err_code(SLUICE_E_REFUSED, err,
                        "a copy is written to the store, which is paused: run 'sluice store "
                        "resume' first");
    }
    return SLUICE_E_OK;
}

bool store_copy_is_pending(struct controller *c, const struct map_stream *s)
{
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        const struct actual_group *a = actual_group(c, m->group);
        if (m->origin.is_copy && (a == NULL || !a->opened)) {
            return true;
        }
    }
    const struct map_stream *compacted = map_stream_copy(c->map, s);
    return compacted != NULL && map_shard_is_being_copied(compacted->shards);
}

static const struct map_stream *find_newest(struct controller *c, const struct map_stream *source)
{
    const struct map_stream *live = cluster_map_stream_by_id(c->map, source->id);
    const struct deleted_stream *d;
    for (size_t position = 0;
         live == NULL && (d = store_catalog_next_deleted(c, source->account, &position)) != NULL;) {
        if (memcmp(d->stream->id, source->id, sizeof source->id) == 0) {
            return d->stream;
        }
    }
    return live != NULL ? live : source;
}

static int check_key(struct call *call, const struct map_stream *s, char err[ERR_MAX])
{
    const struct rights rights = call_rights(call);
    struct rights_asked asked;
    int code = recovery_is_administered_by(&rights, &call->caller, s->account)
                   ? SLUICE_E_OK
                   : rights_stream_key(&rights, &call->caller, false, s, NULL, &asked, err);
    if (code != SLUICE_E_OK || s->key_name == NULL) {
        return code;
    }
    const char *reason = NULL;
    code = keyring_usable(keys_keyring(call->c->o.keys), s->key, &reason);
    if (code != SLUICE_E_OK) {
        err_set(err, "cannot copy stream %s, which is encrypted with key %.100s: %s", s->name,
                s->key_name, reason != NULL ? reason : sluice_error_text(code));
    }
    return code;
}

static int check_access(struct call *call, const struct map_stream *source,
                        const struct map_stream *newest, char err[ERR_MAX])
{
    const struct rights rights = call_rights(call);
    if (!recovery_is_administered_by(&rights, &call->caller, source->account) &&
        !rights_on_stream(&rights, &call->caller, "kinesis:GetRecords", newest, NULL)) {
        return err_code(SLUICE_E_DENIED, err,
                        "copying stream %s needs the permission kinesis:GetRecords on it",
                        source->name);
    }
    int code = check_key(call, source, err);
    return code != SLUICE_E_OK ? code : check_key(call, newest, err);
}

static void add_denial(json_t *denials, json_t *statement, const char *arn)
{
    const char *effect = json_string_value(json_object_get(statement, "Effect"));
    if (effect == NULL || strcmp(effect, "Allow") != 0) {
        json_object_del(statement, "NotResource");
        json_object_set_new(statement, "Resource", json_string(arn));
        json_array_append(denials, statement);
    }
}

/* Sets *out to a policy that grants nothing, and denies on `arn` all that `text` denies, or to NULL
 * if that is nothing. The caller frees it. Returns false if there is no such policy. */
static bool derive_policy(const char *text, const char *arn, char **out)
{
    json_t *policy = json_loads(text, JSON_REJECT_DUPLICATES, NULL), *denials = json_array();
    json_t *statements = json_object_get(policy, "Statement");
    if (json_is_object(statements)) {
        add_denial(denials, statements, arn);
    }
    for (size_t i = 0; i < json_array_size(statements); i++) {
        add_denial(denials, json_array_get(statements, i), arn);
    }
    bool ok = statements != NULL;
    if (ok && json_array_size(denials) > 0) {
        json_object_set(policy, "Statement", denials);
        *out = json_dumps(policy, JSON_COMPACT);
        ok = *out != NULL && strlen(*out) <= POLICY_BYTES;
    }
    json_decref(denials);
    json_decref(policy);
    return ok;
}

/* A creator is a user or role of the stream's account. Any other copy counts for the account. */
static const char *choose_creator(const struct caller *caller, const char *account)
{
    bool is_member = caller->kind == CALLER_USER && strcmp(caller->account, account) == 0;
    return is_member && stream_creator_is_valid(caller->user) ? caller->user : "";
}

int store_copy_adapt(struct call *call, const Sluice__StoreRestore *m,
                     struct controller_machine *image, struct backup_table *omitted,
                     char err[ERR_MAX])
{
    struct controller *c = call->c;
    const struct map_stream *source = restore_copy_source(image), *newest = find_newest(c, source);
    int code = check_access(call, source, newest, err);
    if (code != SLUICE_E_OK) {
        return code;
    }
    const struct rights rights = call_rights(call);
    struct map_stream named = {0};
    char arn[RIGHTS_ARN_MAX], *policy = NULL;
    memcpy(named.account, source->account, sizeof named.account);
    snprintf(named.name, sizeof named.name, "%s", m->as_name);
    rights_stream_arn(&rights, &named, arn);
    struct map_resource configs = map_resource_ref(&source->configs);
    if (c->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS &&
        !(map_origins_inherit(&configs, newest) &&
          map_origins_add(&configs, ORIGIN_NAMES, source->name))) {
        code = err_code(SLUICE_E_LIMIT, err,
                        "stream %s has too many topic settings, or is a copy of too many others, "
                        "so its copy cannot record its origin: restore it under its own name",
                        source->name);
    } else if (newest->resource.policy == NULL ||
               derive_policy(newest->resource.policy, arn, &policy)) {
        struct restore_copy copy = {
            .name = m->as_name, .newest = newest, .policy = policy, .now_ms = controller_time(c)};
        copy.configs = configs;
        copy.creator = choose_creator(&call->caller, source->account);
        env_random(c->o.env, copy.id, sizeof copy.id);
        env_random(c->o.env, copy.compacted_id, sizeof copy.compacted_id);
        memcpy(copy.request_id, m->request_id.data, sizeof copy.request_id);
        restore_copy_apply(image, &copy, omitted);
    } else {
        code = err_code(SLUICE_E_REFUSED, err,
                        "the policy of stream %s is malformed, or too large with the copy's name, "
                        "so it cannot protect the copy",
                        source->name);
    }
    free(policy);
    map_resource_unref(&configs);
    return code;
}
