/* Handles standard input and output that another program left closed or non-blocking. O_NONBLOCK is
 * shared with that program, so it is left set and poll() is used to wait. */
#include "client/cli/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

static bool wait_for_retry(int fd, short events)
{
    if (errno == EINTR) {
        return true;
    }
    if (errno != EAGAIN && errno != EWOULDBLOCK) {
        return false;
    }
    struct pollfd p = {.fd = fd, .events = events};
    return poll(&p, 1, -1) >= 0 || errno == EINTR;
}

ssize_t cli_read(int fd, void *data, size_t n)
{
    ssize_t r;
    do {
        r = read(fd, data, n);
    } while (r < 0 && wait_for_retry(fd, POLLIN));
    return r;
}

bool cli_write(int fd, const void *data, size_t n)
{
    for (const char *p = data; n > 0;) {
        ssize_t r = write(fd, p, n);
        if (r < 0 && !wait_for_retry(fd, POLLOUT)) {
            return false;
        }
        p += r > 0 ? r : 0;
        n -= r > 0 ? (size_t)r : 0;
    }
    return true;
}

static ssize_t stream_read(void *fd, char *data, size_t n)
{
    return cli_read((int)(intptr_t)fd, data, n);
}
static ssize_t stream_write(void *fd, const char *data, size_t n)
{
    return cli_write((int)(intptr_t)fd, data, n) ? (ssize_t)n : 0;
}

void cli_standard_streams(void)
{
    struct {
        FILE **stream;
        int fd;
        const char *mode;
    } all[] = {
        {&stdin, STDIN_FILENO, "r"}, {&stdout, STDOUT_FILENO, "w"}, {&stderr, STDERR_FILENO, "w"}};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        int flags = fcntl(all[i].fd, F_GETFL);
        if (flags < 0) {
            /* Otherwise the next file that is opened would become this stream. The access mode is
             * the opposite one, so that using the stream still fails. */
            open("/dev/null", all[i].fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
        if (flags < 0 || (flags & O_NONBLOCK) == 0) {
            continue;
        }
        FILE *f = fopencookie((void *)(intptr_t)all[i].fd, all[i].mode,
                              (cookie_io_functions_t){.read = stream_read, .write = stream_write});
        if (f != NULL) {
            setvbuf(f, NULL, i == 2 ? _IONBF : isatty(all[i].fd) ? _IOLBF : _IOFBF, BUFSIZ);
            *all[i].stream = f;
        }
    }
}
