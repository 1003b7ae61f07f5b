/* publisher_impl.h: the thread-safe side of a publisher. Puts append to one backlog under a lock
 * that is held only for the copy. The loop takes the whole backlog at once, and is woken only if it
 * was idle. */
#ifndef SLUICE_PUBLISHER_IMPL_H
#define SLUICE_PUBLISHER_IMPL_H

#include "client/publisher/core_impl.h"
#include "client/publisher/publisher.h"
#include "storage/os/env_uv_threads.h"

struct sluice_publisher {
    const uint32_t *alive;  /* points to a word that reads 0 in a forked child */
    struct env *root, *env; /* `env` is the publisher's loop; `root` only starts its thread */
    struct sluice_publisher_options options;
    uint32_t started; /* futex word: 1 once the loop's thread has set `code` */
    int code;
    int unreported; /* atomic: the error of a record without a callback, until a flush returns it */
    /* Fields owned by the loop's thread. */
    uint64_t thread;
    struct sluice_client *client;
    struct publisher_core *core;
    struct core_counts counts;
    struct env_msg wake, close;
    struct env_timer again;
    struct backlog taken; /* records taken from `in` and not yet passed to the core */
    /* Fields protected by `lock`. */
    struct env_uv_lock lock;
    struct backlog in;
    struct backlog_spare spare;
    size_t holds;    /* bytes buffered on the loop's side */
    bool loop_awake; /* the loop will check `in` without being woken */
    bool posted;     /* `wake` is posted and must not be posted twice */
    bool closed;     /* no more records are accepted */
    /* futex word that changes when space becomes free or the publisher closes */
    uint32_t space_futex;
    unsigned n_waiting; /* number of puts waiting for space */
    uint64_t records, bytes, refused, dropped, waits;
    struct sluice_publisher_stream *streams;
    unsigned n_streams;
};

/* Implements sluice_publisher_put(). Sets *dropped if the record was dropped because the buffer is
 * full. */
int publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                  const struct batch_extras *x, sluice_put_cb cb, void *user, bool *dropped);

#endif
