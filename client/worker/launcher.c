/* launcher.c: see launcher.h. */
#include "client/worker/launcher.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "client/worker/launch_request.h"
#include "proto/base.h"

int launcher_connect(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) {
        return -ENAMETOOLONG;
    }
    memcpy(address.sun_path, path, strlen(path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    /* the send timeout also applies to connect() */
    const struct timeval timeout = {.tv_sec = LAUNCHER_START_MS / 1000};
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        int code = -errno;
        close(fd);
        return code;
    }
    return fd;
}

bool launcher_send(int control, const char *text, size_t len, const int *fds, size_t n_fds)
{
    sluice_assert(n_fds >= 1 && n_fds <= LAUNCH_FDS_MAX);
    const size_t fd_bytes = n_fds * sizeof *fds;
    union {
        char space[CMSG_SPACE(LAUNCH_FDS_MAX * sizeof(int))];
        struct cmsghdr head;
    } c = {{0}};
    c.head.cmsg_level = SOL_SOCKET;
    c.head.cmsg_type = SCM_RIGHTS;
    c.head.cmsg_len = CMSG_LEN(fd_bytes);
    memcpy(c.space + CMSG_LEN(0), fds, fd_bytes);
    uint32_t length = (uint32_t)len;
    struct iovec part = {&length, sizeof length};
    const struct msghdr m = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &c,
                             .msg_controllen = CMSG_SPACE(fd_bytes)};
    return sendmsg(control, &m, MSG_NOSIGNAL) == sizeof length &&
           send(control, text, len, MSG_NOSIGNAL) == (ssize_t)len;
}
