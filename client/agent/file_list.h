/* file_list.h: lists the files that match a flow's patterns, or that may be rotations of a log. */
#ifndef SLUICE_AGENT_FILE_LIST_H
#define SLUICE_AGENT_FILE_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "client/agent/logfile.h"
#include "client/agent/settings.h"

struct file_entry {
    char *path;
    struct stat st;
    /* cached fingerprint of the first bytes, with the length last requested */
    struct fingerprint head;
    bool own;      /* the file is known to be the log itself or one of its rotations */
    bool assigned; /* the current scan has matched the file to a log file, or adopted it */
};
struct file_list { /* files sorted by mtime, oldest first */
    struct file_entry *v;
    size_t n;
};

/* Returns up to max uncompressed regular files that match the flow's patterns. */
struct file_list file_list_glob(const struct flow_settings *s, size_t max);
/* Returns the file at path `log` and all files in its directory whose names suggest a rotation of
 * it. */
struct file_list file_list_rotations(const char *log);
void file_list_add(struct file_list *all, const char *path, bool own);
void file_list_free(struct file_list *all);
/* Returns true if every listed path still has the same inode, and false if a rotation has happened
 * since the listing. */
bool file_list_is_current(const struct file_list *all);

uint64_t file_mtime_ns(const struct stat *st); /* returns the mtime in ns */
/* Returns true if the file may have been modified after time_ns. Allows for an mtime that
 * compression has rounded down. */
bool file_newer(const struct stat *st, uint64_t time_ns);
const char *file_basename(const char *path); /* returns the part after the last slash */

#endif
