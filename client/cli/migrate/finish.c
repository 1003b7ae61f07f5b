/* `sluice migrate finish`: makes complete copies of quiet topics writable (M10). */
#include "client/cli/migrate/commands.h"
#include "client/cli/migrate/overlap.h"
#include "client/cli/migrate/retention.h"

enum { QUIET_MS = 10000, POLL_MS = 500, APPLY_POLL_MS = 50 };

/* ---- the checks; they return like the requests of migrate.h ---- */

static int check_partition(struct migration *m, struct migrate_topic *t, uint32_t partition,
                           char err[ERR_MAX])
{
    const struct source_range *range = &t->source.ranges[partition];
    if (range->leaderless) {
        return err_code(SLUICE_E_NOT_READY, err, SOURCE_NO_LEADER);
    }
    struct migrate_position at;
    int code = migrate_query_shard(m, t, migrate_find_shard(t, partition), &at, err);
    if (code != 0 || at.end == range->end) {
        return code;
    }
    if (range->stable < range->end && at.end == range->stable) {
        err_set(err, "the source has an open transaction at offset %" PRIu64, range->stable);
    } else {
        err_set(err,
                "the copy ends at offset %" PRIu64 ", and the source at %" PRIu64
                ". Stop the producers, and check that 'sluice migrate copy' is running",
                at.end, range->end);
    }
    return SLUICE_E_NOT_READY;
}

/* Checks that all copies end where the source does, and returns the sum of the ends. */
static int check_ends(struct migration *m, uint64_t *sum, char err[ERR_MAX])
{
    if (!migrate_refresh(m, err)) {
        return SLUICE_E_NO_CONNECTION;
    }
    for (size_t i = 0; i < m->n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(m, i);
        char reason[ERR_MAX];
        int code = migrate_describe(m, t, reason);
        code = code == 0 && !t->finished ? retention_check_settings(m, t, reason) : code;
        if (code != 0) {
            return err_code(code, err, "topic '%s': %s", t->source.name, reason);
        }
        for (uint32_t p = 0; !t->finished && p < t->source.n_partitions; p++) {
            code = check_partition(m, t, p, reason);
            if (code != 0) {
                return err_code(code, err, "topic '%s', partition %u: %s", t->source.name, p,
                                reason);
            }
        }
        *sum += t->finished ? 0 : migrate_sum_ends(t) + t->source.n_partitions;
    }
    return 0;
}

/* The quiet period may end after the timeout, but does not start again then. */
static bool await_quiet(struct migration *m, char err[ERR_MAX])
{
    uint64_t deadline_ms = m->deadline_ms, since_ms = 0;
    for (uint64_t previous = 0;; cli_sleep(m->cli, POLL_MS)) {
        uint64_t sum = 0, started_ms = migrate_now_ms(m);
        int code = check_ends(m, &sum, err);
        if (code == 0 && (sum == 0 || (sum == previous && started_ms - since_ms >= QUIET_MS))) {
            return true;
        }
        if (code == 0 && sum == previous) {
            continue;
        }
        if (code != 0 && (!migrate_may_retry(code) || started_ms >= deadline_ms)) {
            return false;
        }
        if (started_ms >= deadline_ms && previous != 0) {
            return err_fail(err, "the source still receives records. Stop the producers");
        }
        previous = code == 0 ? sum : 0;
        since_ms = migrate_now_ms(m);
    }
}

struct final_overlap {
    struct migrate_cursor cursor;
    struct overlap overlap;
};

/* M8: equal ends do not show that the records are equal. Returns the exit status. */
static int compare_last_records(struct migration *m, struct migrate_topic *t)
{
    struct final_overlap *all = xcalloc(t->source.n_partitions, sizeof *all);
    char err[ERR_MAX];
    int status = CLI_DONE;
    for (uint32_t p = 0; status == CLI_DONE && p < t->source.n_partitions; p++) {
        if (overlap_load(m, t, p, &all[p].overlap, err) != 0) {
            status = migrate_report(t, p, "%s", err);
        } else if (!all[p].overlap.passed) {
            source_start(&m->source, &all[p].cursor, t->source.name, p, all[p].overlap.from);
        }
    }
    source_find_leaders(&m->source);
    while (status == CLI_DONE && m->source.cursors.n > 0) {
        struct source_event e;
        if (!source_read(&m->source, SOURCE_TIMEOUT_MS, &e)) {
            status = migrate_report(t, SOURCE_ALL_PARTITIONS, "timed out reading the source");
            break;
        }
        struct overlap *o = &all[e.cursor->partition].overlap;
        if (e.error != NULL || !overlap_compare(o, &e, err)) {
            status = migrate_report(t, e.cursor->partition, "%s", e.error != NULL ? e.error : err);
        } else if (o->passed) {
            source_stop(&m->source, e.cursor);
        }
    }
    for (uint32_t p = 0; p < t->source.n_partitions; p++) {
        source_stop(&m->source, &all[p].cursor);
    }
    free(all);
    return status;
}

/* M7: equal ends do not show that nobody has trimmed the copy. Returns the exit status. */
static int check_start(struct migration *m, struct migrate_topic *t, uint32_t partition)
{
    struct source_topic *source = &t->source;
    const struct source_range quiet = source->ranges[partition];
    char err[ERR_MAX];
    uint64_t start;
    bool ok = retention_find_start(m, t, partition, &start, err) == 0;
    /* `copy` may have followed the source's retention since the source was queried. */
    ok =
        ok && (start <= quiet.start || source_query_ranges(&m->source, &source, 1, partition, err));
    uint64_t source_start = source->ranges[partition].start;
    source->ranges[partition] = quiet;
    if (!ok) {
        return migrate_report(t, partition, "%s", err);
    }
    if (start <= source_start) {
        return CLI_DONE;
    }
    err_set(err,
            "offsets %" PRIu64 " to %" PRIu64 " were deleted from the copy, but not the source",
            source_start, start - 1);
    if (migrate_matches(m->cli, "accept-loss", source->name)) {
        migrate_report(t, partition, "accepted a loss: %s", err);
        return CLI_DONE;
    }
    return migrate_report(t, partition,
                          "%s. Delete the stream to start again, or use --accept-loss %s", err,
                          source->name);
}

/* Reports the losses of all topics. Returns the exit status. */
static int check_readers(struct migration *m)
{
    int status = CLI_DONE;
    for (size_t i = 0; i < m->n_topics; i++) {
        const struct migrate_topic *t = migrate_topic_at(m, i);
        status = t->finished || retention_check_finish(m, t) == CLI_DONE ? status : CLI_FAILED;
    }
    return status;
}

/* ---- the changes ---- */

static int prepare_stream(struct migration *m, struct migrate_topic *t, char err[ERR_MAX])
{
    int code = 0;
    for (uint32_t p = 0; code == 0 && p < t->source.n_partitions; p++) {
        code = migrate_trim(m, t, p, t->source.ranges[p].start, err);
    }
    char tag[sizeof t->source.id + UNITS_TEXT_MAX];
    snprintf(tag, sizeof tag, "%s %" PRIu64, t->source.id, migrate_sum_ends(t));
    return code == 0 ? migrate_set_tag(m, t, MIGRATE_TAG_FINISHED, tag, err) : code;
}

/* Waits until the open shards have this version of the settings, and thus accept producers. */
static bool await_shards(struct migration *m, const struct migrate_topic *t, uint64_t version)
{
    uint64_t deadline_ms = migrate_now_ms(m) + SOURCE_TIMEOUT_MS;
    for (size_t i = 0; i < t->stream->n_shards; i++) {
        struct migrate_position at;
        char err[ERR_MAX];
        while (t->stream->shards[i]->open &&
               (migrate_query_shard(m, t, t->stream->shards[i], &at, err) != 0 ||
                at.settings_version < version)) {
            if (migrate_now_ms(m) >= deadline_ms) {
                return false;
            }
            cli_sleep(m->cli, APPLY_POLL_MS);
        }
    }
    return true;
}

/* Returns the exit status. */
static int make_writable(struct migration *m, const struct migrate_topic *t)
{
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    Sluice__StreamReply *reply = NULL;
    update.name = t->source.name;
    update.stream_id = t->stream->id;
    update.finish_migration = true;
    int status = cli_request(m->cli, FRAME_STREAM_UPDATE, &update.base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (reply->stream == NULL || !await_shards(m, t, reply->stream->settings_version)) {
        migrate_report(t, SOURCE_ALL_PARTITIONS,
                       "not all shards have confirmed the change. Repeat the command");
        status = CLI_UNKNOWN;
    } else if (m->cli->json) {
        cli_print_json(json_pack("{s:s, s:b}", "topic", update.name, "finished", true));
    } else {
        printf("topic %s is writable\n", update.name);
    }
    cli_free(reply);
    return status;
}

static int finish_topics(struct migration *m)
{
    char err[ERR_MAX];
    fputs("waiting until the copy is complete, and the source is quiet for 10 seconds\n", stderr);
    int status = await_quiet(m, err) ? CLI_DONE : cli_error("%s", err);
    for (size_t i = 0; status == CLI_DONE && i < m->n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(m, i);
        status = t->finished ? CLI_DONE : compare_last_records(m, t);
        for (uint32_t p = 0; status == CLI_DONE && !t->finished && p < t->source.n_partitions;
             p++) {
            status = check_start(m, t, p);
        }
    }
    status = status == CLI_DONE ? check_readers(m) : status;
    for (size_t i = 0; status == CLI_DONE && i < m->n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(m, i);
        if (!t->finished && prepare_stream(m, t, err) != 0) {
            status = migrate_report(t, SOURCE_ALL_PARTITIONS, "%s", err);
        }
    }
    if (status != CLI_DONE) {
        return cli_error("no topic was made writable");
    }
    for (size_t i = 0; status == CLI_DONE && i < m->n_topics; i++) {
        status = make_writable(m, migrate_topic_at(m, i));
    }
    uint64_t sum = 0;
    if (status == CLI_DONE && check_ends(m, &sum, err) != 0) {
        return cli_error("the topics are writable, but the last check has failed: %s", err);
    }
    return status;
}

static int finish_without_source(struct cli *c)
{
    struct migration m = {.cli = c};
    const char *name;
    int status = CLI_DONE;
    for (unsigned at = 0; status == CLI_DONE && (name = cli_each_value(c, "topic", &at)) != NULL;) {
        struct migrate_topic t = {.source.name = (char *)name};
        status = cli_describe(c, name, &t.description);
        if (status == CLI_DONE) {
            t.stream = t.description->stream;
            status = migration_source(t.stream) != NULL ? retention_check_finish(&m, &t) : status;
            status = status == CLI_DONE ? make_writable(&m, &t) : status;
            cli_free(t.description);
        }
    }
    return status;
}

static int run_finish(struct cli *c)
{
    if (cli_value(c, "topic") == NULL) {
        return cli_usage(c, "specify --topic; '*' selects all topics");
    }
    if (!cli_flag(c, "without-source")) {
        return migrate_run(c, finish_topics);
    }
    bool valid = cli_value(c, "source") == NULL && cli_value(c, "source-config") == NULL &&
                 cli_value(c, "exclude") == NULL;
    const char *name;
    for (unsigned at = 0; valid && (name = cli_each_value(c, "topic", &at)) != NULL;) {
        valid = strpbrk(name, "*?") == NULL;
    }
    return valid ? finish_without_source(c)
                 : cli_usage(c, "--without-source allows no source, wildcards or --exclude");
}

const struct cli_command cli_migrate_finish = {
    "migrate",
    "finish",
    "",
    0,
    0,
    "End the copying of topics whose producers have stopped, and make them writable.",
    {MIGRATE_OPTIONS("(required)"),
     {"timeout", "DURATION", "how long to wait for the source to become quiet (default: 1m)"},
     {"without-source", NULL, "if the source is lost: do not check that the copy is complete"},
     {"ignore-config", "PATTERN", "these limits may be lower than the source's; can be repeated",
      CLI_REPEATABLE},
     {"accept-loss", "PATTERN",
      "finish these topics even if they were trimmed, or if that deletes records which a group has "
      "yet to read; can be repeated",
      CLI_REPEATABLE}},
    run_finish};
