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
    RESTORE_ENDPOINTS, /* unrestricted until they have their policies, so they precede the rest */
    RESTORE_KEYS,
    RESTORE_ACCOUNTS,
    RESTORE_STREAMS,
    RESTORE_CONNECTIONS, /* before users: the only connection of its kind acts as the default */
    RESTORE_USERS,       /* after streams: their programs might create those that are missing */
    RESTORE_FUNCTIONS,
    RESTORE_CODE,
    RESTORE_DELIVERIES,
    RESTORE_OTHER_JOBS,
    RESTORE_NEVER /* the old cluster's own key, and jobs that were being deleted */
};

struct restore_step {
    Sluice__BackupItem *item;
    const char *kind, *name, *account; /* backup_kind() */
    enum restore_stage stage;
    /* The body of an object, unpacked; at most one is not NULL. */
    Sluice__UserInfo *user; /* also of a private endpoint */
    Sluice__Connection *connection;
    Sluice__JobInfo *job;
};

struct restore_plan {
    /* The first n_stored are in the order of the backup. The others, up to n, stand for code that
     * a function had and the backup lacks; their archives are empty. */
    struct restore_step *steps;
    size_t n_stored, n;
    const struct restore_step **failed;
    size_t n_failed;
};

/* Unpacks the content. Returns false if it is malformed. Deinitialize the plan in either case. */
bool restore_plan_init(struct restore_plan *p, const Sluice__BackupContent *content);
void restore_plan_deinit(struct restore_plan *p);
/* Returns NULL if the plan has no such item. */
const struct restore_step *restore_plan_find(const struct restore_plan *p, const char *kind,
                                             const char *account, const char *name);
/* Gives a time of creation to consumers of older backups, which have none. It is a part of the
 * ARN, so it is taken from a policy that names the consumer; otherwise it is default_ms. */
void restore_plan_date_consumers(struct restore_plan *p, uint64_t default_ms);
/* Records that a step was not restored. Call it at most once for each step. */
void restore_plan_fail(struct restore_plan *p, const struct restore_step *s);
/* Returns false and fills `reason` if the step must wait. present: the items of the cluster. */
bool restore_plan_allows(const struct restore_plan *p, const struct restore_plan *present,
                         const struct restore_step *s, char reason[ERR_MAX]);

#endif
