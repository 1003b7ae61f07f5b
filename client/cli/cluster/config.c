/* sluice cluster config, config set, config unset */
#include "client/cli/cli.h"

#include <string.h>

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

static const char *source_name(const Sluice__ClusterSetting *s)
{
    return s->source == SLUICE__CLUSTER_SETTING__SOURCE__COMMAND ? "command"
           : strcmp(s->value, s->default_value) == 0             ? "default"
                                                                 : "files";
}

static json_t *setting_json(const Sluice__ClusterSetting *s)
{
    json_t *nodes = json_array();
    for (size_t i = 0; i < s->n_nodes; i++) {
        const Sluice__NodeSetting *n = s->nodes[i];
        json_array_append_new(nodes, json_pack("{s:I, s:s, s:b}", "node", (json_int_t)n->node,
                                               "value", n->value, "differs", n->differs));
    }
    return json_pack("{s:s, s:s, s:s, s:s, s:b, s:o}", "name", s->name, "value", s->value, "source",
                     source_name(s), "default", s->default_value, "files_only", s->files_only,
                     "nodes", nodes);
}

static bool same_files(const Sluice__NodeSetting *a, const Sluice__NodeSetting *b)
{
    return strcmp(a->value, b->value) == 0 && a->differs == b->differs;
}

/* Appends "VALUE on nodes 1, 2" for the nodes that are like the i-th, unless one precedes it. */
static void append_nodes_like(struct strbuf *out, const Sluice__ClusterSetting *s, size_t i)
{
    const Sluice__NodeSetting *first = s->nodes[i];
    size_t count = 0;
    for (size_t k = 0; k < s->n_nodes; k++) {
        if (k < i && same_files(s->nodes[k], first)) {
            return;
        }
        count += same_files(s->nodes[k], first);
    }
    strbuf_printf(out, "%s%s on node%s %u", out->len > 0 ? "; " : "", first->value,
                  count > 1 ? "s" : "", first->node);
    for (size_t k = i + 1; k < s->n_nodes; k++) {
        if (same_files(s->nodes[k], first)) {
            strbuf_printf(out, ", %u", s->nodes[k]->node);
        }
    }
    strbuf_printf(out, "%s", first->differs ? "" : " (overridden)");
}

static void add_row(struct cli_table *t, const Sluice__ClusterSetting *s)
{
    struct strbuf others = {0};
    for (size_t i = 0; i < s->n_nodes; i++) {
        if (strcmp(s->nodes[i]->value, s->value) != 0) {
            append_nodes_like(&others, s, i);
        }
    }
    cli_table_cell(t, "%s", s->name);
    cli_table_cell(t, "%s", s->value[0] != '\0' ? s->value : "-");
    cli_table_cell(t, "%s", source_name(s));
    cli_table_cell(t, "%s", others.len > 0 ? others.data : "-");
    strbuf_free(&others);
}

static int run_list(struct cli *c)
{
    static const char *const titles[] = {"SETTING", "VALUE", "SOURCE", "OTHER VALUES IN FILES"};
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    Sluice__ConfigReply *r;
    int status = cli_request(c, FRAME_CONFIG_LIST, &m.base, NULL, &r);
    if (status != CLI_DONE) {
        return status;
    }
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    for (size_t i = 0; r->config != NULL && i < r->config->n_settings; i++) {
        add_row(&t, r->config->settings[i]);
        json_array_append_new(all, setting_json(r->config->settings[i]));
    }
    status = cli_print_list(c, json_pack("{s:b, s:o}", "stored", r->stored, "settings", all), &t);
    if (!r->stored && !c->json) {
        printf("\nThe cluster stores these values from feature level 15 on. Until then, each node "
               "uses its own files.\n");
    }
    cli_free(r);
    return status;
}

static int change_setting(struct cli *c, bool unset)
{
    Sluice__ConfigChange m = SLUICE__CONFIG_CHANGE__INIT;
    uint8_t id[16];
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    env_random(c->env, id, sizeof id);
    m.request_id = (ProtobufCBinaryData){sizeof id, id};
    m.name = (char *)(uintptr_t)c->words[0];
    m.value = unset ? m.value : (char *)(uintptr_t)c->words[1];
    m.unset = unset;
    m.confirmed = cli_flag(c, "yes");
    Sluice__ConfigReply *r;
    char err[ERR_MAX] = "";
    int code = cli_ask(c, FRAME_CONFIG_CHANGE, &m.base, NULL, &r, err, sizeof err);
    if (code == SLUICE_E_REFUSED && !m.confirmed) {
        return cli_error("%s. Nothing was changed; add --yes to confirm", err);
    }
    if (code != SLUICE_E_OK) {
        return cli_failed(c, unset ? "cluster config unset" : "cluster config set", code,
                          sluice_error_outcome(code), err, "");
    }
    for (size_t i = 0; r->config != NULL && i < r->config->n_settings; i++) {
        const Sluice__ClusterSetting *s = r->config->settings[i];
        if (c->json) {
            cli_print_json(setting_json(s));
        } else {
            printf("%s = %s\n", s->name, s->value);
        }
    }
    cli_free(r);
    return CLI_DONE;
}

static int run_set(struct cli *c)
{
    return change_setting(c, false);
}

static int run_unset(struct cli *c)
{
    return change_setting(c, true);
}

#define YES_HELP "confirm a change that deletes records or stops encrypting them"

const struct cli_command cli_cluster_config = {
    "cluster",
    "config",
    "",
    0,
    0,
    "List the settings that belong to the cluster. Each is shown with its value, its source "
    "(default, files or command), and the nodes whose files have another value.",
    {{.name = NULL}},
    run_list};

const struct cli_command cli_cluster_config_set = {
    "cluster",
    "config set",
    "SETTING VALUE",
    2,
    2,
    "Change a setting on all nodes, without a restart. The value overrides the nodes' files until "
    "you unset it, or change the setting in the files of every node.",
    {{"yes", NULL, YES_HELP}},
    run_set};

const struct cli_command cli_cluster_config_unset = {
    "cluster",
    "config unset",
    "SETTING",
    1,
    1,
    "Return a setting to the value in the nodes' files. If they differ, the cluster uses the "
    "safest or the most common value.",
    {{"yes", NULL, YES_HELP}},
    run_unset};
