/* A connection's incremental fetch session (KIP-227). README.md has the design. */
#ifndef SLUICE_KAFKA_FETCH_SESSION_H
#define SLUICE_KAFKA_FETCH_SESSION_H

#include "server/kafka/fetch/fetch_impl.h"

/* Creates, updates or closes c->session as the request specifies, and sets the response's session
 * id and error. Returns false if that completes the response. */
bool fetch_session_apply(struct fetch_connection *c, struct kafka_call *call);
/* Closes the connection's session, if it has one. */
void fetch_session_close(struct fetch_connection *c);

/* Allocates the request's topics and partitions for the session's active partitions. */
void fetch_session_select(struct kafka_fetch *f);
/* Queues the active partitions, once the topics are resolved. Others can then join the request. */
void fetch_session_start(struct kafka_fetch *f);
/* Builds the response from the partitions that have changed, and parks those at their end. */
void fetch_session_finish(struct kafka_fetch *f);

/* Returns true if the result of a parked partition's long poll has nothing new for the client, and
 * the client is still fetching. */
bool fetch_session_stays_parked(const struct fetch_watch *w,
                                const struct partition_records *result);
/* Activates the long poll's parked partition. If a request is waiting, the partition joins it, and
 * may become the long poll's waiter. */
void fetch_session_unpark(struct fetch_watch *w);

#endif
