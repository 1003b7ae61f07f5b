/* ElectLeaders. The controller returns a shard to its preferred leader as soon as that is safe, and
 * Raft allows no unclean election, so the request only reports why none takes place. */
#include "server/kafka/admin/batch.h"
#include "server/kafka/brokers.h"
#include "server/kafka/handlers.h"
#include "server/lane/leader_hints.h"
#include "server/state/map/map_partitions.h"

enum { ELECTION_PREFERRED = 0, ELECTION_UNCLEAN = 1 };

static bool has_majority(const struct lane *l, const struct map_shard *shard)
{
    unsigned voters = 0, online = 0;
    for (unsigned i = 0; i < shard->n_replicas; i++) {
        if (!shard->replicas[i].joining) {
            voters++;
            online += !kafka_node_is_offline(l, cluster_map_node(l->map, shard->replicas[i].node));
        }
    }
    return 2 * online > voters;
}

static struct kafka_elect_leaders_response_partition_result
evaluate_partition(const struct kafka_call *call, const struct map_stream *s, int32_t number)
{
    const struct kafka_elect_leaders_request *request = call->request;
    const struct map_partition *p = map_partition(s, number);
    const struct map_shard *shard = p != NULL ? map_partition_last(p) : NULL;
    struct kafka_elect_leaders_response_partition_result r = {
        number, p != NULL ? KAFKA_E_ELECTION_NOT_NEEDED : KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION, NULL};
    if (shard == NULL) {
        return r;
    }
    bool available = has_majority(call->lane, shard);
    if (request->election_type == ELECTION_UNCLEAN && !available) {
        r.error_code = KAFKA_E_ELIGIBLE_LEADERS_NOT_AVAILABLE;
        r.error_message = "a leader needs a majority of the replicas: start their nodes";
    } else if (request->election_type == ELECTION_PREFERRED &&
               (!available || lane_shard_leader(call->lane, shard) != shard->preferred_leader)) {
        r.error_code = KAFKA_E_PREFERRED_LEADER_NOT_AVAILABLE;
        r.error_message = "the preferred replica leads again as soon as it is stable and current";
    }
    return r;
}

/* As in Kafka, the result omits the partitions that need no election. */
static void evaluate_all_topics(struct kafka_call *call)
{
    struct kafka_elect_leaders_response *response = call->response;
    const struct cluster_map *map = call->lane->map;
    KAFKA_ARRAY(call, response, replica_election_results, map->n_streams);
    response->n_replica_election_results = 0;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (!kafka_topic_is_visible(call, s, KAFKA_TOPIC_DESCRIBE)) {
            continue;
        }
        struct kafka_elect_leaders_response_replica_election_result *out =
            &response->replica_election_results[response->n_replica_election_results++];
        out->topic = s->name;
        KAFKA_ARRAY(call, out, partition_result, s->n_partitions);
        out->n_partition_result = 0;
        for (int32_t i = 0; i < (int32_t)s->n_partitions; i++) {
            struct kafka_elect_leaders_response_partition_result r = evaluate_partition(call, s, i);
            if (r.error_code != KAFKA_E_ELECTION_NOT_NEEDED) {
                out->partition_result[out->n_partition_result++] = r;
            }
        }
    }
}

static void evaluate_named_topics(struct kafka_call *call, void *user)
{
    const struct kafka_elect_leaders_request *request = call->request;
    struct kafka_elect_leaders_response *response = call->response;
    const struct kafka_topic *topics = user;
    KAFKA_ARRAY(call, response, replica_election_results, request->n_topic_partitions);
    for (int32_t i = 0; i < request->n_topic_partitions; i++) {
        const struct kafka_elect_leaders_request_topic_partitions *in =
            &request->topic_partitions[i];
        struct kafka_elect_leaders_response_replica_election_result *out =
            &response->replica_election_results[i];
        out->topic = in->topic;
        KAFKA_ARRAY(call, out, partition_result, in->n_partitions);
        for (int32_t k = 0; k < in->n_partitions; k++) {
            const struct kafka_elect_leaders_response_partition_result failure = {
                in->partitions[k], topics[i].error, NULL};
            out->partition_result[k] =
                topics[i].error == 0 ? evaluate_partition(call, topics[i].stream, in->partitions[k])
                                     : failure;
        }
    }
    kafka_call_respond(call);
}

void kafka_handle_elect_leaders(struct kafka_call *call)
{
    const struct kafka_elect_leaders_request *request = call->request;
    struct kafka_elect_leaders_response *response = call->response;
    if (request->election_type != ELECTION_PREFERRED &&
        request->election_type != ELECTION_UNCLEAN) {
        response->error_code = KAFKA_E_INVALID_REQUEST;
        kafka_call_respond(call);
        return;
    }
    if (request->n_topic_partitions < 0) {
        evaluate_all_topics(call);
        kafka_call_respond(call);
        return;
    }
    size_t n = (size_t)request->n_topic_partitions;
    struct kafka_topic *topics = kafka_call_alloc(call, n * sizeof *topics);
    for (size_t i = 0; i < n; i++) {
        topics[i].name = request->topic_partitions[i].topic;
        for (int32_t k = 0; k < request->topic_partitions[i].n_partitions; k++) {
            kafka_topic_name_partition(&topics[i], request->topic_partitions[i].partitions[k]);
        }
    }
    kafka_topics_lookup(call, topics, n, KAFKA_TOPIC_DESCRIBE, evaluate_named_topics, topics);
}
