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
    char folder[PATH_MAX];
    uint64_t bytes;
    unsigned users;
    bool ready, failed;
};

struct codes {
    char folder[PATH_MAX - 80];
    int lock_fd; /* another worker would empty it */
    uint64_t max_bytes, bytes;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    TAILQ_HEAD(, code) all; /* the longest unused first */
};

static void empty(const char *folder)
{
    DIR *d = opendir(folder);
    for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
        char path[PATH_MAX + 256];
        snprintf(path, sizeof path, "%s/%s", folder, e->d_name);
        if (strlen(e->d_name) == 64) { /* not what somebody else has put there */
            code_remove(path);
        }
    }
    if (d != NULL) {
        closedir(d);
    }
}

struct codes *codes_open(const char *folder, uint64_t max_bytes, char why[ERR_MAX])
{
    mkdir(folder, 0755);
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        err_set(why, "the setting function-folder: %.150s: %s", folder,
                fd >= 0 ? "another worker uses it" : strerror(errno));
        if (fd >= 0) {
            close(fd);
        }
        return NULL;
    }
    struct codes *c = xcalloc(1, sizeof *c);
    c->lock_fd = fd;
    c->max_bytes = max_bytes;
    snprintf(c->folder, sizeof c->folder, "%s", folder);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->changed, NULL);
    TAILQ_INIT(&c->all);
    empty(folder);
    return c;
}

static void forget(struct codes *c, struct code *code)
{
    TAILQ_REMOVE(&c->all, code, others);
    c->bytes -= code->bytes;
    if (!code->failed) {
        code_remove(code->folder);
    }
    free(code);
}

void codes_close(struct codes *c)
{
    while (!TAILQ_EMPTY(&c->all)) {
        forget(c, TAILQ_FIRST(&c->all));
    }
    close(c->lock_fd);
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* Under the lock. */
static bool make_room(struct codes *c)
{
    struct code *code, *next;
    for (code = TAILQ_FIRST(&c->all); code != NULL; code = next) {
        next = TAILQ_NEXT(code, others);
        if (c->bytes + FUNCTION_UNPACKED_MAX > c->max_bytes && code->users == 0) {
            forget(c, code);
        }
    }
    return c->bytes + FUNCTION_UNPACKED_MAX <= c->max_bytes;
}

static bool load(struct code *code, const struct code_source *s, char why[ERR_MAX])
{
    uint8_t *archive = s->fetch(s->user, why);
    bool done = archive != NULL;
    if (done && (mkdir(code->folder, 0755) != 0 || chmod(code->folder, 0755) != 0)) {
        err_set(why, "%.200s: %s", code->folder, strerror(errno));
        done = false;
    }
    done = done && code_unpack(archive, s->code->size, code->folder, &code->bytes, why);
    free(archive);
    if (!done) {
        code_remove(code->folder);
    }
    return done;
}

static struct code *find(struct codes *c, const uint8_t sha256[32])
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

/* Under the lock, which is open while it is loaded. */
static struct code *add(struct codes *c, const struct code_source *s, char why[ERR_MAX])
{
    if (!make_room(c)) {
        err_set(why, "the code of running functions fills %llu MiB already",
                (unsigned long long)c->max_bytes >> 20);
        return NULL;
    }
    struct code *code = xcalloc(1, sizeof *code);
    char name[65];
    *hex_write(name, s->code->sha256.data, 32) = '\0';
    memcpy(code->sha256, s->code->sha256.data, 32);
    snprintf(code->folder, sizeof code->folder, "%s/%s", c->folder, name);
    code->users = 1;
    code->bytes = FUNCTION_UNPACKED_MAX; /* until it is known */
    c->bytes += code->bytes;
    TAILQ_INSERT_TAIL(&c->all, code, others);
    pthread_mutex_unlock(&c->lock);
    bool loaded = load(code, s, why);
    pthread_mutex_lock(&c->lock);
    c->bytes -= FUNCTION_UNPACKED_MAX;
    code->bytes = loaded ? code->bytes : 0;
    c->bytes += code->bytes;
    code->ready = loaded;
    code->failed = !loaded;
    pthread_cond_broadcast(&c->changed);
    return code;
}

struct code *code_take(struct codes *c, const struct code_source *s, char why[ERR_MAX])
{
    pthread_mutex_lock(&c->lock);
    struct code *code = find(c, s->code->sha256.data);
    if (code == NULL) {
        code = add(c, s, why);
    } else {
        code->users++;
        while (!code->ready && !code->failed) {
            pthread_cond_wait(&c->changed, &c->lock);
        }
        TAILQ_REMOVE(&c->all, code, others);
        TAILQ_INSERT_TAIL(&c->all, code, others);
        err_set(why, "its code could not be fetched just now");
    }
    if (code != NULL && code->failed) {
        if (--code->users == 0) {
            forget(c, code);
        }
        code = NULL;
    }
    pthread_mutex_unlock(&c->lock);
    return code;
}

const char *code_folder(const struct code *c)
{
    return c->folder;
}

void code_return(struct codes *c, struct code *code)
{
    if (code != NULL) {
        pthread_mutex_lock(&c->lock);
        code->users--;
        pthread_mutex_unlock(&c->lock);
    }
}
