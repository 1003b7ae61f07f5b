/* Keeps a read that ends at the present from omitting the records that open Kafka transactions
 * hide. Not installed.
 *
 * Such a read polls the shard's position until the stable offset has passed every decided record
 * that existed at the first reply. It fails if that takes too long. */
#ifndef SLUICE_UNDECIDED_H
#define SLUICE_UNDECIDED_H

#include "client/sluice.h"

enum { UNDECIDED_POLL_MS = 25 };

struct undecided_wait {
    uint64_t until_offset, until_ms; /* the read needs only the offsets and times before these */
    uint64_t deadline_ns;
    const char *advice;           /* a static string that continues the error's last sentence */
    char err[SLUICE_MESSAGE_MAX]; /* "" unless the wait has failed */
};

static inline struct undecided_wait undecided_wait_make(uint64_t until_offset, const char *advice)
{
    return (struct undecided_wait){
        .until_offset = until_offset, .until_ms = UINT64_MAX, .advice = advice};
}

/* Takes the reply to a position request; one without `with_transactions` has no effect. Returns
 * true if it must be repeated. Otherwise the records are readable, unless w->err is set. */
bool undecided_wait_continues(struct undecided_wait *w, const Sluice__PositionReply *reply,
                              uint64_t now_ns);

/* Returns the open transaction that begins at the stable offset, or NULL. */
const Sluice__OpenTransaction *undecided_find_oldest(const Sluice__PositionReply *reply);

/* Call it after opening a reader with `no_follow` whose caller needs only the records that arrived
 * before until_ms. With 0, the reader ends at the stable offset. */
void reader_set_required(struct sluice_reader *r, uint64_t until_ms, const char *advice);

#endif
