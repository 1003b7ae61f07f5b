/* moment.h: times as people type them and as programs print them. */
#ifndef SLUICE_MOMENT_H
#define SLUICE_MOMENT_H

#include <stdbool.h>
#include <stdint.h>

#define MOMENT_FORMS "2026-01-31T12:00:00Z or +02:00, seconds or milliseconds since 1970, or -5m (s, m, h, d, w)"

/* Without an offset a date is UTC; a number from 10^11 on counts milliseconds; "-5m" is so long before now_ms. */
bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ms);

#endif
