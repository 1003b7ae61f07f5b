/* The shard's checks of a batch from a Kafka front. */
#ifndef SLUICE_SHARD_PUT_KAFKA_H
#define SLUICE_SHARD_PUT_KAFKA_H

#include "server/shard/shard.h"

/* Works like batch_check_and_draw() for a put with a Kafka codec, and fills the put's header. The
 * front has checked the records, so they are decompressed only to draw from them. Returns 0, or a
 * code and sets *err. */
int shard_check_kafka_batch(struct shard *s, struct request *r, struct batch_draws *draws,
                            const char **err);
/* Applies max.message.bytes to a put that has kafka_bytes. Returns 0, or SLUICE_E_TOO_LARGE and
 * sets *err. */
int shard_check_kafka_size(const struct shard *s, const struct put *put, const char **err);

#endif
