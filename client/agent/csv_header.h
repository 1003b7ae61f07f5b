/* csv_header.h: finds the headers and titles of a file that CSVTOJSON converts.
 *
 * The first header is among the skipHeaderLines, or precedes the first complete row. It is read
 * from the file, wherever reading starts. A later header replaces it, and the read position keeps
 * that header's offset. In a file that starts without a header, no line is taken for one. */
#ifndef SLUICE_AGENT_CSV_HEADER_H
#define SLUICE_AGENT_CSV_HEADER_H

#include "client/agent/csv_layout.h"
#include "client/agent/flow.h"

struct csv_header {
    struct convert_step *step;
    struct csv_layout layout; /* layout of the current header; zero if there is none */
    struct strbuf skipped;    /* the first of the skipHeaderLines, each followed by a NUL */
    uint64_t titles_end;      /* offset of the first header, if it is not skipped; otherwise 0 */
    /* offset of the first complete row if the skipped lines seem to be only titles; otherwise 0 */
    uint64_t doubtful_row;
    bool follows_reordered; /* an earlier file of this log had a header with another order */
    bool expected;          /* the file starts with a header, or with lines to skip */
    bool complete;          /* the file's first header or complete row has been read */
};

enum csv_line {
    CSV_LINE_ROW,
    CSV_LINE_TITLE,  /* text above the header that does not have its columns */
    CSV_LINE_OMITTED /* a header, empty columns above it, or a repeat of a skipped line */
};

/* Sets c->csv_header for the read position of the open log file c, unless it is set already or the
 * flow has no CSV files. Returns false if the file cannot be read now. */
bool csv_header_load(const struct flow *f, struct logfile *c);
void csv_header_free(struct csv_header *h); /* accepts NULL */
/* Checks the decoded record at offset `position` of c, and applies it if it is a header. Sets
 * *reason to a message about the record, or to NULL. */
enum csv_line csv_header_classify(struct logfile *c, uint64_t position, const struct strbuf *record,
                                  const char **reason);

#endif
