/* records_select.c: see records_select.h. */
#include "client/cli/records/records_select.h"

#include "client/common/moment.h"
#include "client/common/tombstone_target.h"

int records_parse_search(const struct cli *c, const char *required, bool *by_hash)
{
    const char *search = cli_value(c, "search");
    *by_hash = search != NULL && strcmp(search, "hash") == 0;
    if (search != NULL && !*by_hash && strcmp(search, "all") != 0) {
        return cli_usage(c, "--search: expected all or hash, not '%s'", search);
    }
    return search == NULL || cli_value(c, required) != NULL
               ? CLI_DONE
               : cli_usage(c, "--search requires --%s", required);
}

int records_select_parse(struct records *g)
{
    struct cli *c = g->cli;
    const char *until = cli_has(c, "until") ? cli_value(c, "until") : NULL;
    g->until_ms = UINT64_MAX;
    g->key = cli_value(c, "key");
    g->apart = g->apart || g->key != NULL;
    if (records_parse_search(c, "key", &g->by_hash) != CLI_DONE) {
        return CLI_USAGE;
    }
    if (until == NULL) {
        return CLI_DONE;
    }
    if (g->follow) {
        return cli_usage(c, "--until cannot be combined with --follow");
    }
    if (!cli_parse_time(c, until, &g->until_ms)) {
        return cli_usage(c, "--until: expected a time (" MOMENT_FORMS "), not '%s'", until);
    }
    if (g->from.kind == SLUICE_AT_TIME && g->until_ms < g->from.time_ms) {
        return cli_usage(c, "--until is before --start");
    }
    return CLI_DONE;
}

/* With distribution kafka, any shard can have a key: Kafka's clients use different hash functions,
 * and added partitions move keys. */
void records_select_shards(struct records *g, const Sluice__StreamInfo *s)
{
    if (!g->by_hash) {
        return;
    }
    bool is_stored_form = g->out.keys == NULL && record_key_is_stored_form(g->key, strlen(g->key));
    g->by_hash = is_stored_form && g->whole && !g->by_partition && !s->spread && !s->by_partition;
    hash_key_of(g->key, strlen(g->key), &g->key_hash);
}

bool records_select_shard(const struct records *g, const Sluice__ShardInfo *shard)
{
    return !g->by_hash || shard_info_has_hash(shard, &g->key_hash);
}

static bool has_selected_key(struct records *g, const struct batch_record *r,
                             const struct batch_extras *x)
{
    struct record_key key = {.record = r, .extras = x};
    g->key_failed = g->key_failed || !record_decoder_get_key(g->out.keys, &key);
    return key_query_matches(&g->key_query, &key);
}

bool records_select_key(struct records *g, const struct sluice_records *b, size_t i)
{
    return g->key == NULL || has_selected_key(g, &b->v[i], sluice_record_extras(b, i));
}

bool records_select_any(struct records *g, const struct sluice_records *b, size_t i)
{
    if (b->time_ms >= g->until_ms) {
        return false;
    }
    if (g->key == NULL || !aggregate_open(&g->aggregate, b->v[i].data, b->v[i].data_len)) {
        return records_select_key(g, b, i);
    }
    bool found = false;
    for (struct batch_record r = b->v[i]; !found && aggregate_next(&g->aggregate, &r);) {
        found = has_selected_key(g, &r, NULL);
    }
    return found;
}
