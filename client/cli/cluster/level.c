/* sluice cluster hold, sluice cluster release. Both also work with the nodes of earlier releases,
 * because the hold is a policy (proto/level_hold.h). */
#include "client/cli/cluster/level.h"

#include "proto/level_hold.h"
#include "proto/util/err.h"

enum { RISE_POLLS = 20, POLL_MS = 100 };

json_t *level_add_json(json_t *object, const Sluice__ClusterStatusReply *r)
{
    if (r->feature_level == 0) {
        return object;
    }
    json_t *withheld = json_array();
    for (size_t i = 0; i < r->n_withheld; i++) {
        json_array_append_new(withheld, json_string(r->withheld[i]));
    }
    json_object_set_new(object, "feature_level", json_integer(r->feature_level));
    json_object_set_new(object, "feature_level_max", json_integer(r->feature_level_max));
    json_object_set_new(object, "feature_level_held", json_boolean(r->feature_level_held));
    json_object_set_new(object, "withheld", withheld);
    return object;
}

void level_print(const Sluice__ClusterStatusReply *r)
{
    if (r->feature_level == 0) {
        return;
    }
    printf("feature level       %u", r->feature_level);
    if (r->feature_level_held) {
        printf(" (held until 'sluice cluster release')");
    } else if (r->feature_level < r->feature_level_max) {
        printf(" (%u once all nodes run the new version)", r->feature_level_max);
    }
    printf("\n");
    for (size_t i = 0; i < r->n_withheld; i++) {
        printf("%-20slevel %zu: %s\n", i == 0 ? "withheld" : "", r->feature_level + 1 + i,
               r->withheld[i]);
    }
}

static int get_status(struct cli *c, Sluice__ClusterStatusReply **reply)
{
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    return cli_request(c, FRAME_CLUSTER_STATUS, &m.base, NULL, reply);
}

int level_require(struct cli *c, unsigned level, const char *what)
{
    Sluice__ClusterStatusReply *r;
    int status = get_status(c, &r);
    if (status != CLI_DONE) {
        return status;
    }
    if (r->feature_level < level) {
        cli_error("%s needs feature level %u: %s", what, level,
                  r->feature_level_held ? "run 'sluice cluster release' first"
                                        : "upgrade all nodes first");
        status = CLI_FAILED;
    }
    cli_free(r);
    return status;
}

static int change_marker(struct cli *c, bool hold)
{
    /* Only users of the cluster's own account get the status, and only their marker counts. */
    Sluice__ClusterStatusReply *r;
    int status = get_status(c, &r);
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(r);
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    uint8_t id[16];
    env_random(c->env, id, sizeof id);
    m.request_id = (ProtobufCBinaryData){sizeof id, id};
    m.kind =
        hold ? SLUICE__ACCESS_CHANGE__KIND__POLICY_SET : SLUICE__ACCESS_CHANGE__KIND__POLICY_DELETE;
    m.policy = (char *)LEVEL_HOLD_POLICY;
    m.document = hold ? (char *)LEVEL_HOLD_DOCUMENT : m.document;
    Sluice__AccessReply *reply;
    char err[ERR_MAX] = "";
    int code = cli_ask(c, FRAME_ACCESS_CHANGE, &m.base, NULL, &reply, err, sizeof err);
    if (code == SLUICE_E_OK) {
        cli_free(reply);
    } else if (hold || code != SLUICE_E_NOT_FOUND) {
        return cli_failed(c, hold ? "cluster hold" : "cluster release", code,
                          sluice_error_outcome(code), err, "");
    }
    return CLI_DONE;
}

static int change_hold(struct cli *c, bool hold)
{
    Sluice__ClusterStatusReply *r = NULL;
    int status = change_marker(c, hold);
    for (unsigned i = 0; status == CLI_DONE; i++) {
        status = get_status(c, &r);
        if (status != CLI_DONE || hold || r->feature_level >= r->feature_level_max ||
            i == RISE_POLLS) {
            break;
        }
        cli_free(r);
        cli_sleep(c, POLL_MS);
    }
    if (status != CLI_DONE) {
        return status;
    }
    if (r->feature_level != 0 && r->controller_leader == r->answering_node &&
        r->feature_level_held != hold) {
        status = cli_error("the feature level is %s held: check that all nodes have the same "
                           "setting 'account', and try again",
                           hold ? "not" : "still");
    } else if (c->json) {
        cli_print_json(level_add_json(json_pack("{s:b}", "feature_level_held", hold), r));
    } else if (r->feature_level != 0) {
        level_print(r);
    } else {
        printf("the feature level is %s\n", hold ? "held" : "not held");
    }
    cli_free(r);
    return status;
}

static int run_hold(struct cli *c)
{
    return change_hold(c, true);
}

static int run_release(struct cli *c)
{
    return change_hold(c, false);
}

const struct cli_command cli_cluster_hold = {
    "cluster",
    "hold",
    "",
    0,
    0,
    "Keep the cluster at its feature level, so that an upgrade can be rolled back. Run it before "
    "you upgrade the last node. It also works while the nodes run an earlier release.",
    {{.name = NULL}},
    run_hold};

const struct cli_command cli_cluster_release = {
    "cluster",
    "release",
    "",
    0,
    0,
    "Release the hold on the feature level. The level rises as soon as all nodes support a higher "
    "one, and the upgrade can then no longer be rolled back.",
    {{.name = NULL}},
    run_release};
