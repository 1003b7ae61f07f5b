/* DescribeQuorum: the controller's Raft group, which corresponds to KRaft's metadata log. */
#include "server/kafka/handlers.h"
#include "sluice.pb-c.h"

#define METADATA_TOPIC "__cluster_metadata"

static struct kafka_describe_quorum_response_replica_state
describe_member(const Sluice__ClusterStatusReply *status, uint32_t node)
{
    struct kafka_describe_quorum_response_replica_state state = {(int32_t)node, -1, -1, -1};
    for (size_t i = 0; i < status->n_nodes; i++) {
        if (status->nodes[i]->id == node && status->nodes[i]->controller_index != 0) {
            state.log_end_offset = (int64_t)status->nodes[i]->controller_index + 1;
        }
    }
    return state;
}

static void describe_members(struct kafka_call *call, const Sluice__ClusterStatusReply *status,
                             struct kafka_describe_quorum_response_partition_data *out)
{
    const struct cluster_map *map = call->lane->map;
    KAFKA_ARRAY(call, out, current_voters, map->n_controller);
    for (unsigned i = 0; i < map->n_controller; i++) {
        out->current_voters[i] = describe_member(status, map->controller[i].node);
    }
    out->n_current_voters = (int32_t)map->n_controller_voters;
    out->observers = out->current_voters + out->n_current_voters;
    out->n_observers = (int32_t)(map->n_controller - map->n_controller_voters);
}

static void describe_quorum(struct kafka_call *call, const Sluice__ClusterStatusReply *status)
{
    const struct kafka_describe_quorum_request *request = call->request;
    struct kafka_describe_quorum_response *response = call->response;
    KAFKA_ARRAY(call, response, topics, 1)->topic_name = request->topics->topic_name;
    struct kafka_describe_quorum_response_partition_data *out =
        KAFKA_ARRAY(call, response->topics, partitions, 1);
    out->partition_index = request->topics->partitions->partition_index;
    out->leader_id = out->leader_epoch = -1;
    out->high_watermark = -1;
    if (strcmp(request->topics->topic_name, METADATA_TOPIC) != 0 || out->partition_index != 0) {
        out->error_code = KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (status->controller_leader != status->answering_node) {
        out->error_code = KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    } else {
        out->leader_id = (int32_t)status->controller_leader;
        out->leader_epoch = (int32_t)min_u64(status->controller_term, INT32_MAX);
        out->high_watermark = (int64_t)status->map_version + 1;
        describe_members(call, status, out);
    }
}

static void on_cluster_status(struct kafka_call *call, const struct kafka_control_result *r,
                              void *arg)
{
    (void)arg;
    const struct kafka_describe_quorum_request *request = call->request;
    struct kafka_describe_quorum_response *response = call->response;
    if (r->code != 0) {
        response->error_code = r->code == SLUICE_E_DENIED ? KAFKA_E_CLUSTER_AUTHORIZATION_FAILED
                                                          : KAFKA_E_REQUEST_TIMED_OUT;
    } else if (request->n_topics != 1 || request->topics->n_partitions != 1) {
        response->error_code = KAFKA_E_INVALID_REQUEST;
    } else {
        describe_quorum(call, (const Sluice__ClusterStatusReply *)r->reply);
    }
    kafka_call_respond(call);
}

void kafka_handle_describe_quorum(struct kafka_call *call)
{
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    kafka_call_control(call, FRAME_CLUSTER_STATUS, &m.base, on_cluster_status, NULL);
}
