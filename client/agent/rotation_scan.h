/* rotation_scan.h: matches the files on disk to the followed log files after rotation has renamed,
 * copied, truncated, compressed or deleted some of them. */
#ifndef SLUICE_AGENT_ROTATION_SCAN_H
#define SLUICE_AGENT_ROTATION_SCAN_H

#include "client/agent/file_list.h"
#include "client/agent/flow.h"

/* Returns the log file last seen in the inode of s, or NULL if there is none. If the inode has been
 * reused for other data, detaches the log file from it and returns NULL. Also returns NULL if
 * s vanished before it could be compared. */
struct logfile *logfile_for_entry(struct flow *f, const struct file_entry *s);
/* Scans the file at path `log` and its rotations. Locates the log files that have moved, and starts
 * to follow the files not seen before. */
void rotation_scan(struct flow *f, const char *log, uint64_t now_ms);
/* Starts to follow s, which is the file at path `log` or a rotation of it. Returns false if the
 * file was deleted or replaced since it was listed. */
bool flow_adopt_file(struct flow *f, const struct file_entry *s, const char *log, uint64_t now_ms);

#endif
