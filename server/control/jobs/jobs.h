/* Jobs (deliveries, functions, mappings and queries) and their connections. */
#ifndef SLUICE_CONTROL_JOBS_H
#define SLUICE_CONTROL_JOBS_H

#include "server/control/controller_impl.h"
#include "server/control/jobs/job_lookup.h"

/* These validate a request on the node that received it. They return 0, or an error code and
 * *err. */
int check_job(struct call *call, const Sluice__JobChange *m, const char **err);
int check_connection(struct call *call, const Sluice__ConnectionChange *m, const char **err);
/* These handle a change, on the leader. */
void lead_job(struct call *call);
void lead_connection(struct call *call);
/* Declares a stream's formats, if the caller may use their registry. */
void lead_formats(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s);
/* Serves JOB_LIST, JOB_TASK and CONNECTION_LIST from this node's map. */
void read_jobs(struct call *call);
/* Returns true if this node's map has the object that a read names. */
bool jobs_known(const struct call *call);
/* Adds a JobMetrics request to this node's measurements. */
void record_job_metrics(struct call *call);

/* Returns the named connection, or the default of the kind if `name` is "", or NULL. */
const struct access_object *connection_find(const struct cluster_map *map, const char *account,
                                            const char *name, Sluice__Connection__Kind kind);
enum { CONNECTION_CONTEXT_MAX = 12 + 1 + ACCESS_NAME_MAX + 1 };
/* Returns the encryption context of a connection's secret, which points into `out`. */
struct crypt_bytes connection_context(const char *account, const char *name,
                                      char out[CONNECTION_CONTEXT_MAX]);
/* Decodes a connection without its secret. If `ring` is not NULL, it also decrypts the secret and
 * sets *code. The caller wipes the secret and calls sluice__connection__free_unpacked(). */
Sluice__Connection *connection_shown(const struct cluster_map *map, const struct access_object *o,
                                     const struct keyring *ring, int *code);

/* Creates and deletes the hidden streams of jobs. */
void reconcile_jobs(struct controller *c, const struct cluster_map *map);

#endif
