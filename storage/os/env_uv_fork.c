/* Keeps a loop in one process after fork().
 *
 * Both processes have a copy of the loop, but they share its epoll instance and its sockets. If
 * both used it, they would steal each other's replies. Their producers would also send different
 * records under the same sequence numbers, which a shard acknowledges as duplicates.
 *
 * The loop therefore stays with the parent. A child takes it over only if the parent exits without
 * using it again, which is how a program becomes a daemon. */
#include <errno.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "storage/os/env_uv_impl.h"

enum { OWNER_EXIT_MS = 1000 }; /* how long a child waits for the owner to exit */

unsigned env_uv_forks;
static pthread_once_t fork_handlers_once = PTHREAD_ONCE_INIT;

static void count_fork(void)
{
    __atomic_add_fetch(&env_uv_forks, 1, __ATOMIC_RELAXED);
}

static void register_fork_handlers(void)
{
    pthread_atfork(count_fork, count_fork, count_fork);
}

int env_uv_owner_init(struct uv_owner *o)
{
    pthread_once(&fork_handlers_once, register_fork_handlers);
    void *shared = mmap(NULL, sizeof *o->shared_claims, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        return -errno;
    }
    *o = (struct uv_owner){.pid = getpid(),
                           .forks = __atomic_load_n(&env_uv_forks, __ATOMIC_RELAXED),
                           .shared_claims = shared};
    return 0;
}

void env_uv_owner_deinit(struct uv_owner *o)
{
    munmap(o->shared_claims, sizeof *o->shared_claims);
}

/* Returns true if the process has exited, or does so within OWNER_EXIT_MS. */
static bool wait_for_exit(pid_t pid)
{
    struct pollfd process = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
    if (process.fd < 0) {
        return errno == ESRCH;
    }
    int ready;
    do {
        ready = poll(&process, 1, OWNER_EXIT_MS);
    } while (ready < 0 && errno == EINTR);
    close(process.fd);
    return ready == 1;
}

/* Makes every other process's copy of the loop stale. Returns false if this copy is stale. */
static bool claim_loop(struct uv_owner *o)
{
    uint64_t expected = o->claims;
    if (!__atomic_compare_exchange_n(o->shared_claims, &expected, expected + 1, false,
                                     __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
        return false;
    }
    o->claims++;
    return true;
}

bool env_uv_claim_after_fork(struct env_uv *e)
{
    struct uv_owner *o = &e->owner;
    if (o->refused) {
        return false;
    }
    unsigned forks = __atomic_load_n(&env_uv_forks, __ATOMIC_RELAXED);
    pid_t self = getpid();
    /* A lane cannot be taken over, because its thread is missing in the child. */
    bool available = o->pid == self || (e->first && wait_for_exit(o->pid));
    if (!available || !claim_loop(o)) {
        o->refused = true;
        env_warn(&e->env, "cannot use an event loop that was opened before fork(): it belongs to "
                          "the parent process. Open a new loop and client in the child");
        env_uv_log_flush();
        return false;
    }
    o->pid = self;
    o->forks = forks;
    return true;
}
