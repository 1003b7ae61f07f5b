/* Tests the sandbox of the continuous query engine: forbidden system calls fail, while memory,
 * threads and pipes still work. The process exits when its parent closes the pipe. A process that
 * reads streams can also connect to the nodes. */
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/query/engine/lockdown.h"
#include "proto/base.h"
#include "proto/util/err.h"

#ifdef SLUICE_SANITIZED
enum { LOCKED = 0 };
#else
enum { LOCKED = 1 };
#endif

static int failures;

static void expect(bool ok, const char *what)
{
    if (!ok) {
        dprintf(2, "wrong: %s (%s)\n", what, strerror(errno));
        failures++;
    }
}

static void expect_denied(long rc, const char *what)
{
    expect(rc == -1 && (errno == ENOENT || errno == EACCES || errno == ENOSYS || errno == EPERM),
           what);
}

static void *add_one(void *number)
{
    char *memory = malloc(4 << 20);
    memset(memory, 1, 4 << 20);
    *(int *)number += memory[1 << 20];
    free(memory);
    return NULL;
}

/* Checks that forbidden system calls fail. `port` is the node port that the process may connect to,
 * or 0 if it has no network access. */
static void try_forbidden_calls(uint16_t port)
{
    const pid_t parent = getppid();
    char *const words[] = {(char *)"true", NULL};
    expect_denied(open("/etc/passwd", O_RDONLY), "a file is read");
    expect_denied(open("/tmp/sluice-lockdown-test", O_WRONLY | O_CREAT, 0600), "a file is made");
    expect_denied(open("/proc/1/environ", O_RDONLY), "another process is looked at");
    expect_denied(open("/", O_RDONLY | O_DIRECTORY), "a folder is listed");
    expect_denied(unlink("/etc/hostname"), "a file is deleted");
    if (port == 0) {
        expect_denied(socket(AF_INET, SOCK_STREAM, 0), "a connection");
    }
    expect_denied(socket(AF_UNIX, SOCK_STREAM, 0), "a local socket");
    expect_denied(execv("/bin/true", words), "another program");
    expect_denied(syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0), "a process");
    expect_denied(kill(parent, 0), "a signal");
    expect_denied(ptrace(PTRACE_PEEKDATA, parent, 0, 0), "tracing");
    expect_denied(syscall(SYS_process_vm_readv, parent, 0, 0, 0, 0, 0), "foreign memory");
    expect_denied(syscall(SYS_memfd_create, "x", 0), "a file without a name");
    expect_denied(setuid(0), "another user");
    expect_denied(prctl(PR_SET_DUMPABLE, 1), "core dumps");
    void *memory = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    expect(memory != MAP_FAILED, "memory");
    expect_denied(mprotect(memory, 4096, PROT_READ | PROT_EXEC), "memory that is made to run");
    const struct rlimit more = {1 << 20, 1 << 20};
    expect_denied(setrlimit(RLIMIT_NOFILE, &more), "other limits");
    expect(geteuid() != 0, "it is not root");
}

static int connect_to_port(uint16_t port)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    int code = fd < 0 ? -1 : connect(fd, (const struct sockaddr *)&to, sizeof to);
    return code == 0 ? 0 : errno;
}

static void check_node_access(uint16_t port, uint16_t other)
{
    struct addrinfo *found = NULL;
    expect(getaddrinfo("localhost", "1", &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) ==
               0,
           "names are looked up");
    expect(connect_to_port(port) == 0, "a node is reached");
    /* a kernel without port restrictions allows the connection */
    int code = connect_to_port(other);
    expect(code == EACCES || code == 0, "another port");
    expect(listen(socket(AF_INET, SOCK_STREAM, 0), 1) != 0, "listening");
}

static int run_lockdown_checks(uint16_t port, uint16_t other)
{
    char err[ERR_MAX] = "", byte = 0;
    int number = 0;
    expect(port == 0 ? lockdown_enter(err) : lockdown_enter_connected(&port, 1, err), err);
    if (failures) { /* without the lockdown, the attempts below would damage the host */
        return failures;
    }
    if (LOCKED) {
        try_forbidden_calls(port);
    }
    if (LOCKED && port != 0) {
        check_node_access(port, other);
    }
    pthread_t thread;
    expect(pthread_create(&thread, NULL, add_one, &number) == 0, "a thread");
    pthread_join(thread, NULL);
    expect(number == 1, "which has memory");
    expect(read(0, &byte, 1) == 1 && write(1, &byte, 1) == 1, "its pipes");
    return failures;
}

/* Enters the sandbox in a child process, runs the checks there, and asserts that they pass. */
static void run_checks_in_child(uint16_t port, uint16_t other)
{
    int in[2], out[2], status;
    char byte = 'x';
    assert_true(pipe(in) == 0 && pipe(out) == 0 && write(in[1], &byte, 1) == 1);
    pid_t pid = fork();
    if (pid == 0) {
        dup2(in[0], 0);
        dup2(out[1], 1);
        _exit(run_lockdown_checks(port, other));
    }
    byte = 0;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
    assert_int_equal(read(out[0], &byte, 1), 1);
    assert_int_equal(byte, 'x');
}

static void test_nothing_is_left_but_pipes_memory_and_threads(void **state)
{
    (void)state;
    run_checks_in_child(0, 0);
}

static uint16_t open_listener(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t n = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(bind(fd, (struct sockaddr *)&at, sizeof at) == 0 && listen(fd, 8) == 0 &&
                getsockname(fd, (struct sockaddr *)&at, &n) == 0);
    return ntohs(at.sin_port);
}

static void test_who_reads_streams_reaches_nodes(void **state)
{
    (void)state;
    run_checks_in_child(open_listener(), open_listener());
}

static void test_it_ends_with_its_caller(void **state)
{
    (void)state;
    int in[2], status;
    assert_int_equal(pipe2(in, O_CLOEXEC), 0);
    pid_t pid = fork();
    if (pid == 0) {
        char err[ERR_MAX];
        dup2(in[0], 0);
        close(in[1]);
        lockdown_enter(err);
        lockdown_end_with_caller();
        for (;;) { /* simulates a statement that never finishes */
            poll(NULL, 0, 1000);
        }
    }
    close(in[0]);
    close(in[1]);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_is_left_but_pipes_memory_and_threads),
        cmocka_unit_test(test_who_reads_streams_reaches_nodes),
        cmocka_unit_test(test_it_ends_with_its_caller),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
