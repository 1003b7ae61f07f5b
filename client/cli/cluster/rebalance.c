/* sluice cluster rebalance: moves replicas and leaderships to less loaded nodes, and shows what
 * blocks the moves. */
#include "client/cli/cli.h"

#define HOLD(name) SLUICE__REBALANCE_REPLY__HOLD__##name
#define REASON(name) SLUICE__REBALANCE_MOVE__REASON__##name

static const char *hold_name(Sluice__RebalanceReply__Hold hold)
{
    static const char *const names[] = {
        [HOLD(FREE)] = "",          [HOLD(EVEN)] = "even",
        [HOLD(DEAD)] = "node_down", [HOLD(DRAINS)] = "node_drains",
        [HOLD(UNWELL)] = "unwell",  [HOLD(OFF)] = "off",
        [HOLD(BUSY)] = "throttled", [HOLD(SETTLES)] = "node_came_up",
    };
    return (unsigned)hold < ARRAY_LEN(names) ? names[hold] : "unknown";
}

static bool is_leadership_move(const Sluice__RebalanceMove *m)
{
    return m->reason == REASON(LOAD) || m->reason == REASON(LEADERS);
}

static const char *reason_text(const Sluice__RebalanceMove *m)
{
    switch (m->reason) {
    case REASON(LOAD):
        return "more is written to the shards that the first node leads";
    case REASON(LEADERS):
        return "the first node leads more shards";
    case REASON(ZONES):
        return "the shard has another replica in the first node's zone";
    default:
        return "the first node has more replicas";
    }
}

static json_t *moves_json(const Sluice__RebalanceReply *r)
{
    json_t *all = json_array();
    for (size_t i = 0; i < r->n_moves; i++) {
        const Sluice__RebalanceMove *m = r->moves[i];
        json_array_append_new(all, json_pack("{s:s, s:s, s:I, s:I, s:I, s:s}", "what",
                                             is_leadership_move(m) ? "leadership" : "replica",
                                             "stream", m->stream, "shard", (json_int_t)m->shard,
                                             "from", (json_int_t)m->from, "to", (json_int_t)m->to,
                                             "reason", reason_text(m)));
    }
    return all;
}

static void print_hold_reason(const Sluice__RebalanceReply *r, Sluice__RebalanceReply__Hold hold,
                              const char *what, uint64_t wait_ms)
{
    switch (hold) {
    case HOLD(FREE):
        break;
    case HOLD(EVEN):
        printf("No %s moves are needed: the nodes are balanced.\n", what);
        break;
    case HOLD(DEAD):
        printf("No %s moves while node %u is down.\n", what, r->node);
        break;
    case HOLD(DRAINS):
        printf("No %s moves while node %u is draining.\n", what, r->node);
        break;
    case HOLD(UNWELL):
        printf(
            "No %s moves while a shard lacks a leader or a replica; see 'sluice cluster status'.\n",
            what);
        break;
    case HOLD(OFF):
        printf("No automatic %s moves: the rebalance setting is false. Run 'sluice cluster "
               "rebalance' to rebalance once.\n",
               what);
        break;
    case HOLD(BUSY):
        printf("%u replicas are being moved. The next %s move starts when one of them finishes.\n",
               r->moving, what);
        break;
    case HOLD(SETTLES):
        printf("A node started recently: the next %s move starts in %llu s.\n", what,
               (unsigned long long)(wait_ms + 999) / 1000);
        break;
    default:
        printf("No %s moves at the moment.\n", what);
    }
}

static void print_moves(const Sluice__RebalanceReply *r)
{
    static const char *const heads[] = {"TYPE", "STREAM", "SHARD", "FROM", "TO", "REASON"};
    struct cli_table t = cli_table_begin(heads, ARRAY_LEN(heads));
    for (size_t i = 0; i < r->n_moves; i++) {
        const Sluice__RebalanceMove *m = r->moves[i];
        cli_table_cell(&t, "%s", is_leadership_move(m) ? "leadership" : "replica");
        cli_table_cell(&t, "%s", m->stream);
        cli_table_cell(&t, "%u", m->shard);
        cli_table_cell(&t, "%u", m->from);
        cli_table_cell(&t, "%u", m->to);
        cli_table_cell(&t, "%s", reason_text(m));
    }
    cli_table_print(&t, stdout);
    if (r->more) {
        printf("More moves may follow.\n");
    }
}

static int run_rebalance(struct cli *c)
{
    Sluice__Rebalance m = SLUICE__REBALANCE__INIT;
    Sluice__RebalanceReply *r;
    m.dry_run = cli_flag(c, "dry-run");
    int status = cli_request(c, FRAME_REBALANCE, &m.base, NULL, &r);
    if (status != 0) {
        return status;
    }
    if (c->json) {
        cli_print_json(json_pack("{s:b, s:s, s:s, s:I, s:I, s:o, s:b}", "dry_run", m.dry_run,
                                 "leaderships_held_by", hold_name(r->leaders), "replicas_held_by",
                                 hold_name(r->replicas), "node", (json_int_t)r->node, "moving",
                                 (json_int_t)r->moving, "moves", moves_json(r), "more", r->more));
        cli_free(r);
        return CLI_DONE;
    }
    print_hold_reason(r, r->leaders, "leadership", r->leaders_wait_ms);
    print_hold_reason(r, r->replicas, "replica", r->replicas_wait_ms);
    if (r->n_moves > 0) {
        printf(m.dry_run ? "These moves would be made, in order:\n\n"
                         : "These moves will be made, in order ('sluice cluster rebalance "
                           "--dry-run' shows those that remain):\n\n");
        print_moves(r);
    }
    cli_free(r);
    return CLI_DONE;
}

const struct cli_command cli_cluster_rebalance = {
    "cluster",
    "rebalance",
    "",
    0,
    0,
    "Move replicas and leaders to less loaded nodes. The cluster normally rebalances "
    "automatically. This command starts rebalancing immediately, even if the rebalance setting is "
    "false. At most two replicas move at a time, and none move while a node is draining or down.",
    {{"dry-run", NULL, "show the planned moves and their reasons without making them"}},
    run_rebalance};
