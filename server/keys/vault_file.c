/* vault_file.c: see vault_file.h. Buffers lie in locked memory, since the provider `file` locks nothing. */
#include "server/keys/vault_file.h"

#include <errno.h>
#include <stdio.h>

#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/util/cursor.h"
#include "server/keys/secret.h"

#define VAULT_MAGIC 0x31544c5541564c53ull /* "SLVAULT1" */
enum { VAULT_VERSION = 1, HEAD = 12, PATH_BYTES = 1100 };
_Static_assert(HEAD + 12 + VAULT_PAIRS * (CRYPT_PUBLIC + 2 + VAULT_LOCKED_MAX) <= VAULT_COPY, "the largest content fits");

void vault_file_encode(const struct vault_file *f, uint8_t copy[VAULT_COPY])
{
    memset(copy, 0, VAULT_COPY);
    uint8_t *p = copy + HEAD;
    p[0] = VAULT_VERSION;
    p[1] = f->provider;
    p[2] = (uint8_t)f->n;
    put_u64(p + 4, f->generation);
    p += 12;
    for (unsigned i = 0; i < f->n; i++) {
        const struct vault_pair *pair = &f->pairs[i];
        memcpy(p, pair->public_key, CRYPT_PUBLIC);
        put_u16(p + CRYPT_PUBLIC, pair->n);
        memcpy(p + CRYPT_PUBLIC + 2, pair->locked, pair->n);
        p += CRYPT_PUBLIC + 2 + pair->n;
    }
    put_u64(copy, VAULT_MAGIC);
    put_u32(copy + 8, crc32c(0, copy + HEAD, VAULT_COPY - HEAD));
}

int vault_file_decode(struct vault_file *f, const uint8_t copy[VAULT_COPY])
{
    memset(f, 0, sizeof *f);
    if (get_u64(copy) != VAULT_MAGIC || get_u32(copy + 8) != crc32c(0, copy + HEAD, VAULT_COPY - HEAD)) {
        return ENV_EXIT_DAMAGE;
    }
    struct cursor c = {.p = copy + HEAD, .left = VAULT_COPY - HEAD};
    if (cursor_u8(&c) != VAULT_VERSION) {
        return ENV_EXIT_FORMAT;
    }
    f->provider = cursor_u8(&c);
    f->n = cursor_u8(&c);
    c.bad |= cursor_u8(&c) != 0 || f->n == 0 || f->n > VAULT_PAIRS;
    f->generation = cursor_u64(&c);
    for (unsigned i = 0; !c.bad && i < f->n; i++) {
        struct vault_pair *pair = &f->pairs[i];
        cursor_bytes(&c, pair->public_key, CRYPT_PUBLIC);
        pair->n = cursor_u16(&c);
        c.bad |= pair->n > VAULT_LOCKED_MAX;
        cursor_bytes(&c, pair->locked, c.bad ? 0 : pair->n);
    }
    if (c.bad) {
        f->n = 0;
        return ENV_EXIT_DAMAGE;
    }
    return 0;
}

/* The newest whole copy in both: its number, or -1. */
static int newest(struct vault_file *f, const uint8_t both[2 * VAULT_COPY], bool *newer_format)
{
    int which = -1;
    struct vault_file *other = secret_alloc(sizeof *other);
    for (int i = 0; i < 2; i++) {
        int rc = vault_file_decode(other, both + i * VAULT_COPY);
        *newer_format |= rc == ENV_EXIT_FORMAT;
        if (rc == 0 && (which < 0 || other->generation > f->generation)) {
            *f = *other;
            which = i;
        }
    }
    secret_free(other);
    return which;
}

/* Fills both copies as far as the file goes; the rest are zeros. */
static int read_both(struct env *env, const char *path, uint8_t both[2 * VAULT_COPY])
{
    struct env_file *file;
    int rc = env_file_open(env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    memset(both, 0, 2 * VAULT_COPY);
    ssize_t n = env_file_pread(env, file, both, 2 * VAULT_COPY, 0);
    env_file_close(env, file);
    return n < 0 ? (int)n : 0;
}

static int write_copy(struct env *env, struct env_file *file, const uint8_t copy[VAULT_COPY], int which)
{
    int rc = env_file_pwrite(env, file, copy, VAULT_COPY, (uint64_t)which * VAULT_COPY);
    return rc == 0 ? env_file_sync(env, file) : rc;
}

/* The copy that is kept until the other one is durable comes last. */
static int write_both(struct env *env, struct env_file *file, const uint8_t copy[VAULT_COPY], int kept)
{
    int rc = write_copy(env, file, copy, 1 - kept);
    env_point(env, POINT_VAULT_HALF);
    return rc == 0 ? write_copy(env, file, copy, kept) : rc;
}

/* The first content comes under another name, so that a file is whole from its first moment. */
static int create(struct env *env, const char *path, const uint8_t copy[VAULT_COPY])
{
    char beside[PATH_BYTES], folder[PATH_BYTES];
    snprintf(beside, sizeof beside, "%s.new", path);
    snprintf(folder, sizeof folder, "%s", path);
    char *slash = strrchr(folder, '/');
    if (slash == NULL) {
        snprintf(folder, sizeof folder, ".");
    } else {
        slash[slash == folder ? 1 : 0] = '\0';
    }
    struct env_file *file;
    int rc = env_file_open(env, beside, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_PRIVATE, &file);
    if (rc != 0) {
        return rc;
    }
    rc = write_both(env, file, copy, 1);
    env_file_close(env, file);
    rc = rc == 0 ? env_rename(env, beside, path) : rc;
    return rc == 0 ? env_dir_sync(env, folder) : rc;
}

int vault_file_store(struct env *env, const char *path, struct vault_file *f, char err[VAULT_TEXT])
{
    uint8_t *both = secret_alloc(3 * VAULT_COPY), *copy = both + 2 * VAULT_COPY;
    struct vault_file *old = secret_alloc(sizeof *old);
    int rc = read_both(env, path, both);
    bool newer_format = false;
    int kept = rc == 0 ? newest(old, both, &newer_format) : -1;
    f->generation = max_u64(f->generation, old->generation) + 1; /* an attempt that failed half way may be there */
    secret_free(old);
    vault_file_encode(f, copy);
    if (rc == -ENOENT) {
        rc = create(env, path, copy);
    } else if (rc == 0) {
        struct env_file *file;
        rc = env_file_open(env, path, ENV_OPEN_WRITE, &file);
        if (rc == 0) {
            rc = write_both(env, file, copy, kept < 0 ? 1 : kept);
            env_file_close(env, file);
        }
    }
    secret_free(both);
    if (rc != 0) {
        snprintf(err, VAULT_TEXT, "cannot write the vault file %.120s: %s", path, strerror(-rc));
    }
    return rc;
}

int vault_file_load(struct env *env, const char *path, struct vault_file *f, char err[VAULT_TEXT])
{
    memset(f, 0, sizeof *f);
    uint8_t *both = secret_alloc(2 * VAULT_COPY);
    bool newer_format = false;
    int rc = read_both(env, path, both);
    if (rc == -ENOENT) {
        rc = 0;
    } else if (rc != 0) {
        snprintf(err, VAULT_TEXT, "cannot read the vault file %.120s: %s", path, strerror(-rc));
    } else if (newest(f, both, &newer_format) < 0) {
        rc = newer_format ? ENV_EXIT_FORMAT : ENV_EXIT_DAMAGE;
        snprintf(err, VAULT_TEXT,
                 newer_format
                     ? "the vault file %.120s was written by a newer version"
                     : "the vault file %.120s is damaged: restore a copy or, if other nodes are "
                       "running, remove it so that they send this node the keys again",
                 path);
    } else if (memcmp(both, both + VAULT_COPY, VAULT_COPY) != 0) {
        rc = vault_file_store(env, path, f, err); /* a crash, or damage of one copy */
    }
    secret_free(both);
    return rc;
}
