/* sluice shard heat, sluice stream explain: show a stream's write load and the scaling decisions
 * that follow from it. */

#include "client/cli/cli.h"
#include "client/cli/printable.h"
#include "client/cli/streams/stream_topic.h"

enum { ON_DEMAND_SHARDS_MIN = 4 }; /* minimum shard count of an on-demand stream */

static int fetch_load(struct cli *c, Sluice__StreamLoadReply **reply)
{
    Sluice__StreamLoad m = SLUICE__STREAM_LOAD__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    return cli_request(c, FRAME_STREAM_LOAD, &m.base, NULL, reply);
}

static json_t *keys_json(const Sluice__ShardHeat *h)
{
    json_t *keys = json_array();
    for (size_t i = 0; h != NULL && i < h->n_keys; i++) {
        char hash[40];
        cli_hash_text(&h->keys[i]->hash, hash);
        json_array_append_new(keys,
                              json_pack("{s:s, s:s, s:f}", "hash", hash, "name", h->keys[i]->name,
                                        "share", h->keys[i]->permille / 1000.0));
    }
    return keys;
}

static json_t *shard_json(const Sluice__ShardLoad *s)
{
    static const Sluice__ShardHeat none = SLUICE__SHARD_HEAT__INIT;
    const Sluice__ShardHeat *h = s->heat != NULL ? s->heat : &none;
    return json_pack("{s:I, s:b, s:f, s:I, s:I, s:I, s:I, s:o, s:I}", "shard", (json_int_t)s->shard,
                     "known", s->known, "load", h->load_permille / 1000.0, "bytes_per_s",
                     (json_int_t)h->bytes_per_s, "records_per_s", (json_int_t)h->records_per_s,
                     "refused_bytes_per_s", (json_int_t)h->refused_bytes_per_s,
                     "refused_records_per_s", (json_int_t)h->refused_records_per_s, "hot_keys",
                     keys_json(h), "overload_s", (json_int_t)h->overload_s);
}

/* Formats a hot key for display: its partition key if known, otherwise its hash key. */
static void key_text(const Sluice__HotKey *k, char *out, size_t size)
{
    char hash[40];
    cli_hash_text(&k->hash, hash);
    snprintf(out, size, "%s", k->name[0] != '\0' ? k->name : hash);
    for (char *c = out; *c != '\0'; c++) {
        /* keys are untrusted: do not send control characters to the terminal */
        *c = (unsigned char)*c < 0x20 || *c == 0x7f ? '?' : *c;
    }
}

static int run_heat(struct cli *c)
{
    Sluice__StreamLoadReply *reply;
    int status = fetch_load(c, &reply);
    if (status != 0) {
        return status;
    }
    json_t *all = json_array();
    static const char *const heads[] = {"SHARD",       "LOAD",        "KIB/S", "RECORDS/S",
                                        "THROTTLED/S", "HOTTEST KEY", "SHARE"};
    struct cli_table t = cli_table_begin(heads, ARRAY_LEN(heads));
    for (size_t i = 0; i < reply->n_shards; i++) {
        const Sluice__ShardLoad *s = reply->shards[i];
        const Sluice__ShardHeat *h = s->heat;
        json_array_append_new(all, shard_json(s));
        cli_table_cell(&t, "%u", s->shard);
        if (!s->known) {
            for (unsigned k = 1; k < t.columns; k++) {
                cli_table_cell(&t, "?");
            }
            continue;
        }
        char key[64] = "";
        if (h != NULL && h->n_keys > 0) {
            key_text(h->keys[0], key, sizeof key);
        }
        cli_table_cell(&t, "%u%%", h != NULL ? h->load_permille / 10 : 0);
        cli_table_cell(&t, "%llu", h != NULL ? (unsigned long long)h->bytes_per_s >> 10 : 0ull);
        cli_table_cell(&t, "%llu", h != NULL ? (unsigned long long)h->records_per_s : 0ull);
        cli_table_cell(&t, "%llu", h != NULL ? (unsigned long long)h->refused_records_per_s : 0ull);
        cli_table_cell(&t, "%s", key);
        if (key[0] != '\0') {
            cli_table_cell(&t, "%u%%", h->keys[0]->permille / 10);
        } else {
            cli_table_cell(&t, "%s", "");
        }
    }
    cli_free(reply);
    return cli_print_list(c, all, &t);
}

const struct cli_command cli_shard_heat = {
    "shard",
    "heat",
    "STREAM",
    1,
    1,
    "Show the write load of each open shard. Values are averaged over about a minute. LOAD is the "
    "share of a shard's usual limit. THROTTLED/S is the rate of records rejected by the limit. "
    "HOTTEST "
    "KEY is a partition key that accounts for more than a tenth of the load.",
    {{.name = NULL}},
    run_heat};

/* ---- explain ---- */

enum { PEAK_DAYS = 30, WARM_UP_GAP_MS = 30000 };

static const char *reason_text(const Sluice__ScalingDecision *d)
{
    switch (d->reason) {
    case SLUICE__SCALING_DECISION__REASON__HOT_SHARD:
        return d->merge ? "the boundaries move to the load" : "it is above its limit";
    case SLUICE__SCALING_DECISION__REASON__CAPACITY:
        return "the stream needs more shards for its capacity";
    case SLUICE__SCALING_DECISION__REASON__MAXIMUM:
        return "the stream is above its maximum";
    default:
        return "little is written to them";
    }
}

static json_t *decisions_json(Sluice__ScalingDecision *const *list, size_t n)
{
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        json_array_append_new(all,
                              json_pack("{s:I, s:s, s:o, s:s}", "time_ms", (json_int_t)list[i]->ms,
                                        "change", list[i]->merge ? "merge" : "split", "shards",
                                        cli_ids(list[i]->shards, list[i]->n_shards), "reason",
                                        reason_text(list[i])));
    }
    return all;
}

static const char *event_text(const Sluice__StreamEvent *e, char *out, size_t size)
{
    char key[64] = "";
    switch (e->kind) {
    case SLUICE__STREAM_EVENT__KIND__CAPACITY:
        snprintf(out, size, "the capacity %s from %u to %u MiB/s",
                 e->to > e->from ? "rises" : "falls", e->from, e->to);
        break;
    case SLUICE__STREAM_EVENT__KIND__HOT_KEY:
        if (e->key != NULL) {
            key_text(e->key, key, sizeof key);
        }
        snprintf(out, size, "shard %u is not split: the partition key '%s' makes %u %% of its load",
                 e->shard, key, e->key != NULL ? e->key->permille / 10 : 0);
        break;
    case SLUICE__STREAM_EVENT__KIND__REPLICA:
        snprintf(out, size, "a replica of shard %u moves from node %u to node %u", e->shard,
                 e->from, e->to);
        break;
    default:
        snprintf(out, size, "the leadership of shard %u moves from node %u to node %u", e->shard,
                 e->from, e->to);
    }
    return out;
}

static json_t *events_json(const Sluice__StreamLoadReply *r)
{
    json_t *all = json_array();
    for (size_t i = 0; i < r->n_events; i++) {
        char text[200];
        json_array_append_new(all, json_pack("{s:I, s:s}", "time_ms", (json_int_t)r->events[i]->ms,
                                             "event", event_text(r->events[i], text, sizeof text)));
    }
    return all;
}

static json_t *explain_json(const Sluice__StreamLoadReply *r)
{
    json_t *shards = json_array();
    json_t *peaks = json_array();
    for (size_t i = 0; i < r->n_shards; i++) {
        json_array_append_new(shards, shard_json(r->shards[i]));
    }
    for (size_t i = 0; i < r->n_peaks; i++) {
        json_array_append_new(peaks,
                              json_pack("{s:I, s:I, s:I}", "day", (json_int_t)r->peaks[i]->day,
                                        "kib_per_s", (json_int_t)r->peaks[i]->kib_per_s,
                                        "records_per_s", (json_int_t)r->peaks[i]->records_per_s));
    }
    return json_pack("{s:b, s:I, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:I, s:o}",
                     "on_demand", r->on_demand, "capacity_mibps", (json_int_t)r->capacity_mibps,
                     "wanted_shards", (json_int_t)r->wanted_shards, "open_shards",
                     (json_int_t)r->n_shards, "warm_mibps", (json_int_t)r->warm_mibps, "shards",
                     shards, "peaks", peaks, "decisions",
                     decisions_json(r->decisions, r->n_decisions), "next",
                     decisions_json(r->next, r->n_next), "events", events_json(r), "max_shards",
                     r->max_shards != 0 ? json_integer(r->max_shards) : json_null(),
                     "saved_capacity_s", (json_int_t)r->saved_capacity_s, "limit_percent",
                     (json_int_t)max_u64(r->limit_percent, 100), "needed_shards",
                     (json_int_t)max_u64(r->needed_shards, r->wanted_shards), "scaling_pause",
                     stream_topic_pause_json(r->pause));
}

static void print_current_load(const Sluice__StreamLoadReply *r)
{
    uint64_t bytes = 0;
    uint64_t records = 0;
    uint64_t refused = 0;
    for (size_t i = 0; i < r->n_shards; i++) {
        const Sluice__ShardHeat *h = r->shards[i]->heat;
        bytes += h != NULL ? h->bytes_per_s : 0;
        records += h != NULL ? h->records_per_s : 0;
        refused += h != NULL ? h->refused_records_per_s : 0;
    }
    printf("Current load: %.1f MiB/s and %llu records/s on %zu open shards",
           (double)bytes / 1048576, (unsigned long long)records, r->n_shards);
    printf(refused > 0 ? "; %llu records/s are throttled.\n" : ".\n", (unsigned long long)refused);
}

static void print_saved_capacity(const Sluice__StreamLoadReply *r)
{
    if (r->saved_capacity_s == 0) {
        return;
    }
    unsigned overloaded = 0;
    uint32_t most_s = 0;
    for (size_t i = 0; i < r->n_shards; i++) {
        const Sluice__ShardHeat *h = r->shards[i]->heat;
        overloaded += h != NULL && h->overload_permille >= 10ull * r->limit_percent;
        most_s = (uint32_t)max_u64(most_s, h != NULL ? h->overload_s : 0);
    }
    printf("Each shard saves up to %u s of unused capacity for bursts.\n", r->saved_capacity_s);
    if (overloaded > 0 && r->limit_percent > 100) {
        printf("Shards above their raised limit: %u.\n", overloaded);
    } else if (overloaded > 0) {
        printf("Shards above their limit: %u. The busiest has used %u s of its saved capacity.\n",
               overloaded, (unsigned)min_u64(most_s, r->saved_capacity_s));
    }
}

static void print_hot_keys(const Sluice__StreamLoadReply *r)
{
    for (size_t i = 0; i < r->n_shards; i++) {
        const Sluice__ShardHeat *h = r->shards[i]->heat;
        if (h != NULL && h->n_keys > 0 && h->keys[0]->permille > 500 && h->load_permille > 600) {
            char key[64];
            key_text(h->keys[0], key, sizeof key);
            printf("Partition key '%s' accounts for %u%% of the load on shard %u. A split cannot "
                   "divide one key: spread its records over several keys.\n",
                   key, h->keys[0]->permille / 10, r->shards[i]->shard);
        }
    }
}

static void print_capacity(const Sluice__StreamLoadReply *r)
{
    uint32_t kib = 0;
    uint32_t records = 0;
    for (size_t i = 0; i < r->n_peaks; i++) {
        if (r->peaks[i]->day + PEAK_DAYS <= r->today) {
            continue;
        }
        kib = r->peaks[i]->kib_per_s > kib ? r->peaks[i]->kib_per_s : kib;
        records = r->peaks[i]->records_per_s > records ? r->peaks[i]->records_per_s : records;
    }
    uint64_t bytes = r->wanted_shards * r->shard_bytes_per_s;
    printf("Its capacity is %.4g MiB/s or %llu records/s: ", (double)bytes / 1048576,
           (unsigned long long)r->wanted_shards * r->shard_records_per_s);
    if (r->wanted_shards == r->max_shards) {
        printf("the configured maximum.\n");
    } else if (r->wanted_shards < r->needed_shards) {
        printf("as much as the shard quota allows.\n");
    } else if (bytes - min_u64(bytes, r->shard_bytes_per_s) < (uint64_t)r->warm_mibps << 20) {
        printf("the configured warm throughput.\n");
    } else if (r->wanted_shards > ON_DEMAND_SHARDS_MIN) {
        printf("twice the recent load or the peak, whichever is higher, rounded up.\n");
    } else {
        printf("the minimum for an on-demand stream.\n");
    }
    printf("This requires %u open shards; the stream has %zu.\n", r->wanted_shards, r->n_shards);
    if (r->wanted_shards < r->needed_shards) {
        printf("Its load calls for at least %u. To allow them, run '%s'.\n", r->needed_shards,
               r->wanted_shards == r->max_shards ? "sluice stream update --max-shards"
                                                 : "sluice quota set --shards");
    }
    if (kib != 0 || records != 0) {
        printf("Peak sustained load of the last 30 days: %.1f MiB/s and %u records/s. "
               "'sluice stream update --reset-peak' resets it.\n",
               kib / 1024.0, records);
    } else {
        printf("Peak sustained load of the last 30 days: none recorded.\n");
    }
    if (r->max_shards != 0) {
        printf("Maximum: %u open shards.\n", r->max_shards);
    } else {
        printf("Maximum: none. 'sluice stream update --max-shards' sets one.\n");
    }
}

static void print_time(uint64_t ms)
{
    char when[32] = "";
    cli_time_text(ms, when);
    printf("  %s  ", when);
}

static void print_decision(const Sluice__ScalingDecision *d, bool past)
{
    if (past) {
        print_time(d->ms);
    } else {
        printf("  ");
    }
    if (d->merge && d->n_shards == 2) {
        printf("merge shards %u and %u: %s\n", d->shards[0], d->shards[1], reason_text(d));
    } else {
        printf(d->merge ? "merge shard %u and its neighbor: %s\n" : "split shard %u: %s\n",
               d->n_shards > 0 ? d->shards[0] : 0, reason_text(d));
    }
}

/* Prints past splits, merges and other events as one list in time order. */
static void print_history(const Sluice__StreamLoadReply *r)
{
    size_t d = 0;
    size_t e = 0;
    while (d < r->n_decisions || e < r->n_events) {
        if (e == r->n_events || (d < r->n_decisions && r->decisions[d]->ms <= r->events[e]->ms)) {
            print_decision(r->decisions[d++], true);
        } else {
            char text[200];
            print_time(r->events[e]->ms);
            puts(event_text(r->events[e++], text, sizeof text));
        }
    }
}

/* A running warm-up has planned splits, or has started one in the last half minute. */
static bool is_warm_up_waiting(const Sluice__StreamLoadReply *r)
{
    uint64_t last_ms = r->n_decisions > 0 ? r->decisions[r->n_decisions - 1]->ms : 0;
    return r->n_shards * r->shard_bytes_per_s < (uint64_t)r->warm_mibps << 20 && r->n_next == 0 &&
           r->now_ms >= last_ms + WARM_UP_GAP_MS;
}

static void print_pause(const Sluice__StreamLoadReply *r)
{
    const Sluice__ScalingPause *p = r->pause;
    char until[STREAM_PAUSE_END_MAX];
    cli_print_line("Scaling is paused %s because of %s.",
                   stream_topic_pause_end(r->paused_until_ms, until), stream_topic_pause_cause(p));
    if (p != NULL && p->reads && !p->compacted) {
        puts("Stopped groups count as readers; 'sluice group list --stream' shows them.");
    }
    if (is_warm_up_waiting(r)) {
        printf("The warm throughput of %u MiB/s waits for the end of the pause, because new shards "
               "would move keys. To accept that, %s.\n",
               r->warm_mibps,
               p == NULL || p->keyed_writes ? "add Kafka partitions"
               : p->compacted               ? "set it again with --force"
                                            : "set it again");
    }
    if (p != NULL && p->overloaded_shards > 0) {
        cli_print_line("Shards that stay above the usual limits: %u. Readers that work shard by "
                       "shard can fall behind. For more shards, %s.",
                       p->overloaded_shards, p->remedy);
    }
}

static void print_raised_limits(const Sluice__StreamLoadReply *r)
{
    enum { SHARDS_MAX = 10000 }; /* a shard quota leaves the stream less capacity than that */
    const char *cause = r->pause != NULL && r->pause->compacted ? "Because of compaction"
                        : r->pause != NULL && r->pause->reads   ? "Because of Kafka reads"
                                                                : "For Kafka producers";
    if (r->limit_percent > 100 && r->max_shards == 0 &&
        (r->limit_percent + 1ull) * r->n_shards > 100ull * SHARDS_MAX) {
        printf("%s, its shards now have practically no limits, because it has no "
               "maximum.\n",
               cause);
    } else if (r->limit_percent > 100) {
        printf("%s, each shard now has %.4g times the usual limits.\n", cause,
               r->limit_percent / 100.0);
    }
}

static int run_explain(struct cli *c)
{
    Sluice__StreamLoadReply *r;
    int status = fetch_load(c, &r);
    if (status != 0) {
        return status;
    }
    if (c->json) {
        cli_print_json(explain_json(r));
        cli_free(r);
        return CLI_DONE;
    }
    if (r->on_demand) {
        printf("Stream %s is on-demand: the cluster splits and merges its shards automatically.\n",
               c->words[0]);
        print_capacity(r);
    } else {
        printf("Stream %s is provisioned: you split and merge its %zu open shards manually.\n",
               c->words[0], r->n_shards);
    }
    print_current_load(r);
    print_saved_capacity(r);
    print_hot_keys(r);
    if (r->n_decisions + r->n_events > 0) {
        printf("Recent changes:\n");
        print_history(r);
    }
    if (r->on_demand) {
        if (r->n_decisions == 0) {
            printf("No shards have been split or merged yet.\n");
        }
        char until[32];
        if (r->paused_until_ms != 0) {
            print_pause(r);
        } else if (r->merges_paused_until_ms != 0) {
            cli_time_text(r->merges_paused_until_ms, until);
            printf("Merges are paused until %s because Kafka clients use the partitions.\n", until);
        }
        print_raised_limits(r);
        bool grows = r->wanted_shards > r->n_shards && r->paused_until_ms == 0;
        puts(r->n_next > 0 ? "Next:"
             : grows       ? "More splits follow. Those for its load wait until a shard is a "
                             "minute old, and need the load to last."
                           : "No splits or merges are planned.");
        for (size_t i = 0; i < r->n_next; i++) {
            print_decision(r->next[i], false);
        }
    }
    cli_free(r);
    return CLI_DONE;
}

const struct cli_command cli_stream_explain = {
    "stream",
    "explain",
    "NAME",
    1,
    1,
    "Explain a stream's capacity and scaling decisions. The output shows the capacity and how it "
    "was calculated, recent splits and merges, and what the cluster plans to do next.",
    {{.name = NULL}},
    run_explain};
