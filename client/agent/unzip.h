/* unzip.h: reads a gzip file at arbitrary offsets. Efficient only if reads move forward or stay
 * within the last block. */
#ifndef SLUICE_AGENT_UNZIP_H
#define SLUICE_AGENT_UNZIP_H

#include <stddef.h>
#include <stdint.h>

struct unzip;
/* Opens a reader on a duplicate of fd; the caller still owns fd. Returns NULL if memory or
 * descriptors run out. */
struct unzip *unzip_open(int fd);
void unzip_close(struct unzip *u); /* accepts NULL */
/* Reads up to n decompressed bytes at offset `from`. Returns the number read, which is less than n
 * only at the end, or -EIO if the file is corrupt or incomplete. */
long unzip_read(struct unzip *u, uint64_t from, char *p, size_t n);

#endif
