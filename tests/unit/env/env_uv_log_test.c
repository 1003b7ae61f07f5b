/* Tests the log of env_uv: a stalled reader does not block the process, dropped lines are counted
 * and reported, and the last lines are flushed before exit. */
#include "tests/unit/env/env_uv_fixture.h"

#include <signal.h>
#include <sys/socket.h>

enum { LINES = 20000 };

/* A child process whose stderr is a pipe. Every test requires it to exit within 20 s. */
struct log_child {
    pid_t pid;
    int log;
    /* socket for synchronization: the parent sends a byte to let the child continue, and the child
     * sends one when it has logged all lines */
    int go;
};

static void wait_for_go(int fd)
{
    char c;
    assert_int_equal(read(fd, &c, 1), 1);
}

static struct log_child start_child(void (*main)(int go))
{
    int log[2], go[2];
    assert_int_equal(pipe(log), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, go), 0);
    pid_t pid = fork();
    if (pid == 0) {
        alarm(20);
        dup2(log[1], STDERR_FILENO);
        close(log[0]);
        close(log[1]);
        close(go[1]);
        main(go[0]);
        _exit(0);
    }
    close(log[1]);
    close(go[0]);
    return (struct log_child){.pid = pid, .log = log[0], .go = go[1]};
}

static int wait_for_exit(const struct log_child *c)
{
    int status;
    assert_int_equal(waitpid(c->pid, &status, 0), c->pid);
    assert_true(WIFEXITED(status)); /* otherwise the child hung and SIGALRM killed it */
    close(c->go);
    return WEXITSTATUS(status);
}

/* Reads the child's stderr until EOF. Returns a string that the caller frees. */
static char *read_log(const struct log_child *c)
{
    size_t n = 0, capacity = 4 << 20;
    char *text = xmalloc(capacity);
    ssize_t r;
    while ((r = read(c->log, text + n, capacity - 1 - n)) > 0) {
        n += (size_t)r;
    }
    text[n] = '\0';
    close(c->log);
    return text;
}

static uint64_t dropped(struct env *env)
{
    struct env_usage u;
    env_usage(env, &u);
    return u.log_dropped;
}

static void log_many_lines(struct env *env)
{
    char line[128];
    for (int i = 0; i < LINES; i++) {
        int n = snprintf(line, sizeof line, "line %d %080d", i, i);
        env_log_line(env, line, (size_t)n);
    }
}

static void log_to_stalled_reader(int go)
{
    struct env *env = open_loop();
    log_many_lines(env);
    assert_int_equal(write(go, "x", 1), 1);
    wait_for_go(go); /* the reader has resumed */
    uint64_t lost;
    do { /* retry until the log buffer has free space */
        usleep(1000);
        lost = dropped(env);
        env_log_line(env, "again", 5);
    } while (dropped(env) > lost);
    env_uv_close(env);
    _exit(lost > 0 ? 0 : 1);
}

/* The process keeps running while the log's reader stalls. Afterwards the lines are in order, and
 * each gap is marked with the number of dropped lines. */
static void test_stalled_reader(void **state)
{
    (void)state;
    struct log_child c = start_child(log_to_stalled_reader);
    wait_for_go(c.go);
    assert_int_equal(write(c.go, "x", 1), 1);
    char *text = read_log(&c);
    assert_int_equal(wait_for_exit(&c), 0);
    unsigned long seen = 0, missing = 0;
    long last = -1;
    char *save = NULL;
    for (char *line = strtok_r(text, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        unsigned long n;
        if (sscanf(line, "line %lu", &n) == 1) {
            assert_true((long)n > last);
            last = (long)n;
            seen++;
        } else if (sscanf(line, "%lu log lines were dropped here", &n) == 1) {
            missing += n;
        } else {
            assert_string_equal(line, "again");
            seen++;
        }
    }
    assert_true(missing > LINES / 2);
    assert_true(seen + missing > LINES); /* the total includes the "again" lines */
    assert_true(last + 1 < LINES);
    free(text);
}

static void log_then_exit_fatally(int go)
{
    (void)go;
    struct env *env = open_loop();
    log_many_lines(env);
    env_fatal(env, ENV_EXIT_DISK, "the disk is gone");
}

/* A fatal exit does not wait forever for a stalled reader. An active reader receives the reason as
 * the last line. */
static void test_end(void **state)
{
    (void)state;
    struct log_child c = start_child(log_then_exit_fatally);
    assert_int_equal(wait_for_exit(&c), ENV_EXIT_DISK);
    close(c.log);
    c = start_child(log_then_exit_fatally);
    char *text = read_log(&c);
    assert_int_equal(wait_for_exit(&c), ENV_EXIT_DISK);
    static const char reason[] = "\nfatal (exit code 10): the disk is gone\n";
    assert_true(strlen(text) > strlen(reason));
    assert_string_equal(text + strlen(text) - strlen(reason), reason);
    free(text);
}

static void log_to_closed_pipe(int go)
{
    wait_for_go(go);
    struct env *env = open_loop();
    env_log_line(env, "a", 1);
    env_log_line(env, "b", 1);
    while (dropped(env) < 2) {
        usleep(1000);
    }
    env_uv_close(env);
}

static void test_reader_is_gone(void **state)
{
    (void)state;
    struct log_child c = start_child(log_to_closed_pipe);
    close(c.log);
    assert_int_equal(write(c.go, "x", 1), 1);
    assert_int_equal(wait_for_exit(&c), 0);
}

static size_t in_brackets(void *arg, char *line, size_t n, bool fatal, const char *text)
{
    return (size_t)snprintf(line, n, "[%s %s %s]", (const char *)arg, fatal ? "fatal" : "warn",
                            text);
}

static void log_then_fail_assertion(int go)
{
    (void)go;
    signal(SIGABRT, SIG_DFL);
    struct env *env = open_loop();
    env_uv_log_wording(in_brackets, (void *)(uintptr_t) "log:");
    env_log_line(env, "first", 5);
    env_warn(env, "low on files");
    sluice_assert(env == NULL);
}

/* Earlier log lines are written before an assertion failure, and warnings and the failure use the
 * configured log format. */
static void test_assertion_comes_last(void **state)
{
    (void)state;
    struct log_child c = start_child(log_then_fail_assertion);
    char *text = read_log(&c);
    int status;
    assert_int_equal(waitpid(c.pid, &status, 0), c.pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    close(c.go);
    static const char start_of[] =
        "first\n[log: warn low on files]\n[log: fatal assertion failed: env == NULL (";
    assert_memory_equal(text, start_of, strlen(start_of));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stalled_reader),
        cmocka_unit_test(test_end),
        cmocka_unit_test(test_reader_is_gone),
        cmocka_unit_test(test_assertion_comes_last),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
