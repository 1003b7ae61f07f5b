/* Tests child processes: they inherit only what is specified, obey resource limits, are terminated
 * together with their descendants, and can be started while other threads are busy. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/common/program_path.h"
#include "client/worker/process.h"
#include "proto/base.h"

/* ThreadSanitizer treats clone() as fork(), after which it forbids new threads by default. */
const char *__tsan_default_options(void);
const char *__tsan_default_options(void)
{
    return "die_after_fork=0";
}

static struct process_options shell(char *const argv[4])
{
    static char *const env[] = {(char *)"PATH=/usr/bin:/bin", (char *)"GIVEN=yes", NULL};
    return (struct process_options){.program = "/bin/sh",
                                    .argv = argv,
                                    .env = env,
                                    .out = PROCESS_PIPE,
                                    .err = PROCESS_INHERIT};
}

#define SHELL(text) ((char *const[4]){(char *)"sh", (char *)"-c", (char *)(text), NULL})

/* Reads `fd` until EOF. Returns the data as a string in a static buffer. */
static char *read_to_eof(int fd)
{
    static char text[4096];
    size_t n = 0;
    for (ssize_t r; n < sizeof text - 1 && (r = read(fd, text + n, sizeof text - 1 - n)) > 0;) {
        n += (size_t)r;
    }
    text[n] = '\0';
    return text;
}

static void test_a_program_gets_what_is_named(void **state)
{
    (void)state;
    setenv("SECRET", "hunter2", 1);
    signal(SIGPIPE, SIG_IGN);
    int leaked = open("/dev/null", O_RDONLY);
    int high = dup2(leaked, 200); /* neither descriptor is close-on-exec */
    struct process_options o = shell(
        SHELL("pwd; echo \"$GIVEN$SECRET\"; grep SigIgn /proc/$$/status; cat; echo problem >&2;"
              "i=3; while [ $i -le 200 ]; do [ ! -e /proc/$$/fd/$i ] || echo has $i; i=$((i + 1)); "
              "done"));
    o.directory = "/usr/bin";
    o.in = PROCESS_PIPE;
    o.err = PROCESS_TO_STDOUT;
    struct process p;
    assert_int_equal(process_start(&p, &o), 0);
    assert_int_equal(p.err, -1);
    assert_int_equal(write(p.in, "input\n", 6), 6);
    close(p.in);
    p.in = -1;
    assert_string_equal(read_to_eof(p.out),
                        "/usr/bin\nyes\nSigIgn:\t0000000000000000\ninput\nproblem\n");
    assert_int_equal(process_end(&p, 0, 60000), 0);
    close(leaked);
    close(high);
}

static void test_start_errors_are_reported(void **state)
{
    (void)state;
    struct process p;
    struct process_options o = shell(SHELL("true"));
    o.program = "/usr/bin/there-is-none";
    assert_int_equal(process_start(&p, &o), -ENOENT);
    o.program = "/etc/passwd";
    assert_int_equal(process_start(&p, &o), -EACCES);
    o.program = "/bin/sh";
    o.directory = "/there-is-none";
    assert_int_equal(process_start(&p, &o), -ENOENT);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1); /* no child process remains */
    assert_int_equal(errno, ECHILD);
    char path[PATH_MAX];
    assert_true(program_path_find("sh", path));
    assert_int_equal(access(path, X_OK), 0);
    assert_false(program_path_find("there-is-none", path));
    assert_false(program_path_find(".", path)); /* a directory is not a program */
}

static int limit_files(void *user)
{
    return setrlimit(RLIMIT_NOFILE, user) == 0 ? 0 : errno;
}

static int refuse(void *user)
{
    (void)user;
    return EPERM;
}

static void test_limits(void **state)
{
    (void)state;
    struct rlimit files = {17, 17}, before, after;
    getrlimit(RLIMIT_NOFILE, &before);
    struct process_options o = shell(SHELL("ulimit -n"));
    o.prepare = limit_files;
    o.user = &files;
    struct process p;
    assert_int_equal(process_start(&p, &o), 0);
    assert_string_equal(read_to_eof(p.out), "17\n");
    process_end(&p, 0, 60000);
    getrlimit(RLIMIT_NOFILE, &after);
    assert_int_equal(before.rlim_cur, after.rlim_cur); /* the limit applied only to the child */
    o.prepare = refuse;
    assert_int_equal(process_start(&p, &o), -EPERM);
}

static void test_the_end(void **state)
{
    (void)state;
    struct process p;
    struct process_options o =
        shell(SHELL("trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done"));
    o.err = PROCESS_DEV_NULL;
    assert_int_equal(process_start(&p, &o), 0);
    char ready[6];
    assert_int_equal(read(p.out, ready, 6), 6);
    int status = process_end(&p, SIGTERM, 60000);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 7);

    o = shell(SHELL("trap '' TERM; sleep 1000 & echo ready; wait; wait"));
    assert_int_equal(process_start(&p, &o), 0);
    assert_int_equal(read(p.out, ready, 6), 6);
    int out = dup(p.out);
    status = process_end(&p, SIGTERM, 10);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    assert_string_equal(read_to_eof(out), ""); /* EOF shows that the grandchild was killed too */
    close(out);
}

static atomic_bool stop;

static void *allocate(void *arg)
{
    (void)arg;
    for (size_t n = 1; !atomic_load(&stop); n = n * 7 % 100003) {
        free(xmalloc(n));
    }
    return NULL;
}

static void *start_many(void *arg)
{
    for (int i = 0; i < 100; i++) {
        struct process_options o = shell(SHELL("echo $$"));
        struct process p;
        char expected[32];
        sluice_assert(process_start(&p, &o) == 0);
        snprintf(expected, sizeof expected, "%d\n", (int)p.pid);
        char output[32] = "";
        sluice_assert(read(p.out, output, sizeof output - 1) > 0 && strcmp(output, expected) == 0);
        sluice_assert(process_end(&p, 0, 60000) == 0);
    }
    return arg;
}

static void test_beside_busy_threads(void **state)
{
    (void)state;
    enum { N = 4 };
    pthread_t busy[N], starting[N];
    for (int i = 0; i < N; i++) {
        pthread_create(&busy[i], NULL, allocate, NULL);
        pthread_create(&starting[i], NULL, start_many, NULL);
    }
    for (int i = 0; i < N; i++) {
        pthread_join(starting[i], NULL);
    }
    atomic_store(&stop, true);
    for (int i = 0; i < N; i++) {
        pthread_join(busy[i], NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_program_gets_what_is_named),
        cmocka_unit_test(test_start_errors_are_reported),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_the_end),
        cmocka_unit_test(test_beside_busy_threads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
