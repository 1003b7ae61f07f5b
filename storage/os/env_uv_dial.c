/* Resolves a host name and connects a socket to it.
 *
 * The addresses are tried concurrently, with staggered starts (Happy Eyeballs, RFC 8305): the next
 * attempt starts when the previous one fails or after a short delay. The first to connect wins and
 * the others are closed, so an address that drops packets costs only that delay. There is no
 * timeout; the caller cancels with env_uv_dial_end(). */
#include "storage/os/env_uv_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <unistd.h>

enum {
    NEXT_MS = 250,     /* delay before the next address is tried in parallel */
    ALL_BEGUN_MS = 750 /* all attempts start within this time, however many addresses there are */
};

struct dial_attempt {
    LIST_ENTRY(dial_attempt) others;
    struct uv_dial *dial;
    uv_poll_t poll;
    int fd;
};

struct uv_dial {
    struct env_uv *e;
    struct uv_question question;
    struct uv_addresses to;
    unsigned tried; /* number of addresses tried so far */
    uint16_t port;
    uint64_t found_ns;
    LIST_HEAD(, dial_attempt) attempts;
    struct env_timer timer; /* starts the next attempt, or reports failure when none is left */
    int error;              /* first error of any attempt */
    uv_dialed done;
    void *arg;
};

static void attempt_closed(uv_handle_t *handle)
{
    free(container_of((uv_poll_t *)handle, struct dial_attempt, poll));
}

/* Ends an attempt and returns its socket, which the caller then owns. */
static int attempt_end(struct dial_attempt *a)
{
    LIST_REMOVE(a, others);
    uv_close((uv_handle_t *)&a->poll, attempt_closed); /* stops polling immediately */
    return a->fd;
}

void env_uv_dial_end(struct uv_dial *d)
{
    env_uv_ask_no_more(&d->question);
    while (!LIST_EMPTY(&d->attempts)) {
        close(attempt_end(LIST_FIRST(&d->attempts)));
    }
    env_timer_close(&d->timer);
    free(d);
}

static void finish_dial(struct uv_dial *d, int result)
{
    uv_dialed done = d->done;
    void *arg = d->arg;
    env_uv_dial_end(d);
    done(arg, result);
}

static void try_next_address(struct uv_dial *d);

static void attempt_ready(uv_poll_t *poll, int status, int events)
{
    (void)status; /* SO_ERROR gives the precise error */
    (void)events;
    struct dial_attempt *a = container_of(poll, struct dial_attempt, poll);
    struct uv_dial *d = a->dial;
    if (d->e->closing) {
        return;
    }
    env_uv_touch(d->e, true);
    int error = 0;
    socklen_t len = sizeof error;
    if (getsockopt(a->fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0) {
        error = errno;
    }
    int fd = attempt_end(a);
    if (error == 0) {
        finish_dial(d, fd);
        return;
    }
    close(fd);
    d->error = d->error != 0 ? d->error : -error;
    try_next_address(d);
}

static int try_address(struct uv_dial *d, const union uv_address *to)
{
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    struct dial_attempt *a = calloc(1, sizeof *a);
    int rc = a == NULL ? -ENOMEM : 0;
    if (rc == 0 &&
        connect(fd, &to->any, to->any.sa_family == AF_INET6 ? sizeof to->v6 : sizeof to->v4) != 0 &&
        errno != EINPROGRESS && errno != EINTR) {
        rc = -errno;
    }
    if (rc == 0) {
        rc = uv_poll_init(&d->e->loop, &a->poll, fd);
    }
    if (rc != 0) {
        free(a);
        close(fd);
        return rc;
    }
    a->dial = d;
    a->fd = fd;
    a->poll.data = NULL; /* the handle is closed with its connection, not by the loop */
    LIST_INSERT_HEAD(&d->attempts, a, others);
    uv_poll_start(&a->poll, UV_WRITABLE, attempt_ready);
    return 0;
}

/* Starts an attempt on the next usable address. Final failure is reported from the timer, never
 * inside env_connect(). */
static void try_next_address(struct uv_dial *d)
{
    while (d->tried < d->to.n) {
        union uv_address to = d->to.v[d->tried++];
        env_uv_address_port(&to, d->port);
        int rc = try_address(d, &to);
        if (rc == 0) {
            if (d->tried < d->to.n) {
                env_timer_start_ms(&d->timer, min_u64(NEXT_MS, ALL_BEGUN_MS / d->to.n));
            }
            return;
        }
        d->error = d->error != 0 ? d->error : rc;
    }
    if (LIST_EMPTY(&d->attempts)) {
        env_timer_start_ns(&d->timer, 0);
    }
}

static void timer_due(struct env_timer *t)
{
    struct uv_dial *d = container_of(t, struct uv_dial, timer);
    if (d->tried == d->to.n && LIST_EMPTY(&d->attempts)) {
        finish_dial(d, d->error);
    } else {
        try_next_address(d);
    }
}

static void start_attempts(struct uv_dial *d)
{
    d->found_ns = d->e->env.now_ns;
    try_next_address(d);
}

static void on_resolved(struct uv_question *q, int status, const struct uv_addresses *a)
{
    struct uv_dial *d = container_of(q, struct uv_dial, question);
    if (status != 0) {
        finish_dial(d, status);
        return;
    }
    d->to = *a;
    start_attempts(d);
}

int env_uv_dial(struct env_uv *e, const char *host, uint16_t port, uv_dialed done, void *arg,
                struct uv_dial **out)
{
    struct uv_dial *d = calloc(1, sizeof *d);
    if (d == NULL) {
        return -ENOMEM;
    }
    *d = (struct uv_dial){.e = e, .port = port, .done = done, .arg = arg};
    int rc = env_timer_init(&e->env, &d->timer, timer_due);
    if (rc == 0 && !env_uv_address_known(host, &d->to)) {
        rc = env_uv_ask(e, &d->question, host, &d->to, on_resolved);
    }
    if (rc != 0) {
        env_timer_close(&d->timer);
        free(d);
        return rc;
    }
    *out = d;
    if (d->to.n > 0) {
        start_attempts(d);
    }
    return 0;
}

uint64_t env_uv_dial_found_ns(const struct uv_dial *d)
{
    return d->found_ns;
}
