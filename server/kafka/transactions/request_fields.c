/* See request_fields.h. */
#include "server/kafka/transactions/request_fields.h"

const char *kafka_transaction_request_id(const struct kafka_api *api, const void *request)
{
    switch (api->key) {
    case KAFKA_API_INIT_PRODUCER_ID: {
        const struct kafka_init_producer_id_request *q = request;
        return q->transactional_id != NULL ? q->transactional_id : "";
    }
    case KAFKA_API_ADD_PARTITIONS_TO_TXN: {
        const struct kafka_add_partitions_to_txn_request *q = request;
        return q->v3_and_below_transactional_id;
    }
    case KAFKA_API_ADD_OFFSETS_TO_TXN:
        return ((const struct kafka_add_offsets_to_txn_request *)request)->transactional_id;
    case KAFKA_API_END_TXN:
        return ((const struct kafka_end_txn_request *)request)->transactional_id;
    case KAFKA_API_DESCRIBE_TRANSACTIONS: {
        const struct kafka_describe_transactions_request *q = request;
        return q->n_transactional_ids == 1 ? q->transactional_ids[0] : "";
    }
    default:
        return "";
    }
}

static void fail_partitions(const struct kafka_add_partitions_to_txn_request *q,
                            struct kafka_add_partitions_to_txn_response *r, struct arena *arena,
                            int16_t error)
{
    KAFKA_ARENA_ARRAY(arena, r, results_by_topic_v3_and_below, q->n_v3_and_below_topics);
    for (int32_t i = 0; i < q->n_v3_and_below_topics; i++) {
        const struct kafka_add_partitions_to_txn_request_topic *in = &q->v3_and_below_topics[i];
        struct kafka_add_partitions_to_txn_response_topic_result *out =
            &r->results_by_topic_v3_and_below[i];
        out->name = in->name;
        KAFKA_ARENA_ARRAY(arena, out, results_by_partition, in->n_partitions);
        for (int32_t k = 0; k < in->n_partitions; k++) {
            out->results_by_partition[k].partition_index = in->partitions[k];
            out->results_by_partition[k].partition_error_code = error;
        }
    }
}

void kafka_transaction_response_fail(const struct kafka_api *api, const void *request,
                                     void *response, struct arena *arena, int16_t error)
{
    switch (api->key) {
    case KAFKA_API_INIT_PRODUCER_ID: {
        struct kafka_init_producer_id_response *r = response;
        r->error_code = error;
        r->producer_epoch = -1;
        break;
    }
    case KAFKA_API_ADD_PARTITIONS_TO_TXN:
        fail_partitions(request, response, arena, error);
        break;
    case KAFKA_API_ADD_OFFSETS_TO_TXN:
        ((struct kafka_add_offsets_to_txn_response *)response)->error_code = error;
        break;
    case KAFKA_API_END_TXN:
        ((struct kafka_end_txn_response *)response)->error_code = error;
        break;
    case KAFKA_API_DESCRIBE_TRANSACTIONS: {
        struct kafka_describe_transactions_response *r = response;
        KAFKA_ARENA_ARRAY(arena, r, transaction_states, 1)->error_code = error;
        r->transaction_states->transactional_id = kafka_transaction_request_id(api, request);
        break;
    }
    default:
        sluice_assert(api->key == KAFKA_API_LIST_TRANSACTIONS);
        ((struct kafka_list_transactions_response *)response)->error_code = error;
    }
}
