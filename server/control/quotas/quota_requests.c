/* quota_requests.c: the requests that change, restore and list quotas. */
#include <inttypes.h>
#include <stdlib.h>

#include "proto/quota_message.h"
#include "proto/unpack.h"
#include "server/access/quotas.h"
#include "server/control/controller_impl.h"
#include "server/control/quotas/quotas.h"

/* ---- other requests ---- */

void quotas_set_creator(const struct controller *c, struct controller_entry *e, const char *user)
{
    if (controller_machine_level(c->machine) >= FEATURE_LEVEL_QUOTAS &&
        stream_creator_is_valid(user)) {
        memcpy(e->creator, user, strlen(user) + 1);
    }
}

bool quotas_admit_entry(struct call *call, struct controller_entry *e)
{
    const struct caller *who = &call->caller;
    if (controller_entry_creates_stream(e->kind) && call->kind != FRAME_RESTORE &&
        who->kind == CALLER_USER && strcmp(who->account, e->account) == 0 &&
        !internal_stream_is_of(e->name, INTERNAL_OF_KAFKA_GROUPS)) {
        quotas_set_creator(call->c, e, who->user);
    }
    if (shard_quota_admits(call->c->machine, e, call->reason)) {
        return true;
    }
    call_error(call, call_set_reason(call, SLUICE_REASON_SHARD_QUOTA), call->reason);
    return false;
}

/* ---- changing ---- */

static int check_values(const Sluice__QuotaChange *m, char err[ERR_MAX])
{
    struct quota_values set = quota_values_from_message(m->set);
    bool changes = m->n_unset > 0;
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        if (set.of[k] > quota_kind_max(k) && set.of[k] != QUOTA_UNLIMITED) {
            return err_code(SLUICE_E_INVALID, err, "the quota %s must be from 1 to %" PRIu64,
                            quota_kind_name(k), quota_kind_max(k));
        }
        changes |= set.of[k] != 0;
    }
    for (size_t i = 0; i < m->n_unset; i++) {
        enum quota_kind k = quota_kind_find(m->unset[i]);
        if (k == QUOTA_KINDS || set.of[k] != 0) {
            return err_code(SLUICE_E_INVALID, err, "a quota to unset is unknown, or named twice");
        }
        set.of[k] = 1;
    }
    return changes ? 0 : err_code(SLUICE_E_INVALID, err, "specify a quota to set or unset");
}

int quotas_check_change(struct call *call, const Sluice__QuotaChange *m, const char **err)
{
    call->level = FEATURE_LEVEL_QUOTAS;
    *err = call->reason;
    if ((unsigned)m->scope > QUOTA_ACCOUNT_DEFAULT ||
        (m->scope == SLUICE__QUOTA_CHANGE__SCOPE__USER ? !stream_creator_is_valid(m->user)
                                                       : m->user[0] != '\0')) {
        return err_code(SLUICE_E_INVALID, call->reason,
                        "specify either a valid user name, an account or a default");
    }
    return check_values(m, call->reason);
}

static bool subject_exists(const struct access_state *s, struct quota_subject who)
{
    size_t n = strlen(CALLER_ROLE_PREFIX);
    bool role = strncmp(who.user, CALLER_ROLE_PREFIX, n) == 0;
    return who.scope != QUOTA_OF_USER ||
           (stream_creator_is_valid(who.user) &&
            access_state_find(s, role ? ACCESS_ROLE : ACCESS_USER, who.account,
                              who.user + (role ? n : 0)) != NULL);
}

/* An account is not created: it exists while it owns something. */
static bool account_exists(const struct controller *c, const char *account)
{
    const struct cluster_map *map = c->map;
    bool found = strcmp(account, c->settings->account) == 0;
    for (unsigned i = 0; !found && map->access != NULL && i < map->access->n; i++) {
        found = strcmp(map->access->objects[i].account, account) == 0;
    }
    for (unsigned i = 0; !found && i < map->n_streams; i++) {
        found = strcmp(cluster_map_at(map, i)->account, account) == 0;
    }
    return found;
}

static void finish_change(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
        return;
    }
    Sluice__QuotaReply reply = SLUICE__QUOTA_REPLY__INIT;
    reply.map_version = call->c->map->version;
    call_answer(call, FRAME_QUOTA_CHANGE_REPLY, &reply);
}

static void change_quota(struct call *call, const Sluice__QuotaChange *m)
{
    const struct access_state *s = call->c->map->access;
    const struct quota_subject who = {(enum quota_scope)m->scope, m->account, m->user};
    const struct quota_values set = quota_values_from_message(m->set);
    struct quota_values values = quota_state_configured(s, who);
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        values.of[k] = set.of[k] != 0 ? set.of[k] : values.of[k];
        for (size_t i = 0; i < m->n_unset; i++) {
            values.of[k] = quota_kind_find(m->unset[i]) == k ? 0 : values.of[k];
        }
    }
    uint8_t body[QUOTA_BODY_BYTES];
    struct controller_entry e = {.kind = CONTROLLER_ACCESS,
                                 .access = quota_entry_make(s, who, &values, body)};
    memcpy(e.request_id, m->request_id.data, sizeof e.request_id);
    if (!subject_exists(s, who)) {
        err_set(call->reason, "account %s has no user or role %s", m->account, m->user);
        call_error(call, SLUICE_E_NOT_FOUND, call->reason);
    } else if (who.scope == QUOTA_OF_ACCOUNT && !account_exists(call->c, who.account)) {
        err_set(call->reason,
                "account %s has no users, roles or streams: check the id, or create a user first",
                m->account);
        call_error(call, SLUICE_E_NOT_FOUND, call->reason);
    } else if (m->validate_only || (e.access.n == 0 && e.access.known == 0)) {
        finish_change(call, &(struct controller_result){0});
    } else {
        call_propose(call, &e, finish_change);
    }
}

void quotas_lead_change(struct call *call)
{
    Sluice__QuotaChange *m =
        sluice__quota_change__unpack(unpack_memory(), call->len, call->message);
    sluice_assert(m != NULL); /* call_normalize() has packed it */
    struct controller_result known;
    controller_fresh_map(call->c);
    if (controller_machine_known_request(call->c->machine, m->request_id.data, &known)) {
        finish_change(call, &known);
    } else if (controller_proposing(call->c, CONTROLLER_ACCESS)) {
        call_wait(call); /* that entry may delete the user */
    } else {
        change_quota(call, m);
    }
    sluice__quota_change__free_unpacked(m, NULL);
}

int quotas_prepare_restore(const struct cluster_map *map, const Sluice__BackupObject *o,
                           struct access_entry *out, const char **err)
{
    struct quota_subject who;
    struct quota_values values;
    if (map->level < FEATURE_LEVEL_QUOTAS) {
        *err = "quotas need feature level 15: see 'sluice cluster status'";
        return SLUICE_E_NOT_SUPPORTED;
    }
    if (!account_ok(o->account) || !quota_name_parse(o->account, o->name, &who) ||
        !quota_body_decode(o->body.data, o->body.len, &values) ||
        !subject_exists(map->access, who)) {
        *err = "the quota is malformed, or its user was not restored";
        return SLUICE_E_INVALID;
    }
    *out = quota_entry_make(map->access, who, &values, o->body.data);
    return out->known != 0 ? SLUICE_E_EXISTS : SLUICE_E_OK;
}

/* ---- listing ---- */

struct quota_row_message {
    Sluice__QuotaInfo info;
    Sluice__QuotaValues configured, effective;
};

static bool is_visible(const struct caller *who, const struct quota_usage *row,
                       enum quota_visibility sees)
{
    return sees == QUOTAS_SEE_ALL || row->scope >= QUOTA_USER_DEFAULT ||
           (strcmp(row->account, who->account) == 0 &&
            (sees == QUOTAS_SEE_ACCOUNT || row->scope == QUOTA_OF_ACCOUNT ||
             strcmp(row->user, who->user) == 0));
}

static Sluice__QuotaInfo *describe_row(struct quota_row_message *m, const struct access_state *s,
                                       struct quota_usage *row)
{
    const struct quota_subject who = {row->scope, row->account, row->user};
    m->configured = quota_values_to_message(quota_state_configured(s, who));
    m->effective = quota_values_to_message(row->limits);
    sluice__quota_info__init(&m->info);
    m->info.scope = (Sluice__QuotaChange__Scope)row->scope;
    m->info.account = row->account;
    m->info.user = row->user;
    m->info.configured = &m->configured;
    m->info.effective = &m->effective;
    m->info.shards = row->shards;
    m->info.stored_bytes = row->stored_bytes;
    m->info.refusing_puts = row->refusing;
    return &m->info;
}

void quotas_serve_list(struct call *call)
{
    Sluice__QuotaList *m = sluice__quota_list__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
        return;
    }
    sluice__quota_list__free_unpacked(m, NULL);
    const struct cluster_map *map = call->c->map;
    const struct quota_subject self = {QUOTA_OF_USER, call->caller.account, call->caller.user};
    struct quota_table t =
        quotas_measure(call->c, map, call->caller.kind == CALLER_USER ? &self : NULL);
    struct quota_row_message *messages = xcalloc(t.n + 1, sizeof *messages);
    Sluice__QuotaListReply reply = SLUICE__QUOTA_LIST_REPLY__INIT;
    reply.quotas = xcalloc(t.n + 1, sizeof(void *));
    reply.sizes_incomplete = !t.complete;
    const struct rights rights = call_rights(call);
    enum quota_visibility sees = quotas_visibility(&rights, &call->caller);
    for (size_t i = 0; i < t.n; i++) {
        if (is_visible(&call->caller, &t.rows[i], sees)) {
            reply.quotas[reply.n_quotas++] = describe_row(&messages[i], map->access, &t.rows[i]);
        }
    }
    call_answer(call, FRAME_QUOTA_LIST_REPLY, &reply);
    free(reply.quotas);
    free(messages);
    free(t.rows);
}
