/* See transaction_access.h. */
#include "server/kafka/transaction_access.h"

#include "server/kafka/connection.h"
#include "server/shard/transactions.h"

enum { LOG_PERIOD_MS = 10000 };

#define NEEDS_UPGRADE "transactions need feature level 15: finish the cluster's upgrade"
#define INVALID_ID "a transactional id must have 1 to 400 bytes"

/* Logs the refusal, because librdkafka retries it and then reports only a timeout. */
static int16_t refuse_invalid_id(struct kafka_call *call, const char *id)
{
    struct lane *l = call->lane;
    if (log_limit_ok(&l->limit_refused, env_now_ms(l->env), 1, LOG_PERIOD_MS)) {
        log_warn(&l->log, INVALID_ID, "peer=%s bytes=%zu", call->connection->peer, strlen(id));
    }
    return KAFKA_E_INVALID_REQUEST;
}

/* A starting producer gets the error of older nodes, at which all clients stop. A producer that has
 * started must retry, because only this node's map can be outdated. */
static int16_t refuse_before_upgrade(struct kafka_call *call)
{
    struct lane *l = call->lane;
    if (log_limit_ok(&l->limit_refused, env_now_ms(l->env), 1, LOG_PERIOD_MS)) {
        log_warn(&l->log, NEEDS_UPGRADE, "peer=%s", call->connection->peer);
    }
    switch (call->api->key) {
    case KAFKA_API_FIND_COORDINATOR:
    case KAFKA_API_INIT_PRODUCER_ID:
        return KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    case KAFKA_API_DESCRIBE_TRANSACTIONS:
        return KAFKA_E_TRANSACTIONAL_ID_NOT_FOUND;
    case KAFKA_API_PRODUCE:
        return KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    default:
        return KAFKA_E_NOT_COORDINATOR;
    }
}

int16_t kafka_transaction_check_access(struct kafka_call *call, enum kafka_group_action action,
                                       const char *id, const char **message)
{
    if (!transactional_id_is_valid(id, strlen(id))) {
        *message = INVALID_ID;
        return refuse_invalid_id(call, id);
    }
    const struct rights rights = lane_rights(call->lane);
    struct rights_asked asked;
    char reason[ERR_MAX];
    if (!caller_may_all(call->caller) &&
        rights_kafka_group(&rights, call->caller, action, call->account, id, &asked, reason) != 0) {
        kafka_call_audit_denial(call, &asked, reason);
        *message = "the caller needs sluice:UseTransaction on the transactional id";
        return KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    }
    if (call->lane->map->level < FEATURE_LEVEL_TRANSACTIONS) {
        *message = NEEDS_UPGRADE;
        return refuse_before_upgrade(call);
    }
    return 0;
}
