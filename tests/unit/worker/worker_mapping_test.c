/* One shard of a mapping, step by step: what a batch is, when a call is one of the retries, and who waits for whom. The storms are in
 * worker_mapping_sim_test.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/worker/functions/mapping_impl.h"
#include "proto/crc32c.h"

enum { START_MS = 1000000 };

struct scene {
    struct mapping mapping;
    struct memory memory;
    struct mapping_world world;
    struct mapping_shard *s;
    uint64_t ms, next; /* offset */
    struct mapping_call calls[MAPPING_LANES_MAX];
    bool calling[MAPPING_LANES_MAX];
    unsigned n_calls, messages;
    char message[2000];
    struct sluice_consumer_position saved;
    uint8_t note[4096];
    size_t note_len;
    char log[8192];
};

static void call(void *user, const struct mapping_call *c)
{
    struct scene *g = user;
    g->calls[c->lane] = *c;
    g->calling[c->lane] = true;
    g->n_calls++;
}
static void fail_batch(void *user, uint32_t lane, const char *message)
{
    struct scene *g = user;
    (void)lane;
    g->messages++;
    snprintf(g->message, sizeof g->message, "%s", message);
}
static void save(void *user, const struct mapping_save *m)
{
    struct scene *g = user;
    g->saved = m->checkpoint != NULL ? *m->checkpoint : g->saved;
    memcpy(g->note, m->note, m->note_len);
    g->note_len = m->note_len;
}
static uint64_t now_ms(void *user)
{
    return ((struct scene *)user)->ms;
}
static uint64_t retention_ms(void *user)
{
    (void)user;
    return 3600000;
}
static uint64_t random_number(void *user)
{
    (void)user;
    return 0;
}
static void log_line(void *user, const char *line)
{
    struct scene *g = user;
    size_t n = strlen(g->log);
    snprintf(g->log + n, sizeof g->log - n, "%s\n", line);
}

static void opens(struct scene *g)
{
    g->s = mapping_shard_open(
        &g->mapping, &g->world, 0,
        &(struct mapping_past){.checkpoint = g->saved, .note = g->note, .note_len = g->note_len});
    mapping_shard_created(g->s, 1600000000);
    g->next = g->saved.offset;
}

static struct scene *scene(struct mapping m)
{
    struct scene *g = xcalloc(1, sizeof *g);
    g->ms = START_MS;
    g->memory.max = 1 << 20;
    m.source =
        (struct event_source){.account = "1", .region = "r", .stream = "orders", .function = "f"};
    m.lanes = m.lanes != 0 ? m.lanes : 1;
    m.batch_records = m.batch_records != 0 ? m.batch_records : 10;
    m.memory = &g->memory;
    g->mapping = m;
    g->world = (struct mapping_world){call,         fail_batch,    save,     now_ms, now_ms,
                                      retention_ms, random_number, log_line, g};
    opens(g);
    return g;
}

static void closes(struct scene *g)
{
    mapping_shard_close(g->s);
    assert_int_equal(atomic_load(&g->memory.used), 0);
    free(g);
}

/* Gives n records of a key; returns how many were taken. */
static size_t give(struct scene *g, const char *key, size_t n)
{
    struct sluice_consumer_record v[100];
    for (size_t i = 0; i < n; i++) {
        v[i] = (struct sluice_consumer_record){.key = key,
                                               .key_len = strlen(key),
                                               .data = "data",
                                               .data_len = 4,
                                               .offset = g->next + i,
                                               .time_ms = g->ms,
                                               .subs = 1};
    }
    size_t taken = mapping_shard_take(g->s, &(struct sluice_consumer_records){.n = n, .v = v}, 0);
    g->next += taken;
    return taken;
}

/* All that can happen now does, saves included. */
static void step(struct scene *g)
{
    for (int i = 0; i < 5; i++) {
        mapping_shard_step(g->s);
        if (g->s->saving) {
            mapping_shard_saved(g->s, 0);
        }
    }
}

static void answers(struct scene *g, uint32_t lane, enum function_outcome outcome,
                    const char *payload)
{
    assert_true(g->calling[lane]);
    g->calling[lane] = false;
    mapping_shard_called(
        g->s, lane,
        &(struct mapping_answer){
            .outcome = outcome, .payload = payload, .len = strlen(payload), .why = "why"});
    step(g);
}

static void later(struct scene *g, uint64_t ms)
{
    g->ms += ms;
    step(g);
}

/* Everything is done and saved. */
static void is_done(struct scene *g)
{
    later(g, 1000);
    assert_true(mapping_shard_done(g->s));
}

/* A key of this lane, of two. */
static const char *key_of(uint32_t lane)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f"};
    size_t i = 0;
    while (crc32c(0, keys[i], 1) % 2 != lane) {
        i++;
    }
    return keys[i];
}

/* ---- stories ----------------------------------------------------------------------------------- */

static void test_batches(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.batch_records = 10, .window_ms = 5000});
    give(g, "a", 3);
    later(g, 4999);
    assert_int_equal(g->n_calls, 0);
    later(g, 1); /* the window is over */
    assert_int_equal(g->calls[0].n, 3);
    give(g, "a", 15);
    answers(g, 0, FUNCTION_ANSWERED, "");
    assert_int_equal(g->saved.offset, 3);
    assert_int_equal(g->calls[0].n, 10); /* full */
    answers(g, 0, FUNCTION_ANSWERED, "");
    assert_false(g->calling[0]);
    later(g, 5000); /* the next window began when the call had ended */
    assert_int_equal(g->calls[0].n, 5);
    answers(g, 0, FUNCTION_ANSWERED, "");
    is_done(g);
    assert_int_equal(g->saved.offset, 18);
    closes(g);
}

static void test_retries_are_counted_and_survive_the_worker(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.gives_up = true, .retries = 2, .failures = true});
    give(g, "a", 4);
    step(g);
    answers(g, 0, FUNCTION_AWAY, ""); /* is none */
    assert_false(g->calling[0]);
    later(g, 60000);
    answers(g, 0, FUNCTION_FAILED, "");
    later(g, 60000);
    answers(g, 0, FUNCTION_FAILED, "");
    mapping_shard_close(g->s);
    opens(g);
    give(g, "a", 9); /* more than before: the batch is the same */
    step(g);
    assert_int_equal(g->calls[0].n, 4);
    answers(g, 0, FUNCTION_FAILED, "");
    later(g, 60000);
    assert_int_equal(g->messages, 1);
    assert_non_null(strstr(g->message, "\"approximateInvokeCount\":3"));
    mapping_shard_failed(g->s, 0, "the queue is away");
    later(g, 60000);
    assert_int_equal(g->messages, 2);
    assert_int_equal(g->saved.offset, 0);
    mapping_shard_failed(g->s, 0, NULL);
    step(g);
    assert_int_equal(g->saved.offset, 4);
    assert_int_equal(g->calls[0].n, 5);
    answers(g, 0, FUNCTION_ANSWERED, "");
    Sluice__JobState told;
    mapping_shard_tell(g->s, &told);
    assert_true(told.records_failed == 4 && told.records_out == 5);
    closes(g);
}

static void test_halves(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.bisect = true, .gives_up = true});
    give(g, "a", 8);
    step(g);
    static const size_t sizes[] = {8, 4, 2, 1}; /* the first record fails */
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        assert_int_equal(g->calls[0].n, sizes[i]);
        answers(g, 0, FUNCTION_FAILED, "");
    }
    later(g, 1000);
    assert_non_null(strstr(g->log, "1 records from"));
    static const size_t rest[] = {1, 2, 4};
    for (size_t i = 0; i < ARRAY_LEN(rest); i++) {
        assert_int_equal(g->calls[0].n, rest[i]);
        answers(g, 0, FUNCTION_ANSWERED, "");
    }
    is_done(g);
    closes(g);
}

static void test_a_record_that_is_named_goes_alone(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.bisect = true, .partial = true, .gives_up = true});
    give(g, "a", 8);
    step(g);
    char sequence[SEQNO_TEXT_MAX], text[200];
    event_sequence(&g->s->source, g->calls[0].v[5], sequence);
    snprintf(text, sizeof text, "{\"batchItemFailures\":[{\"itemIdentifier\":\"%s\"}]}", sequence);
    answers(g, 0, FUNCTION_ANSWERED, text);
    assert_int_equal(g->saved.offset, 5);
    assert_int_equal(g->calls[0].n, 1);
    answers(g, 0, FUNCTION_ANSWERED, text);
    later(g, 1000);
    assert_int_equal(g->calls[0].n, 2);
    answers(g, 0, FUNCTION_ANSWERED, "");
    is_done(g);
    closes(g);
}

static void test_a_lane_that_fails_holds_up_no_other(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.lanes = 2, .batch_records = 5});
    const char *a = key_of(0), *b = key_of(1);
    give(g, a, 5);
    step(g);
    answers(g, 0, FUNCTION_FAILED, "");
    for (int i = 0; i < 20; i++) {
        assert_int_equal(give(g, a, 5), 5);
        assert_int_equal(give(g, b, 5), 5);
        step(g);
        answers(g, 1, FUNCTION_ANSWERED, "");
    }
    assert_int_equal(g->saved.offset, 0);
    Sluice__JobState told;
    mapping_shard_tell(g->s, &told);
    assert_int_equal(told.state, SLUICE__JOB_STATE__STATE__STUCK);
    assert_non_null(strstr(told.reason, "function 'f' failed: why; 1 tries"));
    assert_int_equal(told.records_out, 100);
    later(g, 60000);
    while (!mapping_shard_wants_anew(g->s)) { /* what it left out is to be read again */
        answers(g, 0, FUNCTION_ANSWERED, "");
    }
    assert_true(mapping_shard_settled(g->s));
    mapping_shard_close(g->s);
    opens(g);
    assert_true(g->next > 0 && g->next < 205);
    unsigned calls = g->n_calls;
    while (g->next < 205) {
        give(g, (g->next - 5) / 5 % 2 == 0 ? a : b, 5 - g->next % 5);
        step(g);
        assert_false(g->calling[1]); /* these are done */
        while (g->calling[0]) {
            answers(g, 0, FUNCTION_ANSWERED, "");
        }
    }
    is_done(g);
    assert_true(g->n_calls > calls);
    assert_int_equal(g->saved.offset, 205);
    closes(g);
}

static void test_records_that_are_too_old(void **state)
{
    (void)state;
    struct scene *g =
        scene((struct mapping){.age_ms = 60000, .failures = true, .window_ms = 300000});
    give(g, "a", 2);
    g->ms += 50000;
    give(g, "a", 2);
    later(g, 10001);
    later(g, 300000);
    assert_non_null(strstr(g->message, "RecordAgeExceeded"));
    assert_non_null(strstr(g->message, "\"batchSize\":4"));
    assert_int_equal(g->n_calls, 0);
    mapping_shard_failed(g->s, 0, NULL);
    step(g);
    assert_int_equal(g->saved.offset, 4);
    closes(g);
}

static void test_memory_is_bounded(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.batch_records = 100});
    g->memory.max = 20000;
    size_t taken = give(g, "a", 100);
    assert_true(taken > 5 && taken < 50);
    step(g); /* others wait for memory: the batch does not */
    assert_int_equal(g->calls[0].n, taken);
    answers(g, 0, FUNCTION_ANSWERED, "");
    assert_true(give(g, "a", 100) > 5);
    closes(g);
}

static void test_another_number_of_lanes(void **state)
{
    (void)state;
    struct scene *g = scene((struct mapping){.lanes = 2, .batch_records = 5});
    const char *a = key_of(0), *b = key_of(1);
    give(g, a, 5);
    give(g, b, 5);
    step(g);
    answers(g, 1, FUNCTION_ANSWERED, "");
    later(g, 1000);
    mapping_shard_close(g->s); /* the second lane is done, the first is not */
    memset(g->calling, 0, sizeof g->calling);
    g->mapping.lanes = 7;
    opens(g);
    assert_int_equal(g->next, 0);
    assert_int_equal(give(g, a, 5), 5);
    assert_int_equal(give(g, b, 5), 5);
    step(g);
    assert_true(g->calling[0] && !g->calling[1]);
    assert_int_equal(give(g, a, 5), 0);
    answers(g, 0, FUNCTION_ANSWERED, "");
    assert_int_equal(give(g, a, 5), 5);
    assert_int_equal(g->s->n_lanes, 7);
    closes(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batches),
        cmocka_unit_test(test_retries_are_counted_and_survive_the_worker),
        cmocka_unit_test(test_halves),
        cmocka_unit_test(test_a_record_that_is_named_goes_alone),
        cmocka_unit_test(test_a_lane_that_fails_holds_up_no_other),
        cmocka_unit_test(test_records_that_are_too_old),
        cmocka_unit_test(test_memory_is_bounded),
        cmocka_unit_test(test_another_number_of_lanes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
