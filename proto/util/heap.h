/* The malloc settings of Sluice's programs. Libraries leave these to their host program. */
#ifndef SLUICE_UTIL_HEAP_H
#define SLUICE_UTIL_HEAP_H

#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* The highest values to which glibc raises these thresholds by itself. */
enum { HEAP_MMAP_THRESHOLD = 32 << 20, HEAP_TRIM_THRESHOLD = 64 << 20 };

/* Makes malloc keep freed batch buffers for reuse. Returning them to the kernel and faulting them
 * in again costs up to a third of the CPU time of reads and deliveries. */
static inline void heap_keep_buffers(void)
{
    mallopt(M_MMAP_THRESHOLD, HEAP_MMAP_THRESHOLD);
    mallopt(M_TRIM_THRESHOLD, HEAP_TRIM_THRESHOLD);
}

/* Lowers what heap_keep_buffers() keeps at the end of each thread's arena to `bytes`. */
static inline void heap_limit_kept(uint64_t bytes)
{
    if (bytes < HEAP_TRIM_THRESHOLD) {
        mallopt(M_MMAP_THRESHOLD, (int)bytes / 2);
        mallopt(M_TRIM_THRESHOLD, (int)bytes);
    }
}

/* Returns the bytes that are allocated. It locks each arena while it walks its free lists. */
static inline uint64_t heap_allocated_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

/* Frees a buffer of at least `size` bytes. If it is large, its pages go back to the kernel, because
 * other threads could not reuse them. */
static inline void heap_free_pages(void *buffer, size_t size)
{
    if (buffer != NULL && size >= 1 << 20) {
        size_t page = (size_t)sysconf(_SC_PAGESIZE), skip = (0 - (uintptr_t)buffer) % page;
        madvise((char *)buffer + skip, (size - skip) / page * page, MADV_DONTNEED);
    }
    free(buffer);
}

#endif
