/* link.h: a query's own connection to the cluster, for what does not go through its transformation: ordinary puts into
 * the hidden stream, reading them back, and what hash keys a shard has. All of it blocks; one thread at a time. */
#ifndef SLUICE_WORKER_QUERY_LINK_H
#define SLUICE_WORKER_QUERY_LINK_H

#include "client/sluice.h"
#include "client/worker/queries/engine.h"
#include "proto/util/err.h"

struct query_link;

/* hidden: the stream's name; stays. NULL: there is no memory, or the options cannot be used. */
struct query_link *query_link_open(const struct sluice_client_options *o, const char *hidden);
void query_link_close(struct query_link *l);

/* Puts a record of `head` and `data`, which are copied; waits while much is under way. What fails is told by the next
 * query_link_flush(); false: something has failed already. */
struct query_record {
    const struct hash128 *hash;
    const char *key;
    const void *head, *data;
    size_t head_len, data_len;
};
bool query_link_put(struct query_link *l, const struct query_record *r);
/* Waits until all of it is stored on a majority. first, last: the offsets, if it went to one shard; may be NULL. False: some
 * of it may be missing. */
bool query_link_flush(struct query_link *l, uint64_t *first, uint64_t *last, char why[ERR_MAX]);

/* Records of a shard of the hidden stream from an offset on, until its present end, or until `each` does not want more. */
bool query_link_read(struct query_link *l, uint32_t shard, uint64_t offset,
                     bool (*each)(void *user, uint64_t offset, const struct batch_record *r),
                     void *user, char why[ERR_MAX]);

#endif
