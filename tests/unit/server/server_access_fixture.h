/* The cluster's own key and an access state, for tests of server/access. */
#ifndef SLUICE_TESTS_SERVER_ACCESS_FIXTURE_H
#define SLUICE_TESTS_SERVER_ACCESS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/access/access.h"
#include "server/access/request_context.h"
#include "server/keys/keyring.h"
#include "server/state/map_resource.h"
#include "sluice.pb-c.h"
#include "storage/env_uv.h"

#define OWN "000000000000"
#define OTHER "111111111111"
#define TEXT(s) ((char *)(uintptr_t)(s))

/* ---- a world: the cluster's own key, and objects ---- */

static const struct access_cluster own = {.account = OWN, .region = "us-east-1"};
static const uint8_t root[CRYPT_KEY] = {7};
struct access_world {
    struct env *env;
    struct cluster_keys keys;
    struct cluster_key key;
    struct key_material material;
    struct keyring *ring;
    struct access_state *state;
    uint64_t index;
};

static inline void begin(struct access_world *w)
{
    uint8_t material[CRYPT_KEY] = {1}, nonce[CRYPT_NONCE] = {0};
    memset(w, 0, sizeof *w);
    assert_int_equal(env_uv_open(&w->env), 0);
    w->material.version = 1;
    w->key = (struct cluster_key){
        .id = {1}, .status = KEY_ENABLED, .own = true, .materials = &w->material, .n_materials = 1};
    w->keys = (struct cluster_keys){
        .root = 1, .keys = &w->key, .n_keys = 1, .own = &w->key, .n_materials = 1};
    atomic_init(&w->keys.references, 100); /* never freed */
    key_material_seal(root, w->key.id, 1, nonce, material, w->material.sealed);
    w->ring = keyring_make(&w->keys, root);
}

static inline void end(struct access_world *w)
{
    access_state_unref(w->state);
    keyring_unref(w->ring);
    env_uv_close(w->env);
}

static inline void put(struct access_world *w, enum access_type type, const char *account,
                       const char *name, const void *body, size_t n)
{
    const struct access_object *before = access_state_find(w->state, type, account, name);
    struct access_entry e = {
        .type = type, .known = before != NULL ? before->index : 0, .body = body, .n = (uint32_t)n};
    snprintf(e.account, sizeof e.account, "%s", account);
    snprintf(e.name, sizeof e.name, "%s", name);
    int code;
    struct access_state *next = access_state_apply(w->state, &e, ++w->index, &code);
    assert_non_null(next);
    access_state_unref(w->state);
    w->state = next;
}

#endif
