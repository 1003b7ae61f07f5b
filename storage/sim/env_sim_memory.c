/* The simulator's own memory (env_sim_impl.h). */
#include "env_sim_impl.h"

#include <malloc.h>
#include <stdlib.h>

enum { UNIT = 16 };

void *sim_malloc(size_t n)
{
    void *p = aligned_alloc(UNIT, ALIGN_UP(n > 0 ? n : 1, UNIT));
    sluice_assert(p != NULL);
    return p;
}

void *sim_calloc(size_t n, size_t size) { return memset(sim_malloc(n * size), 0, n * size); }

void *sim_realloc(void *p, size_t n)
{
    size_t had = p != NULL ? malloc_usable_size(p) : 0;
    if (n <= had) {
        return p;
    }
    void *bigger = sim_malloc(n);
    if (p != NULL) {
        memcpy(bigger, p, had);
        free(p);
    }
    return bigger;
}

char *sim_strdup(const char *s)
{
    size_t n = strlen(s) + 1;
    return memcpy(sim_malloc(n), s, n);
}
