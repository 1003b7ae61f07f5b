/* flow.h: a flow, which is a set of file patterns that feed one stream, and its log files.
 *
 * scan.c discovers files, rotation_scan.c tracks them through rotation, and read.c turns new data
 * into records. All three run on one thread. */
#ifndef SLUICE_AGENT_FLOW_H
#define SLUICE_AGENT_FLOW_H

#include "client/agent/line_report.h"
#include "client/agent/logfile.h"
#include "client/agent/record_split.h"
#include "client/agent/send_queue.h"
#include "client/agent/settings.h"
#include "proto/util/id_table.h"

enum {
    /* maximum number of log files per flow; finished ones are evicted for new ones */
    FLOW_FILES_MAX = 10000,
    SCAN_MS = 1000
};

TAILQ_HEAD(content_list, logfile);

struct flow_counts {
    uint64_t lines, bytes;        /* lines and bytes read from the files */
    uint64_t issues[LINE_ISSUES]; /* records that were not sent as they were written */
    uint64_t rotations;
    uint64_t lost_bytes; /* unread bytes of files that were deleted or replaced */
    uint64_t lost_files; /* files that had, or may have had, data that cannot be read any more */
    uint64_t read_errors;
};

struct flow {
    const struct flow_settings *settings;
    struct record_splitter splitter;
    struct pattern *footer;
    struct content_list files;
    struct id_table by_inode; /* the log files that have an inode */
    size_t n_files;
    struct logfile *next_to_read; /* where reading resumes after the send queue was full */
    /* an earlier run scanned these patterns, so unknown files are read from their start */
    bool continued;
    /* For the first scan of an edited flow, otherwise NULL: maps the logs and patterns that it has
     * taken over to the since_ns of their former flows (resume.c). */
    json_t *inherited_logs, *inherited_patterns;
    /* hash of the settings that select and convert lines, which distinguishes flows with the same
     * files and stream; 0 if there are no such settings */
    uint64_t processing;
    /* in the first scan, files last modified before this time count as already read */
    uint64_t read_before_ns;
    bool scanned, full;
    uint64_t scanned_ns;     /* time of the last scan, on the clock of file mtimes */
    uint64_t since_ns;       /* rotated files last modified before this time are ignored */
    uint64_t rotation_scans; /* number of rotation scans so far */
    uint64_t scan_ms;        /* monotonic time of the next scan for files */
    /* days to keep the checkpoint of a missing file (checkpointTimeToLiveDays) */
    uint64_t keep_days;
    struct send_queue queue;
    struct flow_counts counts;
    uint64_t told_ms, unreadable_logged_ms, unreadable_due_ms;
    unsigned unreadable_logs;
    bool logged_stuck;
};

void flow_open(struct flow *f, const struct flow_settings *settings);
void flow_close(struct flow *f);
/* flow_add() adds a log file to the flow, which then owns it. flow_remove() removes and frees
 * it. */
void flow_add(struct flow *f, struct logfile *c);
void flow_remove(struct flow *f, struct logfile *c);
/* returns NULL if no log file has this inode */
struct logfile *flow_find(const struct flow *f, dev_t dev, ino_t ino);
/* Closes the log file c and associates it with another path and inode. */
void flow_move(struct flow *f, struct logfile *c, const char *path, const struct stat *st);
/* Detaches the log file c from its inode and marks it as rotated. It stays in the flow, so that
 * rotation scans can search for a copy. */
void flow_detach(struct flow *f, struct logfile *c);

/* Scans for new, rotated and deleted files (scan.c). now_ms is monotonic time. */
void flow_scan(struct flow *f, uint64_t now_ms);
/* Handles a log file that was truncated or rewritten: searches for a copy of its old data, and
 * starts to follow the new data. */
void flow_handle_replaced(struct flow *f, struct logfile *c, uint64_t now_ms);
/* Called when a file that was empty has its first bytes. Earlier data may have been written, copied
 * and truncated between two polls. Returns true if such a copy was found and is now followed. */
bool flow_find_missed_copy(struct flow *f, const struct logfile *c, uint64_t now_ms);

/* Read buffers, which all flows share. */
struct flow_reader {
    char *block;
    size_t capacity;
    struct strbuf decoded;
    size_t queue_bytes_max; /* maximum number of bytes in each flow's send queue */
};
/* Reads at most one block of new data from each log file and sends its records (read.c). Returns
 * true if more data may be ready. */
bool flow_read(struct flow *f, struct flow_reader *r, uint64_t now_ms);
/* Returns the first records of the file at path, without sending or checkpointing them. The caller
 * frees the batch. Sets *code to 0 or -errno. */
struct send_batch *flow_sample(struct flow *f, struct flow_reader *r, const char *path, int *code);

/* Writes one line to the agent's log, which is standard error. */
void agent_log(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
