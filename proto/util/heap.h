/* The malloc settings of Sluice's programs. Libraries leave these to their host program. */
#ifndef SLUICE_UTIL_HEAP_H
#define SLUICE_UTIL_HEAP_H

#include <malloc.h>

/* The highest values to which glibc raises these thresholds by itself. */
enum { HEAP_MMAP_THRESHOLD = 32 << 20, HEAP_TRIM_THRESHOLD = 64 << 20 };

/* Makes malloc keep freed batch buffers for reuse. Returning them to the kernel and faulting them
 * in again costs up to a third of the CPU time of reads and deliveries. */
static inline void heap_keep_buffers(void)
{
    mallopt(M_MMAP_THRESHOLD, HEAP_MMAP_THRESHOLD);
    mallopt(M_TRIM_THRESHOLD, HEAP_TRIM_THRESHOLD);
}

#endif
