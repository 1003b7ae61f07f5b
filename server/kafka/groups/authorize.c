/* Maps group requests to actions, and audits denials and changes. */
#include "server/kafka/groups/authorize.h"

#include "proto/error.h"
#include "proto/frame.h"
#include "proto/internal_stream.h"
#include "proto/kafka_acl.h"
#include "server/access/recovery_rights.h"
#include "server/access/tenant.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/protocol/operations.h"

static void audit_denial(const struct kafka_group_caller *c, int code,
                         const struct rights_asked *asked, const char *reason)
{
    if (code == SLUICE_E_DENIED) {
        lane_audit(c->lane, &(struct audit_event){.action = asked->action,
                                                  .resource = asked->resource,
                                                  .caller = c->caller,
                                                  .outcome = AUDIT_DENIED,
                                                  .reason = reason});
    }
}

bool kafka_group_may(const struct kafka_group_caller *c, enum kafka_group_action action,
                     const char *group)
{
    const struct rights rights = lane_rights(c->lane);
    struct rights_asked asked;
    char reason[ERR_MAX];
    return rights_kafka_group(&rights, c->caller, action, c->account, group, &asked, reason) == 0;
}

bool kafka_group_allows(const struct kafka_group_caller *c, enum kafka_group_action action,
                        const char *group)
{
    const struct rights rights = lane_rights(c->lane);
    struct rights_asked asked;
    char reason[ERR_MAX];
    int code = rights_kafka_group(&rights, c->caller, action, c->account, group, &asked, reason);
    audit_denial(c, code, &asked, reason);
    return code == 0;
}

static enum kafka_group_action action_of(const struct kafka_api *api, const void *request)
{
    switch (api->key) {
    case KAFKA_API_OFFSET_FETCH:
    case KAFKA_API_DESCRIBE_GROUPS:
    case KAFKA_API_CONSUMER_GROUP_DESCRIBE:
        return KAFKA_GROUP_DESCRIBE;
    case KAFKA_API_OFFSET_DELETE:
    case KAFKA_API_DELETE_GROUPS:
        return KAFKA_GROUP_DELETE;
    case KAFKA_API_OFFSET_COMMIT: {
        const struct kafka_offset_commit_request *q = request;
        return q->generation_id_or_member_epoch < 0 ? KAFKA_GROUP_SET_OFFSETS : KAFKA_GROUP_USE;
    }
    default:
        return KAFKA_GROUP_USE;
    }
}

bool kafka_group_allows_request(const struct kafka_group_caller *c, const struct kafka_api *api,
                                const void *request)
{
    return api->key == KAFKA_API_LIST_GROUPS ||
           kafka_group_allows(c, action_of(api, request), kafka_group_request_name(api, request));
}

bool kafka_group_passes_check(const struct kafka_group_caller *c, enum kafka_group_check check,
                              const char *name)
{
    if (caller_may_all(c->caller)) {
        return true;
    }
    struct rights rights = lane_rights(c->lane);
    struct rights_asked asked;
    char reason[ERR_MAX];
    if (check == KAFKA_CHECK_ADMINISTRATOR) {
        return caller_is_administrator(&rights, c->caller);
    }
    if (check == KAFKA_CHECK_LISTED_GROUP) {
        return kafka_group_may(c, KAFKA_GROUP_DESCRIBE, name);
    }
    if (check == KAFKA_CHECK_LISTED_TRANSACTION) {
        return kafka_group_may(c, KAFKA_TRANSACTION_DESCRIBE, name);
    }
    if (internal_stream_find(name, NULL) != NULL) {
        return false;
    }
    if (check == KAFKA_CHECK_USED_TOPIC &&
        recovery_is_administered_by(&rights, c->caller, c->account)) {
        return true; /* this check only decides whether a transaction's description names it */
    }
    rights.kafka_operation = check == KAFKA_CHECK_COMMITTED_TOPIC ? ACL_READ : ACL_DESCRIBE;
    int code =
        rights_shard_by_name(&rights, c->caller, FRAME_POSITION, c->account, name, &asked, reason);
    if (check == KAFKA_CHECK_USED_TOPIC && code != 0) {
        code =
            rights_shard_by_name(&rights, c->caller, FRAME_PUT, c->account, name, &asked, reason);
    }
    if (check == KAFKA_CHECK_TOPIC || check == KAFKA_CHECK_COMMITTED_TOPIC) {
        audit_denial(c, code, &asked, reason);
    }
    return code == 0;
}

int32_t kafka_group_operations(const struct kafka_group_caller *c, const char *group)
{
    static const struct {
        enum kafka_group_action action;
        int32_t bits;
    } operations[] = {{KAFKA_GROUP_USE, KAFKA_MAY_READ},
                      {KAFKA_GROUP_DESCRIBE, KAFKA_MAY_DESCRIBE | KAFKA_MAY_DESCRIBE_CONFIGS},
                      {KAFKA_GROUP_RESET, KAFKA_MAY_ALTER_CONFIGS},
                      {KAFKA_GROUP_DELETE, KAFKA_MAY_DELETE}};
    int32_t bits = 0;
    for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
        if (kafka_group_may(c, operations[i].action, group)) {
            bits |= operations[i].bits;
        }
    }
    return bits;
}

void kafka_group_audit_change(const struct kafka_group_caller *c, enum kafka_group_action action,
                              const char *group, const char *detail, const char *failure)
{
    const struct rights rights = lane_rights(c->lane);
    struct rights_asked asked;
    char reason[ERR_MAX];
    rights_kafka_group(&rights, c->caller, action, c->account, group, &asked, reason);
    const struct audit_event event = {.action = asked.action,
                                      .resource = asked.resource,
                                      .detail = detail,
                                      .caller = c->caller,
                                      .outcome = failure == NULL ? AUDIT_DONE : AUDIT_FAILED,
                                      .reason = failure};
    lane_audit(c->lane, &event);
}
