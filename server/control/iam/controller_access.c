/* Requests about users, access keys and policies: what they do on the leader, and answers from this node's own map.
 *
 * All rules are here: the log has but objects that take another's place (access/access_state.h). So one change after another is judged by what is there, and made: the next waits until the one
 * before is applied. */
#include "proto/aws_partition.h"
#include "server/control/iam/iam_impl.h"
#include "server/control/keys/keys.h"
#include "proto/kafka_acl.h"
#include "proto/unpack.h"
#include "proto/util/err.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/str.h"
#include "server/access/access.h"
#include "server/access/action_spelling.h"
#include "server/access/administrator.h"
#include "server/access/aws_policies.h"
#include "server/access/password.h"
#include "server/access/person.h"
#include "server/keys/keys.h"
#include "server/policy/policy.h"
#include "server/state/accounts/freed_names.h"

enum { USER_KEYS_MAX = 2, ATTACHED_MAX = 20, LIST_BYTES = 2 << 20 };

#define KIND(name) SLUICE__ACCESS_CHANGE__KIND__##name
#define TEXT(s) ((char *)(uintptr_t)(s))

/* ---- objects ---- */

static Sluice__UserInfo *user_read(const struct access_object *o)
{
    Sluice__UserInfo *u = o != NULL ? sluice__user_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    return u;
}

static void user_free(Sluice__UserInfo *u)
{
    if (u != NULL) {
        sluice__user_info__free_unpacked(u, NULL);
    }
}

/* As others may see it: with its name, without the sealed secrets. */
static Sluice__UserInfo *user_shown(const struct access_object *o)
{
    Sluice__UserInfo *u = user_read(o);
    for (size_t i = 0; u != NULL && i < u->n_keys; i++) {
        free(u->keys[i]->sealed.data);
        u->keys[i]->sealed = (ProtobufCBinaryData){0};
        sluice__person__free_unpacked(u->keys[i]->creator, NULL);
        u->keys[i]->creator = NULL;
    }
    for (size_t i = 0; u != NULL && i < u->n_passwords; i++) {
        free(u->passwords[i]->salt.data);
        free(u->passwords[i]->sealed.data);
        u->passwords[i]->salt = u->passwords[i]->sealed = (ProtobufCBinaryData){0};
    }
    if (u != NULL) {
        u->name = xstrdup(o->name); /* a body has neither: they are the object's */
        u->account = xstrdup(o->account);
    }
    return u;
}

static int find_text(char *const *list, size_t n, const char *text)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(list[i], text) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* Names of the users, or endpoints, that a policy is attached to; at most `max` of them. They are the state's; the caller frees the list. */
static size_t attached(const struct access_state *s, enum access_type type, const char *account, const char *policy, size_t max, char ***list)
{
    size_t n = 0;
    *list = NULL;
    for (unsigned i = access_state_position(s, type, account, ""); s != NULL && i < s->n && n < max; i++) {
        const struct access_object *o = &s->objects[i];
        if (o->type != type || strcmp(o->account, account) != 0) {
            break;
        }
        Sluice__UserInfo *u = memmem(o->body, o->n, policy, strlen(policy)) != NULL ? user_read(o) : NULL; /* mostly it is not, and reading costs more than looking */
        if (u != NULL && find_text(u->policies, u->n_policies, policy) >= 0) {
            *list = xrealloc(*list, (n + 1) * sizeof **list);
            (*list)[n++] = TEXT(o->name);
        }
        user_free(u);
    }
    return n;
}

/* ---- reading ---- */

bool access_known(const struct call *call)
{
    Sluice__AccessList *m = sluice__access_list__unpack(unpack_memory(), call->len, call->message);
    const struct access_state *s = call->c->map != NULL ? call->c->map->access : NULL;
    bool known = (m->user[0] == '\0' ||
                  access_state_find(s, people_get_type(m->user), m->account, m->user) != NULL)
                 && (m->policy[0] == '\0' || access_state_find(s, ACCESS_POLICY, m->account, m->policy) != NULL);
    known = known && !m->acl_version; /* only a confirmed leader has it */
    sluice__access_list__free_unpacked(m, NULL);
    return known;
}

static void answer_policy(struct call *call, const struct access_object *o)
{
    const struct access_state *s = call->c->map->access;
    Sluice__AccessListReply reply = SLUICE__ACCESS_LIST_REPLY__INIT;
    Sluice__PolicyInfo info = SLUICE__POLICY_INFO__INIT, *list[] = {&info};
    info.name = TEXT(o->name);
    info.account = TEXT(o->account);
    info.document = managed_policy_copy_document(o->body, o->n);
    info.n_users = attached(s, ACCESS_USER, o->account, o->name, SIZE_MAX, &info.users);
    info.n_endpoints = attached(s, ACCESS_ENDPOINT, o->account, o->name, SIZE_MAX, &info.endpoints);
    reply.policies = list;
    reply.n_policies = 1;
    reply.map_version = call->c->map->version;
    call_answer(call, FRAME_ACCESS_LIST_REPLY, &reply);
    free(info.document);
    free(info.users);
    free(info.endpoints);
}

/* All of an account from `after` on ("TYPE/NAME" of the last one told), as far as they fit into an answer. */
static void answer_all(struct call *call, const char *account, const char *after)
{
    const struct access_state *s = call->c->map->access;
    unsigned n = access_state_position(s, ACCESS_SUBJECT, "~", ""), i = 0;
    Sluice__UserInfo **users = xcalloc(n + 1, sizeof *users);
    Sluice__PolicyInfo *policies = xcalloc(n + 1, sizeof *policies), **policy_list = xcalloc(n + 1, sizeof *policy_list);
    Sluice__AccessListReply reply = SLUICE__ACCESS_LIST_REPLY__INIT;
    reply.users = xcalloc(n + 1, sizeof *users);
    reply.endpoints = xcalloc(n + 1, sizeof *users);
    char next[ACCESS_NAME_MAX + 3] = "";
    size_t bytes = 0, n_users = 0;
    for (; i < n && bytes < LIST_BYTES; i++) {
        const struct access_object *o = &s->objects[i];
        char at[ACCESS_NAME_MAX + 3];
        snprintf(at, sizeof at, "%c/%s", '0' + (int)o->type, o->name);
        bool listed = o->type <= ACCESS_ENDPOINT || o->type == ACCESS_SUBJECT;
        if (!listed || strcmp(o->account, account) != 0 || strcmp(at, after) <= 0) {
            continue;
        }
        memcpy(next, at, sizeof next);
        if (o->type == ACCESS_POLICY) {
            Sluice__PolicyInfo *p = &policies[reply.n_policies];
            sluice__policy_info__init(p);
            p->name = TEXT(o->name);
            p->account = TEXT(o->account);
            policy_list[reply.n_policies++] = p;
            bytes += sizeof *o;
        } else if ((users[n_users] = user_shown(o)) != NULL) {
            if (o->type == ACCESS_ENDPOINT) {
                reply.endpoints[reply.n_endpoints++] = users[n_users++];
            } else {
                reply.users[reply.n_users++] = users[n_users++];
            }
            bytes += sizeof *o + o->n;
        }
    }
    reply.policies = policy_list;
    reply.next = i < n ? next : reply.next;
    reply.map_version = call->c->map->version;
    call_answer(call, FRAME_ACCESS_LIST_REPLY, &reply);
    for (size_t k = 0; k < n_users; k++) {
        user_free(users[k]);
    }
    free(users);
    free(reply.users);
    free(reply.endpoints);
    free(policies);
    free(policy_list);
}

void read_access(struct call *call)
{
    Sluice__AccessList *m = sluice__access_list__unpack(unpack_memory(), call->len, call->message);
    bool policy = m->policy[0] != '\0';
    const char *name = policy ? m->policy : m->user;
    const struct access_object *o = access_state_find(
        call->c->map->access, policy ? ACCESS_POLICY : people_get_type(name), m->account, name);
    const struct access_state *state = call->c->map->access;
    if (m->acl_version) {
        Sluice__AccessListReply reply = SLUICE__ACCESS_LIST_REPLY__INIT;
        reply.map_version = state != NULL ? state->version : 0;
        call_answer(call, FRAME_ACCESS_LIST_REPLY, &reply);
    } else if (name[0] == '\0') {
        answer_all(call, m->account, m->after);
    } else if (o == NULL) {
        char why[ERR_MAX];
        err_set(why, "there is no %s %.128s", policy ? "policy" : "user", name);
        call_error(call, SLUICE_E_NOT_FOUND, why);
    } else if (policy) {
        answer_policy(call, o);
    } else {
        Sluice__AccessListReply reply = SLUICE__ACCESS_LIST_REPLY__INIT;
        Sluice__UserInfo *u = user_shown(o);
        reply.users = &u;
        reply.n_users = u != NULL;
        reply.acls = acls_read(state, m->account, name);
        reply.common_acls = acls_read(state, m->account, ACL_WILDCARD);
        reply.map_version = call->c->map->version;
        call_answer(call, FRAME_ACCESS_LIST_REPLY, &reply);
        user_free(u);
        sluice__kafka_acls__free_unpacked(reply.acls, NULL);
        sluice__kafka_acls__free_unpacked(reply.common_acls, NULL);
    }
    sluice__access_list__free_unpacked(m, NULL);
}

/* ---- changes ---- */

struct change {
    struct controller *c;
    const struct call *call;
    const Sluice__AccessChange *m;
    struct controller_entry e;
    uint8_t *body;
    bool same;      /* it is so already: nothing is to be written */
    char why[ERR_MAX];
};

/* The secret of an access key that the log has, into out (SECRET_MAX + 1). 0 or a code. */
static int open_secret(struct controller *c, const Sluice__AccessKeyInfo *k, char *out)
{
    struct keyring *ring = keys_keyring(c->o.keys);
    if (ring == NULL || k->sealed.len <= KEYRING_BLOB || k->sealed.len > SECRET_MAX + KEYRING_BLOB) {
        return ring == NULL ? SLUICE_E_KEY_UNAVAILABLE : SLUICE_E_CORRUPT;
    }
    out[k->sealed.len - KEYRING_BLOB] = '\0';
    return keyring_decrypt(ring, (struct crypt_bytes){k->id, strlen(k->id)}, (struct crypt_bytes){k->sealed.data, k->sealed.len}, out, NULL);
}

/* A request that made an access key remembers 16 letters of its id, so that asked again it tells the same. */
static const Sluice__AccessKeyInfo *made_key(const Sluice__UserInfo *u, const uint8_t made[16])
{
    for (size_t i = 0; u != NULL && i < u->n_keys; i++) {
        if (strlen(u->keys[i]->id) == ACCESS_KEY_MADE && memcmp(u->keys[i]->id + 4, made, 16) == 0) {
            return u->keys[i];
        }
    }
    return NULL;
}

static void answer_key(struct call *call, const struct access_object *o, const uint8_t made[16])
{
    Sluice__UserInfo *u = user_read(o);
    const Sluice__AccessKeyInfo *k = made_key(u, made);
    char secret[SECRET_MAX + 1];
    int code = k != NULL ? open_secret(call->c, k, secret) : SLUICE_E_NOT_FOUND;
    if (code != SLUICE_E_OK) {
        call_error(call, code,
                   k == NULL ? "the access key was created, but has since been deleted" : NULL);
    } else {
        Sluice__AccessReply reply = SLUICE__ACCESS_REPLY__INIT;
        Sluice__AccessKeyInfo key = *k;
        key.sealed = (ProtobufCBinaryData){0};
        key.secret = secret;
        key.creator = NULL;
        reply.key = &key;
        reply.user = user_shown(o);
        reply.map_version = call->c->map->version;
        call_answer(call, FRAME_ACCESS_CHANGE_REPLY, &reply);
        user_free(reply.user);
    }
    explicit_bzero(secret, sizeof secret);
    user_free(u);
}

static void access_applied(struct call *call, const struct controller_result *r)
{
    Sluice__AccessChange *m = sluice__access_change__unpack(unpack_memory(), call->len, call->message);
    bool of_policy = m->kind == KIND(POLICY_SET) || m->kind == KIND(POLICY_DELETE), endpoint = m->endpoint[0] != '\0';
    const char *name = endpoint ? m->endpoint : m->user;
    const enum access_type type = endpoint ? ACCESS_ENDPOINT : people_get_type(m->user);
    const struct access_object *o =
        of_policy ? NULL : access_state_find(call->c->map->access, type, m->account, name);
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, r->code == SLUICE_E_LIMIT ? access_no_room : NULL);
    } else if (m->kind == KIND(KEY_CREATE)) {
        answer_key(call, o, r->stream_id);
    } else {
        Sluice__AccessReply reply = SLUICE__ACCESS_REPLY__INIT;
        Sluice__UserInfo gone = SLUICE__USER_INFO__INIT, *there = user_shown(o);
        Sluice__PolicyInfo policy = SLUICE__POLICY_INFO__INIT;
        gone.name = TEXT(name);
        policy.name = m->policy;
        policy.account = gone.account = m->account;
        reply.user = of_policy ? NULL : there != NULL ? there : &gone;
        reply.policy = of_policy ? &policy : NULL;
        reply.map_version = call->c->map->version;
        if (m->kind == KIND(USER_DISABLE)) {
            people_list_jobs(call, m, &reply);
            people_list_keys(call, m, &reply);
        }
        char warning[ERR_MAX];
        if (m->kind == KIND(POLICY_SET)) {
            action_spelling_check(m->document, warning);
            reply.warning = warning;
        }
        call_answer(call, FRAME_ACCESS_CHANGE_REPLY, &reply);
        str_free_list(reply.jobs, reply.n_jobs);
        str_free_list(reply.created_keys, reply.n_created_keys);
        user_free(there);
    }
    sluice__access_change__free_unpacked(m, NULL);
}

/* Puts the object into the entry; u NULL: it goes. */
static void put_user(struct change *x, const Sluice__UserInfo *u)
{
    size_t n = u != NULL ? sluice__user_info__get_packed_size(u) : 0;
    sluice_assert(u == NULL || n > 0); /* an empty body would take him away: he has the time of his creation at least */
    x->body = xmalloc(n + 1);
    if (u != NULL) {
        sluice__user_info__pack(u, x->body);
    }
    x->e.access.body = x->body;
    x->e.access.n = (uint32_t)n;
}

static int change_key(struct change *x, const Sluice__UserInfo *u)
{
    const Sluice__AccessChange *m = x->m;
    Sluice__UserInfo next = *u;
    Sluice__AccessKeyInfo *keys[USER_KEYS_MAX + 1], changed;
    size_t at = 0;
    while (at < u->n_keys && strcmp(u->keys[at]->id, m->access_key) != 0) {
        at++;
    }
    if (at == u->n_keys || u->n_keys > USER_KEYS_MAX) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "user %s has no access key %.128s", m->user,
                        m->access_key);
    }
    memcpy(keys, u->keys, u->n_keys * sizeof *keys);
    next.keys = keys;
    if (m->kind == KIND(KEY_DELETE)) {
        memmove(&keys[at], &keys[at + 1], (--next.n_keys - at) * sizeof *keys);
    } else {
        changed = *keys[at];
        changed.disabled = m->kind == KIND(KEY_DISABLE);
        x->same = changed.disabled == keys[at]->disabled;
        keys[at] = &changed;
    }
    put_user(x, &next);
    return SLUICE_E_OK;
}

static int seal_secret(struct change *x, const char *id, struct crypt_bytes secret, uint8_t *sealed)
{
    struct controller *c = x->c;
    struct keyring *ring = keys_keyring(c->o.keys);
    int code = ring == NULL ? SLUICE_E_KEY_UNAVAILABLE
                            : keyring_encrypt(ring, c->o.env, c->map->keys->own->id, crypt_text(id),
                                              secret, sealed);
    if (code != SLUICE_E_OK) {
        err_set(x->why, "cannot encrypt secrets: the vault of the controller's leader is not open");
    }
    return code;
}

static int create_key(struct change *x, const Sluice__UserInfo *u)
{
    struct controller *c = x->c;
    if (u->n_keys >= USER_KEYS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->why,
                        "user %s already has %d access keys: delete one first", x->m->user,
                        USER_KEYS_MAX);
    }
    char id[ACCESS_KEY_MADE + 1], secret[SECRET_MADE + 1];
    uint8_t sealed[SECRET_MADE + KEYRING_BLOB];
    access_key_make(c->o.env, id, secret);
    int code = seal_secret(x, id, (struct crypt_bytes){secret, SECRET_MADE}, sealed);
    explicit_bzero(secret, sizeof secret);
    if (code != SLUICE_E_OK) {
        return code;
    }
    Sluice__UserInfo next = *u;
    Sluice__AccessKeyInfo key = SLUICE__ACCESS_KEY_INFO__INIT, *keys[USER_KEYS_MAX];
    key.id = id;
    key.created_ms = controller_time(c);
    struct caller_person by = person_of_caller(call_rights(x->call).access, &x->call->caller);
    Sluice__Person creator = SLUICE__PERSON__INIT;
    creator.account = by.account;
    creator.name = by.name;
    creator.name_freed_ms = by.name_freed_ms;
    if (by.name[0] != '\0' && c->map->level >= FEATURE_LEVEL_KEY_CREATORS) {
        key.creator = &creator;
    }
    key.sealed = (ProtobufCBinaryData){.len = sizeof sealed, .data = sealed};
    if (u->n_keys > 0) {
        memcpy(keys, u->keys, u->n_keys * sizeof *keys);
    }
    keys[next.n_keys++] = &key;
    next.keys = keys;
    memcpy(x->e.stream_id, id + 4, 16);
    put_user(x, &next);
    return SLUICE_E_OK;
}

/* Replaces the user's password for the request's mechanism. NULL deletes it. */
static void put_password(struct change *x, const Sluice__UserInfo *u, const Sluice__Password *with)
{
    Sluice__UserInfo next = *u;
    Sluice__Password *passwords[PASSWORDS_MAX];
    next.passwords = passwords;
    next.n_passwords = 0;
    for (uint32_t m = PASSWORD_SHA_256; m <= PASSWORD_SHA_512; m++) {
        const Sluice__Password *p = m == x->m->password->mechanism ? with : password_find(u, m);
        if (p != NULL) {
            passwords[next.n_passwords++] = (Sluice__Password *)p;
        }
    }
    put_user(x, &next);
}

static int change_password(struct change *x, const Sluice__UserInfo *u)
{
    const Sluice__Password *in = x->m->password, *old = password_find(u, in->mechanism);
    const char *mechanism = password_mechanism_name(in->mechanism);
    if (x->m->kind == KIND(PASSWORD_DELETE)) {
        put_password(x, u, NULL);
        return old != NULL ? SLUICE_E_OK
                           : err_code(SLUICE_E_NOT_FOUND, x->why, "user %s has no %s password",
                                      x->m->user, mechanism);
    }
    unsigned long long number;
    char id[CALLER_KEY_MAX + 1];
    uint8_t sealed[PASSWORD_KEYS_SIZE + KEYRING_BLOB];
    env_random(x->c->o.env, &number, sizeof number);
    snprintf(id, sizeof id, "%s:%016llx", mechanism, number);
    Sluice__Password p = SLUICE__PASSWORD__INIT;
    p.mechanism = in->mechanism;
    p.iterations = in->iterations;
    p.salt = in->salt;
    p.sealed = (ProtobufCBinaryData){sizeof sealed, sealed};
    p.id = old != NULL ? old->id : id;
    p.changed_ms = controller_time(x->c);
    int code = seal_secret(x, p.id, (struct crypt_bytes){in->keys.data, in->keys.len}, sealed);
    if (code == SLUICE_E_OK) {
        put_password(x, u, &p);
    }
    return code;
}

static int attach(struct change *x, const Sluice__UserInfo *u)
{
    const Sluice__AccessChange *m = x->m;
    const char *name = m->endpoint[0] != '\0' ? m->endpoint : m->user;
    Sluice__UserInfo next = *u;
    int at = find_text(u->policies, u->n_policies, m->policy);
    if (m->kind == KIND(DETACH) && at < 0) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "policy %s is not attached to %s", m->policy,
                        name);
    }
    if (m->kind == KIND(ATTACH) && access_state_find(x->c->map->access, ACCESS_POLICY, m->account, m->policy) == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "there is no policy %s%s", m->policy,
                        aws_policy_find(m->policy) != NULL
                            ? " in this account; AWS managed policies apply only to roles"
                            : "");
    }
    if (m->kind == KIND(ATTACH) && at < 0 &&
        u->n_policies >= reserve_limit(ATTACHED_MAX, x->e.access.reserve)) {
        return err_code(SLUICE_E_LIMIT, x->why,
                        "%s already has %zu policies, and the limit is %d: detach one first", name,
                        u->n_policies, ATTACHED_MAX);
    }
    char **policies = xcalloc(u->n_policies + 1, sizeof *policies);
    if (u->n_policies > 0) {
        memcpy(policies, u->policies, u->n_policies * sizeof *policies);
    }
    next.policies = policies;
    if (m->kind == KIND(DETACH)) {
        memmove(&policies[at], &policies[at + 1], (--next.n_policies - (size_t)at) * sizeof *policies);
    } else if (at < 0) {
        policies[next.n_policies++] = TEXT(m->policy);
    } else {
        x->same = true;
    }
    put_user(x, m->endpoint[0] != '\0' && next.n_policies == 0 ? NULL : &next);
    free(policies);
    return SLUICE_E_OK;
}

static int change_user(struct change *x, const Sluice__UserInfo *u)
{
    Sluice__UserInfo next = *u;
    switch (x->m->kind) {
    case KIND(USER_DELETE):
        if (u->n_keys > 0 || u->n_passwords > 0 || u->n_policies > 0) {
            const char *other = u->n_passwords > 0 ? "passwords" : "policies";
            return err_code(SLUICE_E_IN_USE, x->why, "user %s still has %s: remove them first",
                            x->m->user, u->n_keys > 0 ? "access keys" : other);
        }
        put_user(x, NULL);
        return SLUICE_E_OK;
    case KIND(USER_ENABLE):
    case KIND(USER_DISABLE):
        next.disabled = x->m->kind == KIND(USER_DISABLE);
        /* A user who was disabled below this level gets the time with their next change. */
        bool revokes = u->disabled ? u->disabled_ms == 0 : next.disabled;
        if (revokes && x->c->map->level >= FEATURE_LEVEL_PEOPLE) {
            next.disabled_ms = max_u64(controller_time(x->c), u->disabled_ms + 1);
        }
        x->same = next.disabled == u->disabled && next.disabled_ms == u->disabled_ms;
        put_user(x, &next);
        return SLUICE_E_OK;
    case KIND(KEY_CREATE):
        return create_key(x, u);
    case KIND(PASSWORD_SET):
    case KIND(PASSWORD_DELETE):
        return change_password(x, u);
    case KIND(ATTACH):
    case KIND(DETACH):
        return attach(x, u);
    default:
        return change_key(x, u);
    }
}

static int add_policy_version(struct change *x, const struct access_object *before)
{
    char *current = managed_policy_copy_document(before->body, before->n);
    x->same = strcmp(current, x->m->document) == 0;
    free(current);
    ProtobufCBinaryData body = iam_replace_document(before, x->m->document, controller_time(x->c));
    x->e.access.body = x->body = body.data;
    x->e.access.n = (uint32_t)body.len;
    return body.data != NULL ? SLUICE_E_OK : SLUICE_E_CORRUPT;
}

static int change_policy(struct change *x, const struct access_object *before)
{
    const Sluice__AccessChange *m = x->m;
    if (m->kind == KIND(POLICY_SET) && m->if_absent && before != NULL) {
        return err_code(SLUICE_E_EXISTS, x->why,
                        "policy %s already exists: edit it, or choose another name", m->policy);
    }
    if (m->kind == KIND(POLICY_SET)) {
        char err[256];
        const struct settings *s = x->c->settings;
        struct policy *p = action_spelling_parse(m->document, POLICY_OF_IDENTITY,
                                                 aws_partition(s->region), settings_auth(s), err);
        if (p == NULL) {
            return err_code(SLUICE_E_INVALID, x->why, "policy %s: %s", m->policy, err);
        }
        policy_free(p);
        if (before != NULL && managed_policy_has_versions(before->body, before->n)) {
            return add_policy_version(x, before);
        }
        x->e.access.body = (const uint8_t *)m->document;
        x->e.access.n = (uint32_t)strlen(m->document);
        x->same = before != NULL && before->n == x->e.access.n && memcmp(before->body, m->document, before->n) == 0;
        return SLUICE_E_OK;
    }
    if (before == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "there is no policy %s", m->policy);
    }
    return iam_check_policy_unused(x->c->map->access, m->account, m->policy, x->why);
}

/* What the request comes to, as an entry. */
static int make_entry(const struct call *call, struct change *x)
{
    const Sluice__AccessChange *m = x->m;
    struct access_entry *e = &x->e.access;
    if (access_change_is_of_acls(m)) {
        int code = acls_make_entry(call, m, e, &x->same, x->why);
        x->body = (uint8_t *)(uintptr_t)e->body;
        return code;
    }
    bool of_policy = m->kind == KIND(POLICY_SET) || m->kind == KIND(POLICY_DELETE), endpoint = m->endpoint[0] != '\0';
    e->type = of_policy ? ACCESS_POLICY : endpoint ? ACCESS_ENDPOINT : people_get_type(m->user);
    snprintf(e->account, sizeof e->account, "%s", m->account);
    snprintf(e->name, sizeof e->name, "%s", of_policy ? m->policy : endpoint ? m->endpoint : m->user);
    const struct access_object *before = access_state_find(x->c->map->access, e->type, e->account, e->name);
    e->known = before != NULL ? before->index : 0;
    if (of_policy) {
        return change_policy(x, before);
    }
    Sluice__UserInfo fresh = SLUICE__USER_INFO__INIT;
    fresh.created_ms = controller_time(x->c);
    bool creates = m->kind == KIND(USER_CREATE) || (m->kind == KIND(PASSWORD_SET) && m->create_user);
    if (before == NULL && creates &&
        acls_check_new_user(x->c->map->access, e->account, e->name, x->why) != SLUICE_E_OK) {
        return SLUICE_E_INVALID;
    }
    if (m->kind == KIND(USER_CREATE)) {
        fresh.name_freed_ms = freed_names_find(x->c->map->access, e->account, e->name);
        put_user(x, &fresh);
        return before == NULL
                   ? SLUICE_E_OK
                   : err_code(SLUICE_E_EXISTS, x->why, "user %s already exists", m->user);
    }
    if (before == NULL && m->kind == KIND(PASSWORD_SET) && m->create_user) {
        fresh.name_freed_ms = freed_names_find(x->c->map->access, e->account, e->name);
        return change_password(x, &fresh);
    }
    bool subject = e->type == ACCESS_SUBJECT;
    if (before == NULL && !(endpoint && m->kind == KIND(ATTACH)) &&
        !(subject && m->kind == KIND(USER_DISABLE))) {
        return err_code(SLUICE_E_NOT_FOUND, x->why,
                        endpoint ? "private endpoint %s has no policies" : "there is no user %s",
                        e->name);
    }
    Sluice__UserInfo *u = user_read(before);
    int code = before != NULL && u == NULL ? SLUICE_E_CORRUPT
               : subject                   ? people_check_change(x->c, m, u, x->why)
                                           : SLUICE_E_OK;
    code = code == SLUICE_E_OK ? change_user(x, u != NULL ? u : &fresh) : code;
    user_free(u);
    return code;
}

static bool disables(Sluice__AccessChange__Kind kind)
{
    return kind == KIND(USER_DISABLE) || kind == KIND(KEY_DISABLE);
}

static bool takes_away(Sluice__AccessChange__Kind kind)
{
    return kind == KIND(USER_DELETE) || kind == KIND(USER_DISABLE) || kind == KIND(KEY_DELETE) || kind == KIND(KEY_DISABLE) || kind == KIND(POLICY_SET) || kind == KIND(ATTACH) || kind == KIND(DETACH);
}

void lead_access(struct call *call)
{
    struct controller *c = call->c;
    if (controller_proposing(c, CONTROLLER_ACCESS) || call_has_earlier(call)) {
        call_wait(call);
        return;
    }
    controller_fresh_map(c);
    Sluice__AccessChange *m = sluice__access_change__unpack(unpack_memory(), call->len, call->message);
    struct change x = {.c = c, .call = call, .m = m, .e = {.kind = CONTROLLER_ACCESS}};
    struct controller_result known = {0};
    const char *closed = NULL;
    int code = SLUICE_E_OK;
    x.e.access.reserve = call->reserve;
    memcpy(x.e.request_id, m->request_id.data, 16);
    if (controller_machine_known_request(c->machine, m->request_id.data, &known)) {
        access_applied(call, &known);
    } else if ((code = controller_keys_missing(c, &closed)) == SLUICE_E_NOT_READY) {
        call_retry(call, code);
    } else if (code != SLUICE_E_OK) {
        call_error(call, code, closed);
    } else if ((code = make_entry(call, &x)) != SLUICE_E_OK) {
        call_error(call, code, x.why[0] != '\0' ? x.why : NULL);
    } else if (x.same) {
        access_applied(call, &known);
    } else if ((!disables(m->kind) || x.e.access.known == 0) && access_entry_exceeds_share(c, &x.e.access)) {
        call_error(call, SLUICE_E_LIMIT, access_no_room);
    } else if (takes_away(m->kind) && access_entry_locks_out(c, &x.e.access)) {
        call_error(call, SLUICE_E_IN_USE, access_no_administrator);
    } else {
        call_propose(call, &x.e, access_applied);
    }
    free(x.body);
    sluice__access_change__free_unpacked(m, NULL);
}
