/* store_directory.c: the object store in a directory, with one file per object. See
 * store_backends.h.
 *
 * Each request opens the store's root, checks the marker there, and uses only that descriptor. An
 * unmount therefore cannot redirect a request to the directory underneath. Functions return 0 or an
 * errno. */
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base.h"
#include "server/tiering/store/store_backends.h"

#define TEMPORARY_DIRECTORY "~tmp" /* not a valid object name */

enum {
    DIRECTORY_FLAGS = O_RDONLY | O_DIRECTORY | O_CLOEXEC,
    COPY_BYTES = 256 << 10,
    DIRECT_ALIGNMENT = 4096,
    LINK_ATTEMPTS = 16,
    SWEEP_INTERVAL_PUTS = 1024,
    TEMPORARY_AGE_MAX_S = 86400
};

struct directory_store {
    struct store_backend base;
    char *root;
    size_t allowed_len; /* this much of `root` is the setting store-directory */
    atomic_uint puts;
};

/* ---- directories ---- */

static int sync_directory(int root, const char *path)
{
    int fd = openat(root, path, DIRECTORY_FLAGS);
    if (fd < 0) {
        return errno;
    }
    int code = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return code;
}

/* Creates the directories that contain `name`. */
static int create_parents(int root, const char *name)
{
    char *path = xstrdup(name);
    int code = 0;
    for (char *slash = path; code == 0 && (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        code = mkdirat(root, path, 0770) == 0 || errno == EEXIST ? 0 : errno;
    }
    free(path);
    return code;
}

/* Syncs all directories that contain `name`, since another writer may just have created them. */
static int sync_parents(int root, const char *name)
{
    char *path = xstrdup(name);
    int code = 0;
    for (char *slash; code == 0 && (slash = strrchr(path, '/')) != NULL;) {
        *slash = '\0';
        code = sync_directory(root, path);
    }
    free(path);
    return code != 0 || fsync(root) == 0 ? code : errno;
}

/* Creates the root within the setting's directory, which must exist. */
static int create_root(const struct directory_store *s)
{
    char *path;
    if (s->root[s->allowed_len] == '\0') {
        return 0;
    }
    sluice_assert(asprintf(&path, "%s/" OBJECT_STORE_MARKER, s->root) > 0);
    path[s->allowed_len] = '\0';
    const char *marker = path + s->allowed_len + 1;
    int allowed = open(s->allowed_len > 0 ? path : "/", DIRECTORY_FLAGS);
    int code = allowed < 0 ? errno : create_parents(allowed, marker);
    code = code != 0 ? code : sync_parents(allowed, marker);
    if (allowed >= 0) {
        close(allowed);
    }
    free(path);
    return code;
}

/* ---- put ---- */

/* Deletes the temporary files of crashed writers. Their age is measured against the new file `own`,
 * so that only the file system's clock matters. */
static void sweep_temporary_files(int root, int own)
{
    struct stat now, file;
    int fd = fstat(own, &now) == 0 ? openat(root, TEMPORARY_DIRECTORY, DIRECTORY_FLAGS) : -1;
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    if (dir == NULL) {
        if (fd >= 0) {
            close(fd);
        }
        return;
    }
    for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
        if (fstatat(fd, e->d_name, &file, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(file.st_mode) &&
            file.st_mtime < now.st_mtime - TEMPORARY_AGE_MAX_S) {
            unlinkat(fd, e->d_name, 0);
        }
    }
    closedir(dir);
}

static int write_data(int fd, struct store_call *call, size_t len)
{
    char *buffer = xmalloc(COPY_BYTES);
    int code = 0;
    for (size_t done = 0; code == 0 && done < len;) {
        size_t n = min_u64(len - done, COPY_BYTES);
        if (!store_call_copy_data(call, done, buffer, n)) {
            code = ECANCELED;
            break;
        }
        ssize_t written = write(fd, buffer, n);
        code = written > 0 ? 0 : written < 0 ? errno : EIO;
        done += written > 0 ? (size_t)written : 0;
    }
    free(buffer);
    if (code == 0 && fsync(fd) != 0) {
        return errno;
    }
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return code;
}

/* Gives the file its name durably. Returns EEXIST only if a durable object has that name. */
static int link_object(int root, const char *temporary, const char *name, bool replace)
{
    int code = ENOENT;
    /* A concurrent deletion removes directories that are empty. */
    for (unsigned i = 0; code == ENOENT && i < LINK_ATTEMPTS; i++) {
        code = i > 0 ? create_parents(root, name) : 0;
        code = code != 0 || linkat(root, temporary, root, name, 0) == 0 ? code : errno;
    }
    if (code == EEXIST && replace) {
        code = renameat(root, temporary, root, name) == 0 ? 0 : errno;
    }
    struct stat existing;
    if (code == EEXIST && fstatat(root, name, &existing, 0) != 0) {
        return errno;
    }
    if (code == EEXIST && !S_ISREG(existing.st_mode)) {
        return EISDIR;
    }
    int synced = code == 0 || code == EEXIST ? sync_parents(root, name) : 0;
    return synced != 0 ? synced : code;
}

static int put_object(struct directory_store *s, int root, struct store_call *call,
                      const struct object_request *r)
{
    uint64_t id[2];
    char temporary[sizeof TEMPORARY_DIRECTORY + 2 * sizeof id + 1];
    if (getrandom(id, sizeof id, 0) != sizeof id) {
        return EIO;
    }
    snprintf(temporary, sizeof temporary, TEMPORARY_DIRECTORY "/%016" PRIx64 "%016" PRIx64, id[0],
             id[1]);
    int code = create_parents(root, temporary);
    int fd =
        code == 0 ? openat(root, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0660) : -1;
    if (fd < 0) {
        return code != 0 ? code : errno == EEXIST ? EIO : errno;
    }
    if (atomic_fetch_add(&s->puts, 1) % SWEEP_INTERVAL_PUTS == 0) {
        sweep_temporary_files(root, fd);
    }
    code = write_data(fd, call, r->len);
    code = close(fd) == 0 || code != 0 ? code : errno;
    if (code == 0) {
        code = atomic_load(&r->cancelled) ? ECANCELED
                                          : link_object(root, temporary, r->name, r->replace);
    }
    unlinkat(root, temporary, 0);
    return code;
}

/* ---- get ---- */

/* Reads r->len bytes, which the file has, in aligned blocks as O_DIRECT requires. */
static int read_data(int fd, struct object_request *r)
{
    size_t skip = r->offset % DIRECT_ALIGNMENT, wanted = skip + r->len;
    size_t capacity = (wanted + DIRECT_ALIGNMENT - 1) / DIRECT_ALIGNMENT * DIRECT_ALIGNMENT;
    r->data = aligned_alloc(DIRECT_ALIGNMENT, capacity);
    if (r->data == NULL) {
        return ENOMEM;
    }
    for (size_t done = 0; done < wanted;) {
        ssize_t n = pread(fd, r->data + done, capacity - done, (off_t)(r->offset - skip + done));
        if (n <= 0) {
            return n < 0 ? errno : EIO;
        }
        done += (size_t)n;
    }
    if (skip > 0) {
        memmove(r->data, r->data + skip, r->len);
    }
    return 0;
}

static int get_object(int root, struct object_request *r)
{
    struct stat file;
    int fd = openat(root, r->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOTDIR ? ENOENT : errno;
    }
    int code = fstat(fd, &file) != 0 ? errno : S_ISREG(file.st_mode) ? 0 : ENOENT;
    if (code == 0 && (r->len == 0 || r->offset >= (uint64_t)file.st_size)) {
        r->len = 0;
        r->data = xmalloc(1);
    } else if (code == 0) {
        r->len = min_u64(r->len, (uint64_t)file.st_size - r->offset);
        if (fcntl(fd, F_SETFL, O_DIRECT) != 0) { /* the file system does not support it */
            posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        }
        code = read_data(fd, r);
    }
    close(fd);
    return code;
}

/* ---- delete ---- */

static size_t get_parent_length(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash != NULL ? (size_t)(slash - name) : 0;
}

/* Makes the deletions in the parent of `name` durable, and removes directories that are empty. */
static int finish_parent(int root, const char *name)
{
    char path[OBJECT_NAME_MAX];
    snprintf(path, sizeof path, "%.*s", (int)get_parent_length(name), name);
    int code = sync_directory(root, path[0] != '\0' ? path : ".");
    while (path[0] != '\0' && unlinkat(root, path, AT_REMOVEDIR) == 0) {
        path[get_parent_length(path)] = '\0';
    }
    return code == ENOENT || code == ENOTDIR ? 0 : code;
}

static int delete_objects(int root, const struct object_request *r)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < r->n_entries; i++) {
        const char *name = r->entries[i].name;
        const char *next = i + 1 < r->n_entries ? r->entries[i + 1].name : NULL;
        size_t n = get_parent_length(name);
        if (atomic_load(&r->cancelled)) {
            code = ECANCELED;
        } else if (unlinkat(root, name, 0) != 0 && errno != ENOENT && errno != ENOTDIR &&
                   errno != EISDIR) {
            code = errno;
        } else if (next == NULL || get_parent_length(next) != n || strncmp(name, next, n) != 0) {
            code = finish_parent(root, name);
        }
    }
    return code;
}

/* ---- requests ---- */

static int run_operation(struct directory_store *s, int root, struct store_call *call,
                         struct object_request *r)
{
    return r->op == OBJECT_PUT    ? put_object(s, root, call, r)
           : r->op == OBJECT_GET  ? get_object(root, r)
           : r->op == OBJECT_LIST ? store_directory_list(root, r)
                                  : delete_objects(root, r);
}

static void execute_request(struct store_backend *b, struct store_call *call,
                            struct object_request *r)
{
    static const char *const verbs[] = {[OBJECT_PUT] = "write",
                                        [OBJECT_GET] = "read",
                                        [OBJECT_LIST] = "list",
                                        [OBJECT_DELETE] = "delete from"};
    struct directory_store *s = container_of(b, struct directory_store, base);
    bool is_marker =
        (r->op == OBJECT_PUT || r->op == OBJECT_GET) && strcmp(r->name, OBJECT_STORE_MARKER) == 0;
    int code = is_marker && r->op == OBJECT_PUT ? create_root(s) : 0;
    int root = code == 0 ? open(s->root, DIRECTORY_FLAGS) : -1;
    struct stat marker;
    if (code == 0 &&
        (root < 0 || (!is_marker && fstatat(root, OBJECT_STORE_MARKER, &marker, 0) != 0 &&
                      fstatat(root, "owner/", &marker, 0) != 0))) { /* the marker may be lost */
        code = errno;
    }
    bool unmarked = code == ENOENT && !is_marker;
    code = code != 0 ? code : run_operation(s, root, call, r);
    if (root >= 0) {
        close(root);
    }
    if (code == 0) {
        object_request_compare(r);
        return;
    }
    r->status = code == EEXIST                                       ? -EEXIST
                : code == ENOENT && r->op == OBJECT_GET && !unmarked ? -ENOENT
                : code == EACCES                                     ? -EACCES
                                                                     : -EIO;
    err_set(r->error, "cannot %s %s/%s: %s%s", verbs[r->op], s->root, r->name,
            unmarked ? "the directory has no file " OBJECT_STORE_MARKER
                       "; check the URL, and check that it is mounted"
                     : strerrordesc_np(code),
            code == EACCES ? "; check the permissions, and restart the node if its store-directory "
                             "was created or mounted after it started"
                           : "");
}

/* ---- opening ---- */

static void close_backend(struct store_backend *b)
{
    struct directory_store *s = container_of(b, struct directory_store, base);
    free(s->root);
    free(s);
}

static size_t get_length_without_slashes(const char *path)
{
    size_t n = strlen(path);
    while (n > 0 && path[n - 1] == '/') {
        n--;
    }
    return n;
}

/* Returns true if the first `len` bytes of an absolute path have only ordinary components. */
static bool path_is_normal(const char *path, size_t len)
{
    for (size_t at = 1, n = 0; at < len; at += n + 1) {
        n = strcspn(path + at, "/");
        if (n <= 2 && strspn(path + at, ".") == n) {
            return false;
        }
    }
    return len > 0;
}

struct store_backend *store_directory_open(const char *location, const char *allowed,
                                           char err[ERR_MAX])
{
    size_t len = get_length_without_slashes(location), n = get_length_without_slashes(allowed);
    if (len >= SETTING_MAX || !path_is_normal(location, len)) {
        err_set(err,
                "the store's path must have 2 to %d bytes, and no empty, '.' or '..' component",
                SETTING_MAX - 1);
        return NULL;
    }
    if (allowed[0] != '/' || strncmp(location, allowed, n) != 0 ||
        (location[n] != '/' && location[n] != '\0')) {
        err_set(err,
                "%.400s is not under this node's store-directory ('%.400s'): start sluiced with "
                "store-directory set to an absolute path that contains the store",
                location, allowed);
        return NULL;
    }
    struct directory_store *s = xcalloc(1, sizeof *s);
    s->base = (struct store_backend){execute_request, close_backend, .interruptible = false};
    s->root = xstrdup(location);
    s->root[len] = '\0';
    s->allowed_len = n;
    return &s->base;
}
