/* code_unpack.c: unpacks zip archives with libarchive. Symbolic links are created last, so that
 * nothing is ever written through one. */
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

enum { CHUNK_BYTES = 64 << 10, LINKS_MAX = 10000, OPEN_DIRECTORIES_MAX = 16 };

struct pending_symlink {
    char *path, *target;
};

struct code_unpacker {
    const char *directory;
    uint64_t bytes;
    size_t files, n_links;
    bool merges; /* several archives share the directory */
    struct pending_symlink *links;
    char *err;
};

/* Reports that a file of the archive cannot be created, with the errno `code`. Returns false. */
static bool unpack_path_error(struct code_unpacker *u, const char *path, int code)
{
    return err_fail(u->err, "cannot unpack '%.150s' from the archive: %s",
                    path + strlen(u->directory) + 1, strerror(code));
}

/* Creates a directory with mode 0755 regardless of the umask, because the function runs as another
 * user. */
static bool make_directory(struct code_unpacker *u, const char *path)
{
    bool made = mkdir(path, 0755) == 0;
    u->files += made;
    return (made && chmod(path, 0755) == 0) || (!made && errno == EEXIST) ||
           unpack_path_error(u, path, errno);
}

/* Creates all parent directories of `path`, which is modified temporarily. */
static bool make_parent_directories(struct code_unpacker *u, char *path)
{
    for (char *p = path + strlen(u->directory) + 1; (p = strchr(p, '/')) != NULL; p++) {
        *p = '\0';
        bool exists = make_directory(u, path);
        *p = '/';
        if (!exists) {
            return false;
        }
    }
    return true;
}

static bool write_file(struct code_unpacker *u, struct archive *a, const char *path, mode_t mode)
{
    static const int flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW;
    int fd = open(path, flags, 0600);
    char *data = xmalloc(CHUNK_BYTES);
    la_ssize_t n = 0;
    bool done = fd >= 0;
    while (done && (n = archive_read_data(a, data, CHUNK_BYTES)) > 0) {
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
                ? err_fail(u->err, "the unpacked archive exceeds %d MiB",
                           FUNCTION_UNPACKED_MAX >> 20)
            : n < 0 ? err_fail(u->err, "the archive is corrupt: %.180s", archive_error_string(a))
                    : unpack_path_error(u, path, code));
}

static bool unpack_entry(struct code_unpacker *u, struct archive *a, struct archive_entry *e)
{
    const char *name = archive_entry_pathname(e);
    mode_t kind = archive_entry_filetype(e);
    char path[PATH_MAX];
    if (name == NULL || !function_path_is_safe(name, strlen(name))) {
        return err_fail(u->err, "the archive contains a path that points outside it: '%.100s'",
                        name != NULL ? name : "");
    }
    if (++u->files > CODE_FILES_MAX ||
        (size_t)snprintf(path, sizeof path, "%s/%s", u->directory, name) >= sizeof path) {
        return err_fail(u->err, "the archive has more than %d files, or names that are too long",
                        CODE_FILES_MAX);
    }
    if (!make_parent_directories(u, path)) {
        return false;
    }
    if (kind == AE_IFLNK && archive_entry_symlink(e) != NULL && u->n_links < LINKS_MAX) {
        /* A directory is never replaced, so the parents of all links remain real directories. */
        if (u->merges && unlink(path) != 0 && errno != ENOENT) {
            return unpack_path_error(u, path, errno);
        }
        u->links[u->n_links++] =
            (struct pending_symlink){xstrdup(path), xstrdup(archive_entry_symlink(e))};
        return true;
    }
    if (kind == AE_IFDIR) {
        return make_directory(u, path);
    }
    return kind == AE_IFREG
               ? write_file(u, a, path, archive_entry_perm(e))
               : err_fail(u->err, "'%.150s' in the archive is not a file, directory or link", name);
}

static bool make_links(struct code_unpacker *u)
{
    /* Newest first: when merging, a path that exists now belongs to a later entry. */
    for (size_t i = u->n_links; i-- > 0;) {
        if (symlink(u->links[i].target, u->links[i].path) != 0 && !(u->merges && errno == EEXIST)) {
            return unpack_path_error(u, u->links[i].path, errno);
        }
    }
    char *root = realpath(u->directory, NULL);
    bool inside = root != NULL;
    for (size_t i = 0; inside && i < u->n_links; i++) {
        char *real = realpath(u->links[i].path, NULL);
        size_t n = strlen(root);
        inside = real != NULL && strncmp(real, root, n) == 0 && (real[n] == '/' || real[n] == '\0');
        free(real);
        if (!inside) {
            err_set(u->err,
                    "the archive contains a link that is broken or points outside it: '%.100s'",
                    u->links[i].path + strlen(u->directory) + 1);
        }
    }
    free(root);
    return inside;
}

static bool unpack_archive(struct code_unpacker *u, const void *archive, size_t len)
{
    struct archive *a = archive_read_new();
    struct archive_entry *e;
    archive_read_support_format_zip_seekable(a);
    int code = archive_read_open_memory(a, archive, len);
    bool done = true;
    while (done && code == ARCHIVE_OK && (code = archive_read_next_header(a, &e)) == ARCHIVE_OK) {
        done = unpack_entry(u, a, e);
    }
    if (done && code != ARCHIVE_EOF) {
        done = err_fail(u->err, "not a valid zip archive: %.200s", archive_error_string(a));
    }
    archive_read_free(a);
    return done;
}

/* Creates the links if all files were unpacked, and frees the unpacker. */
static bool finish_unpacking(struct code_unpacker *u, bool unpacked, uint64_t *bytes)
{
    bool done = unpacked && make_links(u);
    for (size_t i = 0; i < u->n_links; i++) {
        free(u->links[i].path);
        free(u->links[i].target);
    }
    free(u->links);
    *bytes = u->bytes;
    return done;
}

bool code_unpack(const void *archive, size_t len, const char *directory, uint64_t *bytes,
                 char err[ERR_MAX])
{
    struct code_unpacker u = {
        .directory = directory, .err = err, .links = xcalloc(LINKS_MAX, sizeof *u.links)};
    return finish_unpacking(&u, unpack_archive(&u, archive, len), bytes);
}

bool code_unpack_layers(const struct code_layers *layers, const char *directory, uint64_t *bytes,
                        char err[ERR_MAX])
{
    struct code_unpacker u = {.directory = directory,
                              .err = err,
                              .merges = true,
                              .links = xcalloc(LINKS_MAX, sizeof *u.links)};
    bool done = true;
    for (size_t i = 0; done && i < layers->n; i++) {
        size_t len;
        uint8_t *archive = layers->fetch(layers->user, i, &len, err);
        done = archive != NULL && unpack_archive(&u, archive, len);
        free(archive);
    }
    return finish_unpacking(&u, done, bytes);
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st, (void)kind, (void)at;
    remove(path);
    return 0;
}

void code_remove(const char *directory)
{
    nftw(directory, remove_one, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}
