/* check.h: --check, which describes a configuration and previews the records of its files. */
#ifndef SLUICE_AGENT_CHECK_H
#define SLUICE_AGENT_CHECK_H

#include "client/agent/settings.h"
#include "proto/util/strbuf.h"

/* Appends a description of each flow, and the first records of its files, to out. Sends nothing and
 * changes no file. */
void check_explain(const struct agent_settings *s, const char *checkpoint_file, struct strbuf *out);

#endif
