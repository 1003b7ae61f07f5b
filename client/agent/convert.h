/* convert.h: transforms a record before it is sent, by applying the dataProcessingOptions in order.
 * Each step maps a UTF-8 string without a final line terminator to another. */
#ifndef SLUICE_AGENT_CONVERT_H
#define SLUICE_AGENT_CONVERT_H

#include <jansson.h>
#include <stddef.h>

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

struct convert;

enum convert_result {
    CONVERT_DONE,
    CONVERT_DROPPED, /* filtered out by KEEP or DROP */
    /* LOGTOJSON or CSVTOJSON cannot parse the line, and has wrapped it as {"unparsed": LINE} */
    CONVERT_UNMATCHED
};

/* An error in dataProcessingOptions: the option's index, the offending key (NULL for the whole
 * option), and the message. */
struct convert_error {
    size_t option;
    const char *name;
    char err[ERR_MAX];
};

struct record_origin { /* where a record was read */
    const char *host;  /* set by convert_text() */
    const char *path;
    const char *container_names; /* see container_names.h; may be NULL */
    const char *stream, *time;   /* of an entry in a container's log; stream is NULL for others */
    const struct csv_layout
        *csv_layout;   /* the file's header, for the first CSVTOJSON; may be NULL */
    bool is_csv_title; /* the record is above that header, and is not a row */
};

/* Creates a converter from the JSON array `options`, which must outlive it. `host` is this
 * machine's name. Returns NULL and fills e on error. */
struct convert *convert_open(const json_t *options, const char *host, struct convert_error *e);
void convert_close(struct convert *c); /* accepts NULL */
/* Converts one record of n bytes. Unless it is dropped, sets *out and *out_n,
 * which are valid until the next call. */
enum convert_result convert_text(struct convert *c, const struct record_origin *origin,
                                 const char *p, size_t n, const char **out, size_t *out_n);
/* Returns true if a step uses the container_names of a record's origin. */
bool convert_needs_container(const struct convert *c);
/* Returns the first CSVTOJSON step, or NULL if there is none. Accepts NULL. */
struct convert_step *convert_find_csv_step(const struct convert *c);
/* Returns a warning if the last record may have been parsed wrongly, otherwise NULL. */
const char *convert_warning(const struct convert *c);
/* Appends a one-sentence description of each step to out. */
void convert_explain(const struct convert *c, struct strbuf *out);

#endif
