#include "client/agent/log_format.h"

#include <stddef.h>
#include <string.h>

#define INSIDE "(?:[^\"\\\\]++|\\\\.)*+" /* the contents of a double-quoted string */
#define QUOTED "\"(" INSIDE ")\""
#define ACCESS "(\\S+) (\\S+) ([^\\[]+?) \\[([^\\]]+)\\] " QUOTED " (\\d+|-) (\\d+|-)"
/* program name and pid; absent in "message repeated" lines */
/* optional <facility.priority>, as FreeBSD writes it */
#define TAG "(?:([^\\s:\\[]+)(?:\\[(\\d+)\\])?: ?)?"
#define FACILITY "(?:(<\\d+\\.\\d+>) )?"
#define MESSAGE "((?s:.*))" /* the rest of the record, which may span lines */

const struct log_format log_formats[] = {
    {"COMMONAPACHELOG",
     ACCESS "(?: (.*))?",
     {"host", "ident", "authuser", "datetime", "request", "response", "bytes", ""},
     true},
    {"COMBINEDAPACHELOG",
     ACCESS " " QUOTED " " QUOTED "(?: (.*))?",
     {"host", "ident", "authuser", "datetime", "request", "response", "bytes", "referer", "agent",
      ""},
     true},
    {"APACHEERRORLOG",
     "\\[([^\\]]+)\\] \\[(?:([\\w.-]*):)?(\\w+)\\](?: \\[pid (\\d+)(?::tid (\\d+))?\\])?"
     "(?: \\[client ([^\\]]+)\\])? ?" MESSAGE,
     {"timestamp", "module", "severity", "processid", "threadid", "client", "message"},
     true},
    {"SYSLOG",
     "(<\\d{1,3}>)?([A-Z][a-z]{2} +\\d{1,2} \\d\\d:\\d\\d:\\d\\d(?:\\.\\d+)?) " FACILITY
     "(\\S+) " TAG MESSAGE,
     {"", "timestamp", "", "hostname", "program", "processid", "message"},
     false},
    {"RFC3339SYSLOG",
     "(<\\d{1,3}>)?(\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d(?:\\.\\d+)?(?:Z|[-+]\\d\\d:?\\d\\d)"
     ") " FACILITY "(\\S+) " TAG MESSAGE,
     {"", "timestamp", "", "hostname", "program", "processid", "message"},
     false},
    {"RFC5424SYSLOG",
     "<(\\d{1,3})>\\d{1,2} (\\S+) (\\S+) (\\S+) (\\S+) (\\S+) "
     "(-|(?:\\[(?:[^\\]\"]++|\"" INSIDE "\")*+\\])++)(?: (?:\\x{feff})?" MESSAGE ")?",
     {"priority", "timestamp", "hostname", "program", "processid", "messageid", "data", "message"},
     true},
    {.name = NULL}};

const struct log_format *log_format_find(const char *name)
{
    const struct log_format *f = log_formats;
    while (f->name != NULL && strcmp(f->name, name) != 0) {
        f++;
    }
    return f->name != NULL ? f : NULL;
}
