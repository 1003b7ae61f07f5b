#include "client/agent/metrics.h"

#include <inttypes.h>

#include "proto/base.h"

uint64_t flow_lag_bytes(const struct flow *f)
{
    const struct logfile *c;
    uint64_t n = 0;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        uint64_t size = max_u64(logfile_data_size(c), c->listed_size);
        bool counts = c->unzip == NULL && !c->footer && c->ino != 0 && size > c->acked.position;
        n += counts ? size - c->acked.position : 0;
    }
    return n;
}

static uint64_t count_followed_files(const struct flow *f)
{
    const struct logfile *c;
    uint64_t n = 0;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        n += c->matched || c->fd >= 0;
    }
    return n;
}

static void print_agent_counter(struct strbuf *out, const char *name, const char *help,
                                uint64_t value)
{
    strbuf_printf(out, "# HELP %s %s.\n# TYPE %s counter\n%s %" PRIu64 "\n", name, help, name, name,
                  value);
}

void metrics_print(struct flow *flows, size_t n, const struct retained_entries *retained,
                   struct strbuf *out)
{
    static const struct {
        const char *name, *type, *help;
    } metrics[] = {
        {"lines_total", "counter", "Lines or multiline records read"},
        {"bytes_total", "counter", "Bytes read from files"},
        {"records_total", "counter", "Records stored in the stream"},
        {"behind_bytes", "gauge", "Bytes in files that are not yet stored in the stream (lag)"},
        {"files", "gauge", "Files being followed"},
        {"rotations_total", "counter", "Files that were renamed, or truncated and rewritten"},
        {"dropped_total", "counter",
         "Lines omitted by KEEP, DROP or skipHeaderLines, as CSV headers, or for being blank"},
        {"unmatched_total", "counter",
         "Lines sent as unparsed, because they do not match the format"},
        {"truncated_total", "counter",
         "Lines truncated because they exceeded the maximum record size"},
        {"refused_total", "counter",
         "Records that the stream rejected as invalid or too large, which are retried"},
        {"lost_bytes_total", "counter",
         "Bytes lost because their files were deleted or replaced before they were read"},
        {"retries_total", "counter", "Records retried after the stream rejected them"},
        {"lost_files_total", "counter",
         "Files that vanished or became unreadable, and had or may have had unread data"},
        {"read_errors_total", "counter", "Failed attempts to open or read a file or directory"},
        {"split_total", "counter", "Records that were sent without all their parts joined"},
        {"encoding_errors_total", "counter", "Records that were not in the expected encoding"},
        {"malformed_total", "counter", "Records that were sent but not in the expected format"},
    };
    for (size_t m = 0; m < ARRAY_LEN(metrics); m++) {
        strbuf_printf(out, "# HELP sluice_agent_%s %s.\n# TYPE sluice_agent_%s %s\n",
                      metrics[m].name, metrics[m].help, metrics[m].name, metrics[m].type);
        for (size_t i = 0; i < n; i++) {
            const struct flow *f = &flows[i];
            const struct flow_counts *c = &f->counts;
            const uint64_t values[ARRAY_LEN(metrics)] = {c->lines,
                                                         c->bytes,
                                                         f->queue.records,
                                                         flow_lag_bytes(f),
                                                         count_followed_files(f),
                                                         c->rotations,
                                                         c->issues[LINE_FILTERED],
                                                         c->issues[LINE_UNMATCHED],
                                                         c->issues[LINE_TRUNCATED],
                                                         f->queue.refused,
                                                         c->lost_bytes,
                                                         f->queue.retried,
                                                         c->lost_files,
                                                         c->read_errors,
                                                         c->issues[LINE_SPLIT],
                                                         c->issues[LINE_MISENCODED],
                                                         c->issues[LINE_MALFORMED]};
            strbuf_printf(out, "sluice_agent_%s{flow=\"%zu\",stream=\"%s\"} %" PRIu64 "\n",
                          metrics[m].name, i + 1, f->settings->stream, values[m]);
        }
    }
    print_agent_counter(out, "sluice_agent_unsent_files_total",
                        "Files that left the configuration, and had or may have had unsent data",
                        retained->unsent_files);
    print_agent_counter(out, "sluice_agent_unsent_bytes_total",
                        "Unsent bytes in files that left the configuration",
                        retained->unsent_bytes);
}
