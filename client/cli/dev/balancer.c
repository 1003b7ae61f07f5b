/* balancer.c: a TCP load balancer, which keeps one URL working while a node is down. As in
 * production, new connections avoid that node, and existing ones break or stall with it. */
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "client/cli/dev/faults.h"
#include "storage/os/local_user.h"

enum { RELAY_BUFFER_SIZE = 32 << 10, ACCEPT_RETRY_US = 10000 };

struct dev_balancer {
    const struct dev_cluster *cluster;
    enum dev_port port;
};

struct dev_relay {
    int from, to;
};

static void *relay_copy(void *arg)
{
    const struct dev_relay *r = arg;
    char buffer[RELAY_BUFFER_SIZE];
    setsockopt(r->to, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    ssize_t n;
    while ((n = cli_read(r->from, buffer, sizeof buffer)) > 0 &&
           cli_write(r->to, buffer, (size_t)n)) {
    }
    shutdown(r->to, n == 0 ? SHUT_WR : SHUT_RDWR);
    return NULL;
}

static void relay_close(struct dev_relay *r)
{
    close(r->from);
    if (r->to >= 0) {
        close(r->to);
    }
    free(r);
}

static void *relay_run(void *arg)
{
    struct dev_relay *r = arg, back = {.from = r->to, .to = r->from};
    pthread_t thread;
    if (pthread_create(&thread, NULL, relay_copy, &back) == 0) {
        relay_copy(r);
        pthread_join(thread, NULL);
    }
    relay_close(r);
    return NULL;
}

/* Returns a connection to the first available node from `first` on, or -1. */
static int balancer_connect(const struct dev_balancer *b, unsigned first)
{
    const struct dev_cluster *d = b->cluster;
    int fd = -1;
    for (unsigned i = 0; fd < 0 && i < FAULT_NODES; i++) {
        unsigned node = (first + i) % FAULT_NODES;
        if (d->faults->shared->down != node + 1) {
            fd = dev_port_connect(&d->options.bind, d->nodes[node].ports[b->port]);
        }
    }
    return fd;
}

/* Waits for a connection to either listener. The second one may be -1. */
static int balancer_accept(int first, int second)
{
    struct pollfd listeners[] = {{.fd = first, .events = POLLIN}, {.fd = second, .events = POLLIN}};
    poll(listeners, ARRAY_LEN(listeners), -1);
    return accept(listeners[1].revents != 0 ? second : first, NULL, NULL);
}

static int balancer_main(void *arg)
{
    const struct dev_balancer *b = arg;
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);
    }
    int ipv6_fd = dev_port_listen_ipv6(&b->cluster->options.bind, b->cluster->ports[b->port]);
    /* The console stays on one node, because its metrics are those of that node. */
    for (unsigned next = 0;; next += b->port != DEV_PORT_CONSOLE) {
        int client = balancer_accept(DEV_INHERITED_FD, ipv6_fd);
        if (client < 0 && errno == EBADF) {
            return CLI_FAILED;
        }
        if (client < 0) {
            usleep(ACCEPT_RETRY_US);
            continue;
        }
        /* The node would see this process in place of the client. */
        if (dev_admits_only_owner(b->cluster) && local_user_is_foreign(client)) {
            close(client);
            continue;
        }
        struct dev_relay *r = xmalloc(sizeof *r);
        *r = (struct dev_relay){.from = client, .to = balancer_connect(b, next)};
        pthread_t thread;
        if (r->to >= 0 && pthread_create(&thread, NULL, relay_run, r) == 0) {
            pthread_detach(thread);
        } else {
            relay_close(r);
        }
    }
}

bool dev_balancer_start(struct dev_cluster *d, enum dev_port port)
{
    struct dev_balancer b = {.cluster = d, .port = port};
    const struct dev_child_options options = {
        .title = "the load balancer",
        .log = port == DEV_PORT_CONSOLE ? "console-balancer.log" : "kinesis-balancer.log",
        .essential = true,
        .run = balancer_main,
        .user = &b,
        .fd = dev_port_listen(&d->options.bind, d->ports[port], d->options.ports[port].name)};
    if (options.fd < 0) {
        return false;
    }
    bool started = dev_children_start(&d->children, &options);
    close(options.fd);
    return started;
}
