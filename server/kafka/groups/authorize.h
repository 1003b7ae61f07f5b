/* Decides what a caller may do with groups, their topics and transactional ids. */
#ifndef SLUICE_KAFKA_GROUPS_AUTHORIZE_H
#define SLUICE_KAFKA_GROUPS_AUTHORIZE_H

#include "server/kafka/groups/table.h"
#include "server/lane/lane.h"

struct kafka_group_caller {
    struct lane *lane;
    const struct caller *caller;
    const char *account; /* of the groups and topics */
};

/* Returns true if the caller has permission, without auditing a denial: for filtering a list. */
bool kafka_group_may(const struct kafka_group_caller *c, enum kafka_group_action action,
                     const char *group);
/* These return true if the caller has permission, and audit a denial. */
bool kafka_group_allows(const struct kafka_group_caller *c, enum kafka_group_action action,
                        const char *group);
bool kafka_group_allows_request(const struct kafka_group_caller *c, const struct kafka_api *api,
                                const void *request);
/* Implements kafka_group_op.allows. Denials of listed topics and groups are not audited. */
bool kafka_group_passes_check(const struct kafka_group_caller *c, enum kafka_group_check check,
                              const char *name);
/* Returns the bits of `authorized_operations` for the group. */
int32_t kafka_group_operations(const struct kafka_group_caller *c, const char *group);
/* Writes a change to the audit log. `failure` is NULL if it succeeded. */
void kafka_group_audit_change(const struct kafka_group_caller *c, enum kafka_group_action action,
                              const char *group, const char *detail, const char *failure);

#endif
