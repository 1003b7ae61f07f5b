/* stopped.h: ends the requests of a node's own client for a shard that has stopped. One call of an
 * AWS client can concern many shards, and must not wait for one that cannot elect a leader. Other
 * clients have no client_stopped_fn (delegated.h), and keep waiting until their timeouts. */
#ifndef SLUICE_CLIENT_STOPPED_H
#define SLUICE_CLIENT_STOPPED_H

#include <stdbool.h>
#include <stdint.h>

struct answer;
struct queue;
struct stream;

#define STOPPED_MESSAGE \
    "the shard has no leader, because too few of its replicas are available; run 'sluice cluster " \
    "check' for the remedy"

/* Returns true if the node knows that the shard lacks a majority. */
bool stopped_shard_is_known(const struct stream *s, uint32_t shard);
/* Returns true if a call or a fetch should end after this many failed attempts. Each replica gets
 * one, because it can serve some reads without a leader. */
bool stopped_shard_ends_retries(const struct stream *s, uint32_t shard, unsigned attempts);

/* Fails all of the queue's records and returns true if its shard is known to lack a majority. The
 * callbacks may close the producer. */
bool stopped_queue_fail(struct queue *q);
/* Records that the queue's first batch is about to fail for this code, after its timeout. */
void stopped_queue_note_timeout(struct queue *q, int code);
/* Fails the first batch and returns true if the reply shows that the shard still has no leader,
 * after an earlier batch has waited for one in vain. That covers replicas that have lost their
 * logs. The caller pumps the queue. */
bool stopped_queue_fail_again(struct queue *q, const struct answer *a);

#endif
