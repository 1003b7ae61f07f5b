/* text.h: converts log text to UTF-8. */
#ifndef SLUICE_AGENT_TEXT_H
#define SLUICE_AGENT_TEXT_H

#include <stddef.h>

#include "proto/util/strbuf.h"

/* Appends the n bytes at p as UTF-8. Invalid bytes are decoded as Windows-1252, a superset of
 * Latin-1. */
void text_add_utf8(struct strbuf *t, const char *p, size_t n);

#endif
