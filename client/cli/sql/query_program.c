/* query_program.c: see query_program.h. */
#include "client/cli/sql/query_program.h"

#include <errno.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/common/program_path.h"
#include "proto/message.h"

extern char **environ;

enum { REPLY_MAX = 16 << 20 };

static int report_exec_error(int code)
{
    return code == ENOENT ? cli_error("sluice-query is missing: install the sluice-query package")
                          : cli_error("cannot run sluice-query: %s", strerror(code));
}

int query_program_exec(const char *const *arguments)
{
    char path[PATH_MAX];
    if (program_path_find("sluice-query", path)) {
        execv(path, (char *const *)(uintptr_t)arguments);
    }
    return report_exec_error(errno);
}

/* ---- requests ---- */

/* Runs sluice-query and stores its waitpid() status. Its standard input and output are memory
 * files, so neither side blocks. Returns 0 or an errno value. */
static int spawn_and_wait(const char *const *arguments, int in, int out, int *status)
{
    char path[PATH_MAX];
    char *const *words = (char *const *)(uintptr_t)arguments;
    posix_spawn_file_actions_t files;
    pid_t pid;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    int code = program_path_find("sluice-query", path)
                   ? posix_spawn(&pid, path, &files, NULL, words, environ)
                   : ENOENT;
    posix_spawn_file_actions_destroy(&files);
    while (code == 0 && waitpid(pid, status, 0) < 0) {
        code = errno == EINTR ? 0 : errno;
    }
    return code;
}

/* Decodes the contents of fd as a message of type `kind`. Returns NULL if it is not one. */
static ProtobufCMessage *read_reply(int fd, const ProtobufCMessageDescriptor *kind)
{
    off_t size = lseek(fd, 0, SEEK_END);
    if (size < 0 || size > REPLY_MAX || lseek(fd, 0, SEEK_SET) != 0) {
        return NULL;
    }
    uint8_t *data = xmalloc((size_t)size + 1);
    size_t n = 0;
    for (ssize_t got = 1; n < (size_t)size && got > 0; n += got > 0 ? (size_t)got : 0) {
        got = read(fd, data + n, (size_t)size - n);
    }
    ProtobufCMessage *m = n == (size_t)size ? protobuf_c_message_unpack(kind, NULL, n, data) : NULL;
    free(data);
    return m;
}

int query_program_call(const char *const *arguments, const ProtobufCMessage *request,
                       const ProtobufCMessageDescriptor *reply_type, void *reply)
{
    size_t n;
    uint8_t *data = message_pack(request, &n);
    int in = memfd_create("question", MFD_CLOEXEC), out = memfd_create("answer", MFD_CLOEXEC);
    int wait_status = 0, status = CLI_FAILED;
    bool ready = in >= 0 && out >= 0 && cli_write(in, data, n) && lseek(in, 0, SEEK_SET) == 0;
    int code = ready ? spawn_and_wait(arguments, in, out, &wait_status) : errno;
    ProtobufCMessage *m = NULL;
    if (code != 0) {
        status = report_exec_error(code);
    } else if (WIFSIGNALED(wait_status)) {
        status = cli_error("sluice-query was terminated by signal %d", WTERMSIG(wait_status));
    } else if (WEXITSTATUS(wait_status) == 0) {
        m = read_reply(out, reply_type);
        status = m != NULL ? CLI_DONE
                           : cli_error("sluice-query returned no result; check that its version "
                                       "matches this command");
    }
    if (in >= 0) {
        close(in);
    }
    if (out >= 0) {
        close(out);
    }
    free(data);
    *(ProtobufCMessage **)reply = m;
    return status;
}
