/* object_store.h: runs the requests of a node's object store one at a time, on a real loop. The
 * store is at STORE_S3 with STORE_KEY and STORE_SECRET, or under STORE_DIRECTORY. */
#ifndef SLUICE_STORES_OBJECT_STORE_H
#define SLUICE_STORES_OBJECT_STORE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/tiering/store/store_open.h"
#include "storage/env_uv.h"

static struct env *env;
static size_t n_pending;

static inline int open_loop(void **state)
{
    (void)state;
    return env_uv_open(&env);
}

static inline int close_loop(void **state)
{
    (void)state;
    env_uv_close(env);
    return 0;
}

static inline struct store_options get_options(const char *url)
{
    return (struct store_options){.url = url,
                                  .address = getenv("STORE_S3"),
                                  .user = getenv("STORE_KEY"),
                                  .secret = getenv("STORE_SECRET")};
}

static inline struct object_store *try_open(struct store_options options, char err[ERR_MAX])
{
    struct settings settings;
    const char *directory = getenv("STORE_DIRECTORY");
    settings_defaults(&settings);
    snprintf(settings.store_directory, sizeof settings.store_directory, "%s",
             directory != NULL ? directory : "");
    return store_open(env, &settings, &options, err);
}

static inline struct object_store *open_with(struct store_options options)
{
    char err[ERR_MAX] = "";
    struct object_store *store = try_open(options, err);
    assert_string_equal(err, "");
    return store;
}

static inline void count_completion(struct object_request *r)
{
    (void)r;
    if (--n_pending == 0) {
        env_stop(env);
    }
}

/* The caller frees the request after wait_for_requests(). */
static inline struct object_request *submit(struct object_store *store, struct object_request *r)
{
    size_t before = n_pending++;
    object_store_submit(store, r, count_completion, NULL);
    assert_int_equal(n_pending, before + 1);
    return r;
}

static inline void wait_for_requests(void)
{
    env_uv_run(env);
    assert_int_equal(n_pending, 0);
}

static inline void check_status(const struct object_request *r, int status)
{
    if (r->status != status || (status != 0) != (r->error[0] != '\0')) {
        fail_msg("'%s': status %d instead of %d: %s", r->name, r->status, status, r->error);
    }
}

/* Executes the request, checks its status and returns it. */
static inline struct object_request *execute(struct object_store *store, struct object_request *r,
                                             int status)
{
    submit(store, r);
    wait_for_requests();
    check_status(r, status);
    return r;
}

static inline void expect_status(struct object_store *store, struct object_request *r, int status)
{
    object_request_free(execute(store, r, status));
}

static inline void expect_error(struct object_store *store, struct object_request *r, int status,
                                const char *message)
{
    if (strstr(execute(store, r, status)->error, message) == NULL) {
        fail_msg("'%s' instead of '%s'", r->error, message);
    }
    object_request_free(r);
}

static inline uint8_t pattern_at(uint64_t offset, unsigned seed)
{
    return (uint8_t)(offset % 251 + offset / 4096 + seed);
}

static inline struct object_request *put_request(const char *name, size_t len, unsigned seed)
{
    struct object_request *r = object_request_new(OBJECT_PUT, name);
    r->len = len;
    r->data = len > 0 ? xmalloc(len) : NULL;
    for (size_t i = 0; i < len; i++) {
        r->data[i] = pattern_at(i, seed);
    }
    return r;
}

static inline struct object_request *get_request(const char *name, uint64_t offset, size_t len)
{
    struct object_request *r = object_request_new(OBJECT_GET, name);
    r->offset = offset;
    r->len = len;
    return r;
}

static inline struct object_request *list_request(const char *prefix, const char *after, size_t len)
{
    struct object_request *r = object_request_new(OBJECT_LIST, prefix);
    snprintf(r->after, sizeof r->after, "%s", after);
    r->len = len;
    return r;
}

/* `names` are separated by spaces. */
static inline struct object_request *delete_request(const char *names)
{
    struct object_request *r = object_request_new(OBJECT_DELETE, "");
    r->entries = xcalloc(strlen(names) + 1, sizeof *r->entries);
    for (const char *p = names; *p != '\0'; p += strspn(p, " ")) {
        size_t n = strcspn(p, " ");
        memcpy(r->entries[r->n_entries++].name, p, n);
        p += n;
    }
    return r;
}

static inline void check_pattern(const struct object_request *r, size_t len, unsigned seed)
{
    assert_int_equal(r->len, len);
    for (size_t i = 0; i < len; i++) {
        if (r->data[i] != pattern_at(r->offset + i, seed)) {
            fail_msg("'%s': byte %zu differs", r->name, i);
        }
    }
}

static inline void expect_data(struct object_store *store, struct object_request *r, size_t len,
                               unsigned seed)
{
    check_pattern(execute(store, r, 0), len, seed);
    object_request_free(r);
}

/* `names` are each followed by a space. */
static inline void expect_names(struct object_store *store, struct object_request *r,
                                const char *names)
{
    char got[4096] = "";
    execute(store, r, 0);
    for (size_t i = 0, n = 0; i < r->n_entries && n < sizeof got; i++) {
        n += (size_t)snprintf(got + n, sizeof got - n, "%s ", r->entries[i].name);
    }
    assert_string_equal(got, names);
    object_request_free(r);
}

#endif
