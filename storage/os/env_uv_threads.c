/* Futex-based waiting for threads that share memory with an event loop; see env_uv_threads.h. */
#include "storage/os/env_uv_threads.h"

#include <errno.h>
#include <linux/futex.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MARK_BYTES = 4096 };

uint64_t env_uv_after_ms(uint64_t ms)
{
    struct timespec ts;
    if (ms >= UINT64_MAX / 2000000u) {
        return UINT64_MAX;
    }
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec + ms * 1000000u;
}

uint64_t env_uv_thread(void)
{
    return (uint64_t)(uintptr_t)pthread_self();
}

bool env_uv_word_wait(const uint32_t *word, uint32_t value, uint64_t until_ns)
{
    struct timespec until = {.tv_sec = (time_t)(until_ns / 1000000000u),
                             .tv_nsec = (long)(until_ns % 1000000000u)};
    /* FUTEX_WAIT_BITSET takes an absolute deadline, whereas FUTEX_WAIT takes a duration. */
    long rc = syscall(SYS_futex, word, FUTEX_WAIT_BITSET_PRIVATE, value,
                      until_ns == UINT64_MAX ? NULL : &until, NULL, FUTEX_BITSET_MATCH_ANY);
    return rc == 0 || errno != ETIMEDOUT;
}

void env_uv_word_wake(const uint32_t *word)
{
    syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, INT32_MAX, NULL, NULL, 0);
}

const uint32_t *env_uv_fork_mark_open(void)
{
    uint32_t *mark =
        mmap(NULL, MARK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mark == MAP_FAILED) {
        return NULL;
    }
    madvise(mark, MARK_BYTES, MADV_WIPEONFORK);
    *mark = 1;
    return mark;
}

void env_uv_fork_mark_close(const uint32_t *mark)
{
    munmap((void *)(uintptr_t)mark, MARK_BYTES);
}
