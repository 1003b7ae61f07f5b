/* unacked.h: keeps input lines until they are acknowledged, so that exactly the missing ones can be
 * put again after a failure. */
#ifndef SLUICE_RECORDS_UNACKED_H
#define SLUICE_RECORDS_UNACKED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct unacked_lines;
struct unacked_lines *unacked_open(void);
void unacked_close(struct unacked_lines *r); /* accepts NULL */
/* Stores a copy of the next input line. Lines are numbered from 1. */
void unacked_add(struct unacked_lines *r, const char *line, size_t n);
void unacked_acknowledge(struct unacked_lines *r, uint64_t line);
/* Returns the bytes held, including acknowledged lines that share a block with unacknowledged
 * ones. */
size_t unacked_bytes(const struct unacked_lines *r);
/* Writes the unacknowledged lines to fd in order, each with a newline. Returns their number, or -1
 * with errno set. */
int64_t unacked_write(const struct unacked_lines *r, int fd);

#endif
