/* logfile.h: a log file that is followed through rotation. Logs are renamed, copied and compressed
 * while they are read, so a log file is identified not by name but by fingerprints of its first
 * bytes and of the bytes before the read position. */
#ifndef SLUICE_AGENT_LOGFILE_H
#define SLUICE_AGENT_LOGFILE_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "client/common/encoding.h"
#include "proto/list.h"

enum { LOGFILE_HEAD_BYTES = 1024, LOGFILE_BEFORE_BYTES = 256, LOGFILE_MARKS = 6 };
enum {
    LOGFILE_CLOSE_MS = 60000, /* idle time after which a file is closed */
    LOGFILE_MOVED = -EXDEV    /* error of logfile_open(): another file is at the path */
};

struct fingerprint { /* length and hash of a range of bytes */
    uint32_t n;
    uint64_t hash;
};
struct fingerprint fingerprint_make(const void *p, size_t n);

struct read_position { /* how far a log file has been read */
    uint64_t position;
    struct fingerprint before; /* fingerprint of the bytes just before `position` */
    /* Checksum of the bytes before `position`. It covers them all, unless reading began in mid-file
     * or at a checkpoint without a checksum. */
    struct read_checksum {
        uint64_t bytes;
        uint32_t crc;
    } checksum;
    uint64_t header_position; /* offset of the last CSV header read; see csv_header.h */
    bool in_long_line;        /* `position` is inside a line whose remainder must be skipped */
};

struct logfile {
    TAILQ_ENTRY(logfile) flow_link; /* link in the flow's list of log files */
    char *name; /* path under which the log was first found; rotated names are derived from it */
    char *path; /* path at which the file was last seen */
    char *real_path; /* `path` with symbolic links resolved, as of the last open; may be NULL */
    /* the file that `name` was a link to while this file was current, or NULL; rotated names are
     * derived from it too */
    char *target;
    dev_t dev;
    ino_t ino;
    uint64_t birth_ns;       /* creation time, which exposes a reused inode; 0 if unknown */
    struct fingerprint head; /* fingerprint of the file's first bytes, up to LOGFILE_HEAD_BYTES */
    /* fingerprints before the offsets 4 KiB, 16 KiB, 64 KiB, ...; highest offset read first */
    struct logfile_mark {
        uint64_t position; /* file offset; 0 if the mark is unused */
        struct fingerprint before;
    } marks[LOGFILE_MARKS];
    /* acked: all data before it is stored in the stream or was filtered out */
    struct read_position read, acked;
    /* default_encoding applies if the first bytes do not reveal the encoding */
    enum encoding_kind encoding, default_encoding;
    struct logfile_padding { /* see padding.h */
        uint64_t bytes;      /* size of the NULs at the file's end that are still to be written */
        uint64_t settled;    /* NULs before this offset are final */
        /* end of the data that the last search found, and that search's file size and time */
        uint64_t found, searched_size, searched_ms;
    } padding;
    struct line_reports *reports;  /* see line_report.h; NULL if there were none */
    char *container_names;         /* cached result of container_names_json(), or NULL */
    struct csv_header *csv_header; /* set by csv_header_load(), or NULL */
    int fd;                        /* -1 if the file is not open */
    struct unzip *unzip;     /* decompressor if the data is read from a gzip copy, otherwise NULL */
    uint64_t size, mtime_ns; /* known uncompressed size, and the file's mtime, at the last check */
    /* largest size that scans have seen since the last read, which backpressure may delay */
    uint64_t listed_size;
    uint64_t end_mtime_ns; /* mtime when the file was first seen to be fully read; otherwise 0 */
    uint64_t changed_ms;   /* monotonic time at which the file was last seen to change */
    uint64_t poll_due_ms;  /* monotonic time of the next check for new data; UINT64_MAX for never */
    uint64_t seen_s;       /* when the file was last seen on disk, in seconds since the epoch */
    uint64_t located_in_scan; /* number of the last rotation scan that located the file */
    /* monotonic time since which the file is missing; 0 if it is not missing */
    uint64_t missing_since_ms;
    uint64_t replaced_ms; /* monotonic time at which a scan first found it overwritten, or 0 */
    /* monotonic time of the next rotation scan; UINT64_MAX to wait for the next rotation */
    uint64_t rotation_scan_due_ms;
    unsigned batches_in_flight; /* number of this file's batches that are not yet acknowledged */
    bool rotated;               /* `name` now refers to another file, or to none */
    bool matched;               /* the file matches one of the flow's patterns */
    bool finished;              /* rotated and read to its end; no longer polled or searched for */
    bool footer;                /* the footer line that ends the file has been read */
    /* The next record needs no report if it is a continuation: the split has been reported, or the
     * file has had no record yet. The second element is for a container's stderr. */
    bool split_known[2];
    /* the file may have grown unnoticed: the agent was stopped, or lacked a descriptor for it */
    bool unobserved;
    bool read_failed; /* the last attempt to open or read the file failed */
    bool unwatched;   /* the file is finished and no longer at `path` */
    /* A copy has all the data of this file, which is open only in case a writer still appends to
     * it. It needs no checkpoint. */
    bool superseded;
};

struct logfile *logfile_new(const char *path, const struct stat *st);
/* Returns a copy, named `name`, of a log file that has never been opened. */
struct logfile *logfile_copy(const struct logfile *c, const char *name);
/* Returns a new log file that takes over the descriptor and read position of c, which must be open
 * and not compressed. The batches in flight stay with c. */
struct logfile *logfile_split(struct logfile *c);
void logfile_free(struct logfile *c);
void logfile_set_path(struct logfile *c, const char *path, const struct stat *st);
/* Opens the file at c->path, which may be gzip-compressed, unless it is open already. Returns 0,
 * LOGFILE_MOVED or -errno. */
int logfile_open(struct logfile *c);
void logfile_close(struct logfile *c);
/* Limits the descriptors that all log files of the process keep open. There is no default limit. */
void logfile_set_open_limit(size_t descriptors);
/* Closes c if the limit is exceeded and c can be opened again. Call it after each use of a file.
 * Returns true if it closed the file. */
bool logfile_limit_open(struct logfile *c);
/* Updates c->path so that the open file can be opened again. Returns false if it is deleted. */
bool logfile_prepare_reopen(struct logfile *c);
/* Returns true if `path` leads to the inode of c. */
bool logfile_is_at(const struct logfile *c, const char *path);
/* Returns true if c has lost the log's name without having been found under another. */
bool logfile_is_displaced(const struct logfile *c);
/* Returns the size without the padding. */
uint64_t logfile_data_size(const struct logfile *c);
/* Reads up to n bytes at offset `from`. Returns the number read, which is less than n only at the
 * end of the file, or -errno. */
long logfile_read(struct logfile *c, uint64_t from, char *p, size_t n);
/* Returns true if the open file still matches the fingerprints of c, and false if it was truncated
 * or rewritten. */
bool logfile_is_intact(struct logfile *c);
/* Sets c->encoding from the file's first n bytes, and *mark to the length of the byte order mark.
 * Returns false if more bytes are needed to decide. */
bool logfile_detect_encoding(struct logfile *c, const char *first, size_t n, size_t *mark);
/* Fingerprints the first 1,024 bytes of the file, but none from the first NUL on. */
void logfile_fingerprint_head(struct logfile *c);
/* Extends the head fingerprint and the marks of the open file up to its read position. */
void logfile_update_fingerprints(struct logfile *c);
/* How much of the data read from a log file another file contains, as returned by
 * logfile_match_path(). A prefix matches in a copy that was made before the last bytes were
 * read. */
enum logfile_match { LOGFILE_MATCH_NONE, LOGFILE_MATCH_PREFIX, LOGFILE_MATCH_ALL };
enum logfile_match logfile_match_path(const struct logfile *c, const char *path);
/* Returns true if the file at `path` has the same bytes as the open log file c from offset `from`
 * up to `to`. */
bool logfile_equals_range(struct logfile *c, const char *path, uint64_t from, uint64_t to);
/* Returns true if the file at `path` matches the checksum of c. Unlike logfile_match_path(), it
 * detects a difference anywhere, but reads the file up to the read position. */
bool logfile_verify_checksum(const struct logfile *c, const char *path);
/* Returns true if the file disappeared while it was still empty, so that there is no data to search
 * for. */
bool logfile_vanished_empty(const struct logfile *c);
/* Updates c->real_path to the open file's current path, from /proc. Returns false if the file is
 * deleted or not open. */
bool logfile_resolve_path(struct logfile *c);
/* true if the name has a compression suffix, including formats that the agent cannot read */
bool is_compressed(const char *path);
bool is_gzip(const char *path);

#endif
