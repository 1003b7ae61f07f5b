/* steps.h: the conversion steps of convert.h, one for each optionName in dataProcessingOptions. */
#ifndef SLUICE_AGENT_STEPS_H
#define SLUICE_AGENT_STEPS_H

#include <locale.h>
#include <stdbool.h>

#include "client/agent/convert.h"
#include "client/agent/csv.h"
#include "client/agent/log_format.h"

struct convert_step {
    const struct step_kind *kind;
    struct pattern *pattern;
    struct csv csv;
    struct strbuf *names; /* field names, each formatted as `"name":` */
    size_t n_names;
    locale_t letters; /* for comparing a CSV header with the names; may be 0 */
    /* CSVTOJSON only, otherwise NULL: the names as configured, and a buffer for each one's value */
    const char **plain_names;
    struct csv_value {
        struct strbuf text;
        bool present;
    } * values;
    const struct log_format *format;
    bool uses_format; /* `pattern` is that of `format`, not a matchPattern */
    const char *delimiter;
    char *metadata;      /* the metadata of ADDMETADATA, serialized as JSON */
    const char *warning; /* warning about the last record, or NULL */
    bool pretty, no_trim, escape, time, dash_is_null, needs_container;
};

/* Initializes a step from one element of dataProcessingOptions, which must outlive it. Returns
 * false and fills e if the option is invalid. The caller must call step_close() in both cases. */
bool step_open(struct convert_step *s, const json_t *option, struct convert_error *e);
void step_close(struct convert_step *s);
enum convert_result step_run(struct convert_step *s, const struct record_origin *from,
                             const char *p, size_t n, struct strbuf *out);
void step_explain(const struct convert_step *s, struct strbuf *out);
/* Returns true if any kind of option has a key with this name. */
bool step_is_known_key(const char *name);

#endif
