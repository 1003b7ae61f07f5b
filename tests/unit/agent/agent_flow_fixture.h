/* agent_flow_fixture.h: runs one flow of the agent in the test's process, on real files, with a
 * manual clock and a fake stream. */
#ifndef SLUICE_AGENT_FLOW_FIXTURE_H
#define SLUICE_AGENT_FLOW_FIXTURE_H

#include <fcntl.h>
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
#include "client/agent/convert.h"
#include "proto/base.h"
#include "proto/util/err.h"

static char test_dir[64];
static struct strbuf published; /* data of all published records, concatenated in order */
static struct flow flow;
static struct retained_entries retained;
static struct flow_settings settings;
static struct flow_reader reader = {.queue_bytes_max = SEND_QUEUE_BYTES_MAX};
static uint64_t now;
static int put_code; /* result of the following puts */
static int saved_stderr = -1;

/* Replaces the library's function: appends the record to `published` and acknowledges it
 * immediately, unless put_code is an error. */
int sluice_publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                         sluice_put_cb cb, void *user)
{
    (void)s;
    strbuf_add(&published, r->data, put_code == 0 ? r->data_len : 0);
    cb(&(struct sluice_put_result){.code = put_code, .message = ""}, user);
    return 0;
}

static inline const char *path(const char *name)
{
    static char p[200]; /* the result is valid until the next call */
    snprintf(p, sizeof p, "%s/%s", test_dir, name);
    return p;
}

/* Appends lines numbered a to b - 1, of about 60 bytes each, to the file. */
static inline void append_lines(const char *name, int a, int b)
{
    FILE *f = fopen(path(name), "a");
    assert_non_null(f);
    for (; a < b; a++) {
        fprintf(f, "line %d of a log that was written for a test of rotation\n", a);
    }
    fclose(f);
}

static inline void run_shell(const char *command)
{
    char all[1500];
    snprintf(all, sizeof all, "cd %s && %s", test_dir, command);
    assert_int_equal(system(all), 0);
}

/* Reads once from each file. Returns true if more data may be available. */
static inline bool read_files_once(void)
{
    bool more = flow_read(&flow, &reader, now);
    send_queue_collect(&flow.queue, now);
    return more;
}

/* Advances the clock by `ms`, then has the agent scan for files and read all new data. */
static inline void scan_after(uint64_t ms)
{
    now += ms;
    flow_scan(&flow, now);
    while (read_files_once()) {
    }
}

static inline void scan_and_read(void)
{
    scan_after(1000);
}

static inline void start_flow(const char *pattern, bool from_start)
{
    static char text[200], *patterns[] = {text};
    strcpy(text, path(pattern));
    settings = (struct flow_settings){.patterns = patterns,
                                      .n_patterns = 1,
                                      .stream = (char *)"s",
                                      .from_end = !from_start,
                                      .poll_ms = 100,
                                      .scan_ms = 1000,
                                      .age_ms = 60000};
    flow_open(&flow, &settings);
    flow.keep_days = 7;
    flow.queue.wake_fd = eventfd(0, EFD_NONBLOCK);
}

static inline void stop_flow(void)
{
    close(flow.queue.wake_fd);
    send_queue_free(&flow.queue);
    flow_close(&flow);
    retained_free(&retained);
}

/* Opens the flow again after a change of `settings`. */
static inline void reopen(void)
{
    stop_flow();
    flow_open(&flow, &settings);
    flow.keep_days = 7;
    flow.queue.wake_fd = eventfd(0, EFD_NONBLOCK);
}

static inline void set_options(const char *json)
{
    struct convert_error e;
    settings.options = json_loads(json, 0, NULL);
    settings.convert = convert_open(settings.options, "host", &e);
    assert_non_null(settings.convert);
}

/* Simulates a kill of the agent, calls `during_downtime`, and restarts the agent from its
 * checkpoints. */
static inline void restart_after(void (*during_downtime)(void))
{
    struct strbuf checkpoints = {0};
    char err[ERR_MAX];
    checkpoint_print(&flow, 1, &retained, &checkpoints);
    stop_flow();
    during_downtime();
    flow_open(&flow, &settings);
    flow.keep_days = 7;
    flow.queue.wake_fd = eventfd(0, EFD_NONBLOCK);
    assert_int_equal(
        checkpoint_load(&flow, 1, &retained, checkpoints.data, checkpoints.len, now, err), 0);
    strbuf_free(&checkpoints);
}

/* Asserts that lines a to b - 1, and no others, were each published exactly once. Clears
 * `published`. */
static inline void assert_lines_published(int a, int b)
{
    int *seen = calloc((size_t)b + 1, sizeof *seen), number;
    strbuf_add(&published, "", 1);
    for (const char *p = published.data, *e; (e = strchr(p, '\n')) != NULL; p = e + 1) {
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
    strbuf_truncate(&published, 0);
    free(seen);
}

/* Asserts that the published data equals `expected`, then clears it. */
static inline void assert_published_text(const char *expected)
{
    strbuf_add(&published, "", 1);
    assert_string_equal(published.data, expected);
    strbuf_truncate(&published, 0);
}

static const char *downtime_command;

static inline void run_downtime_command(void)
{
    run_shell(downtime_command);
}

/* Restarts the agent, and runs a shell command while it is stopped. */
static inline void restart_around(const char *command)
{
    downtime_command = command;
    restart_after(run_downtime_command);
}

/* Scans until every missing file has been found or given up. */
static inline void settle(void)
{
    scan_and_read();
    scan_and_read();
    scan_after(11000);
    scan_after(11000);
}

/* Redirects the agent's log to a file until the next assert_logged(). */
static inline void capture_log(void)
{
    int fd = open(path(".stderr"), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    saved_stderr = dup(STDERR_FILENO);
    assert_int_equal(dup2(fd, STDERR_FILENO), STDERR_FILENO);
    close(fd);
}

static inline void restore_log(void)
{
    if (saved_stderr >= 0) {
        dup2(saved_stderr, STDERR_FILENO);
        close(saved_stderr);
    }
    saved_stderr = -1;
}

/* Asserts that the captured log contains `expected`. */
static inline void assert_logged(const char *expected)
{
    size_t n;
    restore_log();
    char *log = file_read(path(".stderr"), 1 << 20, &n);
    assert_non_null(log);
    if (strstr(log, expected) == NULL) {
        fail_msg("\"%s\" is not in the log:\n%s", expected, log);
    }
    free(log);
}

static inline int test_dir_create(void **state)
{
    (void)state;
    strcpy(test_dir, "/tmp/agent-rotation-XXXXXX");
    now = 1000;
    put_code = 0;
    logfile_set_open_limit(1000);
    strbuf_truncate(&published, 0);
    return mkdtemp(test_dir) == NULL;
}

static inline int test_dir_remove(void **state)
{
    (void)state;
    restore_log();
    stop_flow();
    charset_close(settings.charset);
    convert_close(settings.convert);
    json_decref(settings.options);
    run_shell("rm -r \"$PWD\"");
    return 0;
}

#endif
