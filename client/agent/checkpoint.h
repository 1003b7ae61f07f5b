/* checkpoint.h: how far the files are read, in a file: JSON, a line for each of them.
 *
 * It is replaced as a whole, so it is always one of its versions, also after a loss of power. What came into
 * the streams after the last one was written comes again after kill -9. */
#ifndef SLUICE_AGENT_CHECKPOINT_H
#define SLUICE_AGENT_CHECKPOINT_H

#include "client/agent/flow.h"
#include "proto/util/err.h"

enum { CHECKPOINT_FILE_MAX = 64 << 20 };

/* What a checkpoint file says of these flows. */
void checkpoint_print(struct flow *flows, size_t n, struct strbuf *out);
/* Takes it into flows that have no contents yet. 0, or -1: it is damaged, and why says how. */
int checkpoint_take(struct flow *flows, size_t n, const char *text, size_t len, uint64_t now_ms,
                    char why[ERR_MAX]);
/* The flow to that stream which reads the file: the first of several that has not got it already. */
struct flow *checkpoint_owner(struct flow *flows, size_t n, const char *stream, const char *name,
                              dev_t dev, ino_t ino);
/* Writes a file anew: all of it or nothing. 0, or -errno. PATH.new beside it keeps room for the next time, when
 * the disk may be full. */
int file_replace(const char *path, const char *text, size_t n);
/* Reads all of a file: *n bytes, the caller's. NULL: errno says why (EFBIG: it has more than max). */
char *file_read(const char *path, size_t max, size_t *n);

#endif
