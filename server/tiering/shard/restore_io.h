/* restore_io.h: a restore's requests to the store, one at a time. It retries outages without end,
 * and distinguishes damage from a faulty transfer.
 *
 * A function that returns NULL has started or postponed its request. The caller repeats the same
 * call when it is woken, or on a later tick. */
#ifndef SLUICE_RESTORE_IO_H
#define SLUICE_RESTORE_IO_H

#include "server/tiering/store/lane_store.h"

/* Zeroed, except for `lane`, `wake` and `may_read`. */
struct restore_io {
    struct lane *lane;
    void (*wake)(struct restore_io *io);
    const bool *may_read; /* as in struct restore_request */
    char *error;          /* of the current outage, or NULL */
    struct object_request *result;
    /* The rest is private. */
    struct object_request *request;
    uint64_t retry_ms, reserved;
    bool rejected;
    uint64_t rejected_checksum;
};

/* The result's status is 0 or -ENOENT. It is returned until restore_io_finish(). */
const struct object_request *restore_io_get(struct restore_io *io, const char *name,
                                            uint64_t position, uint64_t len);
/* Returns one page of a listing. Its status is 0. */
const struct object_request *restore_io_list(struct restore_io *io, const char *prefix,
                                             const char *after);
/* Declares the result unusable. Returns true if the previous attempt had the same result, so the
 * object is really missing or damaged. Otherwise it drops the result, for another attempt. */
bool restore_io_confirm_damage(struct restore_io *io);
/* Frees the result or cancels the request, and releases its memory. */
void restore_io_finish(struct restore_io *io);
/* Returns true while it waits to retry after an outage. */
bool restore_io_is_paused(const struct restore_io *io);

#endif
