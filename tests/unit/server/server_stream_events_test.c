/* Tests the controller's per-stream event history. It keeps and logs the latest events, and forgets
 * deleted streams. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/control/streams/stream_events.h"

static struct {
    unsigned lines;
    char last[512];
} written;

static uint64_t no_time(struct env *env)
{
    (void)env;
    return 0;
}

static void write_log(struct env *env, const char *line, size_t n)
{
    (void)env;
    written.lines++;
    snprintf(written.last, sizeof written.last, "%.*s", (int)n, line);
}

static const struct env_ops ops = {.wall_ms = no_time, .log = write_log};
static struct env env = {.ops = &ops};
static const struct log to = {.env = &env, .node = 1, .level = LOG_INFO};

static struct stream_event hot_key(uint64_t ms, uint32_t shard, uint8_t key)
{
    return (struct stream_event){.kind = STREAM_EVENT_HOT_KEY,
                                 .ms = ms,
                                 .shard = shard,
                                 .key = {.b = {key}},
                                 .key_name = "noisy",
                                 .permille = 800};
}

static void the_last_events_are_kept(void **state)
{
    (void)state;
    struct id_table all = {0};
    const struct map_stream s = {.id = {7}, .name = "orders"};
    written.lines = 0;
    assert_null(stream_events(&all, &s));
    for (uint32_t i = 0; i < 25; i++) {
        const struct stream_event e = {.ms = i, .from = i, .to = i + 1};
        stream_event_record(&all, &to, &s, &e);
    }
    const struct stream_events *x = stream_events(&all, &s);
    assert_int_equal(x->n, STREAM_EVENTS_KEPT);
    assert_int_equal(x->last[0].ms, 15);
    assert_int_equal(x->last[9].ms, 24);
    assert_int_equal(written.lines, 25);
    assert_non_null(strstr(written.last, "stream=orders from_mibps=24 to_mibps=25"));
    const struct stream_event move = {
        .kind = STREAM_EVENT_REPLICA, .shard = 3, .from = 1, .to = 4, .reason = PLANNER_ZONES};
    stream_event_record(&all, &to, &s, &move);
    assert_non_null(strstr(written.last, "stream=orders shard=3 from=1 to=4 reason=zones"));
    stream_events_forget(&all);
    assert_null(stream_events(&all, &s));
}

/* A hot key is detected every second but logged only once per interval. */
static void hot_key_events_are_rate_limited(void **state)
{
    (void)state;
    struct id_table all = {0};
    const struct map_stream s = {.id = {7}, .name = "orders"};
    written.lines = 0;
    for (uint64_t ms = 1000; ms <= STREAM_EVENT_REPEAT_MS; ms += 1000) {
        struct stream_event e = hot_key(ms, 5, 1);
        stream_event_record(&all, &to, &s, &e);
        e = hot_key(ms, 6, 1);
        stream_event_record(&all, &to, &s, &e);
    }
    assert_int_equal(written.lines, 2);
    assert_non_null(strstr(written.last, "stream=orders shard=6"));
    assert_non_null(strstr(written.last, "percent=80"));
    assert_null(strstr(written.last, "noisy")); /* partition keys are encrypted on disk */
    struct stream_event e = hot_key(STREAM_EVENT_REPEAT_MS + 2000, 5, 1);
    stream_event_record(&all, &to, &s, &e);
    assert_int_equal(written.lines, 3);
    for (uint64_t ms = 2 * STREAM_EVENT_REPEAT_MS; ms < 3 * STREAM_EVENT_REPEAT_MS; ms += 1000) {
        for (uint32_t shard = 0; shard < 50; shard++) { /* more shards than the history holds */
            e = hot_key(ms, shard, 1);
            stream_event_record(&all, &to, &s, &e);
        }
    }
    assert_in_range(written.lines, 3 + STREAM_EVENTS_KEPT, 3 + 2 * STREAM_EVENTS_KEPT);
    stream_events_forget(&all);
}

static void streams_that_are_gone_are_forgotten(void **state)
{
    (void)state;
    enum { STREAMS = 40 };
    struct id_table all = {0};
    struct map_stream kept[STREAMS / 2] = {0}, deleted[STREAMS / 2] = {0};
    for (unsigned i = 0; i < STREAMS; i++) {
        struct map_stream *s = i % 2 == 0 ? &kept[i / 2] : &deleted[i / 2];
        snprintf(s->name, sizeof s->name, "s%02u", i);
        s->id[0] = (uint8_t)(i + 1);
        s->id[3] = (uint8_t)(i * 37);
        stream_events_get_or_create(&all, s)->capacity = i;
    }
    for (unsigned i = 0; i < STREAMS / 2; i++) {
        stream_events_forget_stream(&all, &deleted[i]);
    }
    assert_int_equal(all.n, STREAMS / 2);
    for (unsigned i = 0; i < STREAMS / 2; i++) {
        assert_int_equal(stream_events(&all, &kept[i])->capacity, 2 * i);
        assert_null(stream_events(&all, &deleted[i]));
    }
    stream_events_forget(&all);
    assert_int_equal(all.cap, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_events_are_kept),
        cmocka_unit_test(hot_key_events_are_rate_limited),
        cmocka_unit_test(streams_that_are_gone_are_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
