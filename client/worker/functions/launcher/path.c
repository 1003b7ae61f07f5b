/* path.c: opens a path without trusting the directories that other users can write.
 *
 * Each component is opened relative to the previous one and checked through its descriptor, so
 * replacing it between the check and its use has no effect. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"

enum { LINKS_MAX = 16 };

struct path_walk {
    int fd;              /* the last component opened */
    bool root_only;      /* only root can change any component so far */
    char rest[PATH_MAX]; /* the components that remain */
    unsigned links;
};

/* Returns true if only root can change this file, or replace root's entries in this directory. */
static bool inode_is_root_only(const struct stat *st)
{
    bool shared = (st->st_mode & (S_IWGRP | S_IWOTH)) != 0;
    bool sticky = S_ISDIR(st->st_mode) && (st->st_mode & S_ISVTX) != 0;
    /* In a sticky directory, another user could have added a hard link to a file of root's. */
    bool one_name = S_ISDIR(st->st_mode) || st->st_nlink == 1;
    return st->st_uid == 0 && one_name && (S_ISLNK(st->st_mode) || !shared || sticky);
}

static void walk_move(struct path_walk *w, int fd)
{
    close(w->fd);
    w->fd = fd;
}

/* Puts a symbolic link's target before the remaining components. Returns 0 or a negative errno. */
static int walk_follow_link(struct path_walk *w, int link)
{
    char target[PATH_MAX];
    if (!w->root_only || ++w->links > LINKS_MAX) {
        return -ELOOP;
    }
    ssize_t n = readlinkat(link, "", target, sizeof target);
    if (n <= 0) {
        return -EIO;
    }
    size_t rest = strlen(w->rest);
    if ((size_t)n + rest >= sizeof w->rest) {
        return -ENAMETOOLONG;
    }
    memmove(w->rest + n, w->rest, rest + 1);
    memcpy(w->rest, target, (size_t)n);
    if (target[0] == '/') {
        walk_move(w, open("/", O_PATH | O_CLOEXEC));
    }
    return 0;
}

/* Opens the next component. Returns 0 or a negative errno. */
static int walk_step(struct path_walk *w)
{
    char name[NAME_MAX + 1];
    const char *from = w->rest + strspn(w->rest, "/");
    size_t len = strcspn(from, "/");
    if (len > NAME_MAX) {
        return -ENAMETOOLONG;
    }
    memcpy(name, from, len);
    name[len] = '\0';
    memmove(w->rest, from + len, strlen(from + len) + 1);
    struct stat st;
    int fd = openat(w->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, &st) != 0) {
        close(fd);
        return -EIO;
    }
    w->root_only = w->root_only && inode_is_root_only(&st);
    if (!S_ISLNK(st.st_mode)) {
        walk_move(w, fd);
        return 0;
    }
    int code = walk_follow_link(w, fd);
    close(fd);
    return code;
}

int path_open_checked(const char *path, bool *root_only)
{
    struct path_walk w = {.root_only = true};
    *root_only = false;
    if (strlen(path) >= sizeof w.rest - 1) {
        return -ENAMETOOLONG;
    }
    /* A relative path starts at the root directory, as it does for a service of systemd. */
    snprintf(w.rest, sizeof w.rest, "%s", path);
    w.fd = open("/", O_PATH | O_CLOEXEC);
    int code = w.fd >= 0 ? 0 : -errno;
    while (code == 0 && w.rest[strspn(w.rest, "/")] != '\0') {
        code = walk_step(&w);
    }
    if (code != 0) {
        close(w.fd);
        return code;
    }
    *root_only = w.root_only;
    return w.fd;
}
