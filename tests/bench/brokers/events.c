/* See events.h. */
#include "events.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "load.h"

enum { TIME_AT = 12, TIME_DIGITS = 16, ITEM_SIZE_MAX = 128 };

static unsigned random_below(unsigned n)
{
    static uint64_t state = 1;
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(state >> 33) % n;
}

static const char *random_word(void)
{
    static const char *const words[] = {
        "garden", "kitchen", "outdoor", "office", "steel",  "cotton",  "black",   "compact",
        "lamp",   "table",   "cable",   "shirt",  "bottle", "charger", "blanket", "backpack"};
    return words[random_below(sizeof words / sizeof *words)];
}

static void write_event(char *event, size_t size)
{
    size_t n = (size_t)snprintf(
        event, size,
        "{\"time_us\":\"%016u\",\"customer\":\"user-%07u\",\"order\":\"%08x-%08x\","
        "\"address\":\"10.%u.%u.%u\",\"page\":\"/shop/%s/%s\",\"items\":[",
        random_below(1000000), random_below(1000000), random_below(INT32_MAX),
        random_below(INT32_MAX), random_below(256), random_below(256), random_below(256),
        random_word(), random_word());
    for (const char *comma = ""; size - n > ITEM_SIZE_MAX; comma = ",") {
        n += (size_t)snprintf(event + n, size - n,
                              "%s{\"sku\":%u,\"name\":\"%s %s\",\"quantity\":%u,\"price\":%u.99,"
                              "\"currency\":\"EUR\"}",
                              comma, random_below(100000), random_word(), random_word(),
                              1 + random_below(4), random_below(200));
    }
    n += (size_t)snprintf(event + n, size - n, "],\"note\":\"");
    while (n < size - 2) {
        n += (size_t)snprintf(event + n, size - n, "%s ", random_word());
    }
    event[size - 2] = '"';
    event[size - 1] = '}';
}

char *events_create(size_t size)
{
    char *events = size >= EVENT_SIZE_MIN ? calloc(EVENTS, size) : NULL;
    if (events == NULL) {
        load_fail("cannot create events of %zu bytes", size);
    }
    for (size_t i = 0; i < EVENTS; i++) {
        write_event(events + i * size, size);
    }
    return events;
}

void event_set_time(char *event, int64_t us)
{
    for (int i = TIME_DIGITS - 1; i >= 0; i--, us /= 10) {
        event[TIME_AT + i] = (char)('0' + us % 10);
    }
}

int64_t event_time(const char *event)
{
    return strtoll(event + TIME_AT, NULL, 10);
}
