#include "client/worker/functions/code.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"

struct code {
    TAILQ_ENTRY(code) others;
    uint8_t sha256[32];
    char directory[PATH_MAX];
    uint64_t bytes;
    unsigned users;
    bool ready, failed;
    struct tenant_key tenant; /* of the first of its current users */
};

struct code_cache {
    char directory[PATH_MAX - 80];
    int lock_fd; /* holds a lock on the directory, since a second worker would empty it */
    uint64_t max_bytes, bytes;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    TAILQ_HEAD(, code) all; /* all cached code, least recently used first */
    struct atomic_pool pinned;
};

static void empty_cache(const char *directory)
{
    DIR *d = opendir(directory);
    for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
        char path[PATH_MAX + 256];
        snprintf(path, sizeof path, "%s/%s", directory, e->d_name);
        if (strlen(e->d_name) == 64) { /* remove only entries named by a SHA-256, not other files */
            code_remove(path);
        }
    }
    if (d != NULL) {
        closedir(d);
    }
}

struct code_cache *code_cache_open(const char *directory, uint64_t max_bytes, char err[ERR_MAX])
{
    mkdir(directory, 0755);
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        err_set(err, "cannot use function-folder %.150s: %s", directory,
                fd >= 0 ? "another worker is using it" : strerror(errno));
        if (fd >= 0) {
            close(fd);
        }
        return NULL;
    }
    struct code_cache *c = xcalloc(1, sizeof *c);
    c->lock_fd = fd;
    c->max_bytes = c->pinned.limit = max_bytes;
    snprintf(c->directory, sizeof c->directory, "%s", directory);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->changed, NULL);
    TAILQ_INIT(&c->all);
    empty_cache(directory);
    return c;
}

static void evict_code(struct code_cache *c, struct code *code)
{
    TAILQ_REMOVE(&c->all, code, others);
    c->bytes -= code->bytes;
    if (!code->failed) {
        code_remove(code->directory);
    }
    free(code);
}

void code_cache_close(struct code_cache *c)
{
    while (!TAILQ_EMPTY(&c->all)) {
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): evict_code() unlinks the code that it frees
        evict_code(c, TAILQ_FIRST(&c->all));
    }
    close(c->lock_fd);
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* Evicts unused code until an archive of the maximum size fits. Returns false if it still does not
 * fit. The caller holds the lock. */
static bool evict_for_space(struct code_cache *c)
{
    struct code *code, *next;
    for (code = TAILQ_FIRST(&c->all); code != NULL; code = next) {
        next = TAILQ_NEXT(code, others);
        if (c->bytes + FUNCTION_UNPACKED_MAX > c->max_bytes && code->users == 0) {
            evict_code(c, code);
        }
    }
    return c->bytes + FUNCTION_UNPACKED_MAX <= c->max_bytes;
}

static bool load_code(struct code *code, const struct code_source *s, char err[ERR_MAX])
{
    uint8_t *archive = s->layers == NULL ? s->fetch(s->user, err) : NULL;
    bool done = archive != NULL || s->layers != NULL;
    if (done && (mkdir(code->directory, 0755) != 0 || chmod(code->directory, 0755) != 0)) {
        err_set(err, "%.200s: %s", code->directory, strerror(errno));
        done = false;
    }
    done = done && (s->layers != NULL
                        ? code_unpack_layers(s->layers, code->directory, &code->bytes, err)
                        : code_unpack(archive, s->code->size, code->directory, &code->bytes, err));
    free(archive);
    if (!done) {
        code_remove(code->directory);
    }
    return done;
}

static struct code *find_code(struct code_cache *c, const uint8_t sha256[32])
{
    struct code *code;
    TAILQ_FOREACH(code, &c->all, others)
    {
        if (!code->failed && memcmp(code->sha256, sha256, 32) == 0) {
            return code;
        }
    }
    return NULL;
}

/* Adds an entry and loads its code. The caller holds the lock, which is released during loading.
 * Returns the entry, which may be marked as failed, or NULL if the cache is full. */
static struct code *add_code(struct code_cache *c, const struct code_source *s, char err[ERR_MAX])
{
    if (!evict_for_space(c)) {
        err_set(err, "the code cache is full: running functions use all of its %llu MiB",
                (unsigned long long)c->max_bytes >> 20);
        return NULL;
    }
    struct code *code = xcalloc(1, sizeof *code);
    char name[65];
    *hex_write(name, s->code->sha256.data, 32) = '\0';
    memcpy(code->sha256, s->code->sha256.data, 32);
    snprintf(code->directory, sizeof code->directory, "%s/%s", c->directory, name);
    code->users = 1;
    code->tenant = s->tenant;
    atomic_pool_take(&c->pinned, s->tenant, FUNCTION_UNPACKED_MAX);
    code->bytes = FUNCTION_UNPACKED_MAX; /* reserve the maximum until the real size is known */
    c->bytes += code->bytes;
    TAILQ_INSERT_TAIL(&c->all, code, others);
    pthread_mutex_unlock(&c->lock);
    bool loaded = load_code(code, s, err);
    pthread_mutex_lock(&c->lock);
    c->bytes -= FUNCTION_UNPACKED_MAX;
    code->bytes = loaded ? code->bytes : 0;
    c->bytes += code->bytes;
    atomic_pool_release(&c->pinned, s->tenant, FUNCTION_UNPACKED_MAX - code->bytes);
    code->ready = loaded;
    code->failed = !loaded;
    pthread_cond_broadcast(&c->changed);
    return code;
}

struct code *code_acquire(struct code_cache *c, const struct code_source *s, char err[ERR_MAX])
{
    pthread_mutex_lock(&c->lock);
    struct code *code = find_code(c, s->code->sha256.data);
    if ((code == NULL || code->users == 0) && s->tenant.user != 0 &&
        !atomic_pool_admits(&c->pinned, s->tenant,
                            code != NULL ? code->bytes : FUNCTION_UNPACKED_MAX)) {
        c->pinned.refusals++;
        err_set(err, "its user's running functions have used their share of the code cache");
        code = NULL;
    } else if (code == NULL) {
        code = add_code(c, s, err);
    } else {
        if (code->users++ == 0) {
            code->tenant = s->tenant;
            atomic_pool_take(&c->pinned, s->tenant, code->bytes);
        }
        while (!code->ready && !code->failed) {
            pthread_cond_wait(&c->changed, &c->lock);
        }
        TAILQ_REMOVE(&c->all, code, others);
        TAILQ_INSERT_TAIL(&c->all, code, others);
        err_set(err, "the last attempt to fetch its code failed");
    }
    if (code != NULL && code->failed) {
        if (--code->users == 0) {
            evict_code(c, code);
        }
        code = NULL;
    }
    pthread_mutex_unlock(&c->lock);
    return code;
}

const struct atomic_pool *code_cache_get_pinned(const struct code_cache *c)
{
    return &c->pinned;
}

const char *code_directory(const struct code *c)
{
    return c->directory;
}

void code_release(struct code_cache *c, struct code *code)
{
    if (code != NULL) {
        pthread_mutex_lock(&c->lock);
        if (--code->users == 0) {
            atomic_pool_release(&c->pinned, code->tenant, code->bytes);
        }
        pthread_mutex_unlock(&c->lock);
    }
}
