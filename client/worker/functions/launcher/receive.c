/* receive.c: reads a request and its descriptors from the launcher's standard input. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"

/* Receives the request's descriptors and returns its length, or 0 if either is malformed. */
static uint32_t receive_head(struct launch_fds *fds)
{
    union {
        char space[CMSG_SPACE(sizeof fds->v)];
        struct cmsghdr head;
    } c = {{0}};
    uint32_t len = 0;
    struct iovec part = {&len, sizeof len};
    struct msghdr m = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &c, .msg_controllen = sizeof c};
    if (recvmsg(0, &m, MSG_CMSG_CLOEXEC | MSG_WAITALL) != sizeof len ||
        (m.msg_flags & MSG_CTRUNC) != 0 || c.head.cmsg_level != SOL_SOCKET ||
        c.head.cmsg_type != SCM_RIGHTS || c.head.cmsg_len > CMSG_LEN(sizeof fds->v)) {
        return 0;
    }
    fds->n = (c.head.cmsg_len - CMSG_LEN(0)) / sizeof *fds->v;
    memcpy(fds->v, c.space + CMSG_LEN(0), fds->n * sizeof *fds->v);
    return len <= LAUNCH_REQUEST_MAX ? len : 0;
}

int receive_request(struct launch_fds *fds)
{
    uint32_t len = receive_head(fds);
    if (len == 0) {
        return -1;
    }
    char *text = xmalloc(len);
    int fd = memfd_create("request", MFD_CLOEXEC);
    bool ok = fd >= 0 && recv(0, text, len, MSG_WAITALL) == (ssize_t)len &&
              write(fd, text, len) == (ssize_t)len;
    explicit_bzero(text, len);
    free(text);
    return ok ? fd : -1;
}

bool launch_request_read(int fd, struct launch_request *r)
{
    static char text[LAUNCH_REQUEST_MAX];
    ssize_t len = pread(fd, text, sizeof text, 0);
    return len > 0 && launch_request_parse(text, (size_t)len, r);
}

/* Returns true if `fd` is a pipe with this access mode. The descriptor checks use fcntl(), because
 * fstat() could block on the file's own file system. */
static bool fd_is_pipe(int fd, int mode)
{
    return fcntl(fd, F_GETPIPE_SZ) > 0 && (fcntl(fd, F_GETFL) & O_ACCMODE) == mode;
}

static bool fd_is_memory_file(int fd)
{
    return fcntl(fd, F_GET_SEALS) >= 0;
}

bool receive_check_fds(const struct launch_request *r, const struct launch_fds *fds)
{
    if (r->sql == NULL) {
        return fds->n == 1 && fd_is_pipe(fds->v[0], O_WRONLY);
    }
    bool with_ca = r->sql == &sql_programs[SQL_STATEMENT] && fds->n == 4;
    return (with_ca ? fd_is_memory_file(fds->v[3]) : fds->n == 3) &&
           fd_is_pipe(fds->v[0], O_RDONLY) && fd_is_pipe(fds->v[1], O_WRONLY) &&
           fd_is_pipe(fds->v[2], O_WRONLY);
}
