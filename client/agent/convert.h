/* convert.h: what becomes of a line before it is sent: dataProcessingOptions, in their order. Each step
 * takes a text without its line's end, in UTF-8, and makes another of it. */
#ifndef SLUICE_AGENT_CONVERT_H
#define SLUICE_AGENT_CONVERT_H

#include <jansson.h>
#include <stddef.h>

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

struct convert;

enum converted {
    CONVERT_DONE,
    CONVERT_DROPPED,  /* KEEP or DROP wants it so */
    CONVERT_UNMATCHED /* LOGTOJSON cannot read it: the Kinesis Agent leaves such lines out */
};

/* What is wrong with the options: which one, which name in it (NULL: the option as a whole), and why. */
struct convert_error {
    size_t option;
    const char *name;
    char why[ERR_MAX];
};

/* options: a JSON array, which must outlive it. host: the machine's name. NULL: e says why. */
struct convert *convert_open(const json_t *options, const char *host, struct convert_error *e);
void convert_close(struct convert *c); /* NULL: nothing */
/* Converts n bytes of a line or of several. path: its file. *out and *out_n are valid until the next call. */
enum converted convert_text(struct convert *c, const char *path, const char *p, size_t n,
                            const char **out, size_t *out_n);
/* Why the last text may have been read wrongly; NULL: nothing says so. */
const char *convert_doubt(const struct convert *c);
/* One sentence for each step. */
void convert_explain(const struct convert *c, struct strbuf *out);

#endif
