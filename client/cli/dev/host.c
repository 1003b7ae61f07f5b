/* host.c: see host.h. */
#include "client/cli/dev/host.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/remote/http.h"
#include "proto/util/str.h"

/* ---- the directory ---- */

/* Creates a directory and its parents. Returns false with errno set. */
static bool directory_create(const char *path)
{
    char *parent = xstrdup(path);
    for (char *slash = parent; (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        mkdir(parent, 0777); /* a failure shows below */
        *slash = '/';
    }
    free(parent);
    return mkdir(path, 0777) == 0 || errno == EEXIST;
}

static bool report_directory_error(const char *path)
{
    const int code = errno;
    struct stat status;
    if (code == EWOULDBLOCK) {
        cli_error("another 'sluice dev' is using %s: stop it, or choose another directory with "
                  "--dir",
                  path);
    } else if (code == EACCES && stat(path, &status) == 0 && status.st_uid != geteuid()) {
        cli_error("cannot use the directory %s: it belongs to another user (ID %u). Change its "
                  "owner, or choose another directory with --dir",
                  path, status.st_uid);
    } else {
        cli_error("cannot use the directory %s: %s. Choose another one with --dir", path,
                  strerror(code));
    }
    return false;
}

/* Returns a descriptor that holds the directory's lock, or -1 with errno set. */
static int directory_lock(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0) {
        int code = errno;
        close(fd);
        errno = code;
        return -1;
    }
    return fd;
}

bool dev_directory_check_unused(const char *path)
{
    int fd = directory_lock(path);
    if (fd >= 0) {
        close(fd);
    }
    return fd >= 0 || errno == ENOENT || report_directory_error(path);
}

static bool subdirectory_create(char path[DEV_PATH_MAX], const char *root, const char *name)
{
    snprintf(path, DEV_PATH_MAX, "%.*s/%.12s", DEV_ROOT_MAX, root, name);
    return (directory_create(path) && access(path, W_OK | X_OK) == 0) ||
           report_directory_error(path);
}

bool dev_directory_open(struct dev_directory *d, const char *path)
{
    char root[PATH_MAX];
    if (!directory_create(path) || realpath(path, root) == NULL || directory_lock(root) < 0) {
        return report_directory_error(path);
    }
    if (strlen(root) > DEV_ROOT_MAX) {
        cli_error("the path %s is longer than %d bytes: choose another directory with --dir", root,
                  DEV_ROOT_MAX);
        return false;
    }
    memcpy(d->root, root, strlen(root) + 1);
    return subdirectory_create(d->data, root, "node-data") &&
           subdirectory_create(d->logs, root, "logs") &&
           subdirectory_create(d->files, root, "files") &&
           subdirectory_create(d->functions, root, "worker-cache") &&
           subdirectory_create(d->runtimes, root, "runtimes");
}

/* ---- ports ---- */

static void report_port_error(uint16_t port, const char *option)
{
    if (option != NULL && errno == EADDRINUSE) {
        cli_error("port %u is already in use: stop the program that uses it, or choose another "
                  "port with --%s",
                  port, option);
    } else if (option != NULL) {
        cli_error("cannot listen on " DEV_HOST ":%u: %s. Choose another port with --%s", port,
                  strerror(errno), option);
    }
}

bool dev_port_check(uint16_t port, const char *option)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool usable = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                  bind(fd, (const struct sockaddr *)&address, sizeof address) == 0;
    if (!usable) {
        report_port_error(port, option);
    }
    if (fd >= 0) {
        close(fd);
    }
    return usable;
}

bool dev_port_claim(uint16_t port, const char *option)
{
    if (!dev_port_check(port, option)) {
        return false;
    }
    /* An abstract socket's name is a lock with the scope of a port. Its descriptor stays open. */
    struct sockaddr_un lock = {.sun_family = AF_UNIX};
    snprintf(lock.sun_path + 1, sizeof lock.sun_path - 1, "sluice-dev-port-%u", port);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)&lock, sizeof lock) != 0) {
        report_port_error(port, option);
        close(fd);
        return false;
    }
    return true;
}

bool dev_node_is_ready(uint16_t console_port)
{
    char address[sizeof "http://" DEV_HOST ":65535"];
    snprintf(address, sizeof address, "http://" DEV_HOST ":%u", console_port);
    const struct remote_options options = {
        .address = address, .no_proxy = true, .timeout_ms = 1000};
    const struct remote_request request = {.method = "GET", .path = "/health/ready"};
    struct remote_response response = {0};
    struct remote *node;
    const char *err;
    if (remote_open(&options, &node, &err) == 0) {
        remote_call(node, &request, &response);
    }
    remote_response_free(&response);
    remote_close(node);
    return response.status == 200;
}

/* ---- the environment ---- */

static const char *variable_or(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : otherwise;
}

bool dev_environment_reset(const char *endpoint)
{
    bool matches = strcmp(variable_or("SLUICE_ENDPOINTS", DEV_HOST ":4570"), endpoint) == 0 &&
                   variable_or("SLUICE_CA", NULL) == NULL;
    /* Query engines run in the root directory, where a relative path would not resolve. */
    char duckdb[PATH_MAX];
    if (realpath(variable_or("SLUICE_DUCKDB", ""), duckdb) != NULL) {
        setenv("SLUICE_DUCKDB", duckdb, 1);
    }
    char **kept = environ;
    for (char **entry = environ; *entry != NULL; entry++) {
        if (str_has_prefix(*entry, "SLUICE_DUCKDB=") ||
            !(str_has_prefix(*entry, "SLUICE_") || str_has_prefix(*entry, "AWS_"))) {
            *kept++ = *entry;
        }
    }
    *kept = NULL;
    setenv("SLUICE_ENDPOINTS", endpoint, 1);
    return matches;
}
