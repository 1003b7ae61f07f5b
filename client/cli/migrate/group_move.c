/* See group_move.h. */
#include "client/cli/migrate/group_move.h"

#include "client/cli/migrate/retention.h"
#include "proto/util/array.h"

/* Where the group continues in one partition of a topic that it reads. */
struct group_position {
    struct migrate_topic *topic;
    uint32_t partition;
    /* NULL if it has no offset in the source. Its auto.offset.reset may then choose the start. */
    const struct rd_partition *committed;
    uint64_t offset;
    int64_t local; /* its offset in Sluice, or -1 */
};

struct group_mover {
    struct migration *migration;
    const char *name;
    struct group_counts *counts;
    struct group_position *positions; /* all partitions of a topic, in their order */
    size_t n, capacity;
};

/* ---- the positions ---- */

/* Adds all partitions of the topic at its first use. Returns NULL unless it is selected. */
static struct group_position *find_position(struct group_mover *g, const char *topic,
                                            uint32_t partition)
{
    const struct migration *m = g->migration;
    size_t index = ARRAY_INDEX_OF(m->topics, m->n_topics, ->name, topic), first = 0;
    struct migrate_topic *t = index < m->n_topics ? migrate_topic_at(m, index) : NULL;
    if (t == NULL || partition >= t->source.n_partitions) {
        return NULL;
    }
    while (first < g->n && g->positions[first].topic != t) {
        first += g->positions[first].topic->source.n_partitions;
    }
    for (uint32_t p = 0; g->n < first + t->source.n_partitions; p++) {
        ARRAY_GROW(g->positions, g->n, g->capacity, 16);
        g->positions[g->n++] = (struct group_position){
            .topic = t, .partition = p, .offset = t->source.ranges[p].start, .local = -1};
    }
    return &g->positions[first + partition];
}

static void add_source_offsets(struct group_mover *g, const struct rd_partitions *offsets)
{
    for (const struct rd_partition *o = offsets->v; o < offsets->v + offsets->n; o++) {
        struct group_position *p =
            o->offset >= 0 ? find_position(g, o->topic, (uint32_t)o->partition) : NULL;
        g->counts->omitted += p == NULL && o->offset >= 0;
        if (p != NULL) {
            p->committed = o;
            p->offset = (uint64_t)o->offset;
        }
    }
}

static int add_local_offsets(struct group_mover *g, char err[ERR_MAX])
{
    Sluice__KafkaGroups request = SLUICE__KAFKA_GROUPS__INIT;
    Sluice__KafkaGroupsReply *reply = NULL;
    request.group = (char *)g->name;
    int code = migrate_request(g->migration, FRAME_KAFKA_GROUPS, &request.base, NULL, &reply, err);
    for (size_t i = 0; code == 0 && reply->n_groups == 1 && i < reply->groups[0]->n_partitions;
         i++) {
        const Sluice__KafkaGroupPartition *o = reply->groups[0]->partitions[i];
        struct group_position *p =
            o->offset >= 0 ? find_position(g, o->stream, o->partition) : NULL;
        if (p != NULL) {
            p->local = o->offset;
        }
    }
    cli_free(reply);
    return code == SLUICE_E_NOT_FOUND ? 0 : code;
}

/* ---- the steps for each position ---- */

typedef int (*position_step)(struct group_mover *g, struct group_position *p, char err[ERR_MAX]);

static int visit_positions(struct group_mover *g, position_step step, char err[ERR_MAX])
{
    char reason[ERR_MAX];
    for (size_t i = 0; i < g->n; i++) {
        struct group_position *p = &g->positions[i];
        int code = step(g, p, reason);
        if (code != 0) {
            return err_code(code, err, "topic '%s', partition %u: %s", p->topic->source.name,
                            p->partition, reason);
        }
    }
    return 0;
}

static int await_records(struct group_mover *g, struct group_position *p, char err[ERR_MAX])
{
    int code = p->partition == 0 ? migrate_describe(g->migration, p->topic, err) : 0;
    if (code != 0 && !migrate_may_retry(code)) {
        return code;
    }
    return migrate_await_offset(g->migration, p->topic, p->partition,
                                p->committed != NULL ? p->offset : 0, "the group is", err);
}

/* Returns true if the source has only transaction markers and aborted records up to `to`. */
static bool is_gap(struct migration *m, const struct group_position *p, uint64_t to)
{
    struct migrate_cursor cursor = {0};
    struct source_event e;
    source_start(&m->source, &cursor, p->topic->source.name, p->partition, p->offset);
    source_find_leaders(&m->source);
    bool found = source_read(&m->source, SOURCE_TIMEOUT_MS, &e) && e.error == NULL;
    source_stop(&m->source, &cursor);
    return found && e.record.offset >= to;
}

/* A finished stream's retention applies, so its next step counts as done. */
static int check_start(struct group_mover *g, struct group_position *p, char err[ERR_MAX])
{
    struct migration *m = g->migration;
    const struct migrate_topic *t = p->topic;
    const struct source_range *source = &t->source.ranges[p->partition];
    uint64_t start, expired_to = 0;
    int code = retention_find_start(m, t, p->partition, &start, err);
    if (code == 0 && t->finished) {
        code = retention_find_expired(m, t, p->partition, &expired_to, err);
    }
    start = max_u64(start, expired_to);
    if (code != 0 || p->offset >= start || (p->committed == NULL && p->offset >= source->end)) {
        return code;
    }
    if (p->offset >= source->start && is_gap(m, p, start)) {
        p->offset = start;
        return 0;
    }
    err_set(err,
            "it %s at offset %" PRIu64 ", but the copy's retention keeps only those from %" PRIu64,
            p->committed != NULL ? "is" : "has no offset, and may start", p->offset, start);
    if (migrate_matches(m->cli, "accept-loss", t->source.name)) {
        migrate_report(t, p->partition, "accepted a loss: group '%s': %s", g->name, err);
        return 0;
    }
    err_append(err,
               source->start < start && start <= source->end
                   ? ". Run its consumers on Kafka until they get there, or use --accept-loss %s"
                   : ". To let the group follow its auto.offset.reset, use --accept-loss %s",
               t->source.name);
    return SLUICE_E_REFUSED;
}

static bool has_other_offset(const struct group_position *p)
{
    return p->committed != NULL ? p->local >= 0 && (uint64_t)p->local != p->offset
                                : p->local > (int64_t)p->offset;
}

static int check_local_offset(struct group_mover *g, struct group_position *p, char err[ERR_MAX])
{
    if (!has_other_offset(p) || cli_flag(g->migration->cli, "overwrite")) {
        return 0;
    }
    return err_code(SLUICE_E_REFUSED, err,
                    "it %s at offset %" PRIu64 " in the source, but at %" PRId64
                    " in Sluice, so it would %s records. Unless it has already moved, stop its "
                    "consumers and use --overwrite",
                    p->committed != NULL ? "is" : "has not committed, and may start", p->offset,
                    p->local, p->local > (int64_t)p->offset ? "skip" : "repeat");
}

static int copy_offset(struct group_mover *g, struct group_position *p, char err[ERR_MAX])
{
    if (!has_other_offset(p) && (p->committed == NULL || p->local >= 0)) {
        g->counts->kept += p->committed != NULL;
        return 0;
    }
    struct rd_partition to = p->committed != NULL ? *p->committed : (struct rd_partition){0};
    to.topic = p->topic->source.name;
    to.partition = (int32_t)p->partition;
    to.offset = (int64_t)p->offset;
    int code = migrate_set_offset(g->migration, g->name, &to, err);
    g->counts->copied += code == 0;
    return code;
}

/* ---- the whole group ---- */

static uint64_t sum_offsets(const struct rd_partitions *offsets)
{
    uint64_t sum = 0;
    for (int i = 0; i < offsets->n; i++) {
        sum += (uint64_t)offsets->v[i].offset + 1;
    }
    return sum;
}

/* A consumer may have started during the wait, or may commit without being a member. */
static int check_unchanged(const struct group_mover *g, const struct rd_partitions *offsets,
                           char err[ERR_MAX])
{
    struct kafka_source *source = &g->migration->source;
    void *event;
    const struct rd_partitions *now = source_query_group(source, g->name, &event, err);
    int code = now != NULL ? 0 : SLUICE_E_NO_CONNECTION;
    if (now != NULL && sum_offsets(now) != sum_offsets(offsets)) {
        code = err_code(SLUICE_E_REFUSED, err,
                        "a consumer still commits its offsets in the source. Stop it");
    }
    source->rd.event_destroy(event);
    return code;
}

static int move_offsets(struct group_mover *g, const struct rd_partitions *offsets,
                        char err[ERR_MAX])
{
    add_source_offsets(g, offsets);
    int code = visit_positions(g, await_records, err);
    if (code == 0 && !cli_flag(g->migration->cli, "force")) {
        code = check_unchanged(g, offsets, err);
    }
    size_t described = g->n;
    code = code == 0 ? add_local_offsets(g, err) : code;
    code = code == 0 && g->n > described ? visit_positions(g, await_records, err) : code;
    code = code == 0 ? visit_positions(g, check_start, err) : code;
    code = code == 0 ? visit_positions(g, check_local_offset, err) : code;
    return code == 0 ? visit_positions(g, copy_offset, err) : code;
}

int group_move(struct migration *m, const char *name, struct group_counts *counts,
               char err[ERR_MAX])
{
    struct group_mover g = {.migration = m, .name = name, .counts = counts};
    void *event;
    const struct rd_partitions *offsets = source_query_group(&m->source, name, &event, err);
    int code = offsets == NULL  ? SLUICE_E_NO_CONNECTION
               : offsets->n > 0 ? move_offsets(&g, offsets, err)
                                : 0;
    free(g.positions);
    m->source.rd.event_destroy(event);
    return code;
}
