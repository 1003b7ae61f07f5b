/* sluice quota set, delete, list, usage */
#include "client/cli/access/quota.h"

#include <inttypes.h>

#include "proto/quota_message.h"
#include "proto/util/strbuf.h"

#define SCOPE(name) SLUICE__QUOTA_CHANGE__SCOPE__##name

static const char *const options[QUOTA_KINDS] = {"bytes-in", "bytes-out", "connections", "shards",
                                                 "stored-bytes"};
static const char *const titles[] = {"ACCOUNT",     "USER",   "IN/S",   "OUT/S",
                                     "CONNECTIONS", "SHARDS", "STORED", "STATE"};

static bool is_count(enum quota_kind kind)
{
    return kind == QUOTA_CONNECTIONS || kind == QUOTA_SHARDS;
}

/* ---- set, delete ---- */

static int send_change(struct cli *c, Sluice__QuotaChange m)
{
    const char *user = cli_value(c, "user"), *role = cli_value(c, "role");
    const char *account = cli_value(c, "account"), *all = cli_value(c, "default");
    bool named = user != NULL || role != NULL;
    if ((user != NULL && role != NULL) || (all != NULL) == (named || account != NULL) ||
        (account != NULL && account[0] == '\0') ||
        (all != NULL && strcmp(all, "users") != 0 && strcmp(all, "accounts") != 0)) {
        return cli_usage(c, "specify one of --user NAME, --role NAME, --account ID, --default "
                            "users and --default accounts");
    }
    char name[128] = "";
    if (named) {
        snprintf(name, sizeof name, "%s%s", role != NULL ? "role/" : "",
                 role != NULL ? role : user);
    }
    m.user = name;
    m.account = account != NULL ? (char *)account : m.account;
    m.scope = named                       ? SCOPE(USER)
              : all == NULL               ? SCOPE(ACCOUNT)
              : strcmp(all, "users") == 0 ? SCOPE(USER_DEFAULT)
                                          : SCOPE(ACCOUNT_DEFAULT);
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    uint8_t id[16];
    env_random(c->env, id, sizeof id);
    m.request_id = (ProtobufCBinaryData){sizeof id, id};
    Sluice__QuotaReply *reply;
    int status = cli_request(c, FRAME_QUOTA_CHANGE, &m.base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(json_pack("{s:b}", m.set != NULL ? "set" : "deleted", true));
    } else {
        printf("quota %s\n", m.set != NULL ? "set" : "deleted");
    }
    cli_free(reply);
    return CLI_DONE;
}

static int run_set(struct cli *c)
{
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    struct quota_values values = {0};
    char *unset[QUOTA_KINDS];
    bool any = false;
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        const char *text = cli_value(c, options[k]);
        any |= text != NULL;
        if (text != NULL && strcmp(text, "default") == 0) {
            unset[m.n_unset++] = (char *)quota_kind_name(k);
        } else if (text != NULL && strcmp(text, "unlimited") == 0) {
            values.of[k] = QUOTA_UNLIMITED;
        } else if (!(is_count(k) ? cli_number : cli_size)(c, options[k], 0, 1, quota_kind_max(k),
                                                          &values.of[k])) {
            return CLI_USAGE;
        }
    }
    Sluice__QuotaValues set = quota_values_to_message(values);
    m.set = &set;
    m.unset = unset;
    return any ? send_change(c, m) : cli_usage(c, "specify a quota, such as --bytes-in 10MiB");
}

static int run_delete(struct cli *c)
{
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    char *unset[QUOTA_KINDS];
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        unset[m.n_unset++] = (char *)quota_kind_name(k);
    }
    m.unset = unset;
    return send_change(c, m);
}

/* ---- list ---- */

static const char *format_amount(enum quota_kind kind, uint64_t n, char text[UNITS_TEXT_MAX])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
    double size = (double)n;
    size_t unit = 0;
    for (; size >= 1024 && unit + 1 < ARRAY_LEN(units); unit++) {
        size /= 1024;
    }
    if (is_count(kind)) {
        snprintf(text, UNITS_TEXT_MAX, "%" PRIu64, n);
    } else {
        snprintf(text, UNITS_TEXT_MAX, "%.4g%s", size, units[unit]);
    }
    return n == QUOTA_UNLIMITED ? "unlimited" : text;
}

static json_t *values_json(struct quota_values v, bool with_zeros)
{
    json_t *all = json_object();
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        if (with_zeros || v.of[k] != 0) {
            json_object_set_new(all, quota_kind_name(k), json_integer((json_int_t)v.of[k]));
        }
    }
    return all;
}

static void add_subject_cells(struct cli_table *t, const Sluice__QuotaInfo *q)
{
    cli_table_cell(t, "%s", q->account[0] != '\0' ? q->account : "(default)");
    cli_table_cell(t, "%s",
                   q->scope == SCOPE(USER)           ? q->user
                   : q->scope == SCOPE(USER_DEFAULT) ? "(each user)"
                                                     : "(whole account)");
}

static int run_list(struct cli *c)
{
    static const char *const scopes[] = {"user", "account", "user_default", "account_default"};
    Sluice__QuotaList m = SLUICE__QUOTA_LIST__INIT;
    Sluice__QuotaListReply *r;
    int status = cli_request(c, FRAME_QUOTA_LIST, &m.base, NULL, &r);
    if (status != CLI_DONE) {
        return status;
    }
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles) - 1);
    json_t *all = json_array();
    for (size_t i = 0; i < r->n_quotas; i++) {
        const Sluice__QuotaInfo *q = r->quotas[i];
        const struct quota_values v = quota_values_from_message(q->configured), none = {0};
        if (memcmp(&v, &none, sizeof v) == 0 || (size_t)q->scope >= ARRAY_LEN(scopes)) {
            continue;
        }
        add_subject_cells(&t, q);
        for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
            char text[UNITS_TEXT_MAX];
            cli_table_cell(&t, "%s", v.of[k] != 0 ? format_amount(k, v.of[k], text) : "-");
        }
        json_array_append_new(all, json_pack("{s:s, s:s, s:s, s:o}", "scope", scopes[q->scope],
                                             "account", q->account, "user", q->user, "quotas",
                                             values_json(v, false)));
    }
    cli_free(r);
    return cli_print_list(c, all, &t);
}

/* ---- usage ---- */

static json_t *add_usage_row(struct cli_table *t, const Sluice__QuotaInfo *q,
                             const Sluice__UserActivity *a)
{
    const struct quota_values limits = quota_values_from_message(q->effective);
    const struct quota_values used = {{a->node_bytes_in_per_s, a->node_bytes_out_per_s,
                                       a->node_connections, q->shards, q->stored_bytes}};
    const struct quota_values total = {
        {a->bytes_in_per_s, a->bytes_out_per_s, a->connections, q->shards, q->stored_bytes}};
    add_subject_cells(t, q);
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        char text[2][UNITS_TEXT_MAX];
        bool limited = limits.of[k] != 0;
        cli_table_cell(t, "%s%s%s", format_amount(k, used.of[k], text[0]), limited ? " of " : "",
                       limited ? format_amount(k, limits.of[k], text[1]) : "");
    }
    cli_table_cell(t, "%s", q->refusing_puts ? "refusing puts" : a->throttled ? "throttled" : "-");
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:b, s:b}", "account", q->account, "user", q->user,
                     "used", values_json(used, true), "total", values_json(total, true), "quotas",
                     values_json(limits, false), "throttled", a->throttled, "refusing_puts",
                     q->refusing_puts);
}

static int compare_subjects(const Sluice__QuotaInfo *q, const Sluice__UserActivity *a)
{
    int order = strcmp(q->account, a->account);
    return order != 0 ? order : strcmp(q->user, a->user);
}

/* Merges the two sorted lists. */
static json_t *add_usage_rows(struct cli_table *t, const Sluice__QuotaListReply *r,
                              const Sluice__ActivityReply *activity)
{
    static const Sluice__UserActivity idle = SLUICE__USER_ACTIVITY__INIT;
    Sluice__QuotaValues *defaults[2] = {0}; /* by the scope to which they apply */
    json_t *all = json_array();
    size_t i = 0, k = 0;
    for (; i < r->n_quotas && r->quotas[i]->scope >= SCOPE(USER_DEFAULT); i++) {
        defaults[r->quotas[i]->scope == SCOPE(ACCOUNT_DEFAULT)] = r->quotas[i]->effective;
    }
    while (i < r->n_quotas || k < activity->n_users) {
        int order = i == r->n_quotas         ? 1
                    : k == activity->n_users ? -1
                                             : compare_subjects(r->quotas[i], activity->users[k]);
        const Sluice__UserActivity *a = order >= 0 ? activity->users[k++] : &idle;
        Sluice__QuotaInfo unlisted = SLUICE__QUOTA_INFO__INIT;
        unlisted.scope = a->user[0] != '\0' ? SCOPE(USER) : SCOPE(ACCOUNT);
        unlisted.account = a->account;
        unlisted.user = a->user;
        unlisted.effective = defaults[unlisted.scope];
        json_array_append_new(all, add_usage_row(t, order <= 0 ? r->quotas[i++] : &unlisted, a));
    }
    return all;
}

static json_t *add_pool_row(struct cli_table *t, const Sluice__PoolActivity *p)
{
    json_t *holders = json_array();
    struct strbuf text = {0};
    for (size_t i = 0; i < p->n_holders; i++) {
        const Sluice__PoolHolder *h = p->holders[i];
        strbuf_printf(&text, "%s%s/%s %" PRIu64, i > 0 ? ", " : "", h->account, h->user, h->held);
        json_array_append_new(holders, json_pack("{s:s, s:s, s:I}", "account", h->account, "user",
                                                 h->user, "held", (json_int_t)h->held));
    }
    if (p->used > 0 || p->refusals > 0) {
        cli_table_cell(t, "%s", p->name);
        cli_table_cell(t, "%" PRIu64, p->used);
        cli_table_cell(t, "%" PRIu64, p->limit);
        cli_table_cell(t, "%" PRIu64, p->refusals);
        cli_table_cell(t, "%s", text.len > 0 ? text.data : "-");
    }
    strbuf_free(&text);
    return json_pack("{s:s, s:I, s:I, s:I, s:o}", "name", p->name, "used", (json_int_t)p->used,
                     "limit", (json_int_t)p->limit, "refusals", (json_int_t)p->refusals, "holders",
                     holders);
}

static void print_usage(struct cli *c, const Sluice__QuotaListReply *r,
                        const Sluice__ActivityReply *a)
{
    static const char *const pool_titles[] = {"POOL", "USED", "LIMIT", "REFUSALS",
                                              "HEAVIEST USERS"};
    struct cli_table users = cli_table_begin(titles, ARRAY_LEN(titles));
    struct cli_table pools = cli_table_begin(pool_titles, ARRAY_LEN(pool_titles));
    json_t *pool_list = json_array();
    for (size_t i = 0; i < a->n_pools; i++) {
        json_array_append_new(pool_list, add_pool_row(&pools, a->pools[i]));
    }
    json_t *all =
        json_pack("{s:o, s:o, s:o, s:b, s:b}", "users", add_usage_rows(&users, r, a), "pools",
                  pool_list, "missing_nodes", cli_ids(a->missing_nodes, a->n_missing_nodes),
                  "sizes_incomplete", r->sizes_incomplete, "truncated", a->truncated);
    cli_print_list(c, all, &users);
    if (c->json) {
        cli_table_free(&pools);
        return;
    }
    printf("\nRates and connections are those of each row's busiest node.\n%s%s",
           r->sizes_incomplete ? "Some shards have not reported their size.\n" : "",
           a->truncated ? "The least active users are omitted.\n" : "");
    for (size_t i = 0; i < a->n_missing_nodes; i++) {
        printf("Node %u did not reply.\n", a->missing_nodes[i]);
    }
    printf("\n");
    cli_table_print(&pools, stdout);
}

static int run_usage(struct cli *c)
{
    Sluice__QuotaList list = SLUICE__QUOTA_LIST__INIT;
    Sluice__Activity request = SLUICE__ACTIVITY__INIT;
    Sluice__QuotaListReply *quotas;
    Sluice__ActivityReply *activity;
    int status = cli_request(c, FRAME_QUOTA_LIST, &list.base, NULL, &quotas);
    if (status != CLI_DONE) {
        return status;
    }
    status = cli_request(c, FRAME_ACTIVITY, &request.base, NULL, &activity);
    if (status == CLI_DONE) {
        print_usage(c, quotas, activity);
        cli_free(activity);
    }
    cli_free(quotas);
    return status;
}

/* clang-format off */
#define SUBJECT_OPTIONS \
    {"user", "NAME", "a user"}, \
    {"role", "NAME", "a role, with all its sessions and jobs"}, \
    {"account", "ID", "the account of the user or role; alone, the whole account"}, \
    {"default", "users|accounts", "each user or account that has no value of its own"}
/* clang-format on */

const struct cli_command cli_quota_set = {
    "quota",
    "set",
    "",
    0,
    0,
    "Set quotas of a user, a role or an account. A value may also be 'unlimited', or 'default' to "
    "unset it. Other values stay as they are.",
    {SUBJECT_OPTIONS,
     {"bytes-in", "SIZE", "written per second, on each node"},
     {"bytes-out", "SIZE", "read per second, on each node"},
     {"connections", "N", "on each node"},
     {"shards", "N", "open shards in the cluster"},
     {"stored-bytes", "SIZE", "retained records in the cluster, without replicas"}},
    run_set};

const struct cli_command cli_quota_delete = {
    "quota",
    "delete",
    "",
    0,
    0,
    "Delete all quotas of a user, a role or an account. The defaults then apply.",
    {SUBJECT_OPTIONS},
    run_delete};

const struct cli_command cli_quota_list = {
    "quota", "list", "", 0, 0, "List the quotas that are set.", {{.name = NULL}}, run_list};

const struct cli_command cli_quota_usage = {
    "quota",
    "usage",
    "",
    0,
    0,
    "Show what users and accounts use of their quotas and of shared pools.",
    {{.name = NULL}},
    run_usage};
