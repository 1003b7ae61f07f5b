/* Runs a table on the leader of a hidden stream "@kafka:N" or "@transactions:N", on its lane. */
#ifndef SLUICE_KAFKA_GROUPS_COORDINATOR_H
#define SLUICE_KAFKA_GROUPS_COORDINATOR_H

struct kafka_groups;
struct lane;
struct shard;

/* Lets new leaders continue their transactions without a request (X3). Runs every second. */
void kafka_coordinators_resume(struct lane *l);
/* Runs expiry and measures lag for the lane's coordinators. Runs every 10 seconds. */
void kafka_coordinators_tick(struct lane *l);
/* Returns the shard's table if this replica coordinates groups and has loaded it, or else NULL. */
const struct kafka_groups *kafka_coordinator_table(const struct shard *s);

#endif
