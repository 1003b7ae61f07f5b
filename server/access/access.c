/* access.c: users, access keys and policies, ready for use: made from the controller's state, looked up. */
#include "server/access/access_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "proto/aws_partition.h"
#include "proto/util/calendar.h"
#include "proto/util/hash_bytes.h"
#include "server/access/kafka_acls.h"
#include "server/access/managed_policy.h"
#include "server/keys/keyring.h"
#include "server/keys/secret.h"
#include "server/state/accounts/quota_state.h"
#include "server/state/accounts/freed_names.h"
#include "storage/env_tls.h"

/* ---- objects ---- */

static struct access_unit *unit_make(const struct access_object *o)
{
    struct access_unit *u = xcalloc(1, sizeof *u);
    char err[256];
    atomic_init(&u->references, 1);
    if (o->type == ACCESS_POLICY) {
        char *document = managed_policy_copy_document(o->body, o->n);
        u->policy = policy_parse(document, strlen(document), POLICY_OF_IDENTITY, err);
        free(document);
    } else if (o->type == ACCESS_KAFKA_ACLS) {
        u->acls = kafka_acls_decode(o->name, o->body, o->n);
    } else if (o->type == ACCESS_ROLE) {
        role_unit_parse(u, o);
    } else if (o->type == ACCESS_USER || o->type == ACCESS_ENDPOINT || o->type == ACCESS_SUBJECT) {
        u->info = sluice__user_info__unpack(unpack_memory(), o->n, o->body);
    }
    return u;
}

static void unit_unref(struct access_unit *u)
{
    if (atomic_fetch_sub_explicit(&u->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    policy_free(u->policy);
    sluice__kafka_acls__free_unpacked(u->acls, NULL);
    for (size_t i = 0; i < u->n_parts; i++) {
        policy_free(u->parts[i]);
    }
    free(u->parts);
    sluice__role_info__free_unpacked(u->role, NULL);
    if (u->info != NULL) {
        sluice__user_info__free_unpacked(u->info, NULL);
    }
    free(u);
}

/* An entry can change several roles, so the index alone does not identify a body. */
static bool is_same_object(const struct access_object *a, const struct access_object *b)
{
    return a->index == b->index && a->type == b->type && strcmp(a->name, b->name) == 0 &&
           strcmp(a->account, b->account) == 0;
}

static void take_units(struct access *a, const struct access *old)
{
    const struct access_state *before = old != NULL ? old->state : NULL;
    unsigned n_old = before != NULL ? before->n : 0, at = 0;
    for (unsigned i = 0; i < a->state->n; i++) {
        const struct access_object *o = &a->state->objects[i];
        if (at >= n_old || !is_same_object(&before->objects[at], o)) {
            at = access_state_position(before, o->type, o->account, o->name);
        }
        if (at < n_old && is_same_object(&before->objects[at], o)) {
            a->units[i] = old->units[at++];
            atomic_fetch_add_explicit(&a->units[i]->references, 1, memory_order_relaxed);
        } else {
            a->units[i] = unit_make(o);
        }
    }
}

static void share_aws_policies(struct access *a, const struct access *old)
{
    if (old != NULL && old->aws_policies != NULL) {
        a->aws_policies = old->aws_policies;
        atomic_fetch_add_explicit(&a->aws_policies->references, 1, memory_order_relaxed);
    } else if (access_state_position(a->state, ACCESS_ROLE, "", "") <
               access_state_position(a->state, ACCESS_FREED_NAMES, "", "")) {
        a->aws_policies = xcalloc(1, sizeof *a->aws_policies);
        atomic_init(&a->aws_policies->references, 1);
        role_unit_parse_aws_policies(a->aws_policies);
    }
}

const struct access_unit *access_unit_find(const struct access *a, enum access_type type, const char *account, const char *name)
{
    const struct access_object *o = access_state_find(a->state, type, account, name);
    return o != NULL ? a->units[o - a->state->objects] : NULL;
}

/* ---- access keys ---- */

static const struct access_key *find_key(const struct access *a, const char *id, size_t n)
{
    return ID_TABLE_FIND(&a->table, hash_bytes(id, n), struct access_key, k,
                         strlen(k->info->id) == n && memcmp(k->info->id, id, n) == 0);
}

static size_t secret_length(const Sluice__AccessKeyInfo *k) { return k->sealed.len > KEYRING_BLOB ? k->sealed.len - KEYRING_BLOB : 0; }

static bool open_secret(const struct access *a, const struct access_key *k, const struct keyring *keyring, const struct access *old, char *to)
{
    const struct access_key *before = old != NULL ? find_key(old, k->info->id, strlen(k->info->id)) : NULL;
    size_t n = secret_length(k->info);
    if (before != NULL && before->secret != NO_SECRET && old->units[before->user] == a->units[k->user]) {
        memcpy(to, old->secrets + before->secret, n);
        return true;
    }
    struct crypt_bytes context = {k->info->id, strlen(k->info->id)}, sealed = {k->info->sealed.data, k->info->sealed.len};
    return n > 0 && keyring_decrypt(keyring, context, sealed, to, NULL) == 0;
}

/* The cluster's own key seals secrets. When it is closed, as after the vault was taken away, nothing that was open goes on. */
static bool usable(const struct keyring *k)
{
    const struct cluster_keys *keys = k != NULL ? keyring_keys(k) : NULL;
    return keys != NULL && keys->own != NULL && keyring_usable(k, keys->own->id, NULL) == 0;
}

static void take_keys(struct access *a, const struct keyring *keyring, const struct access *old)
{
    size_t bytes = 0;
    unsigned n = 0;
    for (unsigned i = 0; i < a->state->n; i++) {
        const Sluice__UserInfo *u = a->units[i]->info;
        for (size_t k = 0; u != NULL && k < u->n_keys; k++, n++) {
            bytes += secret_length(u->keys[k]) + 1;
        }
    }
    if (n == 0) {
        return;
    }
    a->keys = xcalloc(n, sizeof *a->keys);
    a->secrets = usable(keyring) ? secret_alloc(bytes) : NULL;
    size_t at = 0;
    for (unsigned i = 0; i < a->state->n; i++) {
        const Sluice__UserInfo *u = a->units[i]->info;
        for (size_t k = 0; u != NULL && k < u->n_keys; k++) {
            struct access_key *key = &a->keys[a->n_keys];
            *key = (struct access_key){.info = u->keys[k], .user = i, .secret = NO_SECRET};
            if (a->secrets != NULL && open_secret(a, key, keyring, old, a->secrets + at)) {
                key->secret = at;
                at += secret_length(u->keys[k]) + 1;
            }
            a->n_closed += key->secret == NO_SECRET;
            id_table_add(&a->table, hash_bytes(key->info->id, strlen(key->info->id)), key);
            a->n_keys++;
        }
    }
}

/* ---- life ---- */

struct access *access_make(const struct access_state *state, const struct keyring *keyring, const struct access_cluster *cluster, const struct access *old)
{
    struct access *a = xcalloc(1, sizeof *a);
    atomic_init(&a->references, 1);
    snprintf(a->account, sizeof a->account, "%s", cluster->account);
    snprintf(a->partition, sizeof a->partition, "%s", aws_partition(cluster->region));
    snprintf(a->region, sizeof a->region, "%s", cluster->region);
    a->has_acls = access_state_count(state, ACCESS_KAFKA_ACLS) > 0;
    a->strict_keys = cluster->strict_keys;
    a->state = access_state_ref(state);
    a->has_quotas = quota_state_any(state);
    if (state != NULL) {
        a->units = xcalloc(state->n + 1, sizeof *a->units);
        take_units(a, old);
        share_aws_policies(a, old);
        take_keys(a, keyring, old);
    }
    return a;
}

struct access *access_ref(struct access *a)
{
    if (a != NULL) {
        atomic_fetch_add_explicit(&a->references, 1, memory_order_relaxed);
    }
    return a;
}

void access_unref(struct access *a)
{
    if (a == NULL || atomic_fetch_sub_explicit(&a->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (unsigned i = 0; a->state != NULL && i < a->state->n; i++) {
        unit_unref(a->units[i]);
    }
    if (a->aws_policies != NULL) {
        unit_unref(a->aws_policies);
    }
    secret_free(a->secrets);
    free(a->units);
    free(a->keys);
    id_table_deinit(&a->table);
    access_state_unref(a->state);
    free(a);
}

void access_use_session_policies(struct access *a, struct session_policies *all)
{
    a->session_policies = all;
}

void access_set_msk_cluster(struct access *a, const char *cluster)
{
    snprintf(a->msk_cluster, sizeof a->msk_cluster, "%s", cluster);
}

bool access_strict_keys(const struct access *a) { return a->strict_keys; }
uint64_t access_version(const struct access *a) { return a != NULL && a->state != NULL ? a->state->version : 0; }
bool access_follows(const struct access *a, const struct keyring *keyring) { return a->n_keys > 0 && (a->n_closed > 0 || !usable(keyring)); }

bool access_has_users(const struct access *a) { return a != NULL && a->state != NULL && a->state->n > 0 && a->state->objects[0].type == ACCESS_USER; } /* they come first */

bool access_has_key(const struct access *a, const char *id) { return find_key(a, id, strlen(id)) != NULL; }

/* ---- who is who ---- */

static const Sluice__UserInfo *enabled_user(const struct access *a, const char *account, const char *name)
{
    const struct access_unit *u = a != NULL ? access_unit_find(a, ACCESS_USER, account, name) : NULL;
    return u != NULL && u->info != NULL && !u->info->disabled ? u->info : NULL;
}

static int take_caller(struct caller *caller, const char *account, const char *user,
                       const Sluice__UserInfo *info, const char *key)
{
    caller->name_freed_ms = info->name_freed_ms;
    caller->kind = CALLER_USER;
    caller->session = (struct caller_session){0};
    snprintf(caller->account, sizeof caller->account, "%s", account);
    snprintf(caller->user, sizeof caller->user, "%.*s", CALLER_USER_MAX, user);
    snprintf(caller->access_key, sizeof caller->access_key, "%s", key);
    return SLUICE_E_OK;
}

int access_by_key(const struct access *a, const char *id, size_t n, struct caller *caller, const char **secret)
{
    const struct access_key *k = a != NULL ? find_key(a, id, n) : NULL;
    if (k == NULL || k->info->disabled || a->units[k->user]->info->disabled) {
        return SLUICE_E_UNAUTHENTICATED;
    }
    if (k->secret == NO_SECRET) {
        return SLUICE_E_KEY_UNAVAILABLE;
    }
    const struct access_object *user = &a->state->objects[k->user];
    *secret = a->secrets + k->secret;
    return take_caller(caller, user->account, user->name, a->units[k->user]->info, k->info->id);
}

int access_by_name(const struct access *a, const char *account, const char *user, struct caller *caller)
{
    const Sluice__UserInfo *u = enabled_user(a, account, user);
    return u != NULL ? take_caller(caller, account, user, u, "") : SLUICE_E_UNAUTHENTICATED;
}

/* Returns when the previous user of the name was deleted, or 0. The first user predates a restore,
 * so only the restored list has that time. */
static uint64_t find_name_freed_ms(const struct access *a, const char *account, const char *name,
                                   const Sluice__UserInfo *u)
{
    bool is_first = strcmp(name, FIRST_USER) == 0 && strcmp(account, a->account) == 0;
    uint64_t listed_ms = is_first ? freed_names_find(a->state, account, name) : 0;
    return max_u64(u->name_freed_ms, listed_ms <= u->created_ms ? listed_ms : 0);
}

int access_by_certificate(const struct access *a, const struct tls_peer *peer,
                          struct caller *caller, char err[ERR_MAX])
{
    const Sluice__UserInfo *u = enabled_user(a, peer->account, peer->user);
    if (u == NULL) {
        return err_code(
            SLUICE_E_UNAUTHENTICATED, err,
            "the certificate names the user %s of account %s, who does not exist or is disabled",
            peer->user, peer->account);
    }
    const uint64_t freed_ms = find_name_freed_ms(a, peer->account, peer->user, u);
    if (freed_ms != 0 && peer->issued_ms <= freed_ms) {
        char freed[CALENDAR_TEXT_MAX];
        return err_code(SLUICE_E_UNAUTHENTICATED, err,
                        "the certificate may belong to a deleted user named %s: use one that is "
                        "dated after %s",
                        peer->user, calendar_format_iso_ms(freed, freed_ms));
    }
    return take_caller(caller, peer->account, peer->user, u, "");
}

void access_key_named(const struct access *a, const char *id, size_t n, char out[CALLER_KEY_MAX + 1])
{
    size_t plain = 0;
    while (plain < n && ((id[plain] >= 'A' && id[plain] <= 'Z') || (id[plain] >= '0' && id[plain] <= '9'))) {
        plain++;
    }
    if (n <= CALLER_KEY_MAX && (plain == n || (a != NULL && find_key(a, id, n) != NULL))) {
        snprintf(out, CALLER_KEY_MAX + 1, "%.*s", (int)n, n > 0 ? id : "");
    } else {
        snprintf(out, CALLER_KEY_MAX + 1, "(%zu characters)", n);
    }
}

bool access_still(const struct access *a, const struct caller *caller)
{
    if (caller->kind != CALLER_USER) {
        return true;
    }
    if (caller_is_role(caller)) {
        return role_unit_find(a, caller) != NULL;
    }
    const Sluice__UserInfo *u = enabled_user(a, caller->account, caller->user);
    bool key = caller->access_key[0] == '\0';
    for (size_t i = 0; u != NULL && i < u->n_keys && !key; i++) {
        key = strcmp(u->keys[i]->id, caller->access_key) == 0 && !u->keys[i]->disabled;
    }
    for (size_t i = 0; u != NULL && i < u->n_passwords && !key; i++) {
        key = strcmp(u->passwords[i]->id, caller->access_key) == 0;
    }
    return u != NULL && key && u->name_freed_ms == caller->name_freed_ms;
}
