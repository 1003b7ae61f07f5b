/* group_progress.c: changes a group's voters only after they have proved that they store entries.
 *
 * A node with a hung disk answers heartbeats, and counts as healthy for some seconds. The leader
 * therefore writes a barrier, and watches whose acknowledgements advance. It polls, so that the
 * path of a put needs no code for this. */
#include <stdlib.h>

#include "group_impl.h"
#include "group_voters.h"

enum {
    POLL_MS = 5,
    WAIT_MS = 3000,
    REPORTED_MS = 1000 /* until the controller knows of a stall */
};

struct progress_member {
    uint64_t raft_id, first_ack;
    bool votes_before, votes_after;
    bool known_unfit; /* the change was ordered despite its fault */
};

struct progress_check {
    struct env_timer timer;
    struct group *g;
    struct group_voter_change change;
    uint64_t term, configuration_index, deadline_ms;
    uint64_t barrier_end; /* in this node's journal */
    unsigned n_members;
    struct progress_member members[];
};

static bool has_progressed(const struct progress_check *x, const struct progress_member *m)
{
    struct group *g = x->g;
    return m->raft_id == g->raft_id ? journal_durable(g->gs->o.journal) >= x->barrier_end
                                    : group_peer(g, m->raft_id)->ack > m->first_ack;
}

/* A majority of the new voters must work, or the change could be neither committed nor undone. A
 * working voter also keeps its vote while another one fails unnoticed. */
static bool is_proved(const struct progress_check *x)
{
    unsigned voters = 0, working = 0;
    bool loses_working = false, keeps_suspect = false;
    for (const struct progress_member *m = x->members; m < x->members + x->n_members; m++) {
        bool works = has_progressed(x, m);
        if (m->votes_after && !m->votes_before && !works) {
            return false;
        }
        voters += m->votes_after;
        working += m->votes_after && works;
        loses_working |= m->votes_before && !m->votes_after && (works || !m->known_unfit);
        keeps_suspect |= m->votes_after && !works && !m->known_unfit;
    }
    return working > voters / 2 && !(loses_working && keeps_suspect);
}

static bool is_current(const struct progress_check *x)
{
    const struct group *g = x->g;
    return group_role(g) == GROUP_LEADER && group_term(g) == x->term && !group_changing(g) &&
           g->raft.configuration_index == x->configuration_index;
}

static void poll_progress(struct env_timer *t)
{
    struct progress_check *x = container_of(t, struct progress_check, timer);
    struct group *g = x->g;
    const struct group_voter_change change = x->change;
    bool current = is_current(x), proved = current && is_proved(x);
    if (current && !proved && group_now(g) < x->deadline_ms) {
        env_timer_start_ms(t, POLL_MS);
        return;
    }
    env_timer_close(t);
    free(x);
    int code = proved ? group_change(g, change.kind, change.raft_id, change.done, change.arg)
                      : SLUICE_E_NOT_READY;
    group_enter(g);
    if (code != SLUICE_E_OK && change.done != NULL) {
        change.done(change.arg, code);
    }
    g->busy--;
    group_leave(g);
}

/* Nothing waits for the commit, which the present voters may be unable to achieve. */
static void free_barrier(struct raft_barrier *b, int status)
{
    (void)status;
    free(b);
}

static int append_barrier(struct group *g)
{
    struct raft_barrier *b = xcalloc(1, sizeof *b);
    group_enter(g);
    int rv = raft_barrier(&g->raft, b, free_barrier);
    if (rv != 0) {
        free(b);
    }
    g->depth--; /* no callback runs inside this call */
    groups_later(g);
    return rv;
}

static struct progress_member describe_member(struct group *g, const struct raft_server *s,
                                              const struct group_voter_change *change)
{
    struct progress_member m = {.raft_id = s->id, .votes_before = s->role == RAFT_VOTER};
    m.votes_after = s->id == change->raft_id ? !m.votes_before : m.votes_before;
    if (s->id != g->raft_id) {
        const struct peer *p = group_peer(g, s->id);
        uint32_t node = raft_id_node(s->id);
        uint64_t silent_ms = group_now(g) - max_u64(p->heard_ms, g->vote_ms);
        uint64_t fault_ms = max_u64(silent_ms, groups_node_delay_ms(g->gs, node));
        m.first_ack = p->ack;
        m.known_unfit = !links_peer_up(g->gs->links, node) || p->full || group_far_behind(g, p) ||
                        fault_ms >= change->stall_ms + REPORTED_MS;
    }
    return m;
}

static int begin_check(struct group *g, const struct group_voter_change *change)
{
    const struct raft_configuration *c = &g->raft.configuration;
    struct progress_check *x = xcalloc(1, sizeof *x + c->n * sizeof x->members[0]);
    if (env_timer_init(g->gs->o.env, &x->timer, poll_progress) != 0 || append_barrier(g) != 0) {
        env_timer_close(&x->timer);
        free(x);
        return SLUICE_E_NOT_READY;
    }
    x->barrier_end = g->append_end;
    x->deadline_ms = group_now(g) + WAIT_MS;
    x->g = g;
    x->change = *change;
    x->term = group_term(g);
    x->configuration_index = g->raft.configuration_index;
    for (; x->n_members < c->n; x->n_members++) {
        x->members[x->n_members] = describe_member(g, &c->servers[x->n_members], change);
    }
    g->busy++; /* delays closing until the next poll */
    env_timer_start_ms(&x->timer, POLL_MS);
    return SLUICE_E_OK;
}

int group_change_checked(struct group *g, const struct group_voter_change *change)
{
    const struct raft_server *s = group_server(g, change->raft_id, NULL);
    bool changes_vote = s != NULL && change->kind != GROUP_ADD_SPARE &&
                        (s->role == RAFT_VOTER) != (change->kind == GROUP_ASSIGN_VOTER);
    if (!changes_vote || !group_ready(g) || g->change != NULL || group_changing(g)) {
        return group_change(g, change->kind, change->raft_id, change->done, change->arg);
    }
    return begin_check(g, change);
}
