/* request_context.c: see request_context.h. */
#include "server/access/request_context.h"

#include <stdio.h>
#include <string.h>

enum { MEMORY_MAX = 1 << 20 };

static const char *const list_names[REQUEST_LISTS] = {
    [REQUEST_TAG_KEYS] = "aws:TagKeys", [REQUEST_ENCRYPTION_KEYS] = "kms:EncryptionContextKeys"};

void request_context_init(struct request_context *x)
{
    memset(x, 0, sizeof *x);
    arena_init(&x->arena, MEMORY_MAX);
}

void request_context_deinit(struct request_context *x)
{
    arena_deinit(&x->arena);
}

static const char *concat(struct request_context *x, const char *before, struct span text)
{
    size_t size = strlen(before) + text.n + 1;
    char *p = arena_alloc(&x->arena, size);
    if (p != NULL) {
        char *to = p + snprintf(p, size, "%s", before);
        /* A NUL must not truncate the value. No policy contains the byte that replaces it. */
        for (size_t i = 0; i < text.n; i++) {
            *to++ = (char)(text.p[i] != '\0' ? text.p[i] : PATTERN_LAST);
        }
        *to = '\0';
    }
    x->failed = x->failed || p == NULL;
    return p;
}

/* Ensures that the array v of n elements has capacity for one more, by doubling. Returns the array,
 * or NULL if out of memory. */
static void *reserve_one(struct request_context *x, void *v, unsigned n, size_t size)
{
    if ((n & (n - 1)) != 0) {
        return v;
    }
    void *p = arena_grow(&x->arena, v, n * size, (n > 0 ? 2 * (size_t)n : 1) * size);
    x->failed = x->failed || p == NULL;
    return p;
}

static void add_values(struct request_context *x, const char *key, const char *const *values,
                       unsigned n)
{
    struct policy_value *v = reserve_one(x, x->values, x->n, sizeof *v);
    if (!x->failed) {
        x->values = v;
        v[x->n++] = (struct policy_value){.key = key, .values = values, .n = n};
    }
}

static void add_value(struct request_context *x, const char *key, const char *value)
{
    const char **slot = arena_alloc(&x->arena, sizeof *slot);
    x->failed = x->failed || slot == NULL;
    if (!x->failed) {
        *slot = value;
        add_values(x, key, slot, 1);
    }
}

static void append_list_key(struct request_context *x, enum request_list which, struct span key)
{
    const char *text = concat(x, "", key),
               **v = reserve_one(x, x->keys[which], x->n_keys[which], sizeof *v);
    if (!x->failed) {
        x->keys[which] = v;
        v[x->n_keys[which]++] = text;
    }
}

void request_context_tag(struct request_context *x, struct span key, struct span value)
{
    add_value(x, concat(x, POLICY_KEY_OF_REQUEST_TAGS, key), concat(x, "", value));
    append_list_key(x, REQUEST_TAG_KEYS, key);
}

void request_context_untag(struct request_context *x, struct span key)
{
    append_list_key(x, REQUEST_TAG_KEYS, key);
}

void request_context_encryption(struct request_context *x, struct span key, struct span value)
{
    add_value(x, concat(x, POLICY_KEY_OF_ENCRYPTION, key), concat(x, "", value));
    append_list_key(x, REQUEST_ENCRYPTION_KEYS, key);
}

void request_context_service(struct request_context *x, const char *name)
{
    add_value(x, "kms:ViaService", concat(x, "", (struct span){name, strlen(name)}));
}

void request_context_add(struct request_context *x, const char *key, const char *value)
{
    if (value[0] != '\0') {
        add_value(x, key, concat(x, "", (struct span){value, strlen(value)}));
    }
}

void request_context_add_list(struct request_context *x, const char *key, const char *const *values,
                              unsigned n)
{
    add_values(x, concat(x, key, (struct span){"", 0}), values, n);
}

bool request_context_finish(struct request_context *x)
{
    for (unsigned i = 0; i < REQUEST_LISTS && !x->failed; i++) {
        if (x->n_keys[i] > 0) {
            add_values(x, list_names[i], x->keys[i], x->n_keys[i]);
        }
    }
    return !x->failed;
}
