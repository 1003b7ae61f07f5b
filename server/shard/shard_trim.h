/* The refusal to trim a compacted stream, shared by its shards and those of its copy. */
#ifndef SLUICE_SHARD_TRIM_H
#define SLUICE_SHARD_TRIM_H

struct map_stream;
struct request;
struct shard;

/* Takes over a trim of a stream that the lane's map shows as compacted. That map may be outdated,
 * so the request is refused only after the controller's leader has confirmed the policy (K6). If
 * the policy has changed, `retry` gets the request in a later turn. */
void shard_refuse_compacted_trim(struct shard *s, struct request *r,
                                 const struct map_stream *stream,
                                 void (*retry)(struct shard *s, struct request *r));

#endif
