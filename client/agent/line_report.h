/* line_report.h: logs the records that are not sent as they were written, with their file and
 * position. The first few of each minute get a log line each, and the others a summary, so that the
 * log accounts for all of them without being flooded. */
#ifndef SLUICE_AGENT_LINE_REPORT_H
#define SLUICE_AGENT_LINE_REPORT_H

#include <stdint.h>

#include "client/agent/logfile.h"

enum line_issue {
    LINE_FILTERED,   /* omitted on purpose: KEEP, DROP, a header line or a blank line */
    LINE_UNMATCHED,  /* sent as "unparsed", because LOGTOJSON or CSVTOJSON cannot parse it */
    LINE_TRUNCATED,  /* longer than a record may be, with truncatedRecordTerminator */
    LINE_SPLIT,      /* sent as several records, because it is too long or incomplete */
    LINE_MISENCODED, /* sent, but not valid in the file's encoding */
    LINE_MALFORMED,  /* sent, but not in the configured format */
    LINE_REJECTED,   /* rejected by the stream as invalid or too large, and retried */
    LINE_ISSUES
};

/* Reports the record that starts at byte `position` of the log file c. */
void line_report(struct logfile *c, enum line_issue issue, uint64_t position, const char *reason,
                 uint64_t now_ms);
/* Logs the summaries that are due. With UINT64_MAX, logs them all and frees c->reports. */
void line_report_flush(struct logfile *c, uint64_t now_ms);

#endif
