/* See local_user.h. Queries the kernel for one connection through NETLINK_SOCK_DIAG, like `ss`. */
#include "storage/os/local_user.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LOOPBACK_INTERFACE = 1 }; /* its index in every network namespace */

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct diag_request {
    struct nlmsghdr head;
    struct inet_diag_req_v2 body;
};

struct diag_reply {
    struct nlmsghdr head;
    union {
        struct inet_diag_msg found;
        int error;
    };
    char attributes[512];
};

/* Returns the type of the reply, or 0 if there is none. */
static int diag_call(int fd, const struct inet_diag_req_v2 *body, uint16_t flags,
                     struct diag_reply *reply)
{
    const struct diag_request request = {.head = {.nlmsg_len = sizeof request,
                                                  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                                                  .nlmsg_flags = NLM_F_REQUEST | flags},
                                         .body = *body};
    *reply = (struct diag_reply){0};
    bool replied = send(fd, &request, sizeof request, 0) == sizeof request &&
                   recv(fd, reply, sizeof *reply, 0) > (ssize_t)sizeof reply->head;
    return replied ? reply->head.nlmsg_type : 0;
}

/* A kernel without the module reports every connection as missing, but cannot list sockets. */
static bool diag_is_missing(int fd)
{
    const struct inet_diag_req_v2 none = {.sdiag_family = AF_INET, .sdiag_protocol = IPPROTO_TCP};
    struct diag_reply reply;
    int type = diag_call(fd, &none, NLM_F_DUMP, &reply);
    return (type == NLMSG_ERROR || type == NLMSG_DONE) && reply.error == -ENOENT;
}

static void copy_endpoint(const struct sockaddr *from, __be32 host[4], __be16 *port)
{
    union socket_address a = {0};
    bool is_v6 = from->sa_family == AF_INET6;
    memcpy(&a, from, is_v6 ? sizeof a.v6 : sizeof a.v4);
    memcpy(host, is_v6 ? (void *)&a.v6.sin6_addr : (void *)&a.v4.sin_addr, is_v6 ? 16 : 4);
    *port = is_v6 ? a.v6.sin6_port : a.v4.sin_port;
}

int64_t local_user_find(const struct sockaddr *peer, const struct sockaddr *own)
{
    struct inet_diag_req_v2 query = {
        .sdiag_family = (uint8_t)peer->sa_family,
        .sdiag_protocol = IPPROTO_TCP,
        .id = {.idiag_if = LOOPBACK_INTERFACE,
               .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
    copy_endpoint(peer, query.id.idiag_src, &query.id.idiag_sport);
    copy_endpoint(own, query.id.idiag_dst, &query.id.idiag_dport);
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (fd < 0) {
        return errno == EAFNOSUPPORT || errno == EPROTONOSUPPORT ? -ENOSYS : -errno;
    }
    struct diag_reply reply;
    /* A closed socket has no inode, and appears to be root's. In place of a missing one, the kernel
     * returns whichever socket listens on its port. */
    bool found = diag_call(fd, &query, 0, &reply) == SOCK_DIAG_BY_FAMILY &&
                 reply.found.idiag_inode != 0 && reply.found.idiag_state != TCP_LISTEN;
    int64_t user = found ? (int64_t)reply.found.idiag_uid : diag_is_missing(fd) ? -ENOSYS : -ENOENT;
    close(fd);
    return user;
}

int64_t local_user_of_socket(int fd)
{
    union socket_address peer = {0}, own = {0};
    bool connected = getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) == 0 &&
                     getsockname(fd, &own.any, &(socklen_t){sizeof own}) == 0;
    return connected ? local_user_find(&peer.any, &own.any) : -ENOENT;
}

bool local_user_is_owner(int64_t user)
{
    uid_t own = geteuid();
    return user == own || user == 0 || user == -ENOSYS ||
           (own == 0 && local_user_is_sandboxed(user));
}

bool local_user_is_foreign(int fd)
{
    union socket_address own = {0};
    if (getsockname(fd, &own.any, &(socklen_t){sizeof own}) != 0) {
        return true;
    }
    bool loopback = own.any.sa_family == AF_INET6
                        ? IN6_IS_ADDR_LOOPBACK(&own.v6.sin6_addr)
                        : ntohl(own.v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    return loopback && !local_user_is_owner(local_user_of_socket(fd));
}
