/* health_request.c: serves CLUSTER_CHECK. */
#include "server/control/controller_impl.h"
#include "server/control/health/health.h"

void health_serve_check(struct call *call)
{
    Sluice__ClusterCheckReply reply = SLUICE__CLUSTER_CHECK_REPLY__INIT;
    reply.answering_node = call->c->self;
    call_answer(call, FRAME_CLUSTER_CHECK_REPLY, &reply);
}
