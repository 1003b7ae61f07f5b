/* shard_copy.h: fills a shard from the backup of another stream's shard (origin.is_copy). */
#ifndef SLUICE_SHARD_COPY_H
#define SLUICE_SHARD_COPY_H

struct map_shard;
struct shard;

/* Continues the copy on a ready leader. Call it on every tick until the shard has opened. */
void shard_copy_step(struct shard *s, const struct map_shard *m);
/* Has no effect unless this replica is copying. */
void shard_copy_stop(struct shard *s);

#endif
