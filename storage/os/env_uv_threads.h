/* env_uv_threads.h: primitives for thread-safe layers on top of an event loop: a mutex, futex wait
 * and wake, and fork detection. Code that runs only on a loop needs none of them.
 *
 * Futex words are read and written with the __atomic builtins. */
#ifndef SLUICE_ENV_UV_THREADS_H
#define SLUICE_ENV_UV_THREADS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* A mutex for very short critical sections. Never block while holding it. */
struct env_uv_lock {
    pthread_mutex_t mutex;
};
static inline void env_uv_lock_init(struct env_uv_lock *l)
{
    pthread_mutex_init(&l->mutex, NULL);
}
static inline void env_uv_lock_deinit(struct env_uv_lock *l)
{
    pthread_mutex_destroy(&l->mutex);
}
static inline void env_uv_lock(struct env_uv_lock *l)
{
    pthread_mutex_lock(&l->mutex);
}
static inline void env_uv_unlock(struct env_uv_lock *l)
{
    pthread_mutex_unlock(&l->mutex);
}

/* Blocks while *word equals `value`, at most until until_ns (from env_uv_after_ms(); UINT64_MAX:
 * forever). It may return spuriously, so check the word again. Returns false on timeout. */
bool env_uv_word_wait(const uint32_t *word, uint32_t value, uint64_t until_ns);
/* Wakes all threads that wait on the word; change its value first. The word is not read, so its
 * memory may already be freed. */
void env_uv_word_wake(const uint32_t *word);
/* Returns the monotonic deadline `ms` from now, in ns. UINT64_MAX maps to UINT64_MAX. */
uint64_t env_uv_after_ms(uint64_t ms);
/* Returns an id of the calling thread, unique among the process's live threads and never 0. */
uint64_t env_uv_thread(void);

/* Returns a word that reads 1 in this process and 0 in a forked child, where threads are missing
 * and locks may be held forever. Returns NULL if out of memory. */
const uint32_t *env_uv_fork_mark_open(void);
void env_uv_fork_mark_close(const uint32_t *mark);

#endif
