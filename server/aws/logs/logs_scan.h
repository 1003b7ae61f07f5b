/* logs_scan.h: collects one page of matching events from a range of a log group's records.
 *
 * The work per event loop turn and per page is limited, so a page can be short or empty although
 * the range has more matches. */
#ifndef SLUICE_LOGS_SCAN_H
#define SLUICE_LOGS_SCAN_H

#include "server/aws/logs/filter_pattern.h"
#include "server/aws/logs/logs_request.h"

struct scanned_event {
    uint64_t offset, ingestion_ms;
    int64_t time_ms;
    json_t *stream, *message;
};

struct logs_scan {
    /* The remaining offsets. The scan raises `from`, or lowers `to` if it runs backward. */
    uint64_t from, to;
    bool backward;
    int64_t first_ms, last_ms;      /* inclusive */
    json_t *streams;                /* its keys are the wanted log streams; NULL: all */
    const char *prefix;             /* of the wanted log streams */
    json_t *deleted;                /* by log stream, the offset before which events are hidden */
    struct filter_pattern *pattern; /* NULL: all messages */
    void (*done)(struct logs_request *q);

    struct scanned_event *events; /* the result, sorted by time */
    size_t n_events;
    uint64_t origin; /* the offset at which the scan began */

    size_t limit, capacity, bytes;
    uint64_t cost;
    uint32_t window; /* the number of records that a backward fetch requests */
    bool full;
};

/* Creates the scan as the request's state. It owns what its fields point to, except `prefix`. */
struct logs_scan *logs_scan_open(struct logs_request *q);
/* Scans, and then calls `done` or fails the request. */
void logs_scan_run(struct logs_request *q);

#endif
