/* check.h: a configuration in words, and what the first lines of its files become. */
#ifndef SLUICE_AGENT_CHECK_H
#define SLUICE_AGENT_CHECK_H

#include "client/agent/settings.h"
#include "proto/util/strbuf.h"

/* Reads the files, and changes nothing. */
void check_explain(const struct agent_settings *s, const char *checkpoint_file, struct strbuf *out);

#endif
