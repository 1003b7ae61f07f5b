/* link.h: a query's extra connection to the cluster, for requests that bypass its transformation:
 * plain puts into the hidden stream, reading those back, and describing streams. All calls block.
 * Only one thread may use a link at a time. */
#ifndef SLUICE_WORKER_QUERY_LINK_H
#define SLUICE_WORKER_QUERY_LINK_H

#include "client/sluice.h"
#include "client/worker/queries/engine.h"
#include "proto/util/err.h"

struct query_link;

/* Opens a link. `hidden` is the name of the query's hidden stream and must stay valid. Returns NULL
 * if the client cannot be created. */
struct query_link *query_link_open(const struct sluice_client_options *o, const char *hidden);
void query_link_close(struct query_link *l);

/* A record for query_link_put(), which copies `head` followed by `data`, and blocks while too much
 * is in flight. It returns false if a put has already failed; the next query_link_flush() reports
 * the error. */
struct query_record {
    const struct hash128 *hash;
    const char *key;
    const void *head, *data;
    size_t head_len, data_len;
};
bool query_link_put(struct query_link *l, const struct query_record *r);
/* Waits until all puts are stored on a majority. Sets *first and *last, unless NULL, to their
 * offsets, which is meaningful if all went to one shard. Returns false and fills `err` if any may
 * be missing. */
bool query_link_flush(struct query_link *l, uint64_t *first, uint64_t *last, char err[ERR_MAX]);

/* Calls `each` for the records of a shard of the hidden stream, from `offset` to its current end or
 * until `each` returns false. Returns false and fills `err` on failure. */
bool query_link_read(struct query_link *l, uint32_t shard, uint64_t offset,
                     bool (*each)(void *user, uint64_t offset, const struct batch_record *r),
                     void *user, char err[ERR_MAX]);
/* Returns true if the last read began outside of the shard's records, so that a retry is futile. */
bool query_link_lacks_offset(const struct query_link *l);

#endif
