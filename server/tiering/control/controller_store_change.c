/* controller_store_change.c: STORE_CHANGE on the controller's leader. Changes are made one at a
 * time, and each replaces the whole configuration. */
#include "server/control/jobs/jobs.h"
#include "server/tiering/control/store_control_impl.h"

#include <stdlib.h>

#include "proto/connection.h"
#include "proto/jobs/s3_auth.h"
#include "proto/unpack.h"
#include "server/keys/keys.h"
#include "server/tiering/control/store_guard_impl.h"
#include "server/tiering/control/store_watch.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_role.h"
#include "server/tiering/verify/store_verify.h"

#define CHANGE(name) SLUICE__STORE_CHANGE__CHANGE__##name

enum { STORE_URL_MAX = 1024, CLAIM_WAIT_MS = 1500 };

static bool names_stream(const Sluice__StoreChange *m)
{
    return m->change == CHANGE(EXCLUDE) || m->change == CHANGE(INCLUDE);
}

static bool verifies(const Sluice__StoreChange *m)
{
    return m->change == CHANGE(VERIFY) || m->change == CHANGE(CANCEL_VERIFY);
}

const char *store_check_location(const char *url, const char *connection)
{
    if (strlen(url) > STORE_URL_MAX ||
        (strncmp(url, "s3://", 5) != 0 && strncmp(url, "file:///", 8) != 0)) {
        return "the store's URL must be s3://BUCKET[/PREFIX] or file:///PATH, of at most 1024 "
               "bytes";
    }
    if (connection[0] != '\0' && url[0] == 'f') {
        return "a directory needs no connection";
    }
    return strlen(connection) > JOB_NAME_MAX ? "the connection's name is too long" : NULL;
}

static bool has_valid_backup_key(const Sluice__StoreChange *m)
{
    const uint8_t once[CRYPT_KEY] = {1};
    uint8_t box[KEY_SHARE];
    return m->backup_key.len == CRYPT_PUBLIC && m->backup_parameters.len == BACKUP_KEY_PARAMETERS &&
           crypt_box_close(once, m->backup_key.data, BACKUP_BOX_STORED,
                           (struct crypt_bytes){once, sizeof once}, box);
}

static const char *check_set(const Sluice__StoreChange *m)
{
    if (m->local_hours > STORE_HOURS_MAX || m->keep_deleted_hours > STORE_HOURS_MAX) {
        return "the times for local and deleted records are limited to 8760 hours";
    }
    if (m->recovery_window_hours > STORE_WINDOW_HOURS_MAX) {
        return "the recovery window is limited to 35 days";
    }
    if (m->backup_interval_s != 0 && (m->backup_interval_s < BACKUP_INTERVAL_MIN_S ||
                                      m->backup_interval_s > BACKUP_INTERVAL_MAX_S)) {
        return "the backup interval must be 10 to 60 seconds";
    }
    if (m->connection[0] != '\0' && m->no_connection) {
        return "specify either a connection or no connection";
    }
    if (m->backup_key.len > 0 && !has_valid_backup_key(m)) {
        return "the backup's key is invalid";
    }
    return store_check_location(m->url, m->connection);
}

int check_store_change(struct call *call, const Sluice__StoreChange *m, const char **err)
{
    call->level = m->backup_key.len > 0 ? FEATURE_LEVEL_BACKUP : FEATURE_LEVEL_STORE;
    call->level = m->set_recovery_window ? FEATURE_LEVEL_POINTS : call->level;
    call->level = m->backup_interval_s != 0 ? FEATURE_LEVEL_STANDBY : call->level;
    *err = NULL;
    if (m->change == CHANGE(POINT) || m->change == CHANGE(VERIFY)) {
        call->level = FEATURE_LEVEL_POINTS;
    } else if (m->change == CHANGE(HAND_OVER) || m->change == CHANGE(CANCEL_HAND_OVER)) {
        call->level = FEATURE_LEVEL_STANDBY;
    } else if ((unsigned)m->change > CHANGE(KEEP_SERVING)) {
        *err = "unknown change of the object store";
    } else if (m->change == CHANGE(SET)) {
        *err = check_set(m);
    } else if (names_stream(m) && !topic_name_ok(m->stream)) {
        *err = "a stream name must have 1 to 249 characters from a-z A-Z 0-9 _ . -";
    }
    return *err != NULL ? SLUICE_E_INVALID : SLUICE_E_OK;
}

/* ---- committing ---- */

void store_change_reply_waiting(struct controller *c, bool force)
{
    struct store_control *s = c->store;
    struct call *call = s->waiting;
    if (call == NULL ||
        !(force || s->claim.confirmed || controller_now(c) >= s->waiting_until_ms)) {
        return;
    }
    s->waiting = NULL;
    call->pending--;
    if (call->answered) {
        call_retry(call, SLUICE_E_SHUTTING_DOWN); /* only frees it */
    } else {
        store_reply_changed(call);
    }
}

static void on_applied(struct call *call, const struct controller_result *r)
{
    struct controller *c = call->c;
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code,
                   r->code == SLUICE_E_LIMIT
                       ? "the cluster is limited to 6 MiB of jobs and connections"
                       : NULL);
        return;
    }
    Sluice__StoreChange *m =
        sluice__store_change__unpack(unpack_memory(), call->len, call->message);
    bool claims = m->change == CHANGE(SET) || m->change == CHANGE(TAKE_OVER);
    sluice__store_change__free_unpacked(m, NULL);
    store_control_config(c);
    c->store->rounds.next_ms = 0; /* for a new passphrase */
    if (claims && c->store->waiting == NULL && !c->closing) {
        /* Other clusters are refused only once the claim is in the store. */
        call->pending++;
        call->state = CALL_ORDERED;
        c->store->waiting = call;
        c->store->waiting_until_ms = controller_now(c) + CLAIM_WAIT_MS;
    } else {
        store_reply_changed(call);
    }
}

void store_change_commit(struct call *call, const Sluice__StoreConfig *next)
{
    Sluice__StoreChange *m =
        sluice__store_change__unpack(unpack_memory(), call->len, call->message);
    struct controller_entry e;
    uint8_t *body = store_control_make_entry(call->c, STORE_CONFIG_NAME, next, &e);
    memcpy(e.request_id, m->request_id.data, 16);
    sluice__store_change__free_unpacked(m, NULL);
    if (e.access.n > access_body_max(ACCESS_STORE, STORE_CONFIG_NAME)) {
        call_error(call, SLUICE_E_LIMIT, "the object store's configuration is limited to 256 KiB");
    } else {
        call_propose(call, &e, on_applied);
    }
    free(body);
}

/* ---- SET ---- */

void store_connection_free(Sluice__Connection *x)
{
    if (x != NULL) {
        explicit_bzero(x->secret, strlen(x->secret));
        sluice__connection__free_unpacked(x, NULL);
    }
}

Sluice__Connection *store_connection_open(const struct call *call, const char *account,
                                          const char *name, int *code, char err[ERR_MAX])
{
    const struct rights r = call_rights(call);
    *code = rights_on_connection(&r, &call->caller, "sluice:UseConnection", account, name, err);
    if (*code != SLUICE_E_OK) {
        return NULL;
    }
    const struct access_object *o =
        connection_find(call->c->map, account, name, SLUICE__CONNECTION__KIND__S3);
    struct keyring *ring = keys_keyring(call->c->o.keys);
    if (o == NULL) {
        *code = err_code(SLUICE_E_NOT_FOUND, err, "there is no connection %s of kind s3", name);
        return NULL;
    }
    *code = SLUICE_E_KEY_UNAVAILABLE;
    Sluice__Connection *x = ring != NULL ? connection_shown(call->c->map, o, ring, code) : NULL;
    if (x == NULL) {
        err_set(err, "cannot decrypt the secret of connection %s: %s", name,
                sluice_error_text(*code));
    } else if (s3_auth_get(x) == S3_AUTH_SESSION) {
        *code = err_code(SLUICE_E_INVALID, err,
                         "connection %s has a temporary key, which would expire: use a long-term "
                         "key or the nodes' own credentials",
                         name);
        store_connection_free(x);
        return NULL;
    }
    return x;
}

int store_connection_copy(struct controller *c, Sluice__StoreConfig *next,
                          const Sluice__Connection *x)
{
    next->connection = x->name;
    next->address = x->address;
    next->user = x->user;
    next->region = x->region;
    next->ca = x->ca;
    next->no_verify = x->tls == SLUICE__CONNECTION__TLS__NO_VERIFY;
    next->sealed = (ProtobufCBinaryData){0};
    return x->secret[0] != '\0'
               ? store_config_seal(keys_keyring(c->o.keys), c->o.env, x->secret, &next->sealed)
               : SLUICE_E_OK;
}

/* The tests of a store write to it, which a drill must not do. Its credentials may change, because
 * a take-over needs more permissions than a drill. */
static void start_set(struct call *call, const Sluice__StoreConfig *next)
{
    const Sluice__StoreConfig *old = call->c->store->config.m;
    if (store_role_of(old) != STORE_ROLE_DRILL) {
        store_setup_start(call, next, false);
    } else if (store_urls_equal(old->url, next->url) &&
               store_urls_equal(old->address, next->address)) {
        store_change_commit(call, next);
    } else {
        call_error(call, SLUICE_E_REFUSED,
                   "this cluster is a read-only copy for a drill, so its store cannot be moved");
    }
}

static void set_with_connection(struct call *call, const Sluice__StoreChange *m,
                                Sluice__StoreConfig *next)
{
    char err[ERR_MAX] = "";
    int code;
    Sluice__Connection *x = store_connection_open(call, m->account, m->connection, &code, err);
    if (x == NULL) {
        call_error(call, code, err[0] != '\0' ? err : NULL);
        return;
    }
    code = store_connection_copy(call->c, next, x);
    if (code != SLUICE_E_OK) {
        call_error(call, code, NULL);
    } else {
        start_set(call, next);
    }
    free(next->sealed.data);
    store_connection_free(x);
}

/* Returns false if it has refused the call. The limit keeps the number of points the same. */
static bool check_interval(struct call *call, const Sluice__StoreConfig *next, bool changes)
{
    char err[ERR_MAX];
    uint32_t interval_s = store_config_interval_s(next);
    uint32_t hours_max = STORE_WINDOW_HOURS_MAX * interval_s / BACKUP_INTERVAL_MAX_S;
    if (store_config_window_hours(next) > hours_max) {
        err_set(err, "with a backup interval of %u seconds, the recovery window is limited to %uh",
                interval_s, hours_max);
    } else if (changes && store_role_of(next) != STORE_ROLE_OWNER) {
        err_set(err, "only the store's owner can change the backup interval");
    } else {
        return true;
    }
    call_error(call, SLUICE_E_INVALID, err);
    return false;
}

static void lead_set(struct call *call, Sluice__StoreChange *m, const Sluice__StoreConfig *old)
{
    Sluice__StoreConfig next = SLUICE__STORE_CONFIG__INIT;
    uint64_t token = env_random_u64(call->c->o.env);
    if (old != NULL) {
        next = *old;
    } else {
        next.local_hours = STORE_LOCAL_HOURS;
        next.keep_deleted_hours = STORE_KEEP_DELETED_HOURS;
        next.owner = 1;
        next.serial = 1;
        next.tokens = &token;
        next.n_tokens = 1;
        next.claimed_ms = controller_time(call->c);
    }
    if (m->backup_key.len > 0) {
        next.backup_key = m->backup_key;
        next.backup_parameters = m->backup_parameters;
        next.backup_since_ms = controller_time(call->c);
    }
    store_trim_url(m->url);
    next.url = m->url;
    next.plain |= m->plain;
    next.local_hours = m->set_local_hours ? m->local_hours : next.local_hours;
    next.keep_deleted_hours = m->set_keep_deleted ? m->keep_deleted_hours : next.keep_deleted_hours;
    if (m->set_recovery_window) {
        next.has_recovery_window = true;
        next.recovery_window_hours = m->recovery_window_hours;
    }
    uint64_t tokens[STORE_TOKENS_MAX];
    bool new_interval =
        m->backup_interval_s != 0 && m->backup_interval_s != store_config_interval_s(old);
    if (new_interval) { /* a new claim announces it */
        next.backup_interval_s = m->backup_interval_s;
        store_claim_renew(call->c, &next, tokens, env_random_u64(call->c->o.env));
    }
    if (!check_interval(call, &next, new_interval)) {
        return;
    }
    if (m->connection[0] != '\0') {
        set_with_connection(call, m, &next);
        return;
    }
    if (m->no_connection || m->url[0] == 'f') {
        store_connection_copy(call->c, &next, &(Sluice__Connection)SLUICE__CONNECTION__INIT);
    }
    start_set(call, &next);
}

/* ---- other changes ---- */

static void lead_exclusion(struct call *call, const Sluice__StoreChange *m,
                           const Sluice__StoreConfig *old)
{
    const struct cluster_map *map = call->c->map;
    const struct map_stream *s = cluster_map_stream(map, m->account, m->stream);
    if (s == NULL) {
        char err[ERR_MAX];
        err_set(err, "there is no stream %s", m->stream);
        call_error(call, SLUICE_E_NOT_FOUND, err);
        return;
    }
    Sluice__StoreConfig next = *old;
    uint8_t *ids = xmalloc(old->excluded.len + 16);
    next.excluded = (ProtobufCBinaryData){.data = ids};
    for (size_t at = 0; at + 16 <= old->excluded.len; at += 16) {
        const struct map_stream *other = cluster_map_stream_by_id(map, old->excluded.data + at);
        if (other != NULL && other != s) { /* forgets deleted streams */
            memcpy(ids + next.excluded.len, other->id, 16);
            next.excluded.len += 16;
        }
    }
    if (m->change == CHANGE(EXCLUDE)) {
        size_t at = store_config_excluded_position(&next, s->id);
        memmove(ids + at + 16, ids + at, next.excluded.len - at);
        memcpy(ids + at, s->id, 16);
        next.excluded.len += 16;
    }
    store_change_commit(call, &next);
    free(ids);
}

static void lead_take_over(struct call *call, const Sluice__StoreChange *m,
                           const Sluice__StoreConfig *old)
{
    if (m->force || store_watch_permits_take_over(call, m->owner_mark)) {
        Sluice__StoreConfig next = *old;
        next.replaced = false;
        next.acknowledged_owner = 0;
        store_setup_start(call, &next, true);
    }
}

static void lead_keep_serving(struct call *call, const Sluice__StoreConfig *old)
{
    enum store_role role = store_role_of(old);
    if (role == STORE_ROLE_OWNER || role == STORE_ROLE_DRILL) {
        call_error(call, SLUICE_E_REFUSED, "no other cluster has replaced this one");
        return;
    }
    Sluice__StoreConfig next = *old;
    next.replaced = false;
    store_change_commit(call, &next);
}

void lead_store_change(struct call *call)
{
    struct controller *c = call->c;
    if (store_guard_lead_point(call)) {
        return;
    }
    if (c->store->setup != NULL || c->store->restore != NULL || c->store->waiting != NULL ||
        controller_proposing(c, CONTROLLER_JOB) || call_has_earlier(call)) {
        call_wait(call);
        return;
    }
    const Sluice__StoreConfig *old = store_control_config(c);
    Sluice__StoreChange *m =
        sluice__store_change__unpack(unpack_memory(), call->len, call->message);
    struct controller_result known = {0};
    if (controller_machine_known_request(c->machine, m->request_id.data, &known)) {
        on_applied(call, &known);
    } else if (old != NULL && !verifies(m) && store_handover_lead(call, m)) {
        /* The call has its reply, or its proposal. */
    } else if (m->change == CHANGE(SET)) {
        lead_set(call, m, old);
    } else if (old == NULL) {
        call_error(call, SLUICE_E_NOT_FOUND,
                   "the cluster has no object store: run 'sluice store set' first");
    } else if (m->change == CHANGE(TAKE_OVER)) {
        lead_take_over(call, m, old);
    } else if (m->change == CHANGE(KEEP_SERVING)) {
        lead_keep_serving(call, old);
    } else if (m->change == CHANGE(RESUME) && store_role_of(old) == STORE_ROLE_DRILL) {
        call_error(call, SLUICE_E_REFUSED,
                   "this cluster is a read-only copy for a drill, and writes nothing to the store");
    } else if (verifies(m)) {
        store_verify_lead(call, m);
    } else if (names_stream(m)) {
        lead_exclusion(call, m, old);
    } else {
        Sluice__StoreConfig next = *old;
        next.paused = m->change == CHANGE(PAUSE);
        store_change_commit(call, &next);
    }
    sluice__store_change__free_unpacked(m, NULL);
}
