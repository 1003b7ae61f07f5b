/* The log of env_uv: nobody waits for a reader that stalls; what is lost is counted and told; the last lines come out before the end. */
#include "tests/unit/env/env_uv_fixture.h"

#include <signal.h>
#include <sys/socket.h>

enum { LINES = 20000 };

/* A process whose stderr is a pipe: `main` runs in it, its end within 20 s is part of each test. */
struct child { pid_t pid; int log; int go; /* a byte to here: the child may go on; one from here: it has said all */ };

static void wait_for_go(int fd)
{
    char c;
    assert_int_equal(read(fd, &c, 1), 1);
}

static struct child start(void (*main)(int go))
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
    return (struct child){.pid = pid, .log = log[0], .go = go[1]};
}

static int ended(const struct child *c)
{
    int status;
    assert_int_equal(waitpid(c->pid, &status, 0), c->pid);
    assert_true(WIFEXITED(status)); /* else it hung, and the alarm ended it */
    close(c->go);
    return WEXITSTATUS(status);
}

/* All that it ever says. */
static char *read_log(const struct child *c)
{
    size_t n = 0, room = 4 << 20;
    char *text = xmalloc(room);
    ssize_t r;
    while ((r = read(c->log, text + n, room - 1 - n)) > 0) {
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

static void say_lines(struct env *env)
{
    char line[128];
    for (int i = 0; i < LINES; i++) {
        int n = snprintf(line, sizeof line, "line %d %080d", i, i);
        env_log_line(env, line, (size_t)n);
    }
}

static void talks_to_nobody(int go)
{
    struct env *env = open_loop();
    say_lines(env);
    assert_int_equal(write(go, "x", 1), 1);
    wait_for_go(go); /* the reader is back */
    uint64_t lost;
    do { /* until there is room again */
        usleep(1000);
        lost = dropped(env);
        env_log_line(env, "again", 5);
    } while (dropped(env) > lost);
    env_uv_close(env);
    _exit(lost > 0 ? 0 : 1);
}

/* A reader that takes nothing for a while: the process goes on; later the lines are there in order, and each gap says how many are missing. */
static void test_stalled_reader(void **state)
{
    (void)state;
    struct child c = start(talks_to_nobody);
    wait_for_go(c.go);
    assert_int_equal(write(c.go, "x", 1), 1);
    char *text = read_log(&c);
    assert_int_equal(ended(&c), 0);
    unsigned long seen = 0, missing = 0;
    long last = -1;
    char *save = NULL;
    for (char *line = strtok_r(text, "\n", &save); line != NULL; line = strtok_r(NULL, "\n", &save)) {
        unsigned long n;
        if (sscanf(line, "line %lu", &n) == 1) {
            assert_true((long)n > last);
            last = (long)n;
            seen++;
        } else if (sscanf(line, "%lu lines of the log were dropped here", &n) == 1) {
            missing += n;
        } else {
            assert_string_equal(line, "again");
            seen++;
        }
    }
    assert_true(missing > LINES / 2);
    assert_true(seen + missing > LINES); /* those said again, too */
    assert_true(last + 1 < LINES);
    free(text);
}

static void ends_unheard(int go)
{
    (void)go;
    struct env *env = open_loop();
    say_lines(env);
    env_fatal(env, ENV_EXIT_DISK, "the disk is gone");
}

/* The end does not wait for ever for a reader that takes nothing; one that reads has the reason as the last line. */
static void test_end(void **state)
{
    (void)state;
    struct child c = start(ends_unheard);
    assert_int_equal(ended(&c), ENV_EXIT_DISK);
    close(c.log);
    c = start(ends_unheard);
    char *text = read_log(&c);
    assert_int_equal(ended(&c), ENV_EXIT_DISK);
    static const char reason[] = "\nfatal (exit code 10): the disk is gone\n";
    assert_true(strlen(text) > strlen(reason));
    assert_string_equal(text + strlen(text) - strlen(reason), reason);
    free(text);
}

static void talks_into_closed_pipe(int go)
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
    struct child c = start(talks_into_closed_pipe);
    close(c.log);
    assert_int_equal(write(c.go, "x", 1), 1);
    assert_int_equal(ended(&c), 0);
}

static size_t in_brackets(void *arg, char *line, size_t n, bool fatal, const char *text)
{
    return (size_t)snprintf(line, n, "[%s %s %s]", (const char *)arg, fatal ? "fatal" : "warn", text);
}

static void breaks_a_rule(int go)
{
    (void)go;
    signal(SIGABRT, SIG_DFL);
    struct env *env = open_loop();
    env_uv_log_wording(in_brackets, (void *)(uintptr_t)"log:");
    env_log_line(env, "first", 5);
    env_warn(env, "low on files");
    sluice_assert(env == NULL);
}

/* A broken invariant: what was said before comes out before it, and all in the form that the log has. */
static void test_assertion_comes_last(void **state)
{
    (void)state;
    struct child c = start(breaks_a_rule);
    char *text = read_log(&c);
    int status;
    assert_int_equal(waitpid(c.pid, &status, 0), c.pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    close(c.go);
    static const char start_of[] = "first\n[log: warn low on files]\n[log: fatal assertion failed: env == NULL (";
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
