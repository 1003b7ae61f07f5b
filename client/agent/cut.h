/* cut.h: finds the records in the bytes of a file: a line each, or several from one that begins a record to
 * the next that does. The file may be UTF-16 or UTF-32. No state is kept from one record to the next. */
#ifndef SLUICE_AGENT_CUT_H
#define SLUICE_AGENT_CUT_H

#include <stdbool.h>
#include <stddef.h>

#include "client/agent/pattern.h"
#include "client/common/encoding.h"
#include "proto/util/strbuf.h"

struct cutter {
    enum encoding_kind encoding;
    struct pattern *start; /* of a record of several lines; NULL: each line is one */
    bool as_is;            /* bytes stay as they are */
};
struct cut {
    size_t
        raw; /* bytes of the file that the record takes, with the end of its last line; 0: it may go on */
    size_t text; /* of these without that end */
};
/* The first record of n bytes. ended: nothing follows them. */
struct cut cut_record(const struct cutter *c, const char *p, size_t n, bool ended);
/* Behind the first line's end, or n if there is none. */
size_t cut_line(const struct cutter *c, const char *p, size_t n);
/* Does a line's end stand at the end of n bytes? */
bool cut_is_whole(const struct cutter *c, const char *p, size_t n);
/* A record's text as UTF-8 with \n between its lines. */
void cut_text(const struct cutter *c, const char *p, size_t n, struct strbuf *out);

#endif
