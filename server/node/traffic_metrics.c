/* See traffic_metrics.h. Valid names of users and roles need no escaping in a label. */
#include "server/node/traffic_metrics.h"

#include <inttypes.h>

#include "server/lane/traffic.h"

static const struct traffic_metric {
    const char *name, *type, *help;
    size_t offset;
    bool in_ms;
} metrics[] = {
    {"in_bytes_total", "counter", "Bytes written by",
     offsetof(struct traffic_row, bytes[QUOTA_BYTES_IN]), false},
    {"out_bytes_total", "counter", "Bytes read by",
     offsetof(struct traffic_row, bytes[QUOTA_BYTES_OUT]), false},
    {"throttled_seconds_total", "counter", "Time during which byte quotas delayed",
     offsetof(struct traffic_row, throttled_ms), true},
    {"connections", "gauge", "Open connections of", offsetof(struct traffic_row, connections),
     false},
    {"connections_refused_total", "counter", "Connections that quotas refused to",
     offsetof(struct traffic_row, connections_refused), false},
};

static void print_metric(const struct traffic_metric *m, bool of_users,
                         const struct traffic_row *rows, size_t n, size_t max, struct strbuf *out)
{
    const char *noun = of_users ? "user" : "account";
    strbuf_printf(out, "# HELP sluice_%s_%s %s the %s.\n# TYPE sluice_%s_%s %s\n", noun, m->name,
                  m->help, noun, noun, m->name, m->type);
    for (size_t i = 0, printed = 0; i < n && printed < max; i++) {
        if ((rows[i].user[0] != '\0') != of_users) {
            continue;
        }
        printed++;
        uint64_t value;
        memcpy(&value, (const char *)&rows[i] + m->offset, sizeof value);
        strbuf_printf(out, "sluice_%s_%s{account=\"%s%s%s\"} ", noun, m->name, rows[i].account,
                      of_users ? "\",user=\"" : "", rows[i].user);
        if (m->in_ms) {
            strbuf_printf(out, "%.3f\n", (double)value / 1e3);
        } else {
            strbuf_printf(out, "%" PRIu64 "\n", value);
        }
    }
}

void traffic_metrics_print(const struct traffic_row *rows, size_t n, size_t max, struct strbuf *out)
{
    for (size_t i = 0; i < ARRAY_LEN(metrics); i++) {
        print_metric(&metrics[i], true, rows, n, max, out);
        print_metric(&metrics[i], false, rows, n, max, out);
    }
}
