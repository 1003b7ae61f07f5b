/* rate_limits.h: how often each operation of the control plane may be called, by an account or for a stream: a token bucket for each, twice a second's worth deep.
 *
 * AWS counts in a region; here each node counts for itself: lane 0 has the buckets, the other lanes ask it. */
#ifndef SLUICE_KINESIS_RATES_H
#define SLUICE_KINESIS_RATES_H

#include <stdbool.h>
#include <stdint.h>

struct kinesis_rates;
struct call;

struct kinesis_rates *rates_make(void);
void rates_free(struct kinesis_rates *r);
/* Whose calls are counted together: an account, or "ACCOUNT/STREAM". Each user has their own
 * buckets for these, so that one who polls in a loop does not throttle the others. */
enum { RATES_WHOSE_SIZE = 272, RATES_KEY_SIZE = RATES_WHOSE_SIZE + 16 };
/* May the operation (a number below AWS_OPERATION_COUNT) be called now? Takes a token if so. now_ms never goes back. */
bool rates_take(struct kinesis_rates *r, const char *whose, unsigned operation, uint32_t per_s, uint64_t now_ms);

/* For a call whose operation has a rate: asks lane 0; then runs `then` if the call may go on and its peer is still there, or answers LimitExceededException. On lane 0 at once. */
void kinesis_rates_ask(struct call *c, void (*then)(struct call *c));

#endif
