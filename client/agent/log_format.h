/* log_format.h: the patterns and field names of the log formats that LOGTOJSON supports. */
#ifndef SLUICE_AGENT_LOG_FORMAT_H
#define SLUICE_AGENT_LOG_FORMAT_H

#include <stdbool.h>

struct log_format {
    const char *name;
    /* regular expression for a whole record, with one capture group per field */
    const char *pattern;
    /* field names as in the Kinesis Agent, or "" for a group that goes to the field "unparsed";
     * NULL-terminated */
    const char *fields[11];
    bool dash_is_null; /* a field of "-" becomes JSON null */
};
extern const struct log_format log_formats[]; /* terminated by an entry whose name is NULL */
const struct log_format *log_format_find(const char *name); /* returns NULL for an unknown name */

#endif
