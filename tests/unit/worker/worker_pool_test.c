/* Warm processes of functions: who gets one, when they end, and what becomes of calls. The runtime client is this program itself, which speaks the runtime API in the plainest way. */
#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/worker/functions/code.h"
#include "client/worker/functions/pool.h"
#include "proto/base.h"

/* ---- the runtime client ----------------------------------------------------------------------------------- */

/* Sends a request and reads the answer's head and body. */
static size_t ask(int fd, const char *method, const char *path, const char *body, char *head,
                  char *data)
{
    char text[4096];
    int n =
        snprintf(text, sizeof text,
                 "%s /2018-06-01/runtime/%s HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n%s",
                 method, path, strlen(body), body);
    size_t got = 0, len = 0;
    if (write(fd, text, (size_t)n) != n) {
        exit(1);
    }
    char *end = NULL;
    while (end == NULL) {
        ssize_t more = read(fd, head + got, 4095 - got);
        if (more <= 0) {
            exit(1);
        }
        got += (size_t)more;
        head[got] = '\0';
        end = strstr(head, "\r\n\r\n");
    }
    len = strtoul(strcasestr(head, "content-length:") + 15, NULL, 10);
    while ((size_t)(head + got - end - 4) < len) {
        got += (size_t)read(fd, head + got, 4095 - got);
    }
    memcpy(data, end + 4, len);
    data[len] = '\0';
    return len;
}

/* "exit": ends; "wait": never answers; "fail": an error; else the event comes back with this process's number. */
static int client(const char *address)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    to.sin_port = htons((uint16_t)atoi(strchr(address, ':') + 1));
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        return 1;
    }
    for (;;) {
        char head[4096], event[4096], path[200], answer[4200], id[64] = "", none[4096];
        ask(fd, "GET", "invocation/next", "", head, event);
        sscanf(strcasestr(head, "request-id:") + 11, " %63s", id);
        printf("got %s\n", event);
        fflush(stdout);
        if (strcmp(event, "exit") == 0) {
            return 7;
        }
        while (strcmp(event, "wait") == 0) {
            pause();
        }
        snprintf(path, sizeof path, "invocation/%s/%s", id,
                 strcmp(event, "fail") == 0 ? "error" : "response");
        snprintf(answer, sizeof answer, "%s %d", event, getpid());
        ask(fd, "POST", path, answer, head, none);
    }
}

/* ---- the pool ------------------------------------------------------------------------------------------------ */

static char folder[64], printed[4096];
static struct pool pool;
enum { NEED_KIB = 64 << 10 };

static pthread_mutex_t printing = PTHREAD_MUTEX_INITIALIZER;
static void print(void *user, const char *line)
{
    (void)user;
    pthread_mutex_lock(&printing);
    size_t n = strlen(printed);
    snprintf(printed + n, sizeof printed - n, "%s|", line);
    pthread_mutex_unlock(&printing);
}

/* Gets a process, calls it and gives it back. Returns its number, or 0 and `out`. */
static int call_with(struct pool_share *s, const char *event, const struct function_call *how,
                     uint32_t timeout_ms, struct function_answer *out)
{
    struct function_call c = *how;
    struct runner *r = NULL;
    static char *const env[] = {NULL};
    c.event = event;
    c.len = strlen(event);
    *out = (struct function_answer){.outcome = FUNCTION_AWAY};
    enum pool_grant g = runners_take(&pool, s, &c, &r, out->why);
    if (g == POOL_NONE) {
        return 0;
    }
    if (g == POOL_START) {
        const struct runner_options o = {.box = {.open = true,
                                                 .code = folder,
                                                 .own = true,
                                                 .memory_kib = NEED_KIB,
                                                 .files_kib = 1024,
                                                 .env = env},
                                         .print = print};
        r = runner_open(&o, &c, out);
        if (r == NULL) {
            runners_lost(&pool, s);
            return 0;
        }
    }
    const struct runner_event e = {"0123", "arn", timeout_ms};
    assert_int_equal(runner_call(r, &e, &c, out), RUNNER_DONE);
    runners_return(&pool, s, r);
    const char *number =
        out->outcome == FUNCTION_ANSWERED ? strrchr((char *)out->payload, ' ') : NULL;
    return number != NULL ? atoi(number) : 0;
}

static int called(struct pool_share *s, const char *event, struct function_answer *out)
{
    const struct function_call c = {.wait_ms = 60000, .tail = true};
    return call_with(s, event, &c, 60000, out);
}

static void failed(struct pool_share *s, const char *event, uint32_t timeout_ms, const char *why)
{
    struct function_answer a;
    const struct function_call c = {.wait_ms = 60000};
    assert_int_equal(call_with(s, event, &c, timeout_ms, &a), 0);
    assert_int_equal(a.outcome, FUNCTION_FAILED);
    if (strstr((char *)a.payload, why) == NULL) {
        fail_msg("'%s' lacks '%s'", (char *)a.payload, why);
    }
    function_answer_free(&a);
}

static void test_warm(void **state)
{
    (void)state;
    struct pool_share s;
    struct function_answer a;
    share_open(&s, NEED_KIB, 0);
    int first = called(&s, "one", &a);
    assert_true(first > 0);
    assert_string_equal(a.tail, "got one\n");
    function_answer_free(&a);
    assert_int_equal(called(&s, "two", &a), first);
    assert_string_equal(a.tail, "got two\n");
    function_answer_free(&a);
    failed(&s, "fail", 60000, "fail");
    assert_int_equal(called(&s, "three", &a), first); /* an error is the function's affair */
    function_answer_free(&a);
    failed(&s, "exit", 60000, "exit status 7");
    int second = called(&s, "four", &a);
    assert_true(second > 0 && second != first);
    function_answer_free(&a);
    failed(&s, "wait", 50, "timed out after 0.05 seconds");
    while (kill(second, 0) == 0) { /* it is ended */
        usleep(1000);
    }
    int third = called(&s, "five", &a);
    function_answer_free(&a);
    share_close(&pool, &s);
    assert_int_not_equal(kill(third, 0), 0);
    assert_int_equal(called(&s, "six", &a), 0);
    assert_non_null(strstr(a.why, "changes or was deleted"));
    assert_int_equal(pool.used_kib, 0);
}

static void test_room(void **state)
{
    (void)state;
    struct pool_share a, b, large;
    struct function_answer out;
    share_open(&a, NEED_KIB, 0);
    share_open(&b, NEED_KIB, 0);
    share_open(&large, 3 * NEED_KIB, 0);
    int one = called(&a, "1", &out);
    function_answer_free(&out);
    int two = called(&b, "2", &out);
    function_answer_free(&out);
    assert_int_equal(called(&a, "3", &out), one); /* there is room for both */
    function_answer_free(&out);
    assert_int_equal(called(&large, "x", &out), 0);
    assert_non_null(strstr(out.why, "function-memory allows"));
    struct pool_share c;
    share_open(&c, NEED_KIB, 0);
    assert_true(called(&c, "4", &out) > 0); /* in the place of the longest unused */
    function_answer_free(&out);
    assert_int_equal(called(&a, "5", &out), one);
    function_answer_free(&out);
    int again = called(&b, "6", &out);
    function_answer_free(&out);
    assert_true(again > 0 && again != two);
    share_close(&pool, &a);
    share_close(&pool, &b);
    share_close(&pool, &c);
    assert_int_equal(pool.used_kib, 0);
}

/* ---- callers side by side ---------------------------------------------------------------------------------------- */

static atomic_bool give_up;

static bool is_cancelled(void *user)
{
    (void)user;
    return atomic_load(&give_up);
}

static void *wait_for_ever(void *arg)
{
    struct function_answer a;
    const struct function_call c = {.wait_ms = 60000, .cancelled = is_cancelled};
    call_with(arg, "wait", &c, 600000, &a);
    assert_int_not_equal(a.outcome, FUNCTION_ANSWERED); /* it may have ended before it began */
    function_answer_free(&a);
    return NULL;
}

static void test_cancelled(void **state)
{
    (void)state;
    struct pool_share s;
    struct function_answer a;
    pthread_t thread;
    share_open(&s, NEED_KIB, 1);
    assert_int_equal(pthread_create(&thread, NULL, wait_for_ever, &s), 0);
    for (bool there = false; !there; usleep(1000)) {
        pthread_mutex_lock(&pool.lock);
        there = s.processes == 1;
        pthread_mutex_unlock(&pool.lock);
    }
    const struct function_call hurried = {.wait_ms = 0};
    assert_int_equal(call_with(&s, "x", &hurried, 1000, &a), 0);
    assert_non_null(strstr(a.why, "all of its processes are in use"));
    atomic_store(&give_up, true);
    pthread_join(thread, NULL);
    assert_true(called(&s, "y", &a) > 0);
    function_answer_free(&a);
    share_close(&pool, &s);
}

enum { CALLERS = 6, CALLS = 8 };

static void *call_often(void *arg)
{
    for (int i = 0; i < CALLS; i++) {
        struct function_answer a;
        char event[32];
        int n = snprintf(event, sizeof event, "%p-%d ", (void *)&a, i);
        assert_true(called(arg, event, &a) > 0);
        assert_memory_equal(a.payload, event, n); /* its own answer */
        function_answer_free(&a);
    }
    return NULL;
}

static void test_side_by_side(void **state)
{
    (void)state;
    struct pool_share v[3];
    pthread_t threads[CALLERS];
    for (size_t i = 0; i < ARRAY_LEN(v); i++) {
        share_open(&v[i], NEED_KIB, 0);
    }
    for (size_t i = 0; i < CALLERS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, call_often, &v[i % 3]), 0);
    }
    for (size_t i = 0; i < CALLERS; i++) {
        pthread_join(threads[i], NULL);
    }
    for (size_t i = 0; i < ARRAY_LEN(v); i++) {
        share_close(&pool, &v[i]);
    }
    assert_int_equal(pool.used_kib, 0);
}

/* A port speaks with its own process alone. */
static void test_strangers(void **state)
{
    (void)state;
    struct runtime *r = runtime_open();
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    to.sin_port = htons((uint16_t)atoi(strchr(runtime_address(r), ':') + 1));
    for (int mine = 0; mine < 2; mine++) {
        static const char ask_next[] =
            "GET /2018-06-01/runtime/invocation/next HTTP/1.1\r\nHost: x\r\n\r\n";
        char answer[16];
        runtime_allow(r, getuid() + 1 - (uid_t)mine);
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        connect(fd, (struct sockaddr *)&to, sizeof to);
        while (write(fd, ask_next, sizeof ask_next - 1) < 0 && errno == EAGAIN) {
        }
        ssize_t n = -1;
        errno = EAGAIN;
        while (n < 0 && errno == EAGAIN && !runtime_is_ready(r)) {
            runtime_turn(r);
            n = read(fd, answer, sizeof answer);
        }
        assert_int_equal(runtime_is_ready(r), mine == 1);
        close(fd);
    }
    runtime_close(r);
}

int main(int argc, char **argv)
{
    const char *address = getenv("AWS_LAMBDA_RUNTIME_API");
    if (address != NULL) {
        return client(address);
    }
    (void)argc;
    (void)argv;
    signal(SIGPIPE, SIG_IGN);
    char path[300], self[256], *here = realpath("/proc/self/exe", NULL);
    snprintf(self, sizeof self, "%s", here);
    snprintf(folder, sizeof folder, "/tmp/worker-pool-%d", getpid());
    snprintf(path, sizeof path, "%s/bootstrap", folder);
    assert_int_equal(mkdir(folder, 0755), 0);
    assert_int_equal(symlink(self, path), 0);
    *strrchr(self, '/') = '\0'; /* build/unit */
    snprintf(path, sizeof path, "%s/..:%s", self, getenv("PATH"));
    setenv("PATH", path, 1); /* for sluice-function */
    free(here);
    runners_open(&pool, 2 * NEED_KIB, 600000);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_warm),      cmocka_unit_test(test_room),
        cmocka_unit_test(test_cancelled), cmocka_unit_test(test_side_by_side),
        cmocka_unit_test(test_strangers),
    };
    int result = cmocka_run_group_tests(tests, NULL, NULL);
    runners_close(&pool);
    code_remove(folder);
    return result;
}
