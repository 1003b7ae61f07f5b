/* See group_voters.h. */
#include "group_voters.h"

#include "group_impl.h"

/* libraft adopts a configuration only when its entry is stored. */
static bool configuration_is_current(const struct group *g)
{
    return g->state == GROUP_RUNNING && g->started && STAILQ_EMPTY(&g->ops) && !group_installing(g);
}

bool group_denies_vote(const struct group *g)
{
    const struct raft_server *self = group_server(g, g->raft_id, NULL);
    return configuration_is_current(g) && (self == NULL || self->role != RAFT_VOTER);
}

/* Returns a voter other than `a` and `b`, or 0. */
static uint64_t find_other_voter(const struct raft_configuration *c, uint64_t a, uint64_t b)
{
    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].role == RAFT_VOTER && c->servers[i].id != a && c->servers[i].id != b) {
            return c->servers[i].id;
        }
    }
    return 0;
}

uint64_t group_find_sole_partner(const struct group *g)
{
    bool self;
    if (!configuration_is_current(g) || group_leader(g) != 0 || group_voters(g, &self) != 2 ||
        !self) {
        return 0;
    }
    return find_other_voter(&g->raft.configuration, g->raft_id, 0);
}

bool group_may_have_third_voter(const struct group *g, uint64_t partner)
{
    const struct conf_entry *committed = group_conf_committed(g);
    unsigned first = committed != NULL ? (unsigned)(committed - g->confs) : 0;
    for (unsigned i = first; i < g->n_confs; i++) {
        struct raft_configuration c;
        if (group_conf_decode(g->confs[i].bytes.base, g->confs[i].bytes.len, &c) != 0) {
            return true;
        }
        uint64_t third = find_other_voter(&c, g->raft_id, partner);
        raft_configuration_close(&c);
        if (third != 0) {
            return true;
        }
    }
    return false;
}

static int encode_without(const struct group *g, uint64_t raft_id, struct raft_buffer *out)
{
    struct raft_configuration c;
    raft_configuration_init(&c);
    int rv = 0;
    for (unsigned i = 0; i < g->raft.configuration.n && rv == 0; i++) {
        const struct raft_server *s = &g->raft.configuration.servers[i];
        rv = s->id != raft_id ? raft_configuration_add(&c, s->id, s->address, s->role) : 0;
    }
    rv = rv == 0 ? group_conf_encode(&c, out) : rv;
    raft_configuration_close(&c);
    return rv;
}

/* The entry arrives as if the partner had led the next term and removed itself. No real leader has
 * that term, because it would need this replica's vote. R12 then applies as to any sole voter. */
int group_continue_alone(struct group *g, uint64_t partner)
{
    struct raft_buffer conf;
    if (partner == 0 || partner != group_find_sole_partner(g) ||
        encode_without(g, partner, &conf) != 0) {
        return SLUICE_E_NOT_READY;
    }
    uint64_t last = group_log_last(&g->log), term = g->raft.current_term + 1;
    const struct link_entry entry = {.term = term, .len = (uint32_t)conf.len, .type = RAFT_CHANGE};
    struct link_message m = {.type = LINK_APPEND,
                             .flags = LINK_QUIET,
                             .group = g->id,
                             .from = partner,
                             .to = g->raft_id,
                             .term = term,
                             .a = last,
                             .b = group_log_term(&g->log, last),
                             .c = g->raft.commit_index,
                             .entries = &entry,
                             .n_entries = 1,
                             .payload = conf.base,
                             .payload_len = entry.len};
    group_receive(g, raft_id_node(partner), &m);
    raft_free(conf.base);
    group_leader_lost(g, raft_id_node(partner));
    return group_log_last(&g->log) > last ? SLUICE_E_OK : SLUICE_E_NOT_READY;
}
