/* kms_aliases.c: names for keys. alias/aws/kinesis, the cluster's own key, is in every account's list and stands in no list of the map. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/lower_bound.h"
#include "server/aws/kms/kms_impl.h"

static const char own_alias[] = "alias/aws/kinesis";

/* ---- listing ---------------------------------------------------------------------------------------------------------------------- */

/* The first alias of the account behind that name. */
static unsigned first_after(const struct cluster_keys *k, const char *account, const char *name)
{
    const struct key_alias *v = k->aliases;
    return LOWER_BOUND(i, k->n_aliases,
                       strcmp(v[i].account, account) != 0 ? strcmp(v[i].account, account) < 0
                                                          : strcmp(v[i].name, name) <= 0);
}

/* The next one behind `after`, the own key's in its place. False: there is none. */
static bool next_alias(const struct cluster_keys *k, const char *account, const char *after, struct key_alias *out)
{
    unsigned at = first_after(k, account, after);
    bool found = at < k->n_aliases && strcmp(k->aliases[at].account, account) == 0;
    bool own = k->own != NULL && strcmp(own_alias, after) > 0 && (!found || strcmp(own_alias, k->aliases[at].name) < 0);
    if (own) {
        *out = (struct key_alias){.name = own_alias, .created_ms = k->own->created_ms, .changed_ms = k->own->created_ms};
        memcpy(out->key, k->own->id, 16);
    } else if (found) {
        *out = k->aliases[at];
    }
    return own || found;
}

static void write_alias(struct call *c, struct aws_writer *w, const struct key_alias *a)
{
    char arn[KMS_ARN_SIZE];
    kms_alias_arn(c, (struct aws_text){a->name, strlen(a->name)}, arn);
    aws_write_object(w);
    aws_member_write_text(w, "AliasName", a->name);
    aws_member_write_text(w, "AliasArn", arn);
    kms_write_id(w, "TargetKeyId", a->key);
    aws_member_write_time(w, "CreationDate", (int64_t)a->created_ms);
    aws_member_write_time(w, "LastUpdatedDate", (int64_t)a->changed_ms);
    aws_write_object_end(w);
}

void kms_ListAliases(struct call *c)
{
    bool of_one = aws_member(c->input, AWS_M_KeyId) != NULL;
    const struct cluster_key *of = of_one ? kms_key(c) : NULL;
    if (of_one && of == NULL) {
        return;
    }
    struct aws_text marker = aws_member_text(c->input, AWS_M_Marker);
    uint8_t cursor[AWS_CURSOR_MAX] = {0}; /* the last name that was told */
    size_t n = 0;
    if (marker.p != NULL && !call_token_open(c, marker, cursor, &n)) {
        return;
    }
    char told[KEY_ALIAS_BYTES + 1] = "";
    memcpy(told, cursor, min_u64(n, KEY_ALIAS_BYTES));
    const struct cluster_keys *keys = kms_keys(c);
    int64_t left = aws_member_integer(c->input, AWS_M_Limit, KMS_LIST_LIMIT);
    bool more = false;
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "Aliases");
    aws_write_list(w);
    struct key_alias a = {.name = told};
    while (keys != NULL && !more && next_alias(keys, c->account, a.name, &a)) {
        if (of != NULL && memcmp(a.key, of->id, 16) != 0) {
            continue;
        }
        more = left-- == 0;
        if (!more) {
            write_alias(c, w, &a);
            snprintf(told, sizeof told, "%s", a.name);
        }
    }
    aws_write_list_end(w);
    kms_reply_page(c, w, more, told, strlen(told));
}

/* ---- changes ------------------------------------------------------------------------------------------------------------------------- */

static void changed(struct call *c, const struct sluice_result *r)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_AliasName);
    char arn[KMS_ARN_SIZE];
    kms_alias_arn(c, name, arn);
    if (r->code == 0) {
        call_reply_empty(c);
    } else if (r->code == SLUICE_E_EXISTS) {
        call_fail(c, AWS_E_AlreadyExistsException, "An alias with the name %s already exists", arn);
    } else if (r->code == SLUICE_E_KEY_NOT_FOUND) { /* the key was there when the call came */
        call_fail(c, AWS_E_NotFoundException, "Alias %s is not found.", arn);
    } else if (r->code == SLUICE_E_INVALID) {
        call_fail_text(c, AWS_E_InvalidAliasNameException, r->message);
    } else {
        bool targeted = aws_member(c->input, AWS_M_TargetKeyId) != NULL;
        const struct cluster_key *key = targeted ? kms_customer_key_named(c, aws_member_text(c->input, AWS_M_TargetKeyId)) : NULL;
        if (key != NULL || !targeted) {
            kms_error(c, r->code, r->message, key != NULL ? key->id : NULL);
        }
    }
}

static void change(struct call *c, Sluice__KeyChange__Kind kind)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_AliasName);
    if (name.n < 6 || memcmp(name.p, "alias/", 6) != 0) {
        call_fail_text(c, AWS_E_ValidationException,
                       "Alias must start with the prefix \"alias/\". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html");
        return;
    }
    if (name.n >= 10 && memcmp(name.p, "alias/aws/", 10) == 0) {
        call_fail_text(c, AWS_E_NotAuthorizedException, "Names that begin with alias/aws/ are reserved.");
        return;
    }
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.alias = call_text(c, name);
    char id[37];
    if (m.alias != NULL && aws_member(c->input, AWS_M_TargetKeyId) != NULL) {
        const struct cluster_key *key = kms_customer_key_named(c, aws_member_text(c->input, AWS_M_TargetKeyId));
        if (key == NULL) {
            return;
        }
        key_id_text(key->id, id);
        m.key = id;
    }
    if (m.alias != NULL) {
        call_native(c, FRAME_KEY_CHANGE, &m.base, changed);
    }
}

void kms_CreateAlias(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE); }
void kms_UpdateAlias(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE); }
void kms_DeleteAlias(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE); }
