/* Forgets the replicas of deleted shards. */
#ifndef SLUICE_LANE_FORGET_H
#define SLUICE_LANE_FORGET_H

struct lane;

/* Earlier versions rely on the journal's records of removed replicas when they start with an old
 * map, so the journal keeps them below this level. */
enum { FEATURE_LEVEL_FORGETTING = 15 };

void lane_forget_deleted(struct lane *l);

#endif
