/* restore_plan.h: the order in which the items of a backup are restored, and which of them must
 * wait when another one fails. Pure.
 *
 * Items refer to each other by name. If an item is not restored, its name may belong to something
 * unrelated, so nothing that refers to it may be restored either. */
#ifndef SLUICE_CLI_RESTORE_PLAN_H
#define SLUICE_CLI_RESTORE_PLAN_H

#include "client/cli/backup/backup.h"
#include "proto/util/err.h"

/* An item depends only on items of earlier stages. */
enum restore_stage {
    RESTORE_POLICIES,
    /* early, because private endpoints are unrestricted until they have their policies */
    RESTORE_ENDPOINTS,
    RESTORE_KEYS,
    RESTORE_ACCOUNTS, /* and the cluster's settings */
    RESTORE_STREAMS,
    RESTORE_CONNECTIONS, /* before users: the only connection of its kind acts as the default */
    RESTORE_ACLS,        /* before users and roles, which must not exist without their Deny */
    /* after streams: the users' programs might create streams that are still missing */
    RESTORE_USERS,
    RESTORE_ROLES,
    RESTORE_LAYERS,
    RESTORE_FUNCTIONS,
    RESTORE_CODE,
    RESTORE_DELIVERIES,
    RESTORE_OTHER_JOBS,
    RESTORE_QUOTAS, /* last: the streams may exceed a quota that was lowered */
    RESTORE_NEVER   /* the old cluster's own key, and jobs that were being deleted */
};

struct restore_step {
    Sluice__BackupItem *item;
    const char *kind, *name, *account; /* results of backup_kind() */
    enum restore_stage stage;
    /* Unpacked body of the item's object. At most one of these four is not NULL. */
    Sluice__UserInfo *user; /* also used for a private endpoint */
    Sluice__Connection *connection;
    Sluice__JobInfo *job;
    Sluice__RoleInfo *role;
};

struct restore_plan {
    /* The first n_stored steps are in backup order. The rest, up to n, are placeholders with empty
     * archives for function code that the backup lacks. */
    struct restore_step *steps;
    size_t n_stored, n;
    const struct restore_step **failed;
    size_t n_failed;
};

/* Unpacks the content. Returns false if it is malformed. Deinitialize the plan in either case. */
bool restore_plan_init(struct restore_plan *p, const Sluice__BackupContent *content);
void restore_plan_deinit(struct restore_plan *p);
/* Looks up a step by kind, account and name. Returns NULL if there is none. */
const struct restore_step *restore_plan_find(const struct restore_plan *p, const char *kind,
                                             const char *account, const char *name);
/* Sets the creation time of consumers from older backups, which did not store it. The time is part
 * of the ARN, so it is taken from a policy that names the consumer, or else is default_ms. */
void restore_plan_set_consumer_times(struct restore_plan *p, uint64_t default_ms);
/* Returns true if the step restores a user, and the cluster's namesake can take its place: they
 * have the same policies, and the backup has no access key or password that would be lost. */
bool restore_plan_has_equivalent_user(const struct restore_plan *present,
                                      const struct restore_step *s);
/* Records that a step was not restored. Call it at most once for each step. */
void restore_plan_fail(struct restore_plan *p, const struct restore_step *s);
/* Checks whether a step may run. `present` holds the items already in the cluster. Returns false
 * and fills `reason` if the step must wait. */
bool restore_plan_allows(const struct restore_plan *p, const struct restore_plan *present,
                         const struct restore_step *s, char reason[ERR_MAX]);

#endif
