/* Zip archives, by libarchive. Links are made last, so nothing is ever written through one. */
#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/code.h"
#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"

enum { PORTION = 64 << 10, LINKS_MAX = 10000, OPEN_MAX_FOLDERS = 16 };

struct link {
    char *path, *target;
};

struct unpack {
    const char *folder;
    uint64_t bytes;
    size_t files, n_links;
    struct link *links;
    char *why;
};

/* A file of the archive cannot be made. */
static bool refuse_path(struct unpack *u, const char *path, int code)
{
    return err_fail(u->why, "'%.150s' in the archive cannot be unpacked: %s",
                    path + strlen(u->folder) + 1, strerror(code));
}

/* The function has another user, whatever the umask. */
static bool make_folder(struct unpack *u, const char *path)
{
    bool made = mkdir(path, 0755) == 0;
    u->files += made;
    return (made && chmod(path, 0755) == 0) || (!made && errno == EEXIST) ||
           refuse_path(u, path, errno);
}

/* All folders above the last part of the path; it is changed for a while. */
static bool make_folders(struct unpack *u, char *path)
{
    for (char *p = path + strlen(u->folder) + 1; (p = strchr(p, '/')) != NULL; p++) {
        *p = '\0';
        bool there = make_folder(u, path);
        *p = '/';
        if (!there) {
            return false;
        }
    }
    return true;
}

static bool write_file(struct unpack *u, struct archive *a, const char *path, mode_t mode)
{
    static const int flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW;
    int fd = open(path, flags, 0600);
    char *data = xmalloc(PORTION);
    la_ssize_t n = 0;
    bool done = fd >= 0;
    while (done && (n = archive_read_data(a, data, PORTION)) > 0) {
        u->bytes += (uint64_t)n;
        done = u->bytes <= FUNCTION_UNPACKED_MAX && write(fd, data, (size_t)n) == n;
    }
    free(data);
    int code = errno;
    done = done && n == 0 && fchmod(fd, (mode & 0111) != 0 ? 0755 : 0644) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return done ||
           (u->bytes > FUNCTION_UNPACKED_MAX
                ? err_fail(u->why, "unpacked it has more than %d MiB", FUNCTION_UNPACKED_MAX >> 20)
            : n < 0 ? err_fail(u->why, "the archive is damaged: %.180s", archive_error_string(a))
                    : refuse_path(u, path, code));
}

static bool take_entry(struct unpack *u, struct archive *a, struct archive_entry *e)
{
    const char *name = archive_entry_pathname(e);
    mode_t kind = archive_entry_filetype(e);
    char path[PATH_MAX];
    if (name == NULL || !function_path_stays(name, strlen(name))) {
        return err_fail(u->why, "the archive has a name that leads out of it: '%.100s'",
                        name != NULL ? name : "");
    }
    if (++u->files > CODE_FILES_MAX ||
        (size_t)snprintf(path, sizeof path, "%s/%s", u->folder, name) >= sizeof path) {
        return err_fail(u->why, "the archive has more than %d files, or names that are too long",
                        CODE_FILES_MAX);
    }
    if (!make_folders(u, path)) {
        return false;
    }
    if (kind == AE_IFLNK && archive_entry_symlink(e) != NULL && u->n_links < LINKS_MAX) {
        u->links[u->n_links++] = (struct link){xstrdup(path), xstrdup(archive_entry_symlink(e))};
        return true;
    }
    if (kind == AE_IFDIR) {
        return make_folder(u, path);
    }
    return kind == AE_IFREG
               ? write_file(u, a, path, archive_entry_perm(e))
               : err_fail(u->why, "'%.150s' in the archive is neither file, folder nor link", name);
}

static bool make_links(struct unpack *u)
{
    for (size_t i = 0; i < u->n_links; i++) {
        if (symlink(u->links[i].target, u->links[i].path) != 0) {
            return refuse_path(u, u->links[i].path, errno);
        }
    }
    char *root = realpath(u->folder, NULL);
    bool inside = root != NULL;
    for (size_t i = 0; inside && i < u->n_links; i++) {
        char *real = realpath(u->links[i].path, NULL);
        size_t n = strlen(root);
        inside = real != NULL && strncmp(real, root, n) == 0 && (real[n] == '/' || real[n] == '\0');
        free(real);
        if (!inside) {
            err_set(u->why, "the archive has a link that leads out of it, or nowhere: '%.100s'",
                    u->links[i].path + strlen(u->folder) + 1);
        }
    }
    free(root);
    return inside;
}

bool code_unpack(const void *archive, size_t len, const char *folder, uint64_t *bytes,
                 char why[ERR_MAX])
{
    struct unpack u = {.folder = folder, .why = why, .links = xcalloc(LINKS_MAX, sizeof *u.links)};
    struct archive *a = archive_read_new();
    struct archive_entry *e;
    archive_read_support_format_zip_seekable(a);
    int code = archive_read_open_memory(a, archive, len);
    bool done = true;
    while (done && code == ARCHIVE_OK && (code = archive_read_next_header(a, &e)) == ARCHIVE_OK) {
        done = take_entry(&u, a, e);
    }
    if (done && code != ARCHIVE_EOF) {
        done = err_fail(u.why, "it is no zip archive: %.200s", archive_error_string(a));
    }
    done = done && make_links(&u);
    archive_read_free(a);
    for (size_t i = 0; i < u.n_links; i++) {
        free(u.links[i].path);
        free(u.links[i].target);
    }
    free(u.links);
    *bytes = u.bytes;
    return done;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st, (void)kind, (void)at;
    remove(path);
    return 0;
}

void code_remove(const char *folder)
{
    nftw(folder, remove_one, OPEN_MAX_FOLDERS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}
