/* What the engine of continuous queries can no longer do once it is locked up, and that it still has memory, threads and
 * its pipes. It ends when whoever started it is gone. A process that reads streams reaches the nodes besides. */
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

static int wrong;

static void expect(bool ok, const char *what)
{
    if (!ok) {
        dprintf(2, "wrong: %s (%s)\n", what, strerror(errno));
        wrong++;
    }
}

static void refused(long rc, const char *what)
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

/* port: where a node listens, whom it may reach; 0: nobody. */
static void tries_everything(uint16_t port)
{
    const pid_t parent = getppid();
    char *const words[] = {(char *)"true", NULL};
    refused(open("/etc/passwd", O_RDONLY), "a file is read");
    refused(open("/tmp/sluice-lockdown-test", O_WRONLY | O_CREAT, 0600), "a file is made");
    refused(open("/proc/1/environ", O_RDONLY), "another process is looked at");
    refused(open("/", O_RDONLY | O_DIRECTORY), "a folder is listed");
    refused(unlink("/etc/hostname"), "a file is deleted");
    if (port == 0) {
        refused(socket(AF_INET, SOCK_STREAM, 0), "a connection");
    }
    refused(socket(AF_UNIX, SOCK_STREAM, 0), "a local socket");
    refused(execv("/bin/true", words), "another program");
    refused(syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0), "a process");
    refused(kill(parent, 0), "a signal");
    refused(ptrace(PTRACE_PEEKDATA, parent, 0, 0), "tracing");
    refused(syscall(SYS_process_vm_readv, parent, 0, 0, 0, 0, 0), "foreign memory");
    refused(syscall(SYS_memfd_create, "x", 0), "a file without a name");
    refused(setuid(0), "another user");
    refused(prctl(PR_SET_DUMPABLE, 1), "core dumps");
    void *memory = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    expect(memory != MAP_FAILED, "memory");
    refused(mprotect(memory, 4096, PROT_READ | PROT_EXEC), "memory that is made to run");
    const struct rlimit more = {1 << 20, 1 << 20};
    refused(setrlimit(RLIMIT_NOFILE, &more), "other limits");
    expect(geteuid() != 0, "it is not root");
}

static int connects(uint16_t port)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    int code = fd < 0 ? -1 : connect(fd, (const struct sockaddr *)&to, sizeof to);
    return code == 0 ? 0 : errno;
}

static void reaches_nodes(uint16_t port, uint16_t other)
{
    struct addrinfo *found = NULL;
    expect(getaddrinfo("localhost", "1", &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) ==
               0,
           "names are looked up");
    expect(connects(port) == 0, "a node is reached");
    int code = connects(other); /* a kernel that knows no ports lets it pass */
    expect(code == EACCES || code == 0, "another port");
    expect(listen(socket(AF_INET, SOCK_STREAM, 0), 1) != 0, "listening");
}

static int locked_up(uint16_t port, uint16_t other)
{
    char why[ERR_MAX] = "", byte = 0;
    int number = 0;
    expect(port == 0 ? lockdown_enter(why) : lockdown_enter_connected(&port, 1, why), why);
    if (wrong) { /* without the lockdown, the attempts below would damage the host */
        return wrong;
    }
    if (LOCKED) {
        tries_everything(port);
    }
    if (LOCKED && port != 0) {
        reaches_nodes(port, other);
    }
    pthread_t thread;
    expect(pthread_create(&thread, NULL, add_one, &number) == 0, "a thread");
    pthread_join(thread, NULL);
    expect(number == 1, "which has memory");
    expect(read(0, &byte, 1) == 1 && write(1, &byte, 1) == 1, "its pipes");
    return wrong;
}

/* Plays it in a process of its own. */
static void play(uint16_t port, uint16_t other)
{
    int in[2], out[2], status;
    char byte = 'x';
    assert_true(pipe(in) == 0 && pipe(out) == 0 && write(in[1], &byte, 1) == 1);
    pid_t pid = fork();
    if (pid == 0) {
        dup2(in[0], 0);
        dup2(out[1], 1);
        _exit(locked_up(port, other));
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
    play(0, 0);
}

static uint16_t listens(void)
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
    play(listens(), listens());
}

static void test_it_ends_with_its_caller(void **state)
{
    (void)state;
    int in[2], status;
    assert_int_equal(pipe2(in, O_CLOEXEC), 0);
    pid_t pid = fork();
    if (pid == 0) {
        char why[ERR_MAX];
        dup2(in[0], 0);
        close(in[1]);
        lockdown_enter(why);
        lockdown_end_with_caller();
        for (;;) { /* a statement without an end */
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
