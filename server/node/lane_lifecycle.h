/* lane_lifecycle.h: the lifecycle of a lane, as the node drives it (node.c, node_form.c). Code that
 * runs on a lane uses lane.h.
 *
 *   lane_make
 *   lane_start   recovers the journal and prepares the groups
 *   lane_serve   runs the recovered replicas and accepts connections
 *   lane_map     applies each new cluster map
 *   lane_stop    hands over leaderships
 *   lane_drain   closes shards and connections
 *   lane_close   closes groups, barrier and journal */
#ifndef SLUICE_NODE_LANE_LIFECYCLE_H
#define SLUICE_NODE_LANE_LIFECYCLE_H

#include "server/lane/lane.h"
#include "storage/journal/journal.h"

struct node;

/* Creates lane `number` without starting it. */
struct lane *lane_make(struct node *n, unsigned number);
void lane_free(struct lane *l);
/* Opens the listener on lane 0, which accepts FORM frames before the lanes run. Sets *port to the
 * bound port. Returns 0 or -errno. */
int lane_listen(struct lane *l, const char *host, uint16_t *port);
/* Opens the lane's journal and groups: directly for lane 0, otherwise on a new thread.
 * node_lane_opened() is then called on lane 0. If the data is damaged or cannot be used, the
 * process exits with the corresponding code. */
int lane_start(struct lane *l);

/* The functions below post to the lane and are called on lane 0's thread. */
/* A replica found in the journal of `lane`, which may have been removed there. */
struct lane_route {
    uint64_t group, raft_id;
    unsigned lane;
    bool removed;
};
struct lane_note {
    struct recovered_note note;
    unsigned lane;
};
/* The combined recovery results of all lanes' journals. */
struct lane_recovery {
    struct lane_route *routes;
    size_t n_routes;
    struct lane_note *notes;
    size_t n_notes;
    bool gaps; /* at least one journal has lost whole blocks */
};
/* Returns true if the Kinesis endpoint is served, on its own port or on private ones. */
bool lane_kinesis_wanted(const struct settings *s);
/* Checks that the Kinesis endpoint's addresses can be used, so that startup fails early; they are
 * served only later. Call it on lane 0 before lane_start(). Returns 0, or -errno or
 * SLUICE_E_INVALID with a message in `err`. */
int lane_kinesis_check(struct lane *l, char err[256]);
/* Once every lane has opened: opens the recovered replicas and accepts connections, then calls
 * node_lane_serving(). `found` is copied. */
void lane_serve(struct lane *l, const struct lane_recovery *found);
/* passes a new cluster map; takes over a reference */
void lane_map(struct lane *l, struct cluster_map *map);
/* passes the node's newest keys and takes over a reference; allowed once the lane has opened */
void lane_keyring(struct lane *l, struct keyring *k);
/* passes the node's newest users and policies; takes over a reference */
void lane_access(struct lane *l, struct access *a);
void lane_stop(struct lane *l);  /* hands over leaderships, then calls node_lane_quiet() */
void lane_drain(struct lane *l); /* closes shards and connections, then calls node_lane_drained() */
/* once every lane is drained: closes groups and journal, then calls node_lane_closed() */
void lane_close(struct lane *l);
/* Once every lane is serving: opens the Kinesis port, whose number lane 0 may have chosen. */
void lane_kinesis(struct lane *l, uint16_t port);

/* ---- on the lane's own thread ---- */
/* Closes the lane's Kinesis endpoint during shutdown (lane_kinesis.c). Only then can the lane
 * become quiet and be drained. */
void lane_kinesis_close(struct lane *l);

/* Reads the node's Kafka listeners, and checks that their ports are free (lane_kafka.c). */
int node_kafka_prepare(struct node *n, char err[256]);
/* Once every lane is serving: opens the Kafka listeners on the lanes. */
void node_kafka_open(struct node_shared *n);
/* Closes the lane's Kafka front. The lane is not drained until that has finished. */
void lane_kafka_close(struct lane *l);
/* Opens the replicas recovered from the journal. This and the following functions are in
 * lane_shards.c. */
void lane_open_recovered(struct lane *l);
/* Records that another lane's journal shows this replica as ended, so that it is not recreated if
 * its group moves to this lane (F5). */
void lane_take_past(struct lane *l, uint64_t group, uint64_t raft_id);
/* Opens the shard's replica if the map puts one on this lane. `late`: the node is already up. */
void lane_open_if_wanted(struct lane *l, const struct map_shard *m, bool late);
/* Returns true if the replica runs, and the lane's map has removed it. */
bool lane_is_unwanted(const struct shard *s);
void lane_remove_replica(struct shard *s);
/* during shutdown: hands over the shards that this lane still leads */
void lane_transfer_step(struct lane *l);

#endif
