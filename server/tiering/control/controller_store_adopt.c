/* controller_store_adopt.c: adapts a backup to this cluster, proposes it as an ADOPT entry, and
 * describes the result. */
#include "server/control/config/config.h"
#include "server/control/limit_messages.h"
#include "server/control/placement/placement_view.h"
#include "server/state/map/replica_count.h"
#include "server/state/accounts/stream_quota.h"
#include "server/tiering/control/store_control_impl.h"
#include "server/tiering/control/store_copy.h"
#include "server/tiering/control/store_restore.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/job.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "proto/util/calendar.h"
#include "server/access/access.h"
#include "server/keys/keys.h"
#include "server/keys/secret.h"
#include "server/lane/lane.h"
#include "server/state/accounts/freed_names.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/store/rewind_list.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_role.h"

enum { REPLY_ROWS_MAX = 10000 };

#define RESTORING_USER "restore-administrator"

static int put_message(struct controller_machine *image, enum access_type type, const char *account,
                       const char *name, const void *message)
{
    size_t n;
    uint8_t *body = message_pack(message, &n);
    int code = restore_image_put(image, type, account, name, body, n);
    free(body);
    return code;
}

/* ---- keys and users ---- */

static int reencrypt_keys(struct controller *c, const struct adoption *a,
                          const struct cluster_keys *old)
{
    const uint8_t *root = keys_root(c->o.keys, c->map->keys->root);
    struct key_material *materials = xcalloc(old->n_materials + 1, sizeof *materials),
                        *m = materials;
    int code = root != NULL ? SLUICE_E_OK : SLUICE_E_KEY_UNAVAILABLE;
    for (unsigned i = 0; i < old->n_keys; i++) {
        const struct cluster_key *key = &old->keys[i];
        for (unsigned k = 0; code == SLUICE_E_OK && k < key->n_materials; k++, m++) {
            uint8_t material[CRYPT_KEY], nonce[CRYPT_NONCE];
            *m = key->materials[k];
            code = key_material_open(a->root, key->id, m->version, m->sealed, material)
                       ? SLUICE_E_OK
                       : SLUICE_E_CORRUPT;
            env_random(c->o.env, nonce, sizeof nonce);
            key_material_seal(root, key->id, m->version, nonce, material, m->sealed);
            explicit_bzero(material, sizeof material);
        }
    }
    if (code == SLUICE_E_OK) {
        restore_image_set_root(a->machine, c->map->keys, materials);
    }
    free(materials);
    return code;
}

static int reencrypt_secret(struct controller *c, Sluice__AccessKeyInfo *key,
                            const struct keyring *to)
{
    const struct crypt_bytes sealed = {key->sealed.data, key->sealed.len};
    uint8_t secret[KEYRING_PLAIN_MAX];
    int code = keyring_decrypt(keys_keyring(c->o.keys), crypt_text(key->id), sealed, secret, NULL);
    if (code == SLUICE_E_OK) {
        code = keyring_encrypt(to, c->o.env, keyring_keys(to)->own->id, crypt_text(key->id),
                               (struct crypt_bytes){secret, sealed.n - KEYRING_BLOB},
                               key->sealed.data);
    }
    explicit_bzero(secret, sizeof secret);
    return code;
}

static int put_restoring_user(struct controller_machine *image, const char *account,
                              Sluice__UserInfo user)
{
    static const char policy[] = "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\","
                                 "\"Action\":\"*\",\"Resource\":\"*\"}]}";
    user.policies = (char *[]){(char *)RESTORING_USER};
    user.n_policies = 1;
    int code =
        restore_image_put(image, ACCESS_POLICY, account, RESTORING_USER, policy, strlen(policy));
    return code != SLUICE_E_OK ? code
                               : put_message(image, ACCESS_USER, account, RESTORING_USER, &user);
}

/* The backup's users replace the new cluster's. The caller's access keys stay valid, because the
 * credentials of the backup's administrators may have been lost with their cluster. */
static int keep_caller(const struct call *call, const struct adoption *a,
                       const struct cluster_map *old, struct keyring *ring)
{
    struct controller *c = call->c;
    const struct caller *who = &call->caller;
    const struct access_object *o =
        access_state_find(c->map->access, ACCESS_USER, who->account, who->user);
    Sluice__UserInfo *user = who->kind == CALLER_USER && o != NULL
                                 ? sluice__user_info__unpack(unpack_memory(), o->n, o->body)
                                 : NULL;
    if (user == NULL) {
        return SLUICE_E_OK;
    }
    const struct access_cluster cluster = {c->settings->account, c->settings->region, false};
    struct access *restored = access_make(old->access, ring, &cluster, NULL);
    Sluice__UserInfo kept = *user;
    kept.keys = xcalloc(user->n_keys + 1, sizeof *kept.keys);
    kept.n_keys = kept.n_passwords = 0;
    kept.name_freed_ms = freed_names_find(old->access, who->account, RESTORING_USER);
    int code = SLUICE_E_OK;
    for (size_t i = 0; code == SLUICE_E_OK && i < user->n_keys; i++) {
        if (!access_has_key(restored, user->keys[i]->id)) {
            kept.keys[kept.n_keys++] = user->keys[i];
            code = reencrypt_secret(c, user->keys[i], ring);
        }
    }
    if (code == SLUICE_E_OK && kept.n_keys > 0) {
        code = put_restoring_user(a->machine, who->account, kept);
    }
    free(kept.keys);
    access_unref(restored);
    sluice__user_info__free_unpacked(user, NULL);
    return code;
}

/* ---- jobs and the store ---- */

/* Returns false for a layer or a deleted job, which no request can resume. */
static bool is_resumable(const Sluice__JobInfo *job)
{
    return job != NULL && job->layer == NULL && !job_has_ended(job);
}

/* Functions run only when they are called, so they need no pause. */
static int pause_jobs(struct controller_machine *image, const struct access_state *jobs)
{
    int code = SLUICE_E_OK;
    for (unsigned i = access_state_position(jobs, ACCESS_JOB, "", "");
         code == SLUICE_E_OK && i < access_state_jobs_end(jobs); i++) {
        const struct access_object *o = &jobs->objects[i];
        Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
        if (is_resumable(job) && !job->paused && job->function == NULL) {
            job->paused = true;
            job->version++;
            code = put_message(image, ACCESS_JOB, o->account, o->name, job);
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
    return code;
}

/* Returns the backup's status in a map, which the caller frees, or NULL. */
static Sluice__StoreBackup *unpack_status(const struct cluster_map *map)
{
    const struct access_object *o = store_find_object(map, STORE_BACKUP_NAME);
    return o != NULL ? sluice__store_backup__unpack(unpack_memory(), o->n, o->body) : NULL;
}

static uint32_t count_attempts(const struct adoption *a)
{
    return a->config->owner - a->name.owner;
}

/* Sets the fields that describe the store's history, whichever point is restored. */
static void continue_history(Sluice__StoreBackup *status, const struct adoption *a,
                             const struct cluster_map *newest)
{
    Sluice__StoreBackup *last = unpack_status(newest);
    uint64_t number = max_u64(restore_number_of_machine(a->machine),
                              a->newest != NULL ? restore_number_of_machine(a->newest) : 0);
    if (last != NULL) {
        number = max_u64(number, last->restores);
        status->oldest_point_ms = last->oldest_point_ms;
    }
    status->restores = number + count_attempts(a) + a->unread;
    sluice__store_backup__free_unpacked(last, NULL);
}

/* The store's settings are the newest ones: an earlier passphrase must not return, and a shorter
 * recovery window would delete restore points. Only the exclusions belong to the streams. */
static int replace_store(struct controller *c, const struct adoption *a,
                         const struct cluster_map *old, const struct keyring *ring,
                         uint64_t *number)
{
    struct cluster_map *newest = controller_machine_map(a->newest != NULL ? a->newest : a->machine);
    struct store_config stored = {0}, at_point = {0};
    Sluice__StoreBackup status = SLUICE__STORE_BACKUP__INIT;
    store_config_update(&stored, newest);
    store_config_update(&at_point, old);
    if (c->map->level >= FEATURE_LEVEL_POINTS) {
        continue_history(&status, a, newest);
    }
    cluster_map_unref(newest);
    *number = status.restores;
    if (stored.m == NULL || at_point.m == NULL) {
        store_config_deinit(&stored);
        store_config_deinit(&at_point);
        return SLUICE_E_CORRUPT;
    }
    Sluice__StoreConfig next = *a->config;
    uint64_t tokens[STORE_TOKENS_MAX];
    if (a->handed_over) { /* M3: a copy of the empty disks would recognize the first claim, too */
        store_claim_renew(c, &next, tokens, env_random_u64(c->o.env));
        next.awaits_claim = true;
    }
    next.local_hours = stored.m->local_hours;
    next.keep_deleted_hours = stored.m->keep_deleted_hours;
    next.has_recovery_window = stored.m->has_recovery_window;
    next.recovery_window_hours = stored.m->recovery_window_hours;
    next.plain = stored.m->plain;
    next.backup_interval_s = stored.m->backup_interval_s;
    next.excluded = at_point.m->excluded;
    next.backup_key = stored.m->backup_key;
    next.backup_parameters = stored.m->backup_parameters;
    next.backup_since_ms = next.claimed_ms = controller_time(c);
    next.fenced = a->read_only ? (char *)STORE_DRILL_REASON : next.fenced;
    next.sealed = (ProtobufCBinaryData){0};
    status.round = a->name.round;
    status.recovery_ms = a->catalog.recovery_ms;
    int code = a->secret[0] != '\0' ? store_config_seal(ring, c->o.env, a->secret, &next.sealed)
                                    : SLUICE_E_OK;
    code = code != SLUICE_E_OK
               ? code
               : put_message(a->machine, ACCESS_STORE, STORE_ACCOUNT, STORE_CONFIG_NAME, &next);
    code = code != SLUICE_E_OK
               ? code
               : put_message(a->machine, ACCESS_STORE, STORE_ACCOUNT, STORE_BACKUP_NAME, &status);
    free(next.sealed.data);
    store_config_deinit(&stored);
    store_config_deinit(&at_point);
    return code != SLUICE_E_OK ? code
                               : restore_image_put(a->machine, ACCESS_STORE, STORE_ACCOUNT,
                                                   STORE_TOMBSTONES_NAME, NULL, 0);
}

/* Continues the newest backup's list, because the points of abandoned histories stay usable. */
static int add_rewind(const struct adoption *a)
{
    struct cluster_map *newest = controller_machine_map(a->newest);
    struct out_buffer list = {0};
    rewind_list_add(&list, newest, NULL, a->name.round + 1);
    int code = restore_image_put(a->machine, ACCESS_STORE, STORE_ACCOUNT, REWIND_LIST_NAME,
                                 list.data, list.len);
    out_free(&list);
    cluster_map_unref(newest);
    return code;
}

/* ---- the reply ---- */

static void add_shards(Sluice__StoreRestoreReply *reply, Sluice__RestoredShard *rows,
                       const struct map_stream *s, const struct backup_table *omitted)
{
    reply->streams++;
    for (unsigned i = 0; i < s->n_shards; i++) {
        struct map_shard *shard = &s->shards[i];
        reply->shards += shard->origin.restored;
        reply->expiry_delay_ms = max_u64(reply->expiry_delay_ms, shard->origin.expiry_delay_ms);
        if (shard->origin.restored && reply->n_ends < REPLY_ROWS_MAX) {
            Sluice__RestoredShard *row = &rows[reply->n_ends];
            sluice__restored_shard__init(row);
            row->stream = (char *)s->name;
            row->account = (char *)s->account;
            row->shard = shard->shard;
            row->end_offset = shard->origin.end;
            row->captured_ms = shard->origin.captured_ms;
            const struct backup_entry *e =
                omitted != NULL ? backup_table_find(omitted, s->id, shard->shard) : NULL;
            row->omitted_records = e != NULL ? e->end : 0;
            row->children = shard->children;
            row->n_children = shard->n_children;
            reply->ends[reply->n_ends++] = row;
        }
    }
}

static void add_paused_jobs(Sluice__StoreRestoreReply *reply, const struct access_state *jobs)
{
    for (unsigned i = access_state_position(jobs, ACCESS_JOB, "", "");
         i < access_state_jobs_end(jobs) && reply->n_paused_jobs < REPLY_ROWS_MAX; i++) {
        const struct access_object *o = &jobs->objects[i];
        Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
        if (is_resumable(job) && job->paused) {
            reply->paused_jobs[reply->n_paused_jobs++] = (char *)(uintptr_t)o->name;
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
}

/* `omitted` and `details` are NULL if they are unknown. */
static void send_description(struct call *call, const struct cluster_map *map, uint64_t recovery_ms,
                             const struct backup_table *omitted,
                             const Sluice__StoreRestoreReply *details)
{
    Sluice__StoreRestore *m =
        sluice__store_restore__unpack(unpack_memory(), call->len, call->message);
    Sluice__StoreRestoreReply reply = SLUICE__STORE_RESTORE_REPLY__INIT;
    reply = details != NULL ? *details : reply;
    Sluice__RestoredShard *rows = xcalloc(REPLY_ROWS_MAX, sizeof *rows);
    reply.ends = xcalloc(REPLY_ROWS_MAX, sizeof *reply.ends);
    reply.paused_jobs = xcalloc(REPLY_ROWS_MAX, sizeof *reply.paused_jobs);
    reply.map_version = call->c->map->version;
    reply.omitted_unknown = omitted == NULL;
    for (size_t i = 0; omitted != NULL && i < omitted->n; i++) {
        reply.omitted_records += omitted->v[i].end;
    }
    bool whole = m->stream[0] == '\0';
    const char *name = m->as_name[0] != '\0' ? m->as_name : m->stream;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        if (whole ? !map_stream_hidden(s)
                  : strcmp(s->name, name) == 0 && strcmp(s->account, m->account) == 0) {
            add_shards(&reply, rows, s, omitted);
            reply.offsets_jump |= m->as_name[0] == '\0' && s->restored_below == 0 &&
                                  !s->shards[s->n_shards - 1].origin.restored;
        }
    }
    if (whole) {
        reply.recovery_ms = recovery_ms;
        add_paused_jobs(&reply, map->jobs);
    }
    call_answer(call, FRAME_STORE_RESTORE_REPLY, &reply);
    free(reply.paused_jobs);
    free(reply.ends);
    free(rows);
    sluice__store_restore__free_unpacked(m, NULL);
}

void store_adopt_reply(struct call *call, const struct controller_result *r)
{
    struct controller *c = call->c;
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code,
                   r->code == SLUICE_E_TOO_LARGE ? limit_explain_restore(c, call->reason) : NULL);
        return;
    }
    Sluice__StoreRestore *m =
        sluice__store_restore__unpack(unpack_memory(), call->len, call->message);
    bool counted = memcmp(m->request_id.data, c->store->omitted_request_id, 16) == 0;
    sluice__store_restore__free_unpacked(m, NULL);
    send_description(call, c->map, store_backup_status(c)->recovery_ms,
                     counted ? &c->store->omitted : NULL, counted ? c->store->details : NULL);
}

/* ---- proposing ---- */

static int prepare_shards(struct controller *c, struct controller_machine *image,
                          struct restore_options plan)
{
    plan.now_ms = controller_time(c);
    if (replica_count_nodes(controller_fresh_map(c)) == 0) {
        return SLUICE_E_NOT_READY;
    }
    plan.level = c->map->level;
    if (controller_machine_level(image) > plan.level) {
        return SLUICE_E_NOT_SUPPORTED; /* a node is older than the cluster of the backup */
    }
    plan.planner = placement_view_build(c, c->map);
    bool fits = restore_image_prepare(image, &plan);
    placement_view_free(plan.planner);
    return fits ? SLUICE_E_OK : SLUICE_E_TOO_LARGE;
}

/* Runs before the proposal, because the next leader cannot find these numbers in the log. */
static void report_omitted(struct controller *c, const struct controller_machine *image,
                           const struct backup_table *omitted, const uint8_t request_id[16])
{
    struct cluster_map *map = omitted->n > 0 ? controller_machine_map(image) : NULL;
    backup_table_deinit(&c->store->omitted);
    memcpy(c->store->omitted_request_id, request_id, 16);
    for (size_t i = 0; i < omitted->n; i++) {
        const struct backup_entry *e = &omitted->v[i];
        const struct map_stream *s = cluster_map_stream_by_id(map, e->stream_id);
        log_error(c->o.log, "the restore omits records: the backup lacks the end of a parent shard",
                  "stream=%s account=%s shard=%" PRIu32 " records=%" PRIu64, s->name, s->account,
                  e->shard, e->end);
        c->o.node->lanes[0]->metrics.restore_omitted_records_total += e->end;
        backup_table_add(&c->store->omitted, e);
    }
    cluster_map_unref(map);
}

static void report_discarded(struct controller *c, const Sluice__StoreRestore *m,
                             const Sluice__StoreRestoreReply *details)
{
    char time[CALENDAR_TEXT_MAX];
    log_warn(c->o.log, "replacing a stream by a restore point",
             "stream=%s account=%s discarded_records=%" PRIu64 " undo_point=%s", m->stream,
             m->account, details->discarded_records,
             calendar_format_iso_ms(time, details->undo_ms));
    c->o.node->lanes[0]->metrics.restore_discarded_records_total += details->discarded_records;
}

static void log_damage(struct controller *c, const Sluice__StoreDamage *d)
{
    if (d->object[0] != '\0') {
        log_warn(c->o.log, "the restore passes over an object", "object=%s reason=\"%s\"",
                 d->object, d->problem);
    } else {
        log_warn(c->o.log,
                 d->stream[0] != '\0' ? "the restore does not keep a stream's content"
                                      : "the restore does not keep a user",
                 "stream=%s account=%s reason=\"%s\"", d->stream, d->account, d->problem);
    }
}

static void propose_image(struct call *call, const struct controller_machine *image, uint32_t owner,
                          uint64_t recovery_ms, const struct backup_table *omitted,
                          const Sluice__StoreRestoreReply *details)
{
    Sluice__StoreRestore *m =
        sluice__store_restore__unpack(unpack_memory(), call->len, call->message);
    struct out_buffer bytes = {0};
    controller_machine_backup(image, &bytes);
    struct controller_entry e = {.kind = CONTROLLER_ADOPT,
                                 .owner = owner,
                                 .known = call->c->map->keys->version,
                                 .image = bytes.data,
                                 .image_len = (uint32_t)bytes.len};
    memcpy(e.request_id, m->request_id.data, sizeof e.request_id);
    if (bytes.len > ADOPT_IMAGE_MAX) {
        call_error(call, SLUICE_E_TOO_LARGE, "the backup's metadata exceeds 512 MiB");
    } else if (bytes.len > ADOPT_SMALL_IMAGE_MAX &&
               call->c->map->level < FEATURE_LEVEL_LARGE_IMAGES) {
        call_error(call, SLUICE_E_TOO_LARGE,
                   "the backup's metadata exceeds 15 MiB, which needs feature level 15");
    } else if ((details == NULL || !details->in_place) &&
               !shard_quota_admits(call->c->machine, &e, call->reason)) {
        call_error(call, call_set_reason(call, SLUICE_REASON_SHARD_QUOTA), call->reason);
    } else if (m->dry_run) {
        struct cluster_map *map = controller_machine_map(image);
        send_description(call, map, recovery_ms, omitted, details);
        cluster_map_unref(map);
    } else {
        report_omitted(call->c, image, omitted, e.request_id);
        if (details != NULL && details->in_place) {
            report_discarded(call->c, m, details);
        }
        for (size_t i = 0; details != NULL && i < details->n_damage; i++) {
            log_damage(call->c, details->damage[i]);
        }
        sluice__store_restore_reply__free_unpacked(call->c->store->details, NULL);
        call->c->store->details = details != NULL ? message_clone(&details->base) : NULL;
        call_propose(call, &e, store_adopt_reply);
    }
    out_free(&bytes);
    sluice__store_restore__free_unpacked(m, NULL);
}

static int adapt_cluster(const struct call *call, const struct adoption *a, uint64_t *number)
{
    struct controller *c = call->c;
    struct cluster_map *old = controller_machine_map(a->machine);
    if (old == NULL || old->keys == NULL || old->keys->own == NULL) {
        cluster_map_unref(old);
        return SLUICE_E_CORRUPT;
    }
    struct keyring *ring = keyring_make(old->keys, a->root);
    int code = reencrypt_keys(c, a, old->keys);
    code = code != SLUICE_E_OK ? code : keep_caller(call, a, old, ring);
    code = code != SLUICE_E_OK || a->resume_jobs ? code : pause_jobs(a->machine, old->jobs);
    code = code != SLUICE_E_OK ? code : replace_store(c, a, old, ring, number);
    code = code != SLUICE_E_OK || a->newest == NULL ? code : add_rewind(a);
    restore_image_pass_versions(a->machine, a->config->owner);
    keyring_unref(ring);
    cluster_map_unref(old);
    return code;
}

/* Call it before the shards get their new origins. */
static void list_damage(struct controller *c, const struct adoption *a, struct damage_report *out)
{
    for (size_t i = 0; i < a->details->n_damage; i++) {
        damage_report_add(out, a->details->damage[i]);
    }
    struct cluster_map *map = controller_machine_map(a->machine);
    damage_report_add_unfinished(out, map, &a->catalog.table);
    if (store_control_config(c) == NULL) { /* otherwise it is a dry run in a cluster in use */
        damage_report_add_discarded(out, c->map, map);
    }
    cluster_map_unref(map);
}

void store_adopt_cluster(struct call *call, const struct adoption *a)
{
    struct damage_report damage = {0};
    struct backup_table omitted = {0};
    struct restore_options plan = {.table = &a->catalog.table,
                                   .omitted = &omitted,
                                   .allow_gaps = a->catalog.salvaged,
                                   .attempts = count_attempts(a),
                                   .keep_shards = a->handed_over,
                                   .whole = true};
    controller_fresh_map(call->c);
    int code = adapt_cluster(call, a, &plan.number);
    if (code == SLUICE_E_OK) {
        list_damage(call->c, a, &damage);
        code = prepare_shards(call->c, a->machine, plan);
    }
    char err[ERR_MAX];
    if (code == SLUICE_E_NOT_SUPPORTED &&
        controller_level_withheld(call->c, controller_machine_level(a->machine), err, sizeof err)) {
        call_error(call, code, err);
    } else if (code == SLUICE_E_TOO_LARGE) {
        call_error(call, code, limit_explain_restore(call->c, err));
    } else if (code != SLUICE_E_OK) {
        err_set(err, "cannot restore the backup into this cluster: %s", sluice_error_text(code));
        call_error(call, code == SLUICE_E_CORRUPT ? SLUICE_E_REFUSED : code, err); /* no retry */
    } else {
        Sluice__StoreRestoreReply details = *a->details;
        details.damage = damage.v;
        details.n_damage = damage.n;
        details.handed_over = a->handed_over;
        config_prepare_image(call->c, a->machine);
        propose_image(call, a->machine, a->config->owner, a->catalog.recovery_ms, &omitted,
                      &details);
    }
    damage_report_deinit(&damage);
    backup_table_deinit(&omitted);
}

void store_adopt_stream(struct call *call, const Sluice__StoreRestore *m,
                        struct stream_source *source)
{
    struct backup_table omitted = {0};
    const struct restore_options plan = {.table = source->table,
                                         .omitted = &omitted,
                                         .attempts = 1,
                                         .number = source->number,
                                         .keep_offsets = source->keeps_offsets,
                                         .replacing_below = source->replacing_below,
                                         .keep_shards = m->as_name[0] != '\0'};
    source->stream->status = STREAM_CREATING; /* it may be from the moment of its deletion */
    struct controller_machine *image = restore_image_of_stream(source->stream);
    if (source->compacted != NULL) {
        source->compacted->status = STREAM_CREATING;
        restore_image_add_stream(image, source->compacted);
    }
    source->stream = source->compacted = NULL;
    char err[ERR_MAX] = "";
    int code = prepare_shards(call->c, image, plan);
    if (code == SLUICE_E_TOO_LARGE) {
        limit_explain_restore(call->c, err);
    } else if (code == SLUICE_E_OK && plan.keep_shards) {
        code = store_copy_adapt(call, m, image, &omitted, err);
    } else if (code == SLUICE_E_OK && plan.replacing_below != 0 && omitted.n > 0) {
        code = err_code(SLUICE_E_REFUSED, err, "the restore point lacks records of the stream");
    }
    if (code != SLUICE_E_OK) {
        call_error(call, code, err[0] != '\0' ? err : NULL);
    } else {
        propose_image(call, image, 0, 0, &omitted, source->details);
    }
    backup_table_deinit(&omitted);
    controller_machine_free(image);
}
