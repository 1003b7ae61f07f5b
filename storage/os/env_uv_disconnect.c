/* env_uv_disconnect.c: lets another thread break the incoming connections of a blocked loop.
 *
 * A loop lists its listening and accepted sockets, and takes each off the list before it closes it.
 * The other thread closes none of them, so their numbers are not reused behind the loop's back. */
#include "storage/os/env_uv_impl.h"

#include <sys/socket.h>
#include <unistd.h>

enum { ACCEPTS_MAX = 1024 }; /* per listener and call */

void env_uv_incoming_add(struct env_uv *e, struct uv_incoming *socket, int fd, bool listens)
{
    *socket = (struct uv_incoming){.fd = fd, .listens = listens, .listed = true};
    pthread_mutex_lock(&e->incoming_mutex);
    LIST_INSERT_HEAD(&e->incoming, socket, others);
    pthread_mutex_unlock(&e->incoming_mutex);
}

void env_uv_incoming_remove(struct env_uv *e, struct uv_incoming *socket)
{
    if (socket->listed) {
        socket->listed = false;
        pthread_mutex_lock(&e->incoming_mutex);
        LIST_REMOVE(socket, others);
        pthread_mutex_unlock(&e->incoming_mutex);
    }
}

static void refuse_waiting(int listener)
{
    for (unsigned i = 0; i < ACCEPTS_MAX; i++) {
        int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        if (fd < 0) {
            return;
        }
        close(fd);
    }
}

void env_uv_lane_disconnect(struct env *lane)
{
    struct env_uv *e = env_uv_of(lane);
    pthread_mutex_lock(&e->incoming_mutex);
    for (struct uv_incoming *s = LIST_FIRST(&e->incoming); s != NULL; s = LIST_NEXT(s, others)) {
        if (s->listens) {
            refuse_waiting(s->fd);
        } else if (!s->broken) {
            s->broken = true;
            shutdown(s->fd, SHUT_RDWR);
        }
    }
    pthread_mutex_unlock(&e->incoming_mutex);
}
