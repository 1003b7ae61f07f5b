/* moment.h: parses timestamps in the forms that users type and other programs print. */
#ifndef SLUICE_MOMENT_H
#define SLUICE_MOMENT_H

#include <stdbool.h>
#include <stdint.h>

#define MOMENT_FORMS "2026-01-31T12:00:00Z, Unix time in s or ms, or -5m for 5 minutes ago"

/* Parses a time into ms since the epoch. A date without an offset is UTC. A number is seconds, or
 * milliseconds from 10^11 up. "-5m", "5m ago", "5 minutes ago" and "now" are relative to now_ms.
 * Returns false if the text is invalid. */
bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ms);

#endif
