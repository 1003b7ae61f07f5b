/* quotas.h: the controller's part of quotas (see "Quotas" in ../README.md). Lane 0. */
#ifndef SLUICE_CONTROL_QUOTAS_H
#define SLUICE_CONTROL_QUOTAS_H

#include "proto/util/strbuf.h"
#include "server/state/accounts/stream_quota.h"
#include "sluice.pb-c.h"

struct call;
struct controller;

/* ---- quota_requests.c ---- */

int quotas_check_change(struct call *call, const Sluice__QuotaChange *m, const char **err);
void quotas_lead_change(struct call *call);
void quotas_serve_list(struct call *call);
/* Fills in the entry that restores a backup's quota. Returns 0, EXISTS if the subject has a quota
 * already, or another code with *err. */
int quotas_prepare_restore(const struct cluster_map *map, const Sluice__BackupObject *o,
                           struct access_entry *out, const char **err);
/* Records the caller as the creator of a new stream, and checks the shard quotas. Returns false
 * after it has failed the call. */
bool quotas_admit_entry(struct call *call, struct controller_entry *e);
/* Records a stream's creator, if the feature level allows it. */
void quotas_set_creator(const struct controller *c, struct controller_entry *e, const char *user);

/* ---- quota_usage.c ---- */

struct quota_usage {
    enum quota_scope scope;
    char account[16], user[CREATOR_SIZE];
    uint64_t shards, stored_bytes;
    struct quota_values limits;
    bool refusing; /* a stream refuses puts because of this subject's quota */
};
struct quota_table {
    struct quota_usage *rows; /* by account and user, after the defaults; the caller frees them */
    size_t n;
    bool complete; /* the size of every shard is known */
};
/* Returns a row for each subject that has a quota or a stream. Also adds the user `extra` and its
 * account, unless that is NULL. */
struct quota_table quotas_measure(const struct controller *c, const struct cluster_map *map,
                                  const struct quota_subject *extra);
/* Marks the streams of subjects that have reached their storage quota, and unmarks the others. */
void reconcile_storage_quotas(struct controller *c, const struct cluster_map *map);
/* Returns the rows for the metrics: the subjects that are nearest to a quota. */
struct quota_table quotas_get_stats(const struct controller *c);
void quotas_print_stats(const struct quota_table *t, struct strbuf *text);

#endif
