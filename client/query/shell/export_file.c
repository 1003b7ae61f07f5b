/* export_file.c: see export_file.h. */
#include "client/query/shell/export_file.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"

static const char *volatile unfinished; /* the temporary file, for the signal handler */

static void on_signal(int number)
{
    const char *path = unfinished;
    if (path != NULL) {
        unlink(path);
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void remove_on_signals(const char *path)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGTERM};
    unfinished = path;
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (signal(numbers[i], on_signal) == SIG_IGN) {
            signal(numbers[i], SIG_IGN);
        }
    }
}

/* Creates the file that replaces the target, with the owner and permissions of `old`, which may be
 * NULL. Leaves e->temporary NULL if that is impossible. */
static void create_temporary(struct export_file *e, const struct stat *old)
{
    const char *slash = strrchr(e->target, '/');
    struct strbuf path = {0};
    strbuf_add(&path, e->target, slash != NULL ? (size_t)(slash + 1 - e->target) : 0);
    strbuf_puts(&path, ".sluice-export-XXXXXX");
    mode_t mask = umask(0);
    umask(mask);
    int fd = mkostemp(path.data, O_CLOEXEC);
    if (fd >= 0 && (old == NULL || fchown(fd, old->st_uid, old->st_gid) == 0) &&
        fchmod(fd, old != NULL ? old->st_mode & 0777 : 0666 & ~mask) == 0) {
        e->fd = fd;
        e->temporary = xstrdup(path.data);
        remove_on_signals(e->temporary);
    } else if (fd >= 0) {
        unlink(path.data);
        close(fd);
    }
    strbuf_free(&path);
}

static bool open_target(struct export_file *e)
{
    e->fd = e->fd >= 0 ? e->fd : open(e->target, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    return e->fd >= 0;
}

static ssize_t write_output(void *cookie, const char *p, size_t n)
{
    struct export_file *e = cookie;
    size_t done = 0;
    while (done < n && open_target(e)) {
        ssize_t written = write(e->fd, p + done, n - done);
        if (written < 0 && errno != EINTR) {
            break;
        }
        done += written > 0 ? (size_t)written : 0;
    }
    return (ssize_t)done;
}

bool export_file_open(struct export_file *e, const char *name, bool in_place)
{
    struct stat old;
    bool exists = lstat(name, &old) == 0;
    if (exists && S_ISDIR(old.st_mode)) {
        errno = EISDIR;
        return false;
    }
    if (exists && access(name, W_OK) != 0 && errno != ENOENT) {
        return false;
    }
    *e = (struct export_file){.target = xstrdup(name), .fd = -1};
    if (!in_place && (!exists || (S_ISREG(old.st_mode) && old.st_nlink == 1))) {
        create_temporary(e, exists ? &old : NULL);
    }
    if (!exists && e->temporary == NULL && !open_target(e)) {
        free(e->target);
        return false;
    }
    e->out = fopencookie(e, "w", (cookie_io_functions_t){.write = write_output});
    sluice_assert(e->out != NULL);
    return true;
}

const char *export_file_take_path(struct export_file *e)
{
    e->is_taken = true;
    return e->temporary != NULL ? e->temporary : e->target;
}

bool export_file_close(struct export_file *e, bool is_complete)
{
    bool ok = ferror(e->out) == 0;
    ok = fclose(e->out) == 0 && ok;
    ok = ok && (!is_complete || e->is_taken || open_target(e)); /* the result can be empty */
    ok = (e->fd < 0 || close(e->fd) == 0) && ok;
    if (e->temporary != NULL) {
        ok = ok && (!is_complete || rename(e->temporary, e->target) == 0);
        int reason = errno;
        unlink(e->temporary);
        errno = reason;
    }
    unfinished = NULL;
    free(e->temporary);
    free(e->target);
    return ok;
}
