/* Shows that crash points are found by name and passage, that the list is well formed, and that a real process dies exactly there. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/env_uv.h"

static void test_names(void **state)
{
    (void)state;
    enum env_point p;
    uint64_t n;
    assert_true(env_point_parse("journal.block.durable", &p, &n));
    assert_true(p == POINT_BLOCK_DURABLE && n == 1);
    assert_true(env_point_parse("journal.block.durable:17", &p, &n));
    assert_true(p == POINT_BLOCK_DURABLE && n == 17);
    static const char *const bad[] = {"", ":", ":1", "journal.block", "journal.block.durable:", "journal.block.durable:0", "journal.block.durable:-1", "journal.block.durable:1x",
                                      "journal.block.durable2", "Journal.block.durable"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(env_point_parse(bad[i], &p, &n));
    }
    for (unsigned i = 0; i < POINTS; i++) {
        assert_true(env_point_parse(env_point_name(i), &p, &n));
        assert_int_equal(p, i); /* no name is there twice */
        assert_true(strlen(env_point_text(i)) > 20);
    }
}

/* A child passes two places in turn; it must be gone at the third passage of the one, and not have come to the fourth. */
static void test_dies_there(void **state)
{
    (void)state;
    int out[2];
    assert_int_equal(pipe(out), 0);
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        struct env *env;
        dup2(out[1], STDERR_FILENO);
        if (env_uv_open(&env) != 0) {
            _exit(1);
        }
        env_uv_crash_at(env, POINT_RAFT_VOTE, 3, "raft.vote:3");
        for (int i = 1; i <= 5; i++) {
            env_point(env, POINT_RAFT_TERM);
            env_point(env, POINT_RAFT_VOTE);
            if (write(STDERR_FILENO, "x", 1) != 1) {
                _exit(2);
            }
        }
        _exit(3);
    }
    close(out[1]);
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    char text[200] = "";
    assert_true(read(out[0], text, sizeof text - 1) > 0);
    close(out[0]);
    assert_string_equal(text, "xxcrash-at: killing the process at raft.vote:3, as configured\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_names), cmocka_unit_test(test_dies_there)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
