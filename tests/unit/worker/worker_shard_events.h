/* worker_shard_events.h: passes records with keys and tombstones to the fixture's shard. */
#ifndef WORKER_SHARD_EVENTS_H
#define WORKER_SHARD_EVENTS_H

#include "worker_shard_fixture.h"

#define NO_KEY BATCH_NO_KEY
#define TOMBSTONE ""

/* The records that follow the fixture's checkpoint. Zero-initialize it. */
struct event_list {
    struct sluice_consumer_record *v;
    size_t n;
};

/* Returns a copy in which ' stands for ", and ~ for a zero byte. */
static inline char *unescape_event(const char *text)
{
    char *copy = xstrdup(text);
    for (size_t i = 0; text[i] != '\0'; i++) {
        copy[i] = text[i] == '\'' ? '"' : text[i] == '~' ? '\0' : text[i];
    }
    return copy;
}

static inline void events_add(struct event_list *list, struct delivery_fixture *g, const char *key,
                              const char *value)
{
    static const struct batch_extras null_value = {.null_value = true};
    list->v = xrealloc(list->v, (list->n + 1) * sizeof *list->v);
    list->v[list->n++] =
        (struct sluice_consumer_record){.key = unescape_event(key),
                                        .key_len = strlen(key),
                                        .data = unescape_event(value),
                                        .data_len = strlen(value),
                                        .extras = value[0] == '\0' ? &null_value : NULL,
                                        .offset = g->n,
                                        .time_ms = 1700000000000 + g->n,
                                        .subs = 1};
    g->n++;
}

/* Adds pairs of a key and a value. */
#define EVENTS(list, g, ...) events_add_pairs(list, g, (const char *const[]){__VA_ARGS__, NULL})
static inline void events_add_pairs(struct event_list *list, struct delivery_fixture *g,
                                    const char *const *pairs)
{
    for (; *pairs != NULL; pairs += 2) {
        events_add(list, g, pairs[0], pairs[1]);
    }
}

static inline void events_clear(struct event_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        free((void *)(uintptr_t)list->v[i].key);
        free((void *)(uintptr_t)list->v[i].data);
    }
    free(list->v);
    *list = (struct event_list){0};
}

/* Passes the records after the checkpoint, and lets the buffer interval end. Nothing is retried. */
static inline enum shard_result events_deliver(const struct event_list *list,
                                               struct delivery_fixture *g)
{
    size_t left = g->n - g->saved.offset;
    const struct sluice_consumer_records records = {.v = list->v + list->n - left, .n = left};
    g->given = g->n;
    enum shard_result result = delivery_shard_process(g->shard, &records);
    g->ms += g->delivery.buffer_ms;
    return result == SHARD_DONE ? delivery_shard_process(g->shard, &records) : result;
}

static inline const char *shard_reason(struct delivery_fixture *g)
{
    Sluice__JobState state;
    delivery_shard_get_state(g->shard, &state);
    return state.reason;
}

#define assert_contains(text, part) \
    do { \
        if (strstr(text, part) == NULL) { \
            fail_msg("'%s' lacks '%s'", text, part); \
        } \
    } while (0)

#endif
