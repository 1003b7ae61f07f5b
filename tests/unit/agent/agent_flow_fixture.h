/* agent_flow_fixture.h: a flow of the agent on real files, without processes: time is told to it, and a stream
 * that is none takes the records. */
#ifndef SLUICE_AGENT_FLOW_FIXTURE_H
#define SLUICE_AGENT_FLOW_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/agent/checkpoint.h"
#include "proto/base.h"
#include "proto/util/err.h"

static char folder[64];
static struct strbuf got; /* all records that were put, in their order */
static struct flow flow;
static struct flow_settings settings;
static struct reader reader = {.way_bytes = WAY_BYTES};
static uint64_t now;

/* In place of the library's: a stream that takes everything at once. */
int sluice_publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                         sluice_put_cb cb, void *user)
{
    (void)s;
    strbuf_add(&got, r->data, r->data_len);
    cb(&(struct sluice_put_result){.message = ""}, user);
    return 0;
}

static inline const char *path(const char *name)
{
    static char p[200]; /* until the next call */
    snprintf(p, sizeof p, "%s/%s", folder, name);
    return p;
}

/* Numbered lines from a to b - 1, of some 60 bytes, at the end of a file. */
static inline void lines(const char *name, int a, int b)
{
    FILE *f = fopen(path(name), "a");
    assert_non_null(f);
    for (; a < b; a++) {
        fprintf(f, "line %d of a log that was written for a test of rotation\n", a);
    }
    fclose(f);
}

static inline void run(const char *command)
{
    char all[1500];
    snprintf(all, sizeof all, "cd %s && %s", folder, command);
    assert_int_equal(system(all), 0);
}

/* Reads once from each file. True: there may be more. */
static inline bool turn(void)
{
    struct content *c, *next;
    bool more = false;
    TAILQ_FOREACH_SAFE(c, &flow.contents, others, next)
    {
        more = flow_read(&flow, &reader, c, now) || more;
    }
    way_collect(&flow.way, now);
    return more;
}

/* The agent looks for files and reads all that is new, after some time. */
static inline void look_after(uint64_t ms)
{
    now += ms;
    flow_scan(&flow, now);
    while (turn()) {
    }
}

static inline void look(void)
{
    look_after(1000);
}

static inline void begin(const char *pattern, bool from_start)
{
    static char text[200], *patterns[] = {text};
    strcpy(text, path(pattern));
    settings = (struct flow_settings){.patterns = patterns,
                                      .n_patterns = 1,
                                      .stream = (char *)"s",
                                      .from_start = from_start,
                                      .poll_ms = 100,
                                      .scan_ms = 1000,
                                      .age_ms = 60000};
    flow_open(&flow, &settings);
    flow.keep_days = 7;
    flow.way.wake = eventfd(0, EFD_NONBLOCK);
}

static inline void end(void)
{
    close(flow.way.wake);
    way_drop(&flow.way);
    flow_close(&flow);
}

/* The agent was killed, and begins with its checkpoints after what `meanwhile` did. */
static inline void away(void (*meanwhile)(void))
{
    struct strbuf noted = {0};
    char why[ERR_MAX];
    checkpoint_print(&flow, 1, &noted);
    end();
    meanwhile();
    flow_open(&flow, &settings);
    flow.keep_days = 7;
    flow.way.wake = eventfd(0, EFD_NONBLOCK);
    assert_int_equal(checkpoint_take(&flow, 1, noted.data, noted.len, now, why), 0);
    strbuf_free(&noted);
}

/* Each line from a to b - 1 came once, and nothing else. */
static inline void came(int a, int b)
{
    int *seen = calloc((size_t)b + 1, sizeof *seen), number;
    strbuf_add(&got, "", 1);
    for (const char *p = got.data, *e; (e = strchr(p, '\n')) != NULL; p = e + 1) {
        if (sscanf(p, "line %d of", &number) != 1 || number < a || number >= b) {
            fail_msg("a record that is none: %.*s", (int)(e - p), p);
        }
        seen[number]++;
    }
    for (int i = a; i < b; i++) {
        if (seen[i] != 1) {
            fail_msg("line %d came %d times", i, seen[i]);
        }
    }
    strbuf_truncate(&got, 0);
    free(seen);
}

static inline int folder_new(void **state)
{
    (void)state;
    strcpy(folder, "/tmp/agent-rotation-XXXXXX");
    now = 1000;
    strbuf_truncate(&got, 0);
    return mkdtemp(folder) == NULL;
}

static inline int folder_drop(void **state)
{
    (void)state;
    end();
    run("rm -f app* new && rmdir $PWD");
    return 0;
}

#endif
