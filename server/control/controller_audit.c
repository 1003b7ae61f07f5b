/* controller_audit.c: the audit lines of control requests, written by the node that has the client; what was changed, or denied, for another node is in the leader's own log, too, with that node's number:
 * so no node can change anything that only its own log would tell.
 *
 * A change is on the disk of that node's log before it is answered, so that nobody knows of one that has no line. If the line cannot be written the answer goes out all the same, as the change is done;
 * the line is kept until it can, and from then on changes are refused (controller_calls.c). What was refused need not wait. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/audit/audit.h"
#include "proto/aws_partition.h"
#include "server/audit/audit_content.h"
#include "server/control/controller_impl.h"
#include "server/tiering/control/store_control.h"

struct answer { control_reply reply; void *arg, *frame; size_t len; };

static void written(void *arg, int status)
{
    struct answer *a = arg;
    (void)status;
    a->reply(a->arg, a->frame, a->len);
    free(a);
}

static enum audit_outcome outcome_of(int code)
{
    return code == SLUICE_E_OK ? AUDIT_DONE : code == SLUICE_E_DENIED ? AUDIT_DENIED : code == SLUICE_E_UNAUTHENTICATED ? AUDIT_UNAUTHENTICATED : AUDIT_FAILED;
}

void controller_audit(struct controller *c, const char *action, const char *resource, const char *reason)
{
    if (c->o.audit != NULL) {
        audit_write(c->o.audit, &(struct audit_event){.action = action, .resource = resource, .outcome = AUDIT_DONE, .reason = reason}, NULL, NULL);
    }
}

void controller_audit_keys(struct controller *c)
{
    char id[37], arn[256];
    key_id_text(c->keys_step.key, id);
    snprintf(arn, sizeof arn, "arn:%s:kms:%.64s:%.12s:key/%s", aws_partition(c->settings->region), c->settings->region, c->keys_step.account[0] != '\0' ? c->keys_step.account : c->settings->account, id);
    switch (c->keys_step.kind) {
    case KEY_ENTRY_ROOT: controller_audit(c, "sluice:RenewRoot", "*", "the keys of the cluster are sealed by a new root"); break;
    case KEY_ENTRY_SHARE: controller_audit(c, "sluice:ShareRoot", "*", "another vault of a node can open the cluster's keys"); break;
    case KEY_ENTRY_CREATE: controller_audit(c, "kms:CreateKey", arn, "the cluster's own key"); break;
    case KEY_ENTRY_MATERIAL: controller_audit(c, "kms:RotateKey", arn, "its day had come"); break;
    default: controller_audit(c, c->keys_step.change == KEY_CHANGE_DESTROY ? "kms:DeleteKey" : "kms:DeleteImportedKeyMaterial", arn, "its day had come"); break;
    }
}

static bool worth_a_line(const struct call *call, enum audit_outcome outcome, int code)
{
    bool named = call->asked.action[0] != '\0'; /* without a name it was no request: malformed, or refused before it was read */
    bool quiet = call->was_forwarded || call->kind == FRAME_FORM; /* a node that waits to be admitted asks again and again */
    return call->c->o.audit != NULL && named && !call->read && (!quiet || outcome != AUDIT_FAILED || sluice_error_outcome(code) == SLUICE_UNKNOWN);
}

void call_deliver(const struct call *call, uint8_t kind, const void *message, size_t len, void *frame, size_t frame_len)
{
    struct audit *audit = call->c->o.audit;
    Sluice__Error *e = kind == FRAME_ERROR ? sluice__error__unpack(unpack_memory(), len, message) : NULL;
    int code = e != NULL ? (int)e->code : SLUICE_E_OK;
    enum audit_outcome outcome = outcome_of(code);
    if (!worth_a_line(call, outcome, code) || store_reply_is_watch(kind, message, len)) {
        call->reply(call->arg, frame, frame_len);
        sluice__error__free_unpacked(e, NULL);
        return;
    }
    char reason[700] = "";
    if (call->was_forwarded) {
        snprintf(reason, sizeof reason, "passed on by node %" PRIu32 "%s", call->passed_on_by, e != NULL ? ": " : "");
    }
    if (e != NULL) {
        size_t n = strlen(reason);
        snprintf(reason + n, sizeof reason - n, "%s: %s", sluice_error_name(code), e->message);
    }
    char *content = audit_content_of_packed(call->kind, call->message, call->len);
    const struct audit_event event = {.action = call->asked.action, .resource = call->asked.resource, .detail = call->asked.detail, .caller = &call->caller, .outcome = outcome, .reason = reason,
                                      .content = content};
    if (!call->was_forwarded && (outcome == AUDIT_DONE || sluice_error_outcome(code) == SLUICE_UNKNOWN)) {
        struct answer *a = xmalloc(sizeof *a);
        *a = (struct answer){.reply = call->reply, .arg = call->arg, .frame = frame, .len = frame_len};
        audit_write(audit, &event, written, a);
    } else {
        audit_write(audit, &event, NULL, NULL);
        call->reply(call->arg, frame, frame_len);
    }
    free(content);
    sluice__error__free_unpacked(e, NULL);
}
