/* checkpoint.h: the checkpoint file, which stores the read positions as JSON, one line per log
 * file.
 *
 * The file is replaced atomically, so it is complete even after a power loss. Records sent after
 * the last checkpoint are sent again after kill -9. */
#ifndef SLUICE_AGENT_CHECKPOINT_H
#define SLUICE_AGENT_CHECKPOINT_H

#include "client/agent/retained.h"
#include "proto/util/err.h"

enum { CHECKPOINT_FILE_MAX = 64 << 20 };

/* Appends the contents of the checkpoint file for the n flows to out. */
void checkpoint_print(struct flow *flows, size_t n, const struct retained_entries *retained,
                      struct strbuf *out);
/* Loads a checkpoint file's contents into flows that have no log files yet, and the remaining
 * entries into the zeroed `retained` unless it is NULL. Returns 0, or -1 and fills err if
 * the contents are corrupt. */
int checkpoint_load(struct flow *flows, size_t n, struct retained_entries *retained,
                    const char *text, size_t len, uint64_t now_ms, char err[ERR_MAX]);
/* Replaces a file atomically. PATH.new is kept to reserve disk space for the next call, in case the
 * disk fills up. Returns 0 or -errno. */
int file_replace(const char *path, const char *text, size_t n);
/* Reads a whole file and sets *n to its length. The caller frees the result. Returns NULL and sets
 * errno on failure (EFBIG if the file exceeds max bytes). */
char *file_read(const char *path, size_t max, size_t *n);

#endif
