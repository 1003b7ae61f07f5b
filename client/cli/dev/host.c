/* host.c: see host.h. */
#include "client/cli/dev/host.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/common/profile.h"
#include "proto/util/str.h"

enum { FREE_PORT_ATTEMPTS = 16 };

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
        cli_error("cannot use the directory %s: %s. Check its owner, or choose another with --dir",
                  path, strerror(code));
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

bool dev_subdirectory_create(char path[DEV_PATH_MAX], const char *root, const char *name)
{
    snprintf(path, DEV_PATH_MAX, "%.*s/%.12s", DEV_ROOT_MAX, root, name);
    return (directory_create(path) && access(path, W_OK | X_OK) == 0) ||
           report_directory_error(path);
}

/* A directory from before DEV_REGION_FILE existed has data of the default region. */
static void region_load(struct dev_directory *d)
{
    char path[DEV_PATH_MAX + 16];
    snprintf(path, sizeof path, "%s/" DEV_REGION_FILE, d->root);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        if (fscanf(file, "%63s", d->region) != 1) {
            d->region[0] = '\0';
        }
        fclose(file);
    }
    snprintf(path, sizeof path, "%s/node-data/identity", d->root);
    if (d->region[0] == '\0' && access(path, F_OK) == 0) {
        snprintf(d->region, sizeof d->region, DEV_DEFAULT_REGION);
    }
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
    dev_directory_clear_ready(d);
    region_load(d);
    return dev_subdirectory_create(d->data, root, "node-data") &&
           dev_subdirectory_create(d->logs, root, "logs") &&
           dev_subdirectory_create(d->files, root, "files") &&
           dev_subdirectory_create(d->functions, root, "worker-cache") &&
           dev_subdirectory_create(d->runtimes, root, "runtimes");
}

bool dev_directory_store(const struct dev_directory *d, const char *name, const char *line)
{
    char path[DEV_PATH_MAX], next[DEV_PATH_MAX + sizeof ".new"];
    snprintf(path, sizeof path, "%s/%.12s", d->root, name);
    snprintf(next, sizeof next, "%s.new", path);
    int fd = open(next, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0666);
    bool stored = fd >= 0 && cli_write(fd, line, strlen(line)) && cli_write(fd, "\n", 1) &&
                  rename(next, path) == 0;
    if (!stored) {
        cli_error("cannot write %s: %s", path, strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return stored;
}

void dev_directory_clear_ready(const struct dev_directory *d)
{
    char path[DEV_PATH_MAX];
    snprintf(path, sizeof path, "%s/" DEV_READY_FILE, d->root);
    if (d->root[0] != '\0') {
        unlink(path);
    }
}

/* ---- ports ---- */

bool dev_host_parse(const char *text, struct dev_host *out)
{
    *out = (struct dev_host){0};
    struct sockaddr_in *v4 = &out->address.v4;
    struct sockaddr_in6 *v6 = &out->address.v6;
    if (inet_pton(AF_INET, text, &v4->sin_addr) == 1) {
        v4->sin_family = AF_INET;
        out->loopback = ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
        snprintf(out->name, sizeof out->name, "%s", text);
        snprintf(out->local, sizeof out->local, "%s", v4->sin_addr.s_addr == 0 ? DEV_HOST : text);
        return true;
    }
    size_t len = strlen(text), bracket = text[0] == '[' && text[len - 1] == ']';
    char bare[INET6_ADDRSTRLEN];
    snprintf(bare, sizeof bare, "%.*s", (int)(len - 2 * bracket), text + bracket);
    if (len >= sizeof bare || inet_pton(AF_INET6, bare, &v6->sin6_addr) != 1) {
        return false;
    }
    v6->sin6_family = AF_INET6;
    out->loopback = IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
    inet_ntop(AF_INET6, &v6->sin6_addr, bare, sizeof bare);
    snprintf(out->name, sizeof out->name, "[%s]", bare);
    snprintf(out->local, sizeof out->local, "[%s]",
             IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr) ? "::1" : bare);
    return true;
}

static void report_port_error(const struct dev_host *host, uint16_t port, const char *option)
{
    if (errno == EADDRINUSE && port != 0) {
        cli_error("port %u is already in use: stop the program that uses it, or choose another "
                  "port with --%s",
                  port, option);
    } else if (errno == EADDRNOTAVAIL || errno == EAFNOSUPPORT) {
        cli_error("cannot listen on %s, which is not an address of this machine. Choose another "
                  "one with --bind",
                  host->name);
    } else {
        cli_error("cannot listen on %s:%u: %s. Choose another port with --%s", host->name, port,
                  strerror(errno), option);
    }
}

/* Binds a socket that never listens. The kernel then assigns its port neither to a program that
 * requests a free one nor to an outgoing connection. The node can still listen there, because both
 * sockets have SO_REUSEADDR. */
static bool port_bind(int fd, const struct dev_host *host, uint16_t *port)
{
    union dev_socket_address address = host->address;
    bool is_v4 = address.any.sa_family == AF_INET;
    in_port_t *field = is_v4 ? &address.v4.sin_port : &address.v6.sin6_port;
    socklen_t size = is_v4 ? sizeof address.v4 : sizeof address.v6;
    const int on = 1;
    *field = htons(*port);
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, &address.any, size) != 0 || getsockname(fd, &address.any, &size) != 0) {
        return false;
    }
    *port = ntohs(*field);
    return true;
}

/* Excludes another `sluice dev` that requests the same number before the node listens. An abstract
 * socket's name is a lock with the scope of a port. Its descriptor stays open. */
static bool port_lock(const struct dev_host *host, uint16_t port)
{
    struct sockaddr_un lock = {.sun_family = AF_UNIX};
    snprintf(lock.sun_path + 1, sizeof lock.sun_path - 1, "sluice-dev-port-%s:%u", host->local,
             port);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)&lock, sizeof lock) != 0) {
        close(fd);
        errno = EADDRINUSE;
        return false;
    }
    return true;
}

/* Closes a socket, unless it is -1, and keeps errno. Returns -1. */
static int socket_discard(int fd)
{
    const int code = errno;
    if (fd >= 0) {
        close(fd);
    }
    errno = code;
    return -1;
}

/* Returns a bound socket, or -1 with errno set. */
static int port_open(const struct dev_host *host, uint16_t *port)
{
    int fd = socket(host->address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    return fd >= 0 && port_bind(fd, host, port) ? fd : socket_discard(fd);
}

/* Like port_open() at ::1. Fails with EADDRNOTAVAIL unless the host is localhost. */
static int port_open_ipv6(const struct dev_host *host, uint16_t port)
{
    struct dev_host ipv6;
    dev_host_parse("::1", &ipv6);
    errno = EADDRNOTAVAIL;
    return host->is_localhost ? port_open(&ipv6, &port) : -1;
}

/* Binds the port at each address of the host. Returns false with errno set. */
static bool port_reserve_once(const struct dev_host *host, uint16_t *port)
{
    uint16_t bound = *port;
    int fd = port_open(host, &bound), ipv6_fd = fd >= 0 ? port_open_ipv6(host, bound) : -1;
    if (fd >= 0 && (ipv6_fd >= 0 || errno != EADDRINUSE) &&
        (*port == 0 || port_lock(host, bound))) {
        *port = bound;
        return true;
    }
    socket_discard(fd);
    socket_discard(ipv6_fd);
    return false;
}

bool dev_port_reserve(const struct dev_host *host, uint16_t *port, const char *option)
{
    /* A port that is free at 127.0.0.1 may be in use at ::1. */
    for (int attempts = *port == 0 ? FREE_PORT_ATTEMPTS : 1; attempts > 0; attempts--) {
        if (port_reserve_once(host, port)) {
            return true;
        }
    }
    if (option != NULL) {
        report_port_error(host, *port, option);
    }
    return false;
}

int dev_port_listen(const struct dev_host *host, uint16_t port, const char *option)
{
    int fd = port_open(host, &port);
    if (fd >= 0 && listen(fd, SOMAXCONN) == 0) {
        return fd;
    }
    report_port_error(host, port, option);
    return socket_discard(fd);
}

int dev_port_listen_ipv6(const struct dev_host *host, uint16_t port)
{
    int fd = port_open_ipv6(host, port);
    return fd >= 0 && listen(fd, SOMAXCONN) == 0 ? fd : socket_discard(fd);
}

int dev_port_connect(const struct dev_host *host, uint16_t port)
{
    union dev_socket_address address = host->address; /* a wildcard stands for loopback */
    *(address.any.sa_family == AF_INET ? &address.v4.sin_port : &address.v6.sin6_port) =
        htons(port);
    int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, &address.any, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* ---- the environment ---- */

const char *dev_variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : otherwise;
}

bool dev_environment_reset(const char *endpoint)
{
    bool matches = strcmp(dev_variable("SLUICE_ENDPOINTS", DEV_HOST ":4570"), endpoint) == 0 &&
                   dev_variable("SLUICE_CA", dev_variable("SLUICE_PROFILE", NULL)) == NULL &&
                   !profile_has_default();
    /* Query engines run in the root directory, where a relative path would not resolve. */
    char duckdb[PATH_MAX];
    if (realpath(dev_variable("SLUICE_DUCKDB", ""), duckdb) != NULL) {
        setenv("SLUICE_DUCKDB", duckdb, 1);
    }
    char **kept = environ;
    for (char **entry = environ; *entry != NULL; entry++) {
        if (str_has_prefix(*entry, "SLUICE_DUCKDB=") ||
            str_has_prefix(*entry, "AWS_EC2_METADATA_DISABLED=") ||
            !(str_has_prefix(*entry, "SLUICE_") || str_has_prefix(*entry, "AWS_"))) {
            *kept++ = *entry;
        }
    }
    *kept = NULL;
    setenv("SLUICE_ENDPOINTS", endpoint, 1);
    return matches;
}

void dev_variable_set(const char *name, const char *value)
{
    setenv(name, value, 1);
}

bool dev_output_is_abandoned(void)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    return poll(&output, 1, 0) == 1 && (output.revents & POLLERR) != 0;
}
