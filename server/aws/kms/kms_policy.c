/* kms_policy.c: tags of keys, and their policies. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "proto/util/err.h"
#include "server/aws/kms/kms_impl.h"
#include "server/policy/policy.h"
#include "server/state/tag_text.h"

/* ---- tags -------------------------------------------------------------------------------------------------------------------------- */

/* A key or value of a tag, of the characters that tags may have (ok: tag_text.h). NULL: answered. */
static char *tag_text(struct call *c, struct aws_text t, bool (*ok)(const char *))
{
    char *text = call_text(c, t);
    if (text != NULL && (strlen(text) != t.n || !ok(text))) {
        call_fail_text(c, AWS_E_TagException, "Tags contain invalid characters. Valid characters: Unicode letters, digits, white space, _ . : / = + - @");
        return NULL;
    }
    return text;
}

/* What AWS says to tags that it does not take. */
static const char *tags_wrong(Sluice__Tag **tags, size_t n)
{
    if (n > TAGS_MAX) {
        return "Too many tags";
    }
    for (size_t i = 0; i < n; i++) {
        if (strncasecmp(tags[i]->key, "aws:", 4) == 0) {
            return "Tags beginning with aws: are reserved";
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(tags[i]->key, tags[k]->key) == 0) {
                return "Duplicate tag keys";
            }
        }
    }
    return NULL;
}

bool kms_tags(struct call *c, Sluice__Tag ***tags, size_t *n)
{
    const struct aws_value *list = aws_member(c->input, AWS_M_Tags);
    size_t count = list != NULL ? list->list.n : 0;
    if (count == 0) {
        return true;
    }
    *tags = call_room(c, count * sizeof **tags);
    Sluice__Tag *all = *tags != NULL ? call_room(c, count * sizeof *all) : NULL;
    if (all == NULL) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        sluice__tag__init(&all[i]);
        (*tags)[i] = &all[i];
        all[i].key = tag_text(c, aws_member_text(&list->list.v[i], AWS_M_TagKey), tag_line_ok);
        all[i].value = all[i].key != NULL ? tag_text(c, aws_member_text(&list->list.v[i], AWS_M_TagValue), tag_line_ok) : NULL;
        if (all[i].value == NULL) {
            return false;
        }
    }
    const char *wrong = tags_wrong(*tags, count);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_TagException, wrong);
        return false;
    }
    *n = count;
    return true;
}

void kms_TagResource(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RESOURCE;
    if (key != NULL && kms_tags(c, &m.tags, &m.n_tags)) {
        kms_change(c, &m, key, kms_changed);
    }
}

void kms_UntagResource(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    const struct aws_value *list = aws_member(c->input, AWS_M_TagKeys);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RESOURCE;
    m.untag = key != NULL ? call_room(c, (list->list.n + 1) * sizeof *m.untag) : NULL;
    if (m.untag == NULL) {
        return;
    }
    for (; m.n_untag < list->list.n; m.n_untag++) {
        m.untag[m.n_untag] = tag_text(c, list->list.v[m.n_untag].text, tag_value_ok);
        if (m.untag[m.n_untag] == NULL) {
            return;
        }
    }
    kms_change(c, &m, key, kms_changed);
}

/* In order of their keys, as the map has them; there are so few that the cursor is how many were told. */
void kms_ListResourceTags(struct call *c)
{
    const struct cluster_key *key = kms_key(c);
    struct aws_text marker = aws_member_text(c->input, AWS_M_Marker);
    uint8_t cursor[AWS_CURSOR_MAX] = {0};
    size_t n = 0;
    if (key == NULL || (marker.p != NULL && !call_token_open(c, marker, cursor, &n))) {
        return;
    }
    const struct map_resource *r = &key->resource;
    uint32_t from = (uint32_t)min_u64(get_u32(cursor), r->n_tags), end = (uint32_t)min_u64(r->n_tags, from + (uint64_t)aws_member_integer(c->input, AWS_M_Limit, KMS_LIST_LIMIT));
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "Tags");
    aws_write_list(w);
    for (uint32_t i = from; i < end; i++) {
        aws_write_object(w);
        aws_member_write_text(w, "TagKey", r->tags[i].key);
        aws_member_write_text(w, "TagValue", r->tags[i].value);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    put_u32(cursor, end);
    kms_reply_page(c, w, end < r->n_tags, cursor, 4);
}

/* ---- policies ----------------------------------------------------------------------------------------------------------------------- */

char *kms_policy(struct call *c)
{
    struct aws_text policy = aws_member_text(c->input, AWS_M_Policy);
    if (policy.n > KEY_POLICY_BYTES) {
        call_fail(c, AWS_E_LimitExceededException, "The policy is longer than %d bytes.", KEY_POLICY_BYTES);
        return NULL;
    }
    char why[ERR_MAX];
    struct policy *read = policy_parse_new(policy.p != NULL ? policy.p : "", policy.n, POLICY_OF_RESOURCE, aws_partition(call_region(c)), why);
    policy_free(read);
    if (read == NULL) {
        call_fail(c, AWS_E_MalformedPolicyDocumentException, "The policy cannot be used: %s", why);
        return NULL;
    }
    return call_text(c, policy);
}

/* A key has one policy, called default. False: answered. */
static bool name_ok(struct call *c)
{
    struct aws_text name = aws_member_text(c->input, AWS_M_PolicyName);
    bool ok = name.p == NULL || aws_text_is(name, "default");
    if (!ok) {
        call_fail_text(c, AWS_E_NotFoundException, "No such policy exists");
    }
    return ok;
}

void kms_PutKeyPolicy(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RESOURCE;
    if (key != NULL && name_ok(c) && (m.policy = kms_policy(c)) != NULL) {
        kms_change(c, &m, key, kms_changed);
    }
}

/* AWS gives this one to keys that were made without. */
static void default_policy(const struct call *c, char out[512])
{
    snprintf(out, 512,
             "{\n  \"Version\" : \"2012-10-17\",\n  \"Id\" : \"key-default-1\",\n  \"Statement\" : [ {\n    \"Sid\" : \"Enable IAM User Permissions\",\n    \"Effect\" : \"Allow\",\n"
             "    \"Principal\" : {\n      \"AWS\" : \"arn:%s:iam::%s:root\"\n    },\n    \"Action\" : \"kms:*\",\n    \"Resource\" : \"*\"\n  } ]\n}",
             aws_partition(call_region(c)), c->account);
}

void kms_GetKeyPolicy(struct call *c)
{
    const struct cluster_key *key = kms_key(c);
    if (key == NULL || !name_ok(c)) {
        return;
    }
    char usual[512];
    default_policy(c, usual);
    struct aws_writer *w = call_writer(c);
    aws_member_write_text(w, "Policy", key->resource.policy != NULL ? key->resource.policy : usual);
    aws_member_write_text(w, "PolicyName", "default");
    call_reply(c);
}

void kms_ListKeyPolicies(struct call *c)
{
    if (kms_key(c) == NULL) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "PolicyNames");
    aws_write_list(w);
    aws_write_text(w, "default", strlen("default"));
    aws_write_list_end(w);
    kms_reply_page(c, w, false, NULL, 0);
}
