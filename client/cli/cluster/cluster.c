/* sluice cluster status, sluice node list|add|drain|undrain|remove */
#include "client/cli/cli.h"
#include "client/cli/cluster/catch_up.h"
#include "client/cli/cluster/check.h"
#include "client/cli/cluster/kafka_addresses.h"
#include "client/cli/cluster/level.h"

#include <stdlib.h>
#include <string.h>

static const char *state_text(int state)
{
    static const char *const texts[] = {"alive", "dead", "draining", "removed", "joining"};
    return state >= 0 && state < (int)ARRAY_LEN(texts) ? texts[state] : "unknown";
}

static json_t *node_json(const Sluice__NodeInfo *n)
{
    json_t *differing = json_array();
    for (size_t i = 0; i < n->n_settings_differing; i++) {
        json_array_append_new(differing, json_string(n->settings_differing[i]));
    }
    json_t *node = json_pack("{s:I, s:s, s:s, s:s, s:i, s:i, s:s, s:s, s:s, s:s, s:o, s:b, s:s}",
                     "node", (json_int_t)n->id, "address", n->address, "zone", n->zone, "state",
                     state_text((int)n->state), "leaders", (int)n->leaders, "replicas", (int)n->replicas, "kinesis", n->kinesis, "admin", n->admin,
                     "version", n->version, "drain", n->drain, "settings_differing", differing,
                     "stalled", n->stalled, "excluded", n->excluded);
    json_object_set_new(node, "voter", json_boolean(n->voter));
    json_object_set_new(node, "lost", json_boolean(n->lost));
    json_object_set_new(node, "disk_reclaimable_bytes",
                        json_integer((json_int_t)n->disk_reclaimable));
    catch_up_add_json(node, n);
    return kafka_addresses_add_json(node, n);
}

static json_t *nodes_json(const Sluice__ClusterStatusReply *r)
{
    json_t *a = json_array();
    for (size_t i = 0; i < r->n_nodes; i++) {
        json_array_append_new(a, node_json(r->nodes[i]));
    }
    return a;
}

static void print_nodes(const Sluice__ClusterStatusReply *r)
{
    bool has_kafka = kafka_addresses_exist(r);
    struct cli_table t = {.columns = has_kafka ? 7 : 6};
    static const char *const heads[] = {"NODE", "STATE", "ADDRESS", "ZONE", "LEADERS", "REPLICAS",
                                        "KAFKA"};
    for (size_t i = 0; i < t.columns; i++) {
        cli_table_cell(&t, "%s", heads[i]);
    }
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        cli_table_cell(&t, "%u", n->id);
        const char *state = n->stalled ? "stalled" : state_text((int)n->state);
        cli_table_cell(&t, "%s", n->lost ? "lost" : state);
        cli_table_cell(&t, "%s", n->address);
        cli_table_cell(&t, "%s", n->zone[0] != '\0' ? n->zone : "-");
        cli_table_cell(&t, "%u", n->leaders);
        cli_table_cell(&t, "%u", n->replicas);
        if (has_kafka) {
            char kafka[KAFKA_ADDRESSES_SIZE];
            cli_table_cell(&t, "%s", kafka_addresses_text(n, kafka));
        }
    }
    cli_table_print(&t, stdout);
    kafka_addresses_warn(r);
}

/* Omits the nodes whose reclaimable space is below a hundredth of their free space. */
static void print_reclaimable_space(const Sluice__ClusterStatusReply *r)
{
    const char *separator = "\n";
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        if (n->disk_reclaimable > n->disk_free / 100) {
            char free_text[32], reclaimable_text[32];
            printf("%snode %u has %s of free disk space, and can reclaim another %s\n", separator,
                   n->id, cli_bytes((double)n->disk_free, free_text),
                   cli_bytes((double)n->disk_reclaimable, reclaimable_text));
            separator = "";
        }
    }
}

/* Prints nothing if the node is too old to report the voters. */
static void print_voters(const Sluice__ClusterStatusReply *r)
{
    unsigned voters = 0, up = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        if (n->voter) {
            printf("%s%u", voters++ == 0 ? "controller voters   " : ", ", n->id);
            up += n->state != SLUICE__NODE_INFO__STATE__DEAD;
        }
    }
    if (up < voters) {
        printf(" (%u down; %u must be up)", voters - up, voters / 2 + 1);
    }
    printf("%s", voters > 0 ? "\n" : "");
}

/* Only the controller's leader sees the whole; others tell what they see themselves. */
static bool from_leader(const Sluice__ClusterStatusReply *r) { return r->controller_leader != 0 && r->controller_leader == r->answering_node; }

/* While a leader is being elected, another look in a moment tells more. */
static int get_status(struct cli *c, Sluice__ClusterStatusReply **reply)
{
    enum { PATIENCE_MS = 3000, AGAIN_MS = 200 };
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    int status = cli_request(c, FRAME_CLUSTER_STATUS, &m.base, NULL, reply);
    uint64_t end = env_clock_ns(c->env) + PATIENCE_MS * 1000000ull;
    while (status == 0 && !from_leader(*reply) && env_clock_ns(c->env) < end) {
        cli_sleep(c, AGAIN_MS);
        Sluice__ClusterStatusReply *next;
        if (cli_ask(c, FRAME_CLUSTER_STATUS, &m.base, NULL, &next, NULL, 0) != 0) {
            break;
        }
        cli_free(*reply);
        *reply = next;
    }
    return status;
}

/* The exit status of what was printed. */
static int judge(const Sluice__ClusterStatusReply *r)
{
    if (from_leader(r)) {
        return CLI_DONE;
    }
    fprintf(stderr, "sluice: %s: showing the local view of node %u\n",
            r->controller_leader == 0 ? "the controller has no leader"
                                      : "the controller's leader did not respond",
            r->answering_node);
    return CLI_NO_LEADER;
}

static int cluster_status(struct cli *c)
{
    Sluice__ClusterStatusReply *r;
    int status = get_status(c, &r);
    if (status != 0) {
        return status;
    }
    char id[33];
    cli_hex(&r->cluster_id, id);
    const char *health =
        from_leader(r) ? cli_check_get_status(c, r->shards_without_leader == 0) : "unknown";
    if (c->json) {
        json_t *notes = json_array();
        for (size_t i = 0; i < r->n_notes; i++) {
            json_array_append_new(notes, json_string(r->notes[i]));
        }
        json_t *leader = r->controller_leader != 0 ? json_integer(r->controller_leader) : json_null();
        json_t *all = json_pack("{s:s, s:o, s:I, s:b, s:i, s:i, s:i, s:i, s:o, s:o, s:s}", "cluster", id, "controller_leader", leader, "answering_node",
                                 (json_int_t)r->answering_node, "from_leader", from_leader(r), "streams", (int)r->streams, "shards", (int)r->shards, "shards_without_leader",
                                 (int)r->shards_without_leader, "under_replicated", (int)r->under_replicated, "nodes", nodes_json(r), "notes", notes,
                                 "health", health);
        cli_print_json(level_add_json(all, r));
    } else {
        printf("cluster             %s\ncontroller leader   ", id);
        if (r->controller_leader != 0) {
            printf("node %u", r->controller_leader);
        } else {
            printf("none");
        }
        printf("\nhealth              %s%s", strcmp(health, "at_risk") == 0 ? "at risk" : health,
               strcmp(health, "healthy") != 0 ? " (see 'sluice cluster check')" : "");
        printf("\n");
        level_print(r);
        printf("streams             %u\nshards              %u (%u without a leader, %u under-replicated)\n", r->streams, r->shards,
               r->shards_without_leader, r->under_replicated);
        print_voters(r);
        printf("\n");
        print_nodes(r);
        catch_up_print(r);
        print_reclaimable_space(r);
        for (size_t i = 0; i < r->n_notes; i++) {
            printf("%s- %s\n", i == 0 ? "\n" : "", r->notes[i]);
        }
    }
    status = judge(r);
    cli_free(r);
    return status;
}

const struct cli_command cli_cluster_status = {
    "cluster",
    "status",
    "",
    0,
    0,
    "Show the status of the cluster and its nodes. If the controller has no leader, the command "
    "shows one node's local view and exits with status 4.",
    {{.name = NULL}},
    cluster_status};

static int node_list(struct cli *c)
{
    Sluice__ClusterStatusReply *r;
    int status = get_status(c, &r);
    if (status == 0) {
        if (c->json) {
            cli_print_json(nodes_json(r));
        } else {
            print_nodes(r);
            for (size_t i = 0; i < r->n_nodes; i++) {
                if (r->nodes[i]->drain[0] != '\0') {
                    printf("\nnode %u is draining: %s\n", r->nodes[i]->id, r->nodes[i]->drain);
                }
            }
        }
        status = judge(r);
        cli_free(r);
    }
    return status;
}

const struct cli_command cli_node_list = {
    "node",
    "list",
    "",
    0,
    0,
    "List the nodes. If the controller has no leader, the command exits with status 4.",
    {{.name = NULL}},
    node_list};

static int change(struct cli *c, Sluice__NodeChange__Kind kind, const char *done)
{
    uint64_t id;
    if (!cli_parse_number(c->words[0], &id) || id == 0 || id > UINT32_MAX) {
        return cli_usage(c, "expected a node ID, not '%s'", c->words[0]);
    }
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = (uint32_t)id;
    if (kind == SLUICE__NODE_CHANGE__KIND__ADD) {
        m.address = (char *)(uintptr_t)c->words[1];
        if (cli_value(c, "zone") != NULL) {
            m.zone = (char *)(uintptr_t)cli_value(c, "zone");
        }
    }
    Sluice__ClusterStatusReply *r;
    int status = cli_request(c, FRAME_NODE_CHANGE, &m.base, NULL, &r);
    if (status == 0) {
        if (c->json) {
            cli_print_json(nodes_json(r));
        } else {
            fprintf(stderr, "node %llu %s\n", (unsigned long long)id, done);
        }
        cli_free(r);
    }
    return status;
}

static int node_add(struct cli *c)
{
    return change(c, SLUICE__NODE_CHANGE__KIND__ADD, "was added");
}

/* A drain that cannot end says so at once. Who may drain a node may be forbidden to look at the cluster: then nothing is said. */
static int node_drain(struct cli *c)
{
    int status = change(c, SLUICE__NODE_CHANGE__KIND__DRAIN,
                        "is draining; run 'sluice cluster status' to see the progress");
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    Sluice__ClusterStatusReply *r;
    if (status != 0 || c->json || cli_ask(c, FRAME_CLUSTER_STATUS, &m.base, NULL, &r, NULL, 0) != 0) {
        return status;
    }
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (r->nodes[i]->id == strtoul(c->words[0], NULL, 10) && r->nodes[i]->drain[0] != '\0') {
            fprintf(stderr, "the drain is waiting: %s\n", r->nodes[i]->drain);
        }
    }
    cli_free(r);
    return 0;
}

static int node_undrain(struct cli *c)
{
    return change(c, SLUICE__NODE_CHANGE__KIND__UNDRAIN, "accepts replicas again");
}
static int node_remove(struct cli *c)
{
    return change(
        c, SLUICE__NODE_CHANGE__KIND__REMOVE,
        "was removed permanently; if it has a certificate, revoke it with 'sluice cert revoke'");
}

const struct cli_command cli_node_add = {
    "node", "add", "NODE HOST:PORT", 2, 2, "Add a node to the cluster. This allows the new node to join.", {{"zone", "NAME", "failure zone of the node"}}, node_add};
const struct cli_command cli_node_drain = {
    "node", "drain", "NODE", 1, 1, "Move all replicas off a node.", {{.name = NULL}}, node_drain};
const struct cli_command cli_node_undrain = {
    "node",           "undrain",   "NODE", 1, 1, "Allow a drained node to host replicas again.",
    {{.name = NULL}}, node_undrain};
const struct cli_command cli_node_remove = {"node",
                                            "remove",
                                            "NODE",
                                            1,
                                            1,
                                            "Permanently remove a drained node from the cluster.",
                                            {{.name = NULL}},
                                            node_remove};
