/* metric_history.h: recent history of the cluster's metrics: the AWS/Kinesis metrics of streams,
 * and custom ones that programs put. It is part of the controller's replicated state, so it is
 * deterministic: the same calls give the same bytes.
 *
 * Each data point is added to a 1-minute, a 5-minute and a 1-hour row, which are retained as
 * history_tiers specifies. Above HISTORY_BYTES_MAX or HISTORY_SERIES_MAX, the oldest rows are
 * dropped early, and then the least recently written metrics. From FEATURE_LEVEL_ACCOUNT_SHARES,
 * only the account that has most loses any.
 *
 * A node numbers its reports from 1 in each incarnation and sends them one at a time, so a
 * duplicate report is counted only once. */
#ifndef SLUICE_STATE_METRIC_HISTORY_H
#define SLUICE_STATE_METRIC_HISTORY_H

#include "server/state/history/history_name.h"
#include "server/state/history/history_rows.h"

enum {
    HISTORY_TIERS = 3,
    HISTORY_MINUTE_MS = 60000,
    HISTORY_BYTES_MAX = 16 << 20,
    HISTORY_SERIES_MAX = 20000,
    HISTORY_REPORT_MAX = 256 << 10, /* bytes of data points in one report */
    /* how far in the future a data point may be, since clients' clocks differ */
    HISTORY_AHEAD_MS = 7200000,
    HISTORY_PAST_MS = 10800000 /* age beyond which a data point has no 1-minute row */
};
struct history_tier {
    uint32_t minutes; /* period of one row */
    uint32_t rows;    /* number of rows retained */
};
extern const struct history_tier history_tiers[HISTORY_TIERS];

struct history_series {
    char *key; /* metric key, as in history_name.h */
    struct history_rows tiers[HISTORY_TIERS];
};
struct history_reporter {
    uint32_t node;
    uint64_t life, number; /* incarnation and number of the node's last applied report */
};
struct metric_history {
    struct history_series **v; /* sorted by key */
    uint32_t n, cap;
    struct history_reporter *heard; /* sorted by node id */
    uint32_t n_heard;
    bool by_account; /* the owner sets it before each report; it is not stored */
};

/* A node's report of data points, grouped by key. Each point is encoded as:
 *
 *   varint length of the prefix shared with the previous key | varint suffix length | suffix
 *   | varint minute since the epoch | stat */
struct history_report {
    uint32_t node;
    uint64_t life, number;
    const uint8_t *points; /* encoded data points, owned by the caller */
    size_t len;
};
struct history_point {
    char key[HISTORY_KEY_MAX + 1];
    struct history_row row; /* values for one minute */
};
/* Appends a data point to `out`. *f holds the previous point for prefix compression, and is zeroed
 * before the first. */
void history_point_encode(struct history_point *f, const char *key, const struct history_row *row,
                          struct out_buffer *out);
/* Decodes the next data point into *f, which is zeroed before the first. Returns false at the end,
 * or with the cursor marked bad. */
bool history_point_next(struct history_point *f, struct cursor *c);
void history_report_encode(const struct history_report *r, struct out_buffer *out);
/* Decodes a report and validates every data point. Errors are recorded in the cursor. */
void history_report_decode(struct history_report *r, struct cursor *c);

/* Frees the history's memory. A zeroed struct is an empty history. */
void metric_history_deinit(struct metric_history *h);
void history_apply_report(struct metric_history *h, const struct history_report *r,
                          uint64_t now_ms);
uint64_t history_bytes(const struct metric_history *h);
/* Returns the index of the first series whose key is not less than `key`. */
uint32_t history_lower_bound(const struct metric_history *h, const char *key);
/* Returns the coarsest tier whose rows evenly divide a period of `minutes`. */
unsigned history_tier_for(uint32_t minutes);

void history_encode(const struct metric_history *h, struct out_buffer *out);
/* errors are recorded in the cursor */
void history_decode(struct metric_history *h, struct cursor *c);

#endif
