/* group_return.c: protects a returning node's records when they may be the last copies.
 *
 * A peer may lose the end of its journal just after acknowledging it, before its witness file
 * covers it (F43), and then form a majority with a third replica that never had those records. When
 * the other node that acknowledged them returns, the new leader orders it to truncate them.
 *
 * So entries recovered from disk are truncated only after all other voters have sent their hello,
 * which reveals a peer that lost what it had acknowledged to us (F27). If there is such a peer,
 * nothing is truncated and the conflict is reported for an operator to resolve. */
#include "group_impl.h"

enum { RETURN_MS = 1500 }; /* a voter that has sent no hello by then is considered down */

bool groups_went_on(void *arg)
{
    return ((const struct groups *)arg)->led;
}

bool groups_returning(const struct groups *gs)
{
    return env_now_ms(gs->o.env) - gs->opened_ms < RETURN_MS;
}

void groups_doubt(struct groups *gs, uint32_t node)
{
    gs->doubted = node;
}

bool group_keeps_tail(struct group *g, uint64_t index)
{
    struct groups *gs = g->gs;
    if (index > g->tail_found) {
        return false; /* the entry was received since this process started */
    }
    bool greeted = true;
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        const struct raft_server *s = &g->raft.configuration.servers[i];
        uint32_t node = raft_id_node(s->id);
        if (s->role != RAFT_VOTER || s->id == g->raft_id) {
            continue;
        }
        if (node == gs->doubted && gs->o.conflict != NULL) {
            groups_log(g,
                       "node %u acknowledged entries from %llu onward and then lost them; this "
                       "node keeps them",
                       node, (unsigned long long)index);
            gs->o.conflict(gs->o.arg, g->id, node);
            return true;
        }
        greeted = greeted && links_greeted(gs->links, node);
    }
    return !greeted && groups_returning(gs);
}
