/* scan.h: blocking reads of one shard's records, a batch at a time. Aggregated records are
 * unpacked. */
#ifndef SLUICE_QUERY_SCAN_H
#define SLUICE_QUERY_SCAN_H

#include "client/sluice.h"

struct shard_reader;

struct scan_row {
    uint64_t offset, time_ms;
    const uint8_t *key, *data;
    uint32_t key_len, data_len;
    uint32_t sub;        /* position within an aggregated record */
    uint32_t extras_len; /* of the packed extras, which follow the data */
};

/* A scan of a view's table stops before this offset, and before the rows of this step. */
struct scan_end {
    uint64_t offset, step_ms;
};

struct scan_options {
    const char *stream;
    uint32_t shard;
    struct sluice_position from;
    uint64_t until_ms; /* stop at the first record that arrived after this time */
    /* The stream is a view's table with steps: stop before `end`, and use source times. */
    bool has_steps;
    struct scan_end end;
    /* the shard is open: stop at its current end. A closed one is read to its last record */
    bool open;
    bool is_partial; /* the scan may omit the records that open transactions hide */
};

/* Starts a scan, which has exclusive use of `s` until scan_close(). Successive calls may come from
 * different threads. Returns 0 or a SLUICE_E_ code. */
int scan_open(struct sluice *s, const struct scan_options *o, struct shard_reader **out);
/* Waits for the next batch of rows, which are valid until the next call. Returns their number, 0 at
 * the end, or -1 on failure; *err is then valid until scan_close(). At the end, it is "" or a
 * warning of omitted records. */
int64_t scan_next(struct shard_reader *x, const struct scan_row **rows, const char **err);
/* for sequence numbers; valid after the first batch */
uint64_t scan_shard_created_s(const struct shard_reader *x);
/* Returns the offset after the last record read. Call it after the scan has ended. */
uint64_t scan_next_offset(const struct shard_reader *x);
/* Returns the scan's end, with the offset of its step if the scan has reached that. */
struct scan_end scan_get_end(const struct shard_reader *x);
void scan_close(struct shard_reader *x);

#endif
