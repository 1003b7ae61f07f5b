/* Measures the heap of a simulated world. */
#ifndef SERVER_HEAP_FIXTURE_H
#define SERVER_HEAP_FIXTURE_H

#include <malloc.h>

#include "proto/base.h"
#include "storage/sim/env_sim_impl.h"

/* Returns the bytes in use, without the pages of the host's disk. With a sanitizer, it is 0. */
static inline uint64_t measure_heap(const struct sim_host *host)
{
    uint64_t disk = 0;
    for (const struct sim_inode *n = host->store.first; n != NULL; n = n->next) {
        for (size_t i = 0; i < n->n_pages; i++) {
            struct sim_page *p = n->pages[i];
            disk += p != NULL ? malloc_usable_size(p) + malloc_usable_size(p->old) : 0;
        }
    }
    const struct mallinfo2 heap = mallinfo2();
    return max_u64(heap.uordblks + heap.hblkhd, disk) - disk;
}

#endif
