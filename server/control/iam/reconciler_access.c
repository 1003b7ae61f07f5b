/* The first user, on the controller's leader: where clients must prove who they are (setting auth), somebody must be able to let them in.
 *
 *   nobody may administer the cluster        policy "administrator", which allows everything; where another policy has that name, "administrator-2", and so on
 *   it is there                              credentials: of the setting administrator, else random ones, durable in DATA/administrator; then user "admin" with them and that policy
 *
 * Each is one entry, made from what the log says, so any leader may die at any step. The credentials are in a file before the log has them. Another leader may have been quicker with its own:
 * then this node deletes its file again. Later the last user who may administer cannot be taken away (controller_access.c). */
#include "proto/aws_partition.h"
#include "server/control/iam/iam.h"
#include "server/control/keys/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/access/access.h"
#include "server/access/administrator.h"
#include "server/keys/keys.h"
#include "server/keys/secret.h"
#include "server/state/accounts/freed_names.h"

#define FIRST_POLICY "administrator"
static const char everything[] = "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":\"*\",\"Resource\":\"*\"}]}";
enum { AGAIN_MS = 5000, COMPLAIN_MS = 60000 };

static void forget(struct controller *c)
{
    secret_free(c->first);
    c->first = NULL;
}

void controller_access_close(struct controller *c) { forget(c); }

/* Is it known whose credentials were taken? On whatever node proposed some. */
static void settle(struct controller *c)
{
    const struct access *a = c->o.access(c->o.arg);
    if (a == NULL || c->map == NULL || access_version(a) != (c->map->access != NULL ? c->map->access->version : 0)
        || access_state_find(c->map->access, ACCESS_USER, c->settings->account, FIRST_USER) == NULL) {
        return;
    }
    char path[1100];
    snprintf(path, sizeof path, "%s/administrator", c->settings->data);
    if (access_has_key(a, c->first->id)) {
        char arn[80];
        snprintf(arn, sizeof arn, "arn:%s:iam::%.12s:user/" FIRST_USER, aws_partition(c->settings->region), c->settings->account);
        controller_audit(c, "iam:CreateUser", arn, "the cluster's first user, who may do everything");
        log_info(c->o.log, "created the cluster's first user, with full permissions",
                 "user=" FIRST_USER " credentials=\"%s\"",
                 c->o.administrator != NULL ? c->settings->administrator : path);
    } else if (c->o.administrator == NULL) {
        env_unlink(c->o.env, path);
    }
    forget(c);
}

/* Credentials that are in a file. False: told in the log. */
static bool find_credentials(struct controller *c)
{
    char path[1100];
    if (c->first != NULL) {
        return true;
    }
    const struct access *a = c->o.access(c->o.arg);
    if (c->o.administrator != NULL && a != NULL && access_has_key(a, c->o.administrator->id)) {
        log_error(c->o.log, "setting administrator: another user has this access key", "file=\"%s\"", c->settings->administrator);
        return false;
    }
    c->first = secret_alloc(sizeof *c->first);
    if (c->o.administrator != NULL) {
        *c->first = *c->o.administrator;
        return true;
    }
    /* A file of an earlier life is worth nothing: had its credentials come into the log, the user would be there. */
    snprintf(path, sizeof path, "%s/administrator", c->settings->data);
    access_key_make(c->o.env, c->first->id, c->first->secret);
    int rc = administrator_store(c->o.env, c->settings->data, c->first);
    if (rc != 0) {
        log_error(c->o.log, "cannot write the credentials of the cluster's first user",
                  "file=\"%s\" reason=\"%s\"", path, strerror(-rc));
        forget(c);
    }
    return rc == 0;
}

static void proposed(void *arg, int code, const struct controller_result *r)
{
    (void)arg; /* what is still missing is proposed again */
    (void)code;
    (void)r;
}

static void propose(struct controller *c, enum access_type type, const char *name, const void *body, size_t n)
{
    const struct access_object *before = access_state_find(c->map->access, type, c->settings->account, name);
    struct controller_entry e = {.kind = CONTROLLER_ACCESS, .access = {.type = type, .known = before != NULL ? before->index : 0, .body = body, .n = (uint32_t)n}};
    snprintf(e.access.account, sizeof e.access.account, "%.12s", c->settings->account);
    snprintf(e.access.name, sizeof e.access.name, "%s", name);
    e.reserve = reserve_at_level(c->map->level);
    controller_propose(c, &e, proposed, c);
}

/* The policy that allows everything, or NULL and the name under which it may be made: others are never replaced. */
static const struct access_object *find_policy(const struct controller *c, char name[ACCESS_NAME_MAX + 1])
{
    const struct access_object *o;
    snprintf(name, ACCESS_NAME_MAX + 1, FIRST_POLICY);
    for (unsigned i = 2; (o = access_state_find(c->map->access, ACCESS_POLICY, c->settings->account, name)) != NULL; i++) {
        if (o->n == strlen(everything) && memcmp(o->body, everything, o->n) == 0) {
            return o;
        }
        snprintf(name, ACCESS_NAME_MAX + 1, FIRST_POLICY "-%u", i);
    }
    return NULL;
}

/* It goes on by itself when the reason is gone. */
static void complain(struct controller *c, const char *why)
{
    uint64_t now = controller_now(c);
    if (now - c->leading_since_ms >= AGAIN_MS && log_limit_ok(&c->access_limit, now, 1, COMPLAIN_MS)) {
        log_warn(c->o.log, "nobody can log in yet: cannot create the cluster's first user",
                 "reason=\"%s\"", why);
    }
}

static void propose_user(struct controller *c, const char *policy)
{
    uint8_t sealed[SECRET_MAX + KEYRING_BLOB];
    size_t n = strlen(c->first->secret);
    struct keyring *ring = keys_keyring(c->o.keys);
    struct crypt_bytes context = {c->first->id, strlen(c->first->id)};
    if (ring == NULL || keyring_encrypt(ring, c->o.env, c->map->keys->own->id, context, (struct crypt_bytes){c->first->secret, n}, sealed) != 0) {
        complain(c, "this node's vault is not open"); /* another voter takes over the lead, if it stays closed */
        return;
    }
    Sluice__AccessKeyInfo key = SLUICE__ACCESS_KEY_INFO__INIT, *keys[] = {&key};
    Sluice__UserInfo user = SLUICE__USER_INFO__INIT;
    char *policies[] = {(char *)(uintptr_t)policy};
    key.id = c->first->id;
    key.created_ms = user.created_ms = controller_time(c);
    key.sealed = (ProtobufCBinaryData){.len = n + KEYRING_BLOB, .data = sealed};
    user.name_freed_ms = freed_names_find(c->map->access, c->settings->account, FIRST_USER);
    user.keys = keys;
    user.policies = policies;
    user.n_keys = user.n_policies = 1;
    uint8_t body[1024];
    size_t len = sluice__user_info__get_packed_size(&user);
    sluice_assert(len <= sizeof body);
    sluice__user_info__pack(&user, body);
    propose(c, ACCESS_USER, FIRST_USER, body, len);
}

static bool administered(struct controller *c)
{
    uint64_t version = c->map->access != NULL ? c->map->access->version : 0;
    if (c->administered != version + 1) {
        const struct access_cluster cluster = {c->settings->account, c->settings->region, c->settings->strict_keys};
        struct access *a = access_make(c->map->access, NULL, &cluster, c->o.access(c->o.arg));
        c->administered = access_administered(a, c->settings->tls_clients_ca[0] != '\0') ? version + 1 : 0;
        access_unref(a);
    }
    return c->administered != 0;
}

void controller_access_step(struct controller *c)
{
    if (c->first != NULL) {
        settle(c);
    }
    uint64_t now = controller_now(c);
    if (!settings_auth(c->settings) || now < c->access_after_ms || !controller_ready(c) || controller_proposing(c, CONTROLLER_ACCESS)) {
        return;
    }
    const struct cluster_map *map = controller_fresh_map(c);
    if (map == NULL || administered(c)) {
        return;
    }
    char policy[ACCESS_NAME_MAX + 1], older[320] = "not all nodes have reported their versions yet";
    const char *why = "the cluster's own key has not been created yet";
    if (controller_level_missing(c, controller_entry_level(CONTROLLER_ACCESS), older, sizeof older) != SLUICE_E_OK) {
        complain(c, older);
    } else if (controller_keys_missing(c, &why) != SLUICE_E_OK) {
        complain(c, why);
    } else if (access_state_find(map->access, ACCESS_USER, c->settings->account, FIRST_USER) != NULL) {
        log_error(c->o.log, "no user can administer the cluster, not even the user " FIRST_USER,
                  "todo=\"start all nodes with auth = off, delete that user, then restart them "
                  "with auth = on to recreate it\"");
        c->access_after_ms = now + 60000;
    } else if (find_policy(c, policy) == NULL) {
        propose(c, ACCESS_POLICY, policy, everything, strlen(everything));
    } else if (!find_credentials(c)) {
        c->access_after_ms = now + AGAIN_MS;
    } else {
        propose_user(c, policy);
    }
}
