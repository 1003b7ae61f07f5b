/* map_config.c: see map_config.h. */
#include "server/state/map/map_config.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"

struct map_config *map_config_new(uint64_t version, const uint8_t *bytes, uint32_t n)
{
    struct map_config *x = xmalloc(sizeof *x + n);
    atomic_init(&x->references, 1);
    x->version = version;
    x->n = n;
    memcpy(x->bytes, bytes, n);
    return x;
}

struct map_config *map_config_ref(struct map_config *x)
{
    if (x != NULL) {
        atomic_fetch_add_explicit(&x->references, 1, memory_order_relaxed);
    }
    return x;
}

void map_config_unref(struct map_config *x)
{
    if (x != NULL && atomic_fetch_sub_explicit(&x->references, 1, memory_order_acq_rel) == 1) {
        free(x);
    }
}

int map_config_replace(struct map_config **x, uint64_t known, uint64_t version,
                       const uint8_t *bytes, uint32_t n)
{
    if (map_config_version(*x) != known) {
        return SLUICE_E_CONFLICT;
    }
    map_config_unref(*x);
    *x = map_config_new(version, bytes, n);
    return SLUICE_E_OK;
}

void map_config_encode(const struct map_config *x, struct out_buffer *out)
{
    out_u64(out, x->version);
    out_u32(out, x->n);
    out_append(out, x->bytes, x->n);
}

struct map_config *map_config_decode(struct cursor *c)
{
    uint64_t version = cursor_u64(c);
    uint32_t n = cursor_u32(c);
    c->bad |= version == 0 || n == 0 || n > MAP_CONFIG_BYTES;
    const uint8_t *bytes = cursor_take(c, n);
    return c->bad ? NULL : map_config_new(version, bytes, n);
}
