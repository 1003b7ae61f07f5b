/* Listeners: accepting by hand on polled sockets, so that a full table of descriptors cannot stop or spin them.
 *
 * A name may have several addresses, "localhost" has two: a listener has a socket for each that this machine has, all on one port.
 *
 * At EMFILE the waiting connection would stay ready for ever and polling would turn in circles. A descriptor kept in reserve
 * is given up to accept the connection and close it: the client sees a clear end instead of silence. If even that fails
 * the listener rests for a moment.
 *
 * A new connection usually costs a TLS handshake, and callers retry after a second. A loop that is
 * short of CPU time would finish every handshake too late, those of its peers included. It
 * therefore accepts few connections per turn, and skips those whose caller has given up.
 */
#include "storage/os/env_uv_impl.h"
#include "storage/os/local_user.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BACKLOG 1024
#define ACCEPTS_PER_TURN 64u
#define ACCEPTS_PER_SLOW_TURN 4u
#define SLOW_TURN_NS 50000000u
#define REST_MS 50u
#define LOG_EVERY_NS 10000000000u
#define PORT_TRIES 16u /* to find a port that is free at all addresses */

struct listener;
struct door {
    struct listener *of;
    uv_poll_t poll;
    int fd;
    struct uv_incoming incoming;
};

struct listener {
    struct env_uv *e;
    struct env_listener *l; /* NULL: closed */
    struct env_timer rest;
    int waiting; /* accepted from the system, not yet taken by the owner; -1: none */
    int reserve;
    unsigned quota;       /* connections to accept in this turn */
    uint64_t quota_at_ns; /* when the quota was last used up; 0 if connections ran out first */
    unsigned n_doors, open_doors; /* open: not wholly closed by libuv */
    struct door doors[UV_ADDRESSES_MAX + 1]; /* the last one is for open_alias() */
};

static int reserve_open(void)
{
    return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

static void connection_ready(uv_poll_t *poll, int status, int events);

static void watch(struct listener *ls)
{
    for (unsigned i = 0; i < ls->n_doors; i++) {
        uv_poll_start(&ls->doors[i].poll, UV_READABLE, connection_ready);
    }
}

static void look_away(struct listener *ls)
{
    for (unsigned i = 0; i < ls->n_doors; i++) {
        uv_poll_stop(&ls->doors[i].poll);
    }
}

static void rest_over(struct env_timer *t)
{
    struct listener *ls = container_of(t, struct listener, rest);
    if (ls->waiting < 0) {
        watch(ls);
    }
}

static void rest(struct listener *ls)
{
    look_away(ls);
    env_timer_start_ms(&ls->rest, REST_MS);
}

static void log_rejection(struct listener *ls, const char *reason)
{
    if (ls->e->accept_log_ns == 0 || ls->e->env.now_ns - ls->e->accept_log_ns > LOG_EVERY_NS) {
        ls->e->accept_log_ns = ls->e->env.now_ns;
        char line[256];
        snprintf(line, sizeof line, "port %u: %s", ls->l->port, reason);
        env_warn(&ls->e->env, line);
    }
}

/* Out of descriptors: turns one connection away. */
static void turn_away(struct door *door)
{
    struct listener *ls = door->of;
    log_rejection(ls, "out of file descriptors, rejecting connections");
    if (ls->reserve >= 0) {
        close(ls->reserve);
        ls->reserve = -1;
        int fd = accept4(door->fd, NULL, NULL, SOCK_CLOEXEC);
        if (fd >= 0) {
            close(fd);
        }
    }
    ls->reserve = reserve_open();
    if (ls->reserve < 0) {
        rest(ls);
    }
}

/* Returns true if the caller began a TLS handshake and then closed its side of the connection. */
static bool is_abandoned_handshake(int fd)
{
    uint8_t start[2]; /* of a TLS record: type 22 is the handshake, and 3 the major version */
    return poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) == 1 &&
           recv(fd, start, 2, MSG_PEEK) == 2 && start[0] == 22 && start[1] == 3;
}

/* Accepts until nothing waits, the owner leaves one waiting, or others should have their turn. */
static void accept_some(struct door *door)
{
    struct listener *ls = door->of;
    if (newcomers_are_waiting(&ls->e->newcomers)) {
        return; /* in the kernel's queue, a connection's time limits do not run yet */
    }
    bool keeps_up = ls->quota_at_ns != 0 && ls->e->env.now_ns - ls->quota_at_ns < SLOW_TURN_NS;
    ls->quota = keeps_up ? (unsigned)min_u64(2ull * ls->quota, ACCEPTS_PER_TURN)
                         : ACCEPTS_PER_SLOW_TURN;
    ls->quota_at_ns = 0;
    for (unsigned i = 0, accepted = 0; i < ACCEPTS_PER_TURN; i++) {
        int fd = accept4(door->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            switch (errno) {
            case EAGAIN:
                return;
            case EMFILE:
            case ENFILE:
                turn_away(door);
                return;
            case ENOBUFS:
            case ENOMEM:
                rest(ls);
                return;
            default: /* errors of the connection that was waiting: gone with it */
                continue;
            }
        }
        if (is_abandoned_handshake(fd)) {
            close(fd);
            continue;
        }
        if (ls->e->owner_only && local_user_is_foreign(fd)) {
            log_rejection(ls, "rejecting a connection of another user, who could run code with "
                              "your permissions. To admit all users, turn off the functions and "
                              "SQL that have no sandbox, or turn on authentication");
            close(fd);
            continue;
        }
        struct env_listener *l = ls->l;
        ls->waiting = fd;
        l->cb(l);
        if (ls->l == NULL) {
            return; /* closed by its owner */
        }
        if (ls->waiting >= 0) {
            look_away(ls); /* until it is taken */
            return;
        }
        if (++accepted == ls->quota) {
            ls->quota_at_ns = ls->e->env.now_ns;
            return;
        }
    }
}

static void connection_ready(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    struct door *door = container_of(poll, struct door, poll);
    struct listener *ls = door->of;
    if (ls->l == NULL || ls->e->closing || ls->waiting >= 0) {
        return;
    }
    env_uv_touch(ls->e, true);
    accept_some(door);
}

int env_uv_accept(struct env_listener *l, struct env_conn *conn)
{
    struct listener *ls = l->impl;
    conn->impl = NULL;
    if (ls == NULL || ls->waiting < 0) {
        return -EAGAIN;
    }
    int fd = ls->waiting;
    ls->waiting = -1;
    if (!uv_is_active((uv_handle_t *)&ls->doors[0].poll)) {
        watch(ls);
    }
    return env_uv_conn_take(&ls->e->env, conn, fd);
}

/* ---- opening and closing -------------------------------------------------------------------------------------------- */

static int set_option(int fd, int option)
{
    int on = 1;
    return setsockopt(fd, SOL_SOCKET, option, &on, sizeof on) == 0 ? 0 : -errno;
}

static int open_socket(const union uv_address *to, bool share_port, int *out)
{
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    int rc = set_option(fd, SO_REUSEADDR);
    if (rc == 0 && share_port) {
        rc = set_option(fd, SO_REUSEPORT);
    }
    if (rc == 0 &&
        (bind(fd, &to->any, to->any.sa_family == AF_INET6 ? sizeof to->v6 : sizeof to->v4) != 0 ||
         listen(fd, BACKLOG) != 0)) {
        rc = -errno;
    }
    if (rc != 0) {
        close(fd);
        return rc;
    }
    *out = fd;
    return 0;
}

static int bound_port(int fd, uint16_t *port)
{
    union uv_address addr;
    socklen_t len = sizeof addr;
    memset(&addr, 0, sizeof addr);
    if (getsockname(fd, &addr.any, &len) != 0) {
        return -errno;
    }
    *port = ntohs(addr.any.sa_family == AF_INET6 ? addr.v6.sin6_port : addr.v4.sin_port);
    return 0;
}

/* Other machines' addresses, and those of a family that this one does not speak, are nothing to listen on. */
static bool elsewhere(int rc)
{
    return rc == -EADDRNOTAVAIL || rc == -EAFNOSUPPORT;
}

static void close_doors(struct listener *ls)
{
    while (ls->n_doors > 0) {
        struct door *door = &ls->doors[--ls->n_doors];
        env_uv_incoming_remove(ls->e, &door->incoming);
        close(door->fd);
    }
}

/* A socket at each address, all with the port of the first. Sharing is among the loops of this process. The kernel would let a second process of the same user in as well and give it every other
 * connection: the first loop makes sure that nobody listens there. */
static int open_doors(struct listener *ls, const struct uv_addresses *at, bool share_port,
                      uint16_t *port)
{
    bool look_first = share_port && *port != 0 && ls->e->first && ls->e->n_lanes == 0;
    int rc = -EADDRNOTAVAIL;
    for (unsigned i = 0; i < at->n; i++) {
        union uv_address to = at->v[i];
        env_uv_address_port(&to, *port);
        int fd = -1;
        int one = look_first ? open_socket(&to, false, &fd) : 0;
        if (look_first && one == 0) {
            close(fd);
        }
        one = one == 0 ? open_socket(&to, share_port, &fd) : one;
        if (one == 0) {
            ls->doors[ls->n_doors++] = (struct door){.of = ls, .fd = fd};
            one = *port == 0 ? bound_port(fd, port) : 0;
        }
        if (one != 0 && !elsewhere(one)) {
            close_doors(ls);
            return one;
        }
        rc = ls->n_doors > 0 ? 0 : one;
    }
    return rc;
}

/* Adds a socket at the loopback address of the server's own name (env_uv_alias.h). The user has not
 * configured that address, so a failure is only a warning. */
static void open_alias(struct listener *ls, const char *host, const struct uv_addresses *at)
{
    union uv_address alias;
    if (!env_uv_alias_select(ls->e, host, at, &alias)) {
        return;
    }
    env_uv_address_port(&alias, ls->l->port);
    int fd = -1;
    int rc = open_socket(&alias, false, &fd);
    if (rc == 0) {
        ls->doors[ls->n_doors++] = (struct door){.of = ls, .fd = fd};
        return;
    }
    char address[INET_ADDRSTRLEN], line[256];
    inet_ntop(AF_INET, &alias.v4.sin_addr, address, sizeof address);
    snprintf(line, sizeof line,
             "cannot also listen on %s:%u, which is this machine's name for local clients: %s",
             address, ls->l->port, strerror(-rc));
    env_warn(&ls->e->env, line);
}

static int open_bound(struct listener *ls, const char *host, uint16_t port, bool share_port)
{
    struct uv_addresses at;
    int rc = env_uv_listen_addresses(ls->e, host, &at);
    for (unsigned i = 0; rc == 0 && i < PORT_TRIES; i++) {
        ls->l->port = port;
        rc = open_doors(ls, &at, share_port, &ls->l->port);
        if (rc != -EADDRINUSE || port != 0) {
            break;
        }
        rc = i + 1 < PORT_TRIES
                 ? 0
                 : rc; /* the port that was free at the first address is taken at another */
    }
    if (rc == 0) {
        open_alias(ls, host, &at);
    }
    return rc;
}

static void door_closed(uv_handle_t *handle)
{
    struct listener *ls = handle->data;
    if (--ls->open_doors == 0) {
        free(ls);
    }
}

/* Also of one that was not wholly opened. Stops polling at once: the port is free when this returns. */
static void listener_end(struct listener *ls)
{
    ls->l = NULL;
    env_timer_close(&ls->rest);
    for (unsigned i = 0; i < ls->open_doors; i++) {
        uv_close((uv_handle_t *)&ls->doors[i].poll, door_closed);
    }
    bool none = ls->open_doors == 0;
    close_doors(ls);
    if (ls->waiting >= 0) {
        close(ls->waiting);
    }
    if (ls->reserve >= 0) {
        close(ls->reserve);
    }
    if (none) {
        free(ls);
    }
}

int env_uv_listen(struct env *env, struct env_listener *l, const char *host, uint16_t port,
                  bool share_port)
{
    struct listener *ls = calloc(1, sizeof *ls);
    if (ls == NULL) {
        return -ENOMEM;
    }
    *ls = (struct listener){.e = env_uv_of(env), .l = l, .waiting = -1, .reserve = reserve_open()};
    int rc = open_bound(ls, host, port, share_port);
    if (rc == 0) {
        rc = env_timer_init(env, &ls->rest, rest_over);
    }
    while (rc == 0 && ls->open_doors < ls->n_doors) {
        struct door *door = &ls->doors[ls->open_doors];
        rc = uv_poll_init(&ls->e->loop, &door->poll, door->fd);
        door->poll.data = ls;
        ls->open_doors += rc == 0;
    }
    if (rc != 0) {
        listener_end(ls);
        return rc;
    }
    for (unsigned i = 0; i < ls->n_doors; i++) {
        env_uv_incoming_add(ls->e, &ls->doors[i].incoming, ls->doors[i].fd, true);
    }
    l->impl = ls;
    watch(ls);
    return 0;
}

void env_uv_listener_close(struct env_listener *l)
{
    listener_end(l->impl);
}

void env_uv_listener_abandon(uv_handle_t *handle)
{
    listener_end(handle->data);
}
