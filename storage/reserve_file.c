#include "storage/reserve_file.h"

#include "proto/base.h"

enum { WRITE_BYTES = 64 << 10, WRITE_BYTES_MIN = 4 << 10, PATH_BYTES = 1200 };

static const uint8_t zeros[WRITE_BYTES];

uint64_t reserve_file_bytes(struct env *env, const char *path)
{
    struct env_file *f;
    if (env_file_open(env, path, ENV_OPEN_READ, &f) != 0) {
        return 0;
    }
    int64_t size = env_file_size(env, f), taken = env_file_allocated(env, f);
    env_file_close(env, f);
    return size > 0 && taken > 0 ? min_u64((uint64_t)size, (uint64_t)taken) : 0;
}

/* Syncs the file's directory. Otherwise a power failure could lose the file, and with it the
 * reserved space. */
static int sync_parent_directory(struct env *env, const char *path)
{
    char directory[PATH_BYTES];
    const char *slash = strrchr(path, '/');
    size_t n = slash != NULL ? (size_t)(slash - path) : 0;
    if (n >= sizeof directory) {
        return -ENAMETOOLONG;
    }
    memcpy(directory, path, n);
    directory[n] = '\0';
    return env_dir_sync(env, n > 0 ? directory : slash != NULL ? "/" : ".");
}

int reserve_file_grow(struct env *env, const char *path, uint64_t bytes)
{
    struct env_file *f;
    int rc = env_file_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &f);
    if (rc != 0) {
        return rc;
    }
    int64_t size = env_file_size(env, f);
    rc = size < 0 ? (int)size : 0;
    uint64_t piece = WRITE_BYTES;
    for (uint64_t done = 0; rc == 0 && done < bytes;) {
        uint64_t n = min_u64(piece, bytes - done);
        rc = env_file_pwrite(env, f, zeros, n, (uint64_t)size + done);
        if (is_no_space(rc) && piece > WRITE_BYTES_MIN) {
            piece /= 2; /* reserve as much as still fits */
            rc = 0;
        } else {
            done += n;
        }
    }
    int synced = size >= 0 ? env_file_sync(env, f) : 0;
    if (is_no_space(synced)) {
        /* otherwise the file would have the size but not the blocks */
        env_file_truncate(env, f, (uint64_t)size);
    }
    rc = rc == 0 ? synced : rc;
    env_file_close(env, f);
    return size == 0 && (rc == 0 || is_no_space(rc)) ? sync_parent_directory(env, path) : rc;
}

/* The change is synced, because some file systems release freed blocks only then. */
uint64_t reserve_file_release(struct env *env, const char *path, uint64_t bytes)
{
    uint64_t have = reserve_file_bytes(env, path);
    struct env_file *f;
    if (have > bytes && env_file_open(env, path, ENV_OPEN_WRITE, &f) == 0) {
        int rc = env_file_truncate(env, f, have - bytes);
        rc = rc == 0 ? env_file_sync(env, f) : rc;
        env_file_close(env, f);
        if (rc == 0) {
            return have - bytes;
        }
    }
    if (env_unlink(env, path) == 0) { /* frees the inode too */
        sync_parent_directory(env, path);
    }
    return 0;
}
