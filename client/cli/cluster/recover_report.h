/* recover_report.h: the output of `sluice cluster recover`. */
#ifndef SLUICE_CLI_RECOVER_REPORT_H
#define SLUICE_CLI_RECOVER_REPORT_H

#include "client/cli/cli.h"

/* A selection from replies. It points into them, so they must outlive it. */
struct recover_report {
    const Sluice__ClusterRecoverReply *reply;
    const Sluice__RecoveredShard **shards; /* the greatest losses first */
    const Sluice__RecoveryImpact **impacts;
    size_t n_shards, n_impacts;
    size_t n_all_shards; /* with those that the reply omits */
};

/* Selects the shards that a preview would recover. */
struct recover_report recover_report_select_stopped(const Sluice__ClusterRecoverReply *preview);
/* Selects the shards that were recovered after the preview, or all recovered ones if that is NULL.
 * Only a preview has the names of groups and transactions, so these are added. */
struct recover_report recover_report_select_recovered(const Sluice__ClusterRecoverReply *reply,
                                                      const Sluice__ClusterRecoverReply *preview);
void recover_report_deinit(struct recover_report *r);

/* Prints the shards, what depends on them, and the notes. Long lists are cut short. */
void recover_report_print(const struct recover_report *r);
/* Returns a new object with the complete lists. */
json_t *recover_report_to_json(const struct recover_report *r);

#endif
