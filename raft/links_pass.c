/* links_pass.c: nodes relay each other's addresses, so that one reachable peer is enough for a node
 * that returns after others have moved.
 *
 * Each liveness record carries the address of one more peer. The sender relays only addresses to
 * which it is currently connected, so a wrong address never spreads, and a stale one only until the
 * failure is detected. The receiver keeps one relayed address per peer and tries it like the others
 * (addresses.h). */
#include "raft/links_impl.h"

/* Returns true for a loopback address, which would mean a different host on another machine. */
static bool is_loopback(const struct address *a)
{
    return strncmp(a->host, "127.", 4) == 0 || strcmp(a->host, "::1") == 0 ||
           strcmp(a->host, "localhost") == 0;
}

static bool worth_passing(const struct links_peer *p, const struct links_peer *to)
{
    const struct address *at = &p->addresses.of[ADDRESS_REACHED];
    return p != to && p->state == LINKS_READY && p->conn->relay == 0 && at->port != 0 &&
           (!is_loopback(at) || is_loopback(&to->addresses.of[ADDRESS_REACHED]));
}

uint32_t links_pass(struct links_peer *to, uint8_t out[LINKS_PASS_MAX])
{
    const struct links *l = to->links;
    const struct links_peer *next = NULL;
    for (unsigned i = 0; i < l->n_peers; i++) {
        /* round-robin: the lowest node id above the last one relayed, else the lowest */
        const struct links_peer *p = l->peers[i];
        if (worth_passing(p, to) &&
            (next == NULL || (next->node <= to->passed && p->node > to->passed))) {
            next = p;
        }
    }
    if (next == NULL) {
        return 0;
    }
    const struct address *at = &next->addresses.of[ADDRESS_REACHED];
    size_t n = strlen(at->host);
    to->passed = next->node;
    put_u32(out, next->node);
    put_u16(out + 4, at->port);
    memcpy(out + 6, at->host, n);
    return (uint32_t)(6 + n);
}

void links_take_passed(struct links *l, const void *payload, uint32_t n)
{
    const uint8_t *bytes = payload;
    if (n <= 6 || n >= LINKS_PASS_MAX || memchr(bytes + 6, '\0', n - 6) != NULL) {
        return;
    }
    struct address at = {.port = get_u16(bytes + 4)};
    memcpy(at.host, bytes + 6, n - 6);
    for (unsigned i = 0; i < l->n_peers && at.port != 0; i++) {
        struct links_peer *p = l->peers[i];
        if (p->node == get_u32(bytes)) {
            addresses_set_relayed(&p->addresses, &at, p->state != LINKS_IDLE);
        }
    }
}
