#include "client/agent/line_report.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/agent/flow.h"
#include "proto/base.h"

enum { SUMMARY_MS = 60000, SINGLE_REPORTS_MAX = 10 };

struct line_reports { /* the reports of one issue in the current interval */
    uint64_t due_ms;  /* end of the interval; 0 if none has begun */
    unsigned logged;
    uint64_t pending, first, last; /* number and positions of the records not yet logged */
};

static const char *const labels[LINE_ISSUES] = {
    [LINE_FILTERED] = "filtered",         [LINE_UNMATCHED] = "unparsed",
    [LINE_TRUNCATED] = "truncated",       [LINE_SPLIT] = "split",
    [LINE_MISENCODED] = "wrong encoding", [LINE_MALFORMED] = "wrong format",
    [LINE_REJECTED] = "rejected"};

void line_report(struct logfile *c, enum line_issue issue, uint64_t position, const char *reason,
                 uint64_t now_ms)
{
    if (c->reports == NULL) {
        c->reports = xcalloc(LINE_ISSUES, sizeof *c->reports);
    }
    struct line_reports *r = &c->reports[issue];
    if (r->due_ms == 0) {
        r->due_ms = now_ms + SUMMARY_MS;
    }
    if (r->logged < (issue == LINE_FILTERED ? 1 : SINGLE_REPORTS_MAX)) {
        r->logged++;
        agent_log("%s, byte %" PRIu64 ": %s: %s", c->path, position, labels[issue], reason);
        return;
    }
    r->first = r->pending++ == 0 ? position : min_u64(r->first, position);
    r->last = max_u64(r->last, position);
}

void line_report_flush(struct logfile *c, uint64_t now_ms)
{
    for (size_t i = 0; c->reports != NULL && i < LINE_ISSUES; i++) {
        struct line_reports *r = &c->reports[i];
        if (now_ms < r->due_ms) {
            continue;
        }
        if (r->pending > 0) {
            agent_log("%s, bytes %" PRIu64 " to %" PRIu64 ": %s: %" PRIu64 " more record%s",
                      c->path, r->first, r->last, labels[i], r->pending,
                      r->pending == 1 ? "" : "s");
        }
        /* while the issue persists, summaries suffice */
        *r = r->pending > 0 ? (struct line_reports){now_ms + SUMMARY_MS, r->logged, 0, 0, 0}
                            : (struct line_reports){0};
    }
    if (now_ms == UINT64_MAX) {
        free(c->reports);
        c->reports = NULL;
    }
}
