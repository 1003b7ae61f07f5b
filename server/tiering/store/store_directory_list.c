/* store_directory_list.c: lists a directory store in the byte order of the objects' names.
 *
 * A subdirectory sorts as its name followed by a slash. A directory can have millions of files, so
 * a scan keeps only the lowest names. Functions return 0 or an errno. */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/util/str.h"
#include "server/tiering/store/store_backends.h"

/* The lowest names that a scan has found in one directory. */
struct directory_scan {
    char (*names)[OBJECT_NAME_MAX]; /* has capacity for twice `limit` */
    size_t n, limit;
    bool truncated;              /* there are more names */
    char above[OBJECT_NAME_MAX]; /* the last name of the previous scan */
};

/* Returns true if the file is in the requested range, or the directory may contain such a file. */
static bool is_in_range(const struct object_request *r, const char *name, bool is_directory)
{
    return (str_has_prefix(name, r->name) || (is_directory && str_has_prefix(r->name, name))) &&
           (strcmp(name, r->after) > 0 || (is_directory && str_has_prefix(r->after, name)));
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void keep_lowest_names(struct directory_scan *scan)
{
    qsort(scan->names, scan->n, sizeof *scan->names, compare_names);
    scan->truncated = scan->truncated || scan->n > scan->limit;
    scan->n = min_u64(scan->n, scan->limit);
}

static int add_name(struct directory_scan *scan, const struct object_request *r, DIR *dir,
                    const char *path, const struct dirent *e)
{
    char *name = scan->names[scan->n];
    size_t len = (size_t)snprintf(name, OBJECT_NAME_MAX, "%s%s", path, e->d_name);
    if (len >= OBJECT_NAME_MAX || !store_name_is_valid(name)) {
        return 0;
    }
    bool is_directory = e->d_type == DT_DIR;
    if (e->d_type == DT_UNKNOWN || e->d_type == DT_LNK) {
        struct stat file;
        if (fstatat(dirfd(dir), e->d_name, &file, 0) != 0) {
            return errno == ENOENT ? 0 : errno;
        }
        is_directory = S_ISDIR(file.st_mode);
    }
    if (is_directory && len + 2 >= OBJECT_NAME_MAX) {
        return 0;
    }
    if (is_directory) {
        memcpy(name + len, "/", 2);
    }
    bool too_high = scan->truncated && strcmp(name, scan->names[scan->limit - 1]) > 0;
    if (!too_high && strcmp(name, scan->above) > 0 && is_in_range(r, name, is_directory) &&
        ++scan->n == 2 * scan->limit) {
        keep_lowest_names(scan);
    }
    return 0;
}

/* `path` is empty or ends with a slash. A missing directory has no names. */
static int scan_directory(struct directory_scan *scan, int root, const char *path,
                          const struct object_request *r)
{
    scan->n = 0;
    scan->truncated = false;
    int fd = openat(root, path[0] != '\0' ? path : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT || errno == ENOTDIR ? 0 : errno;
    }
    DIR *dir = fdopendir(fd);
    if (dir == NULL) {
        close(fd);
        return ENOMEM;
    }
    int code = 0;
    while (code == 0) {
        errno = 0;
        const struct dirent *e = readdir(dir);
        if (e == NULL) {
            code = errno;
            break;
        }
        code = atomic_load(&r->cancelled) ? ECANCELED : add_name(scan, r, dir, path, e);
    }
    closedir(dir);
    keep_lowest_names(scan);
    return code;
}

static int add_entry(int root, const char *name, struct object_request *r)
{
    struct stat file;
    if (fstatat(root, name, &file, 0) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    if (S_ISREG(file.st_mode)) {
        struct object_entry *entry = &r->entries[r->n_entries++];
        snprintf(entry->name, sizeof entry->name, "%s", name);
        entry->bytes = (uint64_t)file.st_size;
    }
    return 0;
}

/* The length of names limits the recursion. */
static int list_directory(int root, const char *path, struct object_request *r)
{
    /* The extra name is for the subdirectory of `after`, which may have nothing left. */
    struct directory_scan scan = {.limit = r->len - r->n_entries + 1, .truncated = true};
    scan.names = xmalloc(2 * scan.limit * sizeof *scan.names);
    int code = 0;
    while (code == 0 && scan.truncated && r->n_entries < r->len) {
        code = scan_directory(&scan, root, path, r);
        for (size_t i = 0; code == 0 && i < scan.n && r->n_entries < r->len; i++) {
            const char *name = scan.names[i];
            code = name[strlen(name) - 1] == '/' ? list_directory(root, name, r)
                                                 : add_entry(root, name, r);
            snprintf(scan.above, sizeof scan.above, "%s", name);
        }
    }
    free(scan.names);
    return code;
}

int store_directory_list(int root, struct object_request *r)
{
    char path[OBJECT_NAME_MAX];
    const char *slash = strrchr(r->name, '/');
    snprintf(path, sizeof path, "%.*s", slash != NULL ? (int)(slash + 1 - r->name) : 0, r->name);
    r->entries = xcalloc(r->len + 1, sizeof *r->entries);
    return list_directory(root, path, r);
}
