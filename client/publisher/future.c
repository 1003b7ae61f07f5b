/* Futures: a put callback stores the result, and other threads wait for it. */
#include <stdio.h>

#include "client/publisher/publisher_impl.h"
#include "storage/os/env_uv_threads.h"

enum { FUTURE_OPEN, FUTURE_WAITED_FOR, FUTURE_DONE };

/* Stores the result and wakes the waiters. The owner may free the future as soon as its state is
 * FUTURE_DONE. */
static void future_done(const struct sluice_put_result *r, void *user)
{
    struct sluice_future *f = user;
    f->result = *r;
    snprintf(f->message, sizeof f->message, "%s", r->message);
    f->result.message = f->message;
    if (__atomic_exchange_n(&f->state, FUTURE_DONE, __ATOMIC_ACQ_REL) == FUTURE_WAITED_FOR) {
        env_uv_word_wake(&f->state);
    }
}

int sluice_publisher_put_future(struct sluice_publisher_stream *s, const struct sluice_record *r,
                                struct sluice_future *f)
{
    return sluice_publisher_put_future_extras(s, r, NULL, f);
}

int sluice_publisher_put_future_extras(struct sluice_publisher_stream *s,
                                       const struct sluice_record *r, const struct batch_extras *x,
                                       struct sluice_future *f)
{
    bool dropped = false;
    f->state = FUTURE_OPEN;
    int code = publisher_put(s, r, extras_or_null(x), future_done, f, &dropped);
    if (dropped) {
        const struct sluice_put_result full = {.code = SLUICE_E_BUSY,
                                               .outcome = SLUICE_REJECTED,
                                               .message = "dropped because the buffer was full"};
        future_done(&full, f);
    }
    return code;
}

const struct sluice_put_result *sluice_future_wait(struct sluice_future *f, uint64_t timeout_ms)
{
    uint64_t until = timeout_ms == 0 ? 0 : env_uv_after_ms(timeout_ms);
    for (;;) {
        uint32_t state = __atomic_load_n(&f->state, __ATOMIC_ACQUIRE);
        if (state == FUTURE_DONE) {
            return &f->result;
        }
        if (timeout_ms == 0) {
            return NULL;
        }
        if (state == FUTURE_OPEN &&
            !__atomic_compare_exchange_n(&f->state, &state, FUTURE_WAITED_FOR, false,
                                         __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
            continue;
        }
        if (!env_uv_word_wait(&f->state, FUTURE_WAITED_FOR, until)) {
            timeout_ms = 0; /* check once more before returning NULL */
        }
    }
}
