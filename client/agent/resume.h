/* resume.h: assigns the entries of a checkpoint file to the configured flows, which may have been
 * edited since the file was written. */
#ifndef SLUICE_AGENT_RESUME_H
#define SLUICE_AGENT_RESUME_H

#include "client/agent/flow.h"

/* An element of the checkpoint file's "flows" or "files". The strings point into `json`. */
struct saved_entry {
    json_t *json;
    const char *stream;
    uint64_t removed_s; /* time since which no flow has used the entry; 0 if the last run did */
    unsigned taken;     /* not 0 if a flow continues from the entry */
    /* "flows" only */
    const char *pattern;
    uint64_t since_ns;
    /* "files" only */
    struct logfile *file;
    uint64_t processing; /* as in struct flow */
    bool duplicate;      /* another entry has the same file, stream and processing */
};

struct saved_entries {
    struct saved_entry *patterns, *files;
    size_t n_patterns, n_files;
};

/* Adds copies of the saved log files to the flows, and sets `taken`. */
void resume_flows(struct flow *flows, size_t n, struct saved_entries *saved);
/* Returns true if an earlier run was responsible for the log at path `log`, so that the first scan
 * reads its unknown files from their start. */
bool resume_covers(const struct flow *f, const char *log);
/* Returns the time before which unknown rotated files of the log are ignored. */
uint64_t resume_since_ns(const struct flow *f, const char *log);
/* Releases the data that only the flow's first scan needs. */
void resume_finish(struct flow *f);

#endif
