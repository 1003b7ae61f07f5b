/* steps.h: the single steps of convert.h, by the optionName that they have in a configuration. */
#ifndef SLUICE_AGENT_STEPS_H
#define SLUICE_AGENT_STEPS_H

#include <stdbool.h>

#include "client/agent/convert.h"
#include "client/agent/csv.h"
#include "client/agent/log_format.h"

struct source { /* where a text comes from */
    const char *host, *path;
};

struct step {
    const struct step_kind *kind;
    struct pattern *pattern;
    struct csv csv;
    struct strbuf *names; /* of the fields, as `"name":` */
    size_t n_names;
    const struct log_format *format;
    const char *delimiter;
    char *metadata;    /* JSON */
    const char *doubt; /* about the last text; NULL: none */
    bool pretty, no_trim, escape, time, dash_is_null;
};

/* option: one of dataProcessingOptions, which must outlive the step. False: e says what is wrong with it;
 * step_close() is called also then. */
bool step_open(struct step *s, const json_t *option, struct convert_error *e);
void step_close(struct step *s);
enum converted step_run(struct step *s, const struct source *from, const char *p, size_t n,
                        struct strbuf *out);
void step_explain(const struct step *s, struct strbuf *out);
/* Is there such a name in any option? */
bool step_knows(const char *name);

#endif
