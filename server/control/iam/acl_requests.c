/* Changes and reads of Kafka's ACLs (server/access/kafka_acls.h). */
#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/message.h"
#include "server/access/kafka_acls.h"
#include "server/control/iam/iam_impl.h"

#define KIND(name) SLUICE__ACCESS_CHANGE__KIND__##name

int acls_check_change(struct call *call, const Sluice__AccessChange *m, const char **err)
{
    call->level = FEATURE_LEVEL_KAFKA_ACLS;
    const char *reason = NULL;
    if (m->endpoint[0] != '\0' || m->policy[0] != '\0' ||
        (strcmp(m->user, ACL_WILDCARD) != 0 && !iam_name_is_valid(m->user, CALLER_USER_MAX))) {
        reason = "ACLs belong to a user's name, or to * for all users";
    }
    for (size_t i = 0; i < m->n_acls && reason == NULL; i++) {
        reason = kafka_acl_check(m->acls[i], m->user);
    }
    *err = reason;
    return reason != NULL ? SLUICE_E_INVALID : SLUICE_E_OK;
}

/* The bindings of User:* reach every user, including any that the caller may not change (U3). */
static int authorize_all_users(const struct call *call, const Sluice__AccessChange *m,
                               char err[ERR_MAX])
{
    const struct rights r = call_rights(call);
    const struct access_state *s = r.map->access;
    char arn[RIGHTS_ARN_MAX];
    const struct access_question q = {.caller = &call->caller,
                                      .action = m->kind == KIND(ACLS_ADD) ? "iam:AttachUserPolicy"
                                                                          : "iam:DetachUserPolicy",
                                      .resource = arn,
                                      .named = "every user",
                                      .account = m->account,
                                      .now_ms = r.now_ms};
    int code = SLUICE_E_OK;
    unsigned end = access_state_position(s, ACCESS_USER, m->account, "~");
    for (unsigned i = access_state_position(s, ACCESS_USER, m->account, ""); i < end && code == 0;
         i++) {
        snprintf(arn, sizeof arn, "arn:%s:iam::%s:user/%s", aws_partition(r.region), m->account,
                 s->objects[i].name);
        code = access_allows(r.access, &q, NULL, err);
    }
    return code;
}

const char *acls_find_namesake(const struct access_state *s, const char *account, const char *user,
                               const Sluice__KafkaAcl *acl)
{
    const char *name = acl->principal + strlen(ACL_USER_PREFIX);
    return strcmp(name, user) != 0 && access_state_find(s, ACCESS_USER, account, name) != NULL
               ? name
               : NULL;
}

static int check_no_namesakes(const struct access_state *s, const Sluice__AccessChange *m,
                              char err[ERR_MAX])
{
    for (size_t i = 0; i < m->n_acls && m->kind == KIND(ACLS_ADD); i++) {
        const char *name = acls_find_namesake(s, m->account, m->user, m->acls[i]);
        if (name != NULL) {
            return err_code(SLUICE_E_INVALID, err,
                            "%s is a user, but also a subject that is mapped to %s: name "
                            "the mapped user, or attach a policy instead",
                            name, m->user);
        }
    }
    return SLUICE_E_OK;
}

/* Returns another user who has the ACLs of the principal `name`, or NULL. */
static const char *find_mapped_user(const struct access_state *s, const char *account,
                                    const char *name)
{
    const char *user = NULL;
    unsigned end =
        strchr(name, '=') != NULL ? access_state_position(s, ACCESS_KAFKA_ACLS, account, "~") : 0;
    for (unsigned i = access_state_position(s, ACCESS_KAFKA_ACLS, account, "");
         i < end && user == NULL; i++) {
        const struct access_object *o = &s->objects[i];
        bool may_name = strcmp(o->name, name) != 0 && memmem(o->body, o->n, name, strlen(name));
        Sluice__KafkaAcls *all = may_name ? kafka_acls_decode(o->name, o->body, o->n) : NULL;
        for (size_t k = 0; all != NULL && k < all->n_acls; k++) {
            if (strcmp(all->acls[k]->principal + strlen(ACL_USER_PREFIX), name) == 0) {
                user = o->name;
            }
        }
        sluice__kafka_acls__free_unpacked(all, NULL);
    }
    return user;
}

static int check_not_mapped(const struct access_state *s, const char *account, const char *name,
                            const char *advice, char err[ERR_MAX])
{
    const char *user = find_mapped_user(s, account, name);
    return user == NULL ? SLUICE_E_OK
                        : err_code(SLUICE_E_INVALID, err,
                                   "the Kafka ACLs of User:%s apply to the user %s, to whom that "
                                   "subject is mapped: %s",
                                   name, user, advice);
}

int acls_check_new_user(const struct access_state *s, const char *account, const char *name,
                        char err[ERR_MAX])
{
    return check_not_mapped(s, account, name, "delete them, or choose another name", err);
}

static int compare_bindings(const void *a, const void *b)
{
    return kafka_acl_compare(*(Sluice__KafkaAcl *const *)a, *(Sluice__KafkaAcl *const *)b);
}

/* Returns the encoding of the stored bindings after the change. Sorts those of the change. */
static uint8_t *merge_bindings(const Sluice__KafkaAcls *stored, const Sluice__AccessChange *m,
                               size_t *len)
{
    Sluice__KafkaAcls next = SLUICE__KAFKA_ACLS__INIT;
    next.acls = xcalloc(stored->n_acls + m->n_acls + 1, sizeof(Sluice__KafkaAcl *));
    if (m->n_acls > 0) {
        qsort(m->acls, m->n_acls, sizeof(Sluice__KafkaAcl *), compare_bindings);
    }
    const Sluice__KafkaAcl *previous = NULL;
    for (size_t i = 0, k = 0; i < stored->n_acls || k < m->n_acls;) {
        /* Of equal bindings, only the first counts, which is one of the change. */
        bool changed = i == stored->n_acls ||
                       (k < m->n_acls && kafka_acl_compare(m->acls[k], stored->acls[i]) <= 0);
        Sluice__KafkaAcl *acl = changed ? m->acls[k++] : stored->acls[i++];
        bool repeated = previous != NULL && kafka_acl_compare(previous, acl) == 0;
        if (!repeated && (!changed || m->kind == KIND(ACLS_ADD))) {
            next.acls[next.n_acls++] = acl;
        }
        previous = acl;
    }
    uint8_t *body = message_pack(&next.base, len);
    free(next.acls);
    return body;
}

int acls_make_entry(const struct call *call, const Sluice__AccessChange *m, struct access_entry *e,
                    bool *unchanged, char err[ERR_MAX])
{
    if (strcmp(m->user, ACL_WILDCARD) == 0 && authorize_all_users(call, m, err) != 0) {
        return SLUICE_E_DENIED;
    }
    e->type = ACCESS_KAFKA_ACLS;
    snprintf(e->account, sizeof e->account, "%s", m->account);
    snprintf(e->name, sizeof e->name, "%s", m->user);
    const struct access_object *o =
        access_state_find(call->c->map->access, e->type, e->account, e->name);
    if (m->kind == KIND(ACLS_CLEAR) && o == NULL && strcmp(m->user, ACL_WILDCARD) != 0 &&
        access_state_find(call->c->map->access, ACCESS_USER, e->account, e->name) == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, err, "there is no user %s%s", m->user,
                        strchr(m->user, '=') != NULL
                            ? ": name the user to whom kafka-principal-rules maps the subject"
                            : "");
    }
    if (m->kind == KIND(ACLS_CLEAR) && o == NULL &&
        check_not_mapped(call->c->map->access, m->account, m->user, "name that user", err) != 0) {
        return SLUICE_E_INVALID;
    }
    bool keeps = o != NULL && m->kind != KIND(ACLS_CLEAR);
    Sluice__KafkaAcls *stored =
        kafka_acls_decode(m->user, keeps ? o->body : NULL, keeps ? o->n : 0);
    if (stored == NULL) {
        return err_code(SLUICE_E_CORRUPT, err,
                        "cannot decode the ACLs of %s: see 'sluice user clear-acls'", m->user);
    }
    size_t len;
    e->body = merge_bindings(stored, m, &len);
    e->n = (uint32_t)len;
    e->known = o != NULL ? o->index : 0;
    sluice__kafka_acls__free_unpacked(stored, NULL);
    *unchanged = len == (o != NULL ? o->n : 0); /* a change only adds or only removes */
    if (!*unchanged && check_no_namesakes(call->c->map->access, m, err) != SLUICE_E_OK) {
        return SLUICE_E_INVALID;
    }
    char reason[ERR_MAX];
    int code = *unchanged ? SLUICE_E_OK : access_check_entry(call->c, e, reason);
    return code != 0 ? err_code(code, err, "too many ACLs: %s", reason) : SLUICE_E_OK;
}

Sluice__KafkaAcls *acls_read(const struct access_state *s, const char *account, const char *user)
{
    const struct access_object *o = access_state_find(s, ACCESS_KAFKA_ACLS, account, user);
    return o != NULL ? kafka_acls_decode(user, o->body, o->n) : NULL;
}
