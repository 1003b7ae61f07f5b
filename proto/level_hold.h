/* level_hold.h: the marker that keeps a cluster at its feature level.
 *
 * The marker is a policy in the cluster's own account that is attached to nobody. Every release can
 * store a policy, so the hold can precede an upgrade, and outlives a rollback. */
#ifndef SLUICE_LEVEL_HOLD_H
#define SLUICE_LEVEL_HOLD_H

#define LEVEL_HOLD_POLICY "sluice-hold-feature-level"
#define LEVEL_HOLD_DOCUMENT \
    "{\"Version\":\"2012-10-17\",\"Statement\":{\"Sid\":\"DeletingThisEndsRollback\"," \
    "\"Effect\":\"Deny\",\"Action\":\"sluice:ChangeSettings\",\"Resource\":\"*\"}}"

#endif
