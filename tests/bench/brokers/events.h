/* events.h: keyed JSON events, which resemble a shop's orders. */
#ifndef TESTS_BENCH_BROKERS_EVENTS_H
#define TESTS_BENCH_BROKERS_EVENTS_H

#include <stddef.h>
#include <stdint.h>

/* There are more events than a batch holds, so a codec never sees one twice. */
enum { EVENTS = 1 << 15, EVENT_SIZE_MIN = 256, EVENT_KEY_AT = 42, EVENT_KEY_SIZE = 12 };

/* Returns EVENTS consecutive events of `size` bytes each, the same in every run. */
char *events_create(size_t size);
void event_set_time(char *event, int64_t us);
int64_t event_time(const char *event);

#endif
