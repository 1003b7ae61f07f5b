/* Finds the streams on which an internal stream depends (proto/internal_stream.h). Pure.
 *
 * The sources of a job's streams, including a view's table, are the streams that the job reads,
 * also through views. Those of a function's items and log group are the sources of the jobs that
 * call the function. Results point into the map. */
#ifndef SLUICE_MAP_INTERNAL_H
#define SLUICE_MAP_INTERNAL_H

#include "proto/internal_stream.h"
#include "server/state/cluster_map.h"

/* Returns the source of a compacted copy, or the events of a log group's stream. Returns NULL if it
 * is missing, and for other kinds. The internal stream need not exist. */
const struct map_stream *map_internal_owner(const struct cluster_map *m, const char *account,
                                            const char *name);
/* Like stream_title(), but gives a compacted copy its source's name instead of the id. */
const char *map_stream_title(const struct cluster_map *m, const struct map_stream *s,
                             char out[STREAM_TITLE_MAX]);
/* Returns true if the stream has another key than the cluster's own. */
bool map_stream_has_kms_key(const struct cluster_map *m, const struct map_stream *s);
/* Returns the source whose key an internal stream has to use: the first with a KMS key, or else the
 * first. Returns NULL if none exists, or unless the stream is a view's table or its kind has
 * INTERNAL_KEY_OF_SOURCE. */
const struct map_stream *map_internal_key_source(const struct cluster_map *m, const char *account,
                                                 const char *name);
/* Returns a source whose key is unusable if `s` is derived from its records, or else NULL. That can
 * be a table with the key of a deleted source, also `s`. It may decode all jobs of the account. */
const struct map_stream *map_internal_locked_source(const struct cluster_map *m,
                                                    const struct map_stream *s);
/* Returns true if any account has ever used Kafka's transactions. */
bool map_has_transactions(const struct cluster_map *m);
/* Returns true for the kinds of stream to which transactions add records: plain streams and their
 * compacted copies. */
static inline bool map_stream_takes_commits(const struct map_stream *s)
{
    return !map_stream_hidden(s) || internal_stream_is(s->name, INTERNAL_COMPACTED_COPY);
}
/* Returns true for a plain stream whose account has ever used Kafka's transactions. */
bool map_stream_may_have_transactions(const struct cluster_map *m, const struct map_stream *s);
/* Returns true if a deletion waits for the backup: for a plain stream, and a log group's events. */
static inline bool map_stream_is_backed_up_to_end(const struct map_stream *s)
{
    return !map_stream_hidden(s) || internal_stream_is(s->name, INTERNAL_LOG_EVENTS);
}

#endif
