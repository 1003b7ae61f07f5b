/* retained.h: the checkpoint entries that no configured flow uses. They stay in the checkpoint
 * file, so that a flow that is added again resumes. Their unsent data is reported once. */
#ifndef SLUICE_AGENT_RETAINED_H
#define SLUICE_AGENT_RETAINED_H

#include "client/agent/resume.h"

enum { RETAINED_MAX = 10000 }; /* for files, and for patterns; the oldest are dropped */

struct retained_entries {
    /* JSON objects for the arrays "flows" and "files", each preceded by a comma */
    struct strbuf patterns, files;
    uint64_t unsent_files, unsent_bytes; /* reported by this run */
};

/* Collects and reports the entries that resume_flows() has not assigned to the n > 0 flows. */
void retained_collect(struct retained_entries *r, const struct flow *flows, size_t n,
                      const struct saved_entries *saved);
/* Counts and logs a file that has, or may have, data after `position` that no flow will send to
 * `stream`. `size` is the file's last known size. */
void retained_report(struct retained_entries *r, const char *path, uint64_t position, uint64_t size,
                     const char *stream);
void retained_free(struct retained_entries *r);

#endif
