/* See transaction_steps.h. */
#include "server/shard/transaction_steps.h"

#include <stdio.h>

#include "proto/md5.h"
#include "server/shard/shard.h"

enum { STEP_TIMEOUT_MS = 3000 };

unsigned transaction_slot(const char *transactional_id)
{
    uint8_t digest[16];
    md5(transactional_id, strlen(transactional_id), digest);
    return digest[0] % KAFKA_GROUP_STREAMS;
}

struct internal_name transaction_stream_name(unsigned slot)
{
    char key[16];
    snprintf(key, sizeof key, "%u", slot);
    return internal_stream_name(INTERNAL_KAFKA_TRANSACTIONS, key);
}

struct front_shard_call *transaction_step_send(struct lane *l, const char *account,
                                               Sluice__TransactionStep *step, front_shard_cb cb,
                                               void *user)
{
    struct internal_name name = transaction_stream_name(transaction_slot(step->transactional_id));
    const struct map_stream *stream = cluster_map_stream(l->map, account, name.text);
    if (stream == NULL || l->closing) {
        return NULL;
    }
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof stream->id, (uint8_t *)(uintptr_t)stream->id};
    m.map_version = step->map_version = l->map->version;
    m.step = step;
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    const struct front_shard_request request = {
        .kind = FRAME_KAFKA_COORDINATE, .message = &m.base, .timeout_ms = STEP_TIMEOUT_MS};
    struct front_client *client = front_client_open_for_lane(l, &node, l->settings.account);
    struct front_shard_call *call = front_shard_call(client, &request, cb, user);
    front_client_close(client);
    return call;
}

Sluice__TransactionStepReply transaction_step_reply(const struct front_shard_result *result)
{
    const Sluice__KafkaCoordinateReply *m = (const Sluice__KafkaCoordinateReply *)result->reply;
    Sluice__TransactionStepReply reply = SLUICE__TRANSACTION_STEP_REPLY__INIT;
    reply.result = SLUICE__TRANSACTION_STEP_REPLY__RESULT__RETRY;
    if (result->code == 0 && m->step != NULL) {
        reply.result = m->step->result;
        reply.serial = m->step->serial;
    }
    return reply;
}
