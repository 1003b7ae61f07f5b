/* text.h: converts log text to UTF-8. */
#ifndef SLUICE_AGENT_TEXT_H
#define SLUICE_AGENT_TEXT_H

#include <stddef.h>

#include "proto/util/strbuf.h"

/* p as UTF-8: a byte that is none counts as Windows-1252, which Latin-1 is a part of. */
void text_add_utf8(struct strbuf *t, const char *p, size_t n);

#endif
