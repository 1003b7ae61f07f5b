/* lane_audit.c: events of any lane on their way to the node's audit log. A flood of refusals is counted here, so that it is no flood of messages to lane 0. */
#include "server/lane/lane_audit.h"

#include <stdlib.h>

#include "proto/base.h"

enum { LANE_AUDIT_PER_S = 50 }; /* as many as the log takes from all lanes */

static void take(struct lane *zero, void *arg)
{
    if (zero->node->audit != NULL) {
        audit_take(zero->node->audit, arg);
    } else {
        free(arg);
    }
}

static void count(struct lane *zero, void *arg)
{
    if (zero->node->audit != NULL) {
        audit_add(zero->node->audit, arg);
    }
    free(arg);
}

void lane_audit(struct lane *l, const struct audit_event *e)
{
    struct log_limit *limit = e->outcome == AUDIT_UNAUTHENTICATED ? &l->limit_strangers : &l->limit_audit;
    if (e->outcome != AUDIT_DONE && !log_limit_ok(limit, env_now_ms(l->env), LANE_AUDIT_PER_S, 1000)) {
        l->not_audited.denied += e->outcome == AUDIT_DENIED;
        l->not_audited.unauthenticated += e->outcome == AUDIT_UNAUTHENTICATED;
        l->not_audited.failed += e->outcome == AUDIT_FAILED;
        return;
    }
    lane_run(l->node->lanes[0], take, audit_record_make(env_wall_ms(l->env), l->node->identity.node_id, e, NULL));
}

void lane_audit_tick(struct lane *l)
{
    const struct audit_count *c = &l->not_audited;
    if (c->denied + c->unauthenticated + c->failed > 0) {
        struct audit_count *sent = xmalloc(sizeof *sent);
        *sent = *c;
        l->not_audited = (struct audit_count){0};
        lane_run(l->node->lanes[0], count, sent);
    }
}

static void record_sign_in(struct lane *l, const char *action, const struct caller *caller,
                           const char *method)
{
    if (caller->kind == CALLER_USER) {
        lane_audit(l, &(struct audit_event){
                          .action = action, .resource = "*", .detail = method, .caller = caller});
    }
}

void lane_audit_sign_in(struct lane *l, const struct caller *caller, const char *method)
{
    record_sign_in(l, "sluice:SignIn", caller, method);
}

void lane_audit_connect(struct lane *l, const struct caller *caller, const char *method)
{
    record_sign_in(l, "sluice:Connect", caller, method);
}
