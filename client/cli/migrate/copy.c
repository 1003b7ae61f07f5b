/* `sluice migrate copy`: its refreshes and rounds. */
#include "client/cli/migrate/copy.h"

#include "client/cli/migrate/commands.h"

enum {
    ROUND_BYTES = 8 << 20,
    ROUND_MS = 100,
    SLICE_BYTES = 256 << 10, /* between two turns of the event loop */
    SLICE_EVENTS = 2000,
    READ_WAIT_MS = 5,
    REFRESH_MS = 5000,
    RETRY_MS = 1000,
    TRIM_MS = 250 /* of one refresh */
};

/* ---- following the source's topics ---- */

static void visit_partitions(const struct migrate_topic *t, void (*visit)(struct partition_copy *p))
{
    for (uint32_t p = 0; t->copy != NULL && p < t->copy->n_partitions; p++) {
        visit(t->copy->partitions[p]);
    }
}

/* Calls a function that describes the stream, and thereby reports the progress to the cluster. */
static int report_during(int (*describe)(struct migration *, struct migrate_topic *, char[ERR_MAX]),
                         struct migration *m, struct migrate_topic *t, char err[ERR_MAX])
{
    Sluice__MigrationProgress report;
    copy_fill_report(t, &report);
    t->report = &report;
    int code = describe(m, t, err);
    t->report = NULL;
    return code;
}

static void refresh_topic(struct copier *c, struct migrate_topic *t)
{
    struct topic_copy *copy = t->copy;
    char err[ERR_MAX];
    int code = report_during(copy_topic_sync, c->migration, t, err);
    if (code == 0 && !t->finished) {
        copy->partitions = xrealloc(copy->partitions, t->source.n_partitions * sizeof(void *));
        for (; copy->n_partitions < t->source.n_partitions; copy->n_partitions++) {
            copy->partitions[copy->n_partitions] = copy_partition_open(c, t, copy->n_partitions);
        }
        visit_partitions(t, copy_partition_refresh);
        code = migrate_is_compacted(t) ? copy_topic_save(c->migration, t, err) : 0;
        code = code == 0 ? copy_topic_end_first_copy(c->migration, t, err) : code;
    }
    /* A broker with outdated metadata can briefly report a topic as unknown. */
    copy->times_lost = t->source.lost != NULL ? copy->times_lost + 1 : 0;
    if (code != 0) {
        copy->stopped = !migrate_may_retry(code) && copy->times_lost != 1;
        c->needs_refresh = true;
        migrate_report(t, SOURCE_ALL_PARTITIONS, copy->stopped ? "stopped: %s" : "%s; retrying",
                       err);
    }
    if (copy->stopped || t->finished) {
        visit_partitions(t, copy_partition_reset);
    }
}

static void await_puts(struct copier *c)
{
    while (c->in_flight > 0) {
        env_uv_run(c->migration->cli->env);
    }
}

/* M13: visits the partitions in turn, and continues in the next refresh if that takes long. */
static void trim_partitions(struct copier *c)
{
    struct migration *m = c->migration;
    uint64_t deadline_ms = migrate_now_ms(m) + TRIM_MS;
    for (; c->trim_topic < m->n_topics; c->trim_topic++, c->trim_partition = 0) {
        const struct topic_copy *copy = migrate_topic_at(m, c->trim_topic)->copy;
        for (; c->trim_partition < copy->n_partitions; c->trim_partition++) {
            if (migrate_now_ms(m) >= deadline_ms) {
                return;
            }
            copy_partition_trim(copy->partitions[c->trim_partition]);
        }
    }
    c->trim_topic = 0;
}

/* Returns false if the source's state is unknown. */
static bool refresh_topics(struct copier *c)
{
    struct migration *m = c->migration;
    char err[ERR_MAX];
    await_puts(c);
    c->sampled_ms = env_wall_ms(m->cli->env);
    c->needs_refresh = c->has_started = false;
    if (!migrate_refresh(m, err)) {
        cli_error("%s; retrying", err);
        return false;
    }
    for (size_t i = 0; i < m->n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(m, i);
        t->copy = t->copy != NULL ? t->copy : xcalloc(1, sizeof *t->copy);
        if (!t->copy->stopped) {
            refresh_topic(c, t);
        }
        if (t->copy->stopped && t->copy->n_partitions > 0 && !t->finished) {
            report_during(migrate_describe, m, t, err);
        }
    }
    if (c->has_started) {
        source_find_leaders(&m->source);
    }
    trim_partitions(c);
    return true;
}

/* ---- rounds ---- */

/* Reads a round's records, while the previous round's puts are in flight. */
static void read_round(struct copier *c)
{
    struct migration *m = c->migration;
    uint64_t deadline_ms = migrate_now_ms(m) + ROUND_MS;
    c->round_bytes = 0;
    while (c->round_bytes < ROUND_BYTES && migrate_now_ms(m) < deadline_ms) {
        cli_sleep(m->cli, 0);
        size_t limit = c->round_bytes + SLICE_BYTES;
        int wait_ms = c->in_flight > 0 ? READ_WAIT_MS : ROUND_MS / 2;
        struct source_event e;
        for (unsigned n = 0; n < SLICE_EVENTS && c->round_bytes < limit &&
                             source_read(&m->source, n == 0 ? wait_ms : 0, &e);
             n++) {
            copy_partition_handle(container_of(e.cursor, struct partition_copy, cursor), &e);
        }
    }
}

static void send_round(struct copier *c)
{
    struct migration *m = c->migration;
    struct source_topic **changed = xcalloc(m->n_topics, sizeof *changed);
    size_t n = 0;
    for (size_t i = 0; i < m->n_topics; i++) {
        const struct topic_copy *copy = migrate_topic_at(m, i)->copy;
        bool has_batches = false;
        for (uint32_t p = 0; copy != NULL && p < copy->n_partitions; p++) {
            has_batches |= copy_partition_seal(copy->partitions[p]);
        }
        if (has_batches) {
            changed[n++] = m->topics[i];
        }
    }
    await_puts(c);
    /* M8: librdkafka would continue in a new topic with the same name. */
    char err[ERR_MAX];
    bool described = source_describe(&m->source, changed, n, err);
    if (!described) {
        cli_error("%s; retrying", err);
    }
    for (size_t i = 0; i < n; i++) {
        bool confirmed = described && changed[i]->lost == NULL;
        c->needs_refresh |= !confirmed;
        visit_partitions(container_of(changed[i], struct migrate_topic, source),
                         confirmed ? copy_partition_send : copy_partition_reset);
    }
    free(changed);
}

/* ---- the command ---- */

static bool is_over(const struct migration *m)
{
    struct copy_counts n = copy_count_partitions(m);
    return cli_flag(m->cli, "once") ? n.behind == 0 : n.stopped == n.all;
}

static void run_rounds(struct copier *c)
{
    struct migration *m = c->migration;
    for (uint64_t refreshed_ms = 0, previous_bytes = 0;;) {
        if (refresh_topics(c)) {
            copy_print_progress(c, (double)(c->bytes - previous_bytes) * 1000 /
                                       (double)(migrate_now_ms(m) - refreshed_ms + 1));
        }
        if (is_over(m)) {
            return;
        }
        refreshed_ms = migrate_now_ms(m);
        previous_bytes = c->bytes;
        do {
            read_round(c);
            send_round(c);
        } while (!is_over(m) &&
                 migrate_now_ms(m) - refreshed_ms < (c->needs_refresh ? RETRY_MS : REFRESH_MS));
    }
}

static int copy_topics(struct migration *m)
{
    int status = copy_plan_check(m);
    if (status != CLI_DONE || cli_flag(m->cli, "dry-run")) {
        return status;
    }
    struct copier c = {.migration = m};
    run_rounds(&c);
    status = copy_count_partitions(m).stopped > 0 ? CLI_FAILED : CLI_DONE;
    for (size_t i = 0; i < m->n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(m, i);
        visit_partitions(t, copy_partition_close);
        if (t->copy != NULL) {
            json_decref(t->copy->applied);
            free(t->copy->partitions);
            free(t->copy);
        }
    }
    return status;
}

static int run_copy(struct cli *c)
{
    return migrate_run(c, copy_topics);
}

const struct cli_command cli_migrate_copy = {
    "migrate",
    "copy",
    "",
    0,
    0,
    "Copy Kafka topics with their settings and offsets, and follow their new records.",
    {MIGRATE_OPTIONS(MIGRATE_ALL_TOPICS),
     {"dry-run", NULL,
      "list the topics, and what would prevent or change their copy; change nothing"},
     {"once", NULL, "exit when the records that exist now are copied"},
     {"ignore-config", "PATTERN", "do not copy these topic settings; can be repeated",
      CLI_REPEATABLE},
     {"accept-loss", "PATTERN",
      "in these topics, continue after records that are too large, or that the source has "
      "deleted; can be repeated",
      CLI_REPEATABLE}},
    run_copy};
