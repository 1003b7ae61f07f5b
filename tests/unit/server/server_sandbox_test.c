/* What a process in the sandbox can no longer do (some 60 system calls, a dozen paths), and that what a node needs still works. */
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <netdb.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#include "proto/base.h"
#include "server/node/sandbox.h"
#include "server/tiering/store/store_open.h"
#include "storage/env_uv.h"

static char folder[] = "/tmp/sluice-sandbox-XXXXXX"; /* holds data/, certs/, real/, other/ */
static int wrong;

static const char *in(const char *name)
{
    static char path[4][300];
    static unsigned turn;
    char *p = path[turn++ % 4];
    snprintf(p, sizeof path[0], "%s/%s", folder, name);
    return p;
}

static void write_file(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_true(fd >= 0 && write(fd, "x\n", 2) == 2 && close(fd) == 0);
}

static void expect(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "wrong: %s (%s)\n", what, strerror(errno));
        wrong++;
    }
}

/* ---- what is refused ---- */

static void calls_are_refused(void)
{
    const long parent = getppid(), page = sysconf(_SC_PAGESIZE);
    void *memory = mmap(NULL, (size_t)page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    expect(memory != MAP_FAILED, "memory is given");
    struct clone_args thread = {.flags = CLONE_VM};
    /* With arguments that do no harm if the call is let through. */
    const struct { const char *what; long call, a, b, c, d; } list[] = {
        {"another program", SYS_execve, 0, 0, 0, 0}, {"another program from a descriptor", SYS_execveat, -1, 0, 0, 0}, {"a process", SYS_clone, SIGCHLD, 0, 0, 0},
        {"a process by clone3", SYS_clone3, (long)&thread, 1, 0, 0}, {"tracing", SYS_ptrace, PTRACE_PEEKDATA, parent, 0, 0}, {"foreign memory read", SYS_process_vm_readv, parent, 0, 0, 0},
        {"foreign memory written", SYS_process_vm_writev, parent, 0, 0, 0}, {"a signal", SYS_kill, parent, 0, 0, 0}, {"a signal to all", SYS_kill, -1, 0, 0, 0},
        {"a signal to a thread", SYS_tgkill, parent, parent, 0, 0}, {"a signal, the old way", SYS_tkill, parent, 0, 0, 0}, {"a process' descriptor", SYS_pidfd_open, parent, 0, 0, 0},
        {"a process' files", SYS_pidfd_getfd, -1, 0, 0, 0}, {"mount", SYS_mount, 0, 0, 0, 0}, {"umount", SYS_umount2, 0, 0, 0, 0}, {"mount, the new way", SYS_fsopen, 0, 0, 0, 0},
        {"another root", SYS_pivot_root, 0, 0, 0, 0}, {"chroot", SYS_chroot, 0, 0, 0, 0}, {"namespaces", SYS_unshare, CLONE_FILES, 0, 0, 0}, {"another's namespace", SYS_setns, -1, 0, 0, 0},
        {"bpf", SYS_bpf, -1, 0, 0, 0}, {"perf events", SYS_perf_event_open, 0, 0, 0, 0}, {"kernel modules", SYS_init_module, 0, 0, 0, 0}, {"kernel modules from files", SYS_finit_module, -1, 0, 0, 0},
        {"removal of modules", SYS_delete_module, 0, 0, 0, 0}, {"another kernel", SYS_kexec_load, 0, 0, 0, -1}, {"keyrings", SYS_keyctl, -1, 0, 0, 0}, {"a key", SYS_add_key, 0, 0, 0, 0},
        {"a key asked for", SYS_request_key, 0, 0, 0, 0}, {"another personality", SYS_personality, 0xffffffff, 0, 0, 0}, {"io_uring", SYS_io_uring_setup, 0, 0, 0, 0},
        {"page faults handled", SYS_userfaultfd, -1, 0, 0, 0}, {"files without a name", SYS_memfd_create, 0, 0, 0, 0}, {"local sockets", SYS_socket, AF_UNIX, SOCK_STREAM, 0, 0},
        {"routes and links", SYS_socket, AF_NETLINK, SOCK_RAW, 0, 0}, {"raw packets", SYS_socket, AF_PACKET, SOCK_DGRAM, 0, 0}, {"raw internet packets", SYS_socket, AF_INET, SOCK_RAW | SOCK_CLOEXEC, 1, 0},
        {"sockets of virtual machines", SYS_socket, AF_VSOCK, SOCK_STREAM, 0, 0}, {"another user", SYS_setuid, getuid(), 0, 0, 0}, {"another group", SYS_setgid, getgid(), 0, 0, 0},
        {"another user for files", SYS_setresuid, -1, -1, -1, 0}, {"groups", SYS_setgroups, -1, 0, 0, 0}, {"capabilities", SYS_capset, 0, 0, 0, 0}, {"the clock", SYS_clock_settime, -1, 0, 0, 0},
        {"the clock's pace", SYS_adjtimex, 0, 0, 0, 0}, {"the time", SYS_settimeofday, 0, 0, 0, 0}, {"a restart of the machine", SYS_reboot, 0, 0, 0, 0}, {"swap", SYS_swapon, 0, 0, 0, 0},
        {"the kernel's log", SYS_syslog, -1, 0, 0, 0}, {"accounting", SYS_acct, -1, 0, 0, 0}, {"files by handle", SYS_open_by_handle_at, -1, 0, 0, 0},
        {"the machine's name", SYS_sethostname, 0, -1, 0, 0}, {"another's limits", SYS_prlimit64, parent, 0, 0, 0}, {"devices", SYS_mknodat, 0, 0, 0, 0},
        {"links", SYS_symlinkat, 0, 0, 0, 0}, {"hard links", SYS_linkat, 0, 0, 0, 0}, {"other permissions", SYS_fchmodat, 0, 0, 0, 0}, {"another owner", SYS_fchownat, 0, 0, 0, 0},
        {"attributes", SYS_setxattr, 0, 0, 0, 0}, {"watching all files", SYS_fanotify_init, -1, 0, 0, 0}, {"priorities", SYS_sched_setscheduler, -1, 0, 0, 0}, {"typing for the terminal", SYS_ioctl, 0, TIOCSTI, 0, 0},
        {"memory that is made to run", SYS_mprotect, (long)memory, page, PROT_READ | PROT_EXEC, 0}, {"memory to write and to run", SYS_mmap, 0, page, PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS},
        {"core dumps allowed again", SYS_prctl, PR_SET_DUMPABLE, 1, 0, 0}, {"another filter", SYS_seccomp, -1, 0, 0, 0},
#ifdef __x86_64__ /* other processors never had these */
        {"ports of devices", SYS_iopl, 4, 0, 0, 0}, {"the processor's tables", SYS_modify_ldt, -1, 0, 0, 0},
        {"devices, the old way", SYS_mknod, 0, 0, 0, 0}, {"links, the old way", SYS_symlink, 0, 0, 0, 0},
        {"hard links, the old way", SYS_link, 0, 0, 0, 0}, {"permissions, the old way", SYS_chmod, 0, 0, 0, 0},
        {"an owner, the old way", SYS_chown, 0, 0, 0, 0},
#endif
    };
    _Static_assert(ARRAY_LEN(list) >= 40, "the bar");
    for (size_t i = 0; i < ARRAY_LEN(list); i++) {
        errno = 0;
        long rc = syscall(list[i].call, list[i].a, list[i].b, list[i].c, list[i].d, -1L, 0L);
        if (rc == 0 && list[i].call == SYS_clone) {
            _exit(0);
        }
        expect(rc == -1 && errno == ENOSYS, list[i].what);
    }
}

static void refused(int rc, const char *what) { expect(rc == -1 && errno == EACCES, what); }

static void paths_are_refused(void)
{
    refused(open(in("other/file"), O_RDONLY), "a file beside the data folder is read");
    refused(open(in("other/new"), O_WRONLY | O_CREAT, 0600), "and made");
    refused(unlink(in("other/file")), "and deleted");
    refused(mkdir(in("other/folder"), 0700), "and a folder is made");
    refused(open(in("certs/link.pem"), O_WRONLY), "a certificate is changed");
    refused(open(in("certs/new"), O_WRONLY | O_CREAT, 0600), "a file is put beside it");
    expect(rename(in("data/file"), in("other/moved")) == -1, "a file is moved out");
    refused(open("/etc/shadow", O_RDONLY), "passwords are read");
    refused(open("/usr/lib/sluice-test", O_WRONLY | O_CREAT, 0600), "a library is put there");
    refused(open("/tmp/sluice-test", O_WRONLY | O_CREAT, 0600), "a temporary file is made");
    refused(open("/var/log", O_RDONLY | O_DIRECTORY), "the system's logs are listed");
    refused(open("/proc/1/environ", O_RDONLY), "another process' environment is read");
    refused(open("/proc/self/mem", O_RDWR), "its own memory is written around its protection");
    refused(open("/dev/null", O_WRONLY), "a device is written");
}

/* ---- what goes on ---- */

static void *thread_main(void *arg)
{
    *(bool *)arg = prctl(PR_SET_NAME, "named") == 0 && open(in("other/file"), O_RDONLY) == -1;
    return NULL;
}

static void the_rest_works(void)
{
    expect(mkdir(in("data/lane"), 0700) == 0 && rename(in("data/file"), in("data/lane/file")) == 0, "a file is moved between folders of the data folder");
    int fd = open(in("data/lane/file"), O_RDWR | O_TRUNC);
    expect(fd >= 0 && write(fd, "ab", 2) == 2 && fdatasync(fd) == 0 && ftruncate(fd, 1) == 0 && close(fd) == 0 && unlink(in("data/lane/file")) == 0, "it is written, cut and deleted");
    expect(open(in("certs/link.pem"), O_RDONLY) >= 0, "a certificate is read through a link");
    expect(open(in("vault/new"), O_WRONLY | O_CREAT, 0600) >= 0, "the vault's file is made elsewhere");
    pthread_t thread;
    bool held = false;
    expect(pthread_create(&thread, NULL, thread_main, &held) == 0 && pthread_join(thread, NULL) == 0 && held, "a thread is started, within the same bounds");
    struct addrinfo *found = NULL, want = {.ai_socktype = SOCK_STREAM};
    expect(getaddrinfo("localhost", "80", &want, &found) == 0, "a host's name is looked up");
    freeaddrinfo(found);
    expect(socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) >= 0 || errno == EAFNOSUPPORT, "a socket is opened");
    expect(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) >= 0, "and another one");
    expect(kill(getpid(), 0) == 0, "it may end itself");
    free(memset(malloc(64 << 20), 1, 64 << 20));
}

static void on_store_request(struct object_request *r)
{
    expect(r->status == 0, r->error);
    env_stop(r->user);
}

static void store_works(void)
{
    static const enum object_op ops[] = {OBJECT_PUT, OBJECT_GET, OBJECT_LIST, OBJECT_DELETE};
    struct settings s;
    struct env *env;
    char url[400], err[ERR_MAX];
    settings_defaults(&s);
    snprintf(s.store_directory, sizeof s.store_directory, "%s", in("store"));
    snprintf(url, sizeof url, "file://%s", in("store/a/b"));
    expect(env_uv_open(&env) == 0, "a loop is opened");
    struct object_store *store = store_open(env, &s, &(struct store_options){.url = url}, err);
    for (size_t i = 0; i < ARRAY_LEN(ops); i++) {
        struct object_request *r = object_request_new(ops[i], OBJECT_STORE_MARKER);
        r->data = xcalloc(1, r->len = 10);
        r->entries = xcalloc(r->n_entries = 1, sizeof *r->entries);
        snprintf(r->entries[0].name, OBJECT_NAME_MAX, "%s", OBJECT_STORE_MARKER);
        object_store_submit(store, r, on_store_request, env);
        env_uv_run(env);
        object_request_free(r);
    }
    expect(open(in("token/file"), O_RDONLY) >= 0, "the web identity token is read");
    refused(open(in(".aws/credentials"), O_RDONLY), "keys in the home directory are read");
    expect(linkat(AT_FDCWD, in("other/file"), AT_FDCWD, in("store/link"), 0) == -1 && errno == EXDEV,
           "a foreign file cannot be linked into the store");
}

/* In a process of its own, which must find nothing wrong. */
static void sandboxed(void (*play)(void))
{
#ifdef SLUICE_SANITIZED
    (void)play;
    skip();
#endif
    pid_t child = fork();
    if (child == 0) {
        struct settings s;
        char text[256];
        struct env *env;
        settings_defaults(&s);
        snprintf(s.data, sizeof s.data, "%s", in("data"));
        snprintf(s.tls_cert, sizeof s.tls_cert, "%s", in("certs/link.pem"));
        snprintf(s.vault_file, sizeof s.vault_file, "%s", in("vault/file"));
        if (play == store_works) {
            snprintf(s.store_directory, sizeof s.store_directory, "%s", in("store"));
            clearenv();
            setenv("HOME", folder, 1);
            setenv("AWS_WEB_IDENTITY_TOKEN_FILE", in("token/file"), 1);
        }
        if (env_uv_open(&env) != 0 || sandbox_enter(env, &s, text) != 0) {
            _exit(100);
        }
        if (text[0] != 0) {
            fprintf(stderr, "%s\n", text);
            _exit(77);
        }
        play();
        _exit(wrong);
    }
    int status = -1;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) == 77) {
        skip(); /* the kernel has no such thing */
    }
    assert_int_equal(WEXITSTATUS(status), 0);
}

static void test_system_calls_are_refused(void **state) { (void)state; sandboxed(calls_are_refused); }
static void test_paths_are_refused(void **state) { (void)state; sandboxed(paths_are_refused); }
static void test_the_rest_works(void **state) { (void)state; sandboxed(the_rest_works); }
static void test_store_works(void **state) { (void)state; sandboxed(store_works); }

static int begin(void **state)
{
    (void)state;
    if (mkdtemp(folder) == NULL) {
        return -1;
    }
    const char *const folders[] = {"data", "certs", "real", "other", "vault", "store", "token", ".aws"};
    for (size_t i = 0; i < ARRAY_LEN(folders); i++) {
        assert_int_equal(mkdir(in(folders[i]), 0700), 0);
    }
    write_file(in("data/file"));
    write_file(in("other/file"));
    write_file(in("token/file"));
    write_file(in(".aws/credentials"));
    write_file(in("real/node.pem"));
    return symlink(in("real/node.pem"), in("certs/link.pem"));
}

static int end(void **state)
{
    (void)state;
    char text[100];
    snprintf(text, sizeof text, "rm -rf %s", folder);
    return system(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_system_calls_are_refused),
        cmocka_unit_test(test_paths_are_refused),
        cmocka_unit_test(test_the_rest_works),
        cmocka_unit_test(test_store_works),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
