/* Divides the debt of a shard's limit on bytes among the Kafka connections that have caused it.
 * Pure.
 *
 * This emulates fair queueing without a queue. A batch is stored at once, and its sender then owes
 * its bytes. Whatever the limit repays is divided equally among the senders that owe something.
 * A sender that waits for its own part therefore gets an equal share of the rate, whatever the size
 * of its batches, and even if the others do not wait. */
#ifndef SLUICE_SHARD_DEBT_SHARES_H
#define SLUICE_SHARD_DEBT_SHARES_H

#include <stddef.h>
#include <stdint.h>

enum { DEBT_SHARES_MAX = 1024, DEBT_CLOSED_MAX = 8 /* of Put.kafka_closed */ };

struct debt_share {
    uint64_t sender;
    double bytes;
};

/* All zero at first. */
struct debt_shares {
    struct debt_share *v;
    size_t n;
};

/* Reduces the shares equally until they add up to at most `debt` bytes. */
void debt_shares_repay(struct debt_shares *d, double debt);
/* Adds to a sender's share. It ignores a new sender if there are DEBT_SHARES_MAX already. */
void debt_shares_add(struct debt_shares *d, uint64_t sender, double bytes);
/* Moves the share of a sender that has disconnected to sender 0, so that all such debt together
 * takes only one part of the repayment. */
void debt_shares_pool(struct debt_shares *d, uint64_t sender);
/* Multiplies all shares by a factor below 1, when the rest of the debt is forgiven. */
void debt_shares_scale(struct debt_shares *d, double factor);
/* Returns the bytes that must be repaid in all until the sender owes nothing. Returns INFINITY for
 * a sender that debt_shares_add() would ignore. */
double debt_shares_bytes_until_repaid(const struct debt_shares *d, uint64_t sender);
void debt_shares_deinit(struct debt_shares *d);

#endif
