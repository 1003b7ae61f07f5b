/* kms_change.c: changes of keys as native requests, and errors in the words of KMS. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/kms/kms_impl.h"

/* ---- errors ---------------------------------------------------------------------------------------------------------------------- */

/* AWS names the state that is in the way. */
static void wrong_state(struct call *c, const char *arn, const struct cluster_key *key)
{
    if (key != NULL && c->op_number == AWS_KMS_CancelKeyDeletion) {
        call_fail(c, AWS_E_KMSInvalidStateException, "%s is not pending deletion.", arn);
    } else if (key != NULL && key->status == KEY_PENDING_DELETION) {
        call_fail(c, AWS_E_KMSInvalidStateException, "%s is pending deletion.", arn);
    } else if (key != NULL && key->status == KEY_PENDING_IMPORT) {
        call_fail(c, AWS_E_KMSInvalidStateException, "%s is pending import.", arn);
    } else { /* this node does not know yet */
        call_fail(c, AWS_E_KMSInvalidStateException, "%s is pending deletion or import.", arn);
    }
}

void kms_error(struct call *c, int code, const char *message, const uint8_t *id)
{
    const char *text = message != NULL && message[0] != '\0' ? message : sluice_error_text(code);
    const struct cluster_key *key = id != NULL ? cluster_keys_find(kms_keys(c), id) : NULL;
    char arn[KMS_ARN_SIZE] = "The key";
    if (id != NULL) {
        kms_key_arn(c, id, arn);
    }
    switch (code) {
    case SLUICE_E_KEY_NOT_FOUND:
        call_fail(c, AWS_E_NotFoundException, id != NULL ? "Key '%s' does not exist" : "%s does not exist", arn);
        break;
    case SLUICE_E_KEY_DISABLED:
        call_fail(c, AWS_E_DisabledException, "%s is disabled.", arn);
        break;
    case SLUICE_E_KEY_STATE:
        wrong_state(c, arn, key);
        break;
    case SLUICE_E_NOT_SUPPORTED:
        call_fail(c, AWS_E_UnsupportedOperationException, "%s origin is %s which is not valid for this operation.", arn, key != NULL && key->external ? "EXTERNAL" : "AWS_KMS");
        break;
    case SLUICE_E_KEY_UNAVAILABLE:
        call_fail_text(c, AWS_E_KeyUnavailableException, text);
        break;
    case SLUICE_E_DENIED: /* by the controller's leader, whose policies are newer */
        call_fail_text(c, AWS_E_AccessDeniedException, text);
        break;
    case SLUICE_E_EXISTS:
        call_fail_text(c, AWS_E_AlreadyExistsException, text);
        break;
    case SLUICE_E_LIMIT:
        call_fail_text(c, AWS_E_LimitExceededException, text);
        break;
    case SLUICE_E_INVALID:
    case SLUICE_E_TOO_LARGE:
        call_fail_text(c, AWS_E_ValidationException, text);
        break;
    default: /* AWS has one error for "not now": SDKs try again. What may have happened is another matter */
        call_fail_text(c, sluice_error_outcome(code) == SLUICE_REJECTED ? AWS_E_DependencyTimeoutException : AWS_E_KMSInternalException, text);
    }
}

/* ---- changes ---------------------------------------------------------------------------------------------------------------------- */

/* Of a call, in its arena. */
struct change {
    bool has_key;
    uint8_t key[16];
    void (*done)(struct call *c, const Sluice__KeyReply *r);
};

static void answered(struct call *c, const struct sluice_result *r)
{
    const struct change *change = c->user;
    if (r->code == SLUICE_E_INVALID && aws_member(c->input, AWS_M_Policy) != NULL) {
        call_fail(c, AWS_E_MalformedPolicyDocumentException, "The policy cannot be used: %s",
                  r->message != NULL ? r->message : "");
    } else if (r->code != 0) {
        kms_error(c, r->code, r->message, change->has_key ? change->key : NULL);
    } else {
        change->done(c, (const Sluice__KeyReply *)r->reply);
    }
}

void kms_change(struct call *c, Sluice__KeyChange *m, const struct cluster_key *key, void (*done)(struct call *c, const Sluice__KeyReply *r))
{
    struct change *change = call_room(c, sizeof *change);
    if (change == NULL) {
        return;
    }
    char id[37];
    change->done = done;
    if (key != NULL) {
        change->has_key = true;
        memcpy(change->key, key->id, 16);
        key_id_text(key->id, id);
        m->key = id;
    }
    m->bypass_lockout_check =
        aws_member_boolean(c->input, AWS_M_BypassPolicyLockoutSafetyCheck, false);
    c->user = change;
    call_native(c, FRAME_KEY_CHANGE, &m->base, answered);
}

void kms_changed(struct call *c, const Sluice__KeyReply *r)
{
    (void)r;
    call_reply_empty(c);
}

void kms_changed_key(struct call *c, const Sluice__KeyReply *r)
{
    (void)r;
    const struct change *change = c->user;
    struct aws_writer *w = call_writer(c);
    kms_write_arn(c, w, "KeyId", change->key);
    call_reply(c);
}
