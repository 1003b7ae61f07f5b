/* record_split.h: splits a file's bytes into records. A record is one line, or all lines from one
 * that matches a start pattern up to the next that does. The file may be UTF-16 or UTF-32. No state
 * is kept between records. */
#ifndef SLUICE_AGENT_RECORD_SPLIT_H
#define SLUICE_AGENT_RECORD_SPLIT_H

#include <stdbool.h>
#include <stddef.h>

#include "client/agent/pattern.h"
#include "client/common/encoding.h"
#include "proto/util/strbuf.h"

struct record_splitter {
    enum encoding_kind encoding;
    /* matches the first line of a multi-line record; NULL if each line is a record */
    struct pattern *start;
    bool as_is; /* pass bytes through without converting the encoding or line terminators */
};
struct record_span {
    /* length of the record in the file, with its final line terminator; 0 if incomplete */
    size_t raw_len;
    size_t text; /* raw_len without the final line terminator */
};
/* Returns the length of the first record in the n bytes at p. `ended` means that no more data
 * follows, so that an unterminated record counts as complete. */
struct record_span split_record(const struct record_splitter *c, const char *p, size_t n,
                                bool ended);
/* Returns the offset after the first line terminator, or n if there is none. */
size_t split_line(const struct record_splitter *c, const char *p, size_t n);
/* Returns true if the n bytes at p end with a line terminator. */
bool split_ends_in_newline(const struct record_splitter *c, const char *p, size_t n);
/* Appends a record to out as UTF-8 with \n between its lines, or unchanged if c->as_is is set. */
void split_decode_record(const struct record_splitter *c, const char *p, size_t n,
                         struct strbuf *out);

#endif
