/* kms_keys.c: keys made, described and listed; switched on and off; deleted, which can be taken back for some days. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/kms/kms_impl.h"

/* ---- metadata -------------------------------------------------------------------------------------------------------------------- */

static const char *state_name(enum key_status s)
{
    static const char *const names[] = {[KEY_ENABLED] = "Enabled", [KEY_DISABLED] = "Disabled", [KEY_PENDING_DELETION] = "PendingDeletion", [KEY_PENDING_IMPORT] = "PendingImport"};
    return names[s];
}

static void write_metadata(struct call *c, const struct cluster_key *k)
{
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "KeyMetadata");
    aws_write_object(w);
    aws_member_write_text(w, "AWSAccountId", kms_account_of(c, k));
    kms_write_id(w, "KeyId", k->id);
    kms_write_arn(c, w, "Arn", k->id);
    aws_member_write_time(w, "CreationDate", (int64_t)k->created_ms);
    aws_member_write_boolean(w, "Enabled", k->status == KEY_ENABLED);
    aws_member_write_text(w, "Description", k->own ? "Default key that protects my Kinesis data when no other key is defined" : k->description);
    aws_member_write_text(w, "KeyUsage", "ENCRYPT_DECRYPT");
    aws_member_write_text(w, "KeyState", state_name(k->status));
    if (k->status == KEY_PENDING_DELETION) {
        aws_member_write_time(w, "DeletionDate", (int64_t)k->delete_ms);
    }
    aws_member_write_text(w, "Origin", k->external ? "EXTERNAL" : "AWS_KMS");
    if (k->external && k->n_materials > 0) {
        aws_member_write_text(w, "ExpirationModel", k->expires_ms != 0 ? "KEY_MATERIAL_EXPIRES" : "KEY_MATERIAL_DOES_NOT_EXPIRE");
        if (k->expires_ms != 0) {
            aws_member_write_time(w, "ValidTo", (int64_t)k->expires_ms);
        }
    }
    aws_member_write_text(w, "KeyManager", k->own ? "AWS" : "CUSTOMER");
    aws_member_write_text(w, "CustomerMasterKeySpec", "SYMMETRIC_DEFAULT");
    aws_member_write_text(w, "KeySpec", "SYMMETRIC_DEFAULT");
    aws_write_key(w, "EncryptionAlgorithms");
    aws_write_list(w);
    aws_write_text(w, "SYMMETRIC_DEFAULT", strlen("SYMMETRIC_DEFAULT"));
    aws_write_list_end(w);
    aws_member_write_boolean(w, "MultiRegion", false);
    aws_write_object_end(w);
    call_reply(c);
}

void kms_DescribeKey(struct call *c)
{
    const struct cluster_key *key = kms_key(c);
    if (key != NULL) {
        write_metadata(c, key);
    }
}

/* ---- making ------------------------------------------------------------------------------------------------------------------------ */

/* Of the reply: this node's map may not have the key yet. */
static void created(struct call *c, const Sluice__KeyReply *r)
{
    const Sluice__KeyInfo *k = r->key;
    if (k == NULL || k->id.len != 16) {
        call_fail_text(c, AWS_E_KMSInternalException, "The controller's reply contains no key.");
        return;
    }
    struct cluster_key key = {.status = k->external ? KEY_PENDING_IMPORT : KEY_ENABLED, .external = k->external, .created_ms = k->created_ms, .description = k->description};
    memcpy(key.id, k->id.data, 16);
    write_metadata(c, &key);
}

/* Is the member absent, or that word? */
static bool is(const struct call *c, enum aws_member_id id, const char *word)
{
    struct aws_text t = aws_member_text(c->input, id);
    return t.p == NULL || aws_text_is(t, word);
}

/* What AWS has and we do not. */
static const char *not_supported(const struct call *c)
{
    if (!is(c, AWS_M_KeySpec, "SYMMETRIC_DEFAULT") || !is(c, AWS_M_CustomerMasterKeySpec, "SYMMETRIC_DEFAULT") || !is(c, AWS_M_KeyUsage, "ENCRYPT_DECRYPT")) {
        return "Only symmetric keys for encryption are supported: KeySpec SYMMETRIC_DEFAULT, KeyUsage ENCRYPT_DECRYPT.";
    }
    if (!is(c, AWS_M_Origin, "AWS_KMS") && !is(c, AWS_M_Origin, "EXTERNAL")) {
        return "Key stores are not supported: Origin must be AWS_KMS or EXTERNAL.";
    }
    if (aws_member(c->input, AWS_M_CustomKeyStoreId) != NULL || aws_member(c->input, AWS_M_XksKeyId) != NULL) {
        return "Key stores are not supported.";
    }
    return aws_member_boolean(c->input, AWS_M_MultiRegion, false) ? "Multi-Region keys are not supported." : NULL;
}

void kms_CreateKey(struct call *c)
{
    const char *why = not_supported(c);
    if (why != NULL) {
        call_fail_text(c, AWS_E_UnsupportedOperationException, why);
        return;
    }
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__CREATE;
    m.external = aws_text_is(aws_member_text(c->input, AWS_M_Origin), "EXTERNAL");
    m.description = call_text(c, aws_member_text(c->input, AWS_M_Description));
    if (m.description == NULL || !kms_tags(c, &m.tags, &m.n_tags) || (aws_member(c->input, AWS_M_Policy) != NULL && (m.policy = kms_policy(c)) == NULL)) {
        return;
    }
    kms_change(c, &m, NULL, created);
}

/* ---- listing ------------------------------------------------------------------------------------------------------------------------ */

void kms_ListKeys(struct call *c)
{
    const struct cluster_keys *keys = kms_keys(c);
    struct aws_text marker = aws_member_text(c->input, AWS_M_Marker);
    uint8_t cursor[AWS_CURSOR_MAX] = {0}; /* the last one that was told */
    size_t n = 0;
    if (marker.p != NULL && !call_token_open(c, marker, cursor, &n)) {
        return;
    }
    int64_t left = aws_member_integer(c->input, AWS_M_Limit, KMS_LIST_LIMIT);
    bool more = false;
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "Keys");
    aws_write_list(w);
    for (unsigned i = 0; keys != NULL && i < keys->n_keys && !more; i++) {
        const struct cluster_key *k = &keys->keys[i];
        if (memcmp(k->id, cursor, 16) <= 0 || (!k->own && strcmp(k->account, c->account) != 0)) {
            continue;
        }
        more = left-- == 0;
        if (!more) {
            aws_write_object(w);
            kms_write_id(w, "KeyId", k->id);
            kms_write_arn(c, w, "KeyArn", k->id);
            aws_write_object_end(w);
            memcpy(cursor, k->id, 16);
        }
    }
    aws_write_list_end(w);
    kms_reply_page(c, w, more, cursor, 16);
}

/* ---- changes ------------------------------------------------------------------------------------------------------------------------ */

static void change(struct call *c, Sluice__KeyChange__Kind kind, void (*done)(struct call *c, const Sluice__KeyReply *r))
{
    const struct cluster_key *key = kms_customer_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    if (key != NULL) {
        kms_change(c, &m, key, done);
    }
}

void kms_EnableKey(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__ENABLE, kms_changed); }
void kms_DisableKey(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__DISABLE, kms_changed); }
void kms_CancelKeyDeletion(struct call *c) { change(c, SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION, kms_changed_key); }

void kms_UpdateKeyDescription(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__DESCRIBE;
    if (key != NULL && (m.description = call_text(c, aws_member_text(c->input, AWS_M_Description))) != NULL) {
        kms_change(c, &m, key, kms_changed);
    }
}

static int64_t window_of(const struct call *c) { return aws_member_integer(c->input, AWS_M_PendingWindowInDays, KEY_DELETE_DAYS_MAX); }

static void scheduled(struct call *c, const Sluice__KeyReply *r)
{
    const Sluice__KeyInfo *k = r->key;
    struct aws_writer *w = call_writer(c);
    if (k != NULL && k->id.len == 16) {
        kms_write_arn(c, w, "KeyId", k->id.data);
        aws_member_write_time(w, "DeletionDate", (int64_t)k->delete_ms);
    }
    aws_member_write_text(w, "KeyState", state_name(KEY_PENDING_DELETION));
    aws_member_write_integer(w, "PendingWindowInDays", window_of(c));
    call_reply(c);
}

void kms_ScheduleKeyDeletion(struct call *c)
{
    int64_t days = window_of(c);
    if (days < KEY_DELETE_DAYS_MIN || days > KEY_DELETE_DAYS_MAX) { /* the model allows more */
        bool few = days < KEY_DELETE_DAYS_MIN;
        call_fail(c, AWS_E_ValidationException, "1 validation error detected: Value '%lld' at 'pendingWindowInDays' failed to satisfy constraint: Member must have value %s than or equal to %d",
                  (long long)days, few ? "greater" : "less", few ? KEY_DELETE_DAYS_MIN : KEY_DELETE_DAYS_MAX);
        return;
    }
    const struct cluster_key *key = kms_customer_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION;
    m.force = true; /* as in KMS */
    m.days = (uint32_t)days;
    if (key != NULL) {
        kms_change(c, &m, key, scheduled);
    }
}
