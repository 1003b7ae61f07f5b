/* Queries the kernel for this one connection through NETLINK_SOCK_DIAG, as `ss` does. */
#include "client/worker/functions/peer.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/base.h"

bool peer_has_uid(const struct sockaddr_in *from, uint16_t port, uid_t user)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 request;
    } q = {.head = {.nlmsg_len = sizeof q,
                    .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                    .nlmsg_flags = NLM_F_REQUEST},
           .request = {.sdiag_family = AF_INET,
                       .sdiag_protocol = IPPROTO_TCP,
                       .idiag_states = ~0u,
                       .id = {.idiag_sport = from->sin_port,
                              .idiag_dport = htons(port),
                              .idiag_src = {from->sin_addr.s_addr},
                              .idiag_dst = {htonl(INADDR_LOOPBACK)},
                              .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}}};
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg found;
        char more[512];
    } a = {0};
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    bool replied = fd >= 0 && send(fd, &q, sizeof q, 0) == sizeof q &&
                   recv(fd, &a, sizeof a, 0) >= (ssize_t)(sizeof a.head + sizeof a.found) &&
                   a.head.nlmsg_type == SOCK_DIAG_BY_FAMILY;
    if (fd >= 0) {
        close(fd);
    }
    return replied && a.found.idiag_uid == user;
}
