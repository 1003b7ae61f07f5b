/* flow.h: the files of a flow, and how far each is read.
 *
 * scan.c looks for files, beside.c finds out what rotation has done to them, and read.c makes records of what
 * is new in them. All of it runs on one thread. */
#ifndef SLUICE_AGENT_FLOW_H
#define SLUICE_AGENT_FLOW_H

#include "client/agent/content.h"
#include "client/agent/cut.h"
#include "client/agent/parcel.h"
#include "client/agent/settings.h"

enum {
    CONTENTS_MAX = 10000, /* of a flow; those that are finished make room for new ones */
    FLOW_TABLE = 1024,
    SCAN_MS = 1000
};

TAILQ_HEAD(content_list, content);
LIST_HEAD(content_bucket, content);

struct flow_counts {
    uint64_t lines, bytes; /* read */
    uint64_t dropped;      /* left out by KEEP or DROP */
    uint64_t unmatched;    /* left out by LOGTOJSON */
    uint64_t truncated;    /* cut off, since they were longer than a record may be */
    uint64_t rotations;
    uint64_t lost_bytes; /* of files that went before they were read */
};

struct flow {
    const struct flow_settings *settings;
    struct cutter cutter;
    struct pattern *footer;
    struct content_list contents;
    struct content_bucket table[FLOW_TABLE]; /* by device and inode */
    size_t n_contents;
    bool continued; /* its patterns were looked for before: a new file is read from its beginning */
    uint64_t
        read_before_ns; /* at the first look, what was written last before this is read already */
    bool scanned, full;
    uint64_t looked_ns; /* when that was done last, by the clock of the files */
    uint64_t since_ns;  /* rotated files that were written last before this are nobody's business */
    uint64_t looks;     /* beside logs, until now */
    uint64_t scan_ms;   /* when to look for files again */
    uint64_t keep_days; /* of what is gone: checkpointTimeToLiveDays */
    struct way way;
    struct flow_counts counts;
    uint64_t told_ms, told_line_ms, told_full_ms;
    uint64_t told_refused;
    bool told_stuck;
};

void flow_open(struct flow *f, const struct flow_settings *settings);
void flow_close(struct flow *f);
/* Takes a content into the flow's lists, or out of them and frees it. */
void flow_add(struct flow *f, struct content *c);
void flow_remove(struct flow *f, struct content *c);
struct content *flow_find(const struct flow *f, dev_t dev, ino_t ino); /* NULL: none */
/* The content lies in another file now. */
void flow_move(struct flow *f, struct content *c, const char *path, const struct stat *st);
/* No file is known to have the content now; it is kept, and looked for. */
void flow_part(struct flow *f, struct content *c);

/* Looks for files (scan.c). now_ms: monotonic. */
void flow_scan(struct flow *f, uint64_t now_ms);
/* The file of c has other text now: finds where its content went, and begins with the new one. */
void flow_replaced(struct flow *f, struct content *c, uint64_t now_ms);
/* The first bytes are in a file that was empty: others may have come and gone before them, with a copy that
 * nobody has seen. True: there is one, which is read now. */
bool flow_missed(struct flow *f, const struct content *c, uint64_t now_ms);

/* What several flows read with, one after another. */
struct reader {
    char *block;
    size_t room;
    struct strbuf plain;
    size_t way_bytes; /* of a flow */
};
/* Reads what is new in c, a block at most, and sends it (read.c). True: there may be more at once. */
bool flow_read(struct flow *f, struct reader *r, struct content *c, uint64_t now_ms);
/* The first records of the file at path, which nothing is noted of. The caller's. *code: 0, or -errno. */
struct parcel *flow_sample(struct flow *f, struct reader *r, const char *path, int *code);

/* A line of the agent's log, on standard error. */
void say(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
