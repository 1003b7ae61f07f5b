/* Requests on a connection that a worker's jobs share (Hello.jobs).
 *
 * Each request names its job and is authorized like the Hello of a connection for that job alone
 * (access/acting.h). Nothing is cached, so a revocation applies to the next request. */

#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/access/delegation.h"
#include "server/audit/audit.h"
#include "server/native/connection.h"

enum { RETRY_MS = 100 };

/* Turns the worker into the job's caller. Returns 0, or an error with a reason in `err`. */
static int request_act_for_job(struct request *r, const Sluice__Delegation *m,
                               struct caller *caller, char err[ERR_MAX])
{
    const struct rights rights = lane_rights(r->home);
    if (rights.map == NULL || (rights.access == NULL && !caller_may_all(caller))) {
        return err_code(SLUICE_E_NOT_READY, err, "the node is starting");
    }
    int code = acting_begin(&rights, caller, m->job_account, m->job, err);
    if (code == SLUICE_E_DENIED) {
        lane_audit(r->home, &(struct audit_event){.action = "sluice:RunJobs",
                                                  .resource = "*",
                                                  .detail = m->job,
                                                  .caller = r->caller,
                                                  .outcome = AUDIT_DENIED,
                                                  .reason = err});
    } else if (code == SLUICE_E_NOT_READY && rights.map->version >= m->map_version) {
        /* This node's map is at least as new as the one in which the worker found the job. */
        err_set(err, "%.80s does not exist", m->job);
        code = SLUICE_E_DENIED;
    }
    return code;
}

bool request_take_job(struct request *r, struct frame *f)
{
    size_t len = delegation_length(f->message, f->message_len);
    if (len == 0 && f->kind == FRAME_PING) {
        return true;
    }
    Sluice__DelegationPrefix *prefix =
        sluice__delegation_prefix__unpack(unpack_memory(), len, f->message);
    struct caller caller = *r->caller;
    char err[ERR_MAX] = "a request on a connection that jobs share must name its job";
    int code = SLUICE_E_DENIED;
    if (prefix != NULL && prefix->delegation != NULL && prefix->delegation->job[0] != '\0') {
        code = request_act_for_job(r, prefix->delegation, &caller, err);
    }
    sluice__delegation_prefix__free_unpacked(prefix, NULL);
    if (code != 0) {
        request_error(r, code, err, 0, code == SLUICE_E_NOT_READY ? RETRY_MS : 0);
        return false;
    }
    f->message += len;
    f->message_len -= len;
    r->delegation = xcalloc(1, sizeof *r->delegation);
    r->delegation->caller = caller;
    r->caller = &r->delegation->caller;
    return true;
}
