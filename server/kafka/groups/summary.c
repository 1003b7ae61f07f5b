/* Combines a group's offsets, assignments and measured lag. */
#include "server/kafka/groups/summary.h"

#include "server/kafka/groups/describe.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/pending_offsets.h"

enum {
    PAGE_BYTES = 128 << 10, /* the pages of all coordinators together fit one frame */
    ROWS_BYTES_MAX = KAFKA_GROUP_PARTITIONS_MAX * sizeof(struct kafka_group_row)
};

/* ---- rows ---- */

static struct kafka_group_row make_row(const struct kafka_group *g, const struct map_stream *s,
                                       uint32_t partition, const struct kafka_member *m)
{
    const struct kafka_group_offset o = kafka_group_position(g, s->name, (int32_t)partition);
    struct kafka_group_row row = {.partition = partition,
                                  .offset = o.offset >= 0 ? o.offset : -1,
                                  .committed_ms = o.committed_ms,
                                  .stream = s,
                                  .member = m};
    memcpy(row.stream_id, s->id, sizeof s->id);
    return row;
}

static void add_row(struct out_buffer *rows, const struct kafka_group *g,
                    const struct map_stream *s, uint32_t partition, const struct kafka_member *m)
{
    if (s != NULL && partition < s->n_partitions) {
        const struct kafka_group_row row = make_row(g, s, partition, m);
        out_bytes(rows, &row, sizeof row);
    }
}

static void add_classic_assignment(struct out_buffer *rows, const struct kafka_group *g,
                                   const struct kafka_member *m)
{
    struct arena arena;
    arena_init(&arena, SIZE_MAX);
    struct kafka_consumer_protocol_assignment a;
    int code = kafka_decode_embedded(&kafka_consumer_protocol_assignment_type,
                                     m->profile.assignment, &arena, &a);
    for (int32_t i = 0; code == 0 && i < a.n_assigned_partitions; i++) {
        const struct map_stream *s = kafka_groups_topic(g->table, a.assigned_partitions[i].topic);
        for (int32_t k = 0; k < a.assigned_partitions[i].n_partitions; k++) {
            add_row(rows, g, s, (uint32_t)a.assigned_partitions[i].partitions[k], m);
        }
    }
    arena_deinit(&arena);
}

static void add_assignments(struct out_buffer *rows, const struct kafka_group *g)
{
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
        for (uint32_t k = 0; k < topic->n_partitions; k++) {
            add_row(rows, g, s, k, topic->partitions[k].owner);
        }
    }
    if (g->state != KAFKA_CLASSIC_STABLE ||
        strcmp(g->protocol_type, KAFKA_CONSUMER_PROTOCOL_TYPE) != 0) {
        return;
    }
    /* A client computes these assignments, so they may repeat a partition many times. */
    for (size_t i = 0; i < g->members.n && rows->len < ROWS_BYTES_MAX; i++) {
        add_classic_assignment(rows, g, g->members.at[i]);
    }
}

static int compare_by_id(const void *a, const void *b)
{
    const struct kafka_group_row *x = a, *y = b;
    int order = memcmp(x->stream_id, y->stream_id, sizeof x->stream_id);
    return order != 0 ? order : (x->partition > y->partition) - (x->partition < y->partition);
}

static int compare_by_name(const void *a, const void *b)
{
    const struct kafka_group_row *x = a, *y = b;
    return x->stream != y->stream ? strcmp(x->stream->name, y->stream->name) : compare_by_id(a, b);
}

/* Adds a row for each partition of first->stream, with the member that the sorted rows from `first`
 * on have for it. Returns the first of those rows that belongs to another stream, or `end`. */
static const struct kafka_group_row *add_topic(struct out_buffer *rows, const struct kafka_group *g,
                                               const struct kafka_group_row *first,
                                               const struct kafka_group_row *end)
{
    const struct map_stream *s = first->stream;
    const struct kafka_group_row *next = first;
    for (uint32_t i = 0; i < s->n_partitions; i++) {
        struct kafka_group_row row = make_row(g, s, i, NULL);
        for (; next < end && next->stream == s && next->partition == i; next++) {
            row.member = next->member != NULL ? next->member : row.member;
        }
        if (row.member != NULL || row.offset >= 0 || rows->len < ROWS_BYTES_MAX) {
            out_bytes(rows, &row, sizeof row);
        }
    }
    return next;
}

struct kafka_group_row *kafka_group_rows(const struct kafka_group *g, size_t *n)
{
    struct out_buffer used = {0}, rows = {0}; /* `used` has at least one row of each topic */
    out_reserve(&used, 1);                    /* so that its data is not NULL */
    add_assignments(&used, g);
    const struct kafka_group_offset *o = NULL;
    while ((o = kafka_group_offset_next_topic(g, o)) != NULL) {
        add_row(&used, g, cluster_map_stream_by_id(g->table->map, o->topic_id), 0, NULL);
    }
    const struct kafka_group_row *next = (const struct kafka_group_row *)used.data;
    const struct kafka_group_row *end = next + used.len / sizeof *next;
    qsort(used.data, used.len / sizeof *next, sizeof *next, compare_by_name);
    while (next < end) {
        next = add_topic(&rows, g, next, end);
    }
    out_free(&used);
    *n = rows.len / sizeof *next;
    return xrealloc(rows.data, (*n + 1) * sizeof *next);
}

void kafka_group_set_lags(struct kafka_group *g, struct kafka_group_row *rows, size_t n)
{
    qsort(rows, n, sizeof *rows, compare_by_id);
    free(g->lags);
    g->lags = rows;
    g->n_lags = n;
}

/* Copies the last measurement, adjusted for a commit since then. */
static void attach_lag(const struct kafka_group *g, struct kafka_group_row *row)
{
    const struct kafka_group_row *measured =
        g->n_lags > 0 ? bsearch(row, g->lags, g->n_lags, sizeof *row, compare_by_id) : NULL;
    if (measured == NULL || !measured->lag_known || (row->offset < 0 && measured->offset >= 0)) {
        return;
    }
    row->lag_known = true;
    row->end_offset = measured->end_offset;
    row->records_behind = row->end_offset - min_u64(row->end_offset, (uint64_t)row->offset);
    if (row->offset >= measured->offset) { /* some offsets may have no record */
        row->records_behind = min_u64(row->records_behind, measured->records_behind);
    }
    row->records_undecided = measured->records_undecided;
    row->millis_behind = row->records_behind > 0 ? measured->millis_behind : 0;
}

/* Keeps the rows that the caller may see, of `stream` unless it is empty. Returns their number. */
static size_t filter_rows(struct kafka_group_op *op, const char *stream,
                          struct kafka_group_row *rows, size_t n)
{
    const struct map_stream *checked = NULL;
    bool keep = false;
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || rows[i].stream != checked) {
            checked = rows[i].stream;
            keep = (stream[0] == '\0' || strcmp(stream, checked->name) == 0) &&
                   op->allows(op, KAFKA_CHECK_LISTED_TOPIC, checked->name);
        }
        if (keep) {
            rows[kept++] = rows[i];
        }
    }
    return kept;
}

/* ---- messages ---- */

static void *new_pointers(struct arena *arena, size_t n)
{
    return kafka_array_new(arena, NULL, sizeof(void *), n);
}

static void *new_message(struct arena *arena, const ProtobufCMessageDescriptor *type)
{
    void *message = kafka_array_new(arena, NULL, type->sizeof_message, 1);
    protobuf_c_message_init(type, message);
    return message;
}

static void add_members(Sluice__KafkaGroupInfo *info, const struct kafka_group *g,
                        struct arena *arena)
{
    info->members = new_pointers(arena, g->members.n);
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        Sluice__KafkaGroupMember *out = new_message(arena, &sluice__kafka_group_member__descriptor);
        out->id = kafka_message_string(m->profile.id);
        out->instance_id = kafka_message_string(m->profile.instance_id);
        out->client_id = kafka_message_string(m->profile.client_id);
        out->host = kafka_message_string(m->profile.client_host);
        out->host += out->host[0] == '/';
        info->members[info->n_members++] = out;
    }
}

static void add_partitions(Sluice__KafkaGroupInfo *info, const struct kafka_group_row *rows,
                           size_t n, struct arena *arena)
{
    info->partitions = new_pointers(arena, n);
    for (const struct kafka_group_row *row = rows; row < rows + n; row++) {
        Sluice__KafkaGroupPartition *out =
            new_message(arena, &sluice__kafka_group_partition__descriptor);
        out->stream = kafka_message_string(row->stream->name);
        out->partition = row->partition;
        out->offset = row->offset;
        out->committed_ms = row->committed_ms;
        out->lag_known = row->lag_known;
        out->end_offset = row->end_offset;
        out->records_behind = row->records_behind;
        out->millis_behind = row->millis_behind;
        if (row->member != NULL) {
            out->member = kafka_message_string(row->member->profile.id);
            info->members[row->member->index]->partitions++;
        }
        info->partitions[info->n_partitions++] = out;
    }
}

static void add_transactions(Sluice__KafkaGroupInfo *info, const struct kafka_group *g,
                             struct kafka_group_op *op)
{
    info->transactions = new_pointers(&op->arena, g->transactions.n);
    for (size_t i = 0; i < g->transactions.n; i++) {
        const struct kafka_group_transaction *x = g->transactions.at[i];
        Sluice__OpenTransaction *out =
            new_message(&op->arena, &sluice__open_transaction__descriptor);
        out->transactional_id = kafka_message_string(x->id);
        out->producer_id = x->producer_id;
        out->epoch = x->epoch;
        out->serial = x->serial;
        out->began_ms = x->began_ms;
        out->first_offset = -1;
        info->transactions[info->n_transactions++] = out;
    }
}

static void add_totals(Sluice__KafkaGroupInfo *info, const struct kafka_group *g,
                       struct kafka_group_row *rows, size_t n, struct arena *arena)
{
    size_t known = 0;
    info->streams = new_pointers(arena, n);
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || rows[i].stream != rows[i - 1].stream) {
            info->streams[info->n_streams++] = kafka_message_string(rows[i].stream->name);
        }
        attach_lag(g, &rows[i]);
        known += rows[i].lag_known;
        info->records_behind += rows[i].records_behind;
        info->records_undecided += rows[i].records_undecided;
        info->millis_behind = max_u64(info->millis_behind, rows[i].millis_behind);
    }
    info->lag_known = n > 0 && known == n;
}

static Sluice__KafkaGroupInfo *summarize_group(const struct kafka_group *g,
                                               struct kafka_group_op *op,
                                               const Sluice__KafkaGroups *query)
{
    Sluice__KafkaGroupInfo *info = new_message(&op->arena, &sluice__kafka_group_info__descriptor);
    info->name = g->name;
    info->state = kafka_message_string(kafka_group_state_name(g));
    info->type = kafka_message_string(kafka_group_type_name(g));
    info->protocol_type = g->protocol_type;
    info->assignor = g->protocol;
    info->generation = g->generation;
    info->member_count = (uint32_t)g->members.n;
    size_t n;
    struct kafka_group_row *rows = kafka_group_rows(g, &n);
    n = filter_rows(op, query->stream, rows, n);
    add_totals(info, g, rows, n, &op->arena);
    add_transactions(info, g, op);
    if (query->group[0] != '\0') {
        add_members(info, g, &op->arena);
        add_partitions(info, rows, n, &op->arena);
    }
    free(rows);
    return info;
}

void kafka_groups_summarize(const struct kafka_groups *t, struct kafka_group_op *op,
                            const Sluice__KafkaGroups *query, Sluice__KafkaGroupsReply *reply)
{
    reply->groups = new_pointers(&op->arena, t->groups.n);
    if (query->group[0] != '\0') {
        const struct kafka_group *g = kafka_group_find(t, query->group);
        if (g != NULL && !kafka_group_is_new(g)) {
            reply->groups[reply->n_groups++] = summarize_group(g, op, query);
        }
        return;
    }
    const struct kafka_group *g = kafka_group_next(t, query->after);
    for (size_t bytes = 0; g != NULL && bytes < PAGE_BYTES; g = kafka_group_next(t, g->name)) {
        if (kafka_group_is_new(g) || !op->allows(op, KAFKA_CHECK_LISTED_GROUP, g->name)) {
            continue;
        }
        Sluice__KafkaGroupInfo *info = summarize_group(g, op, query);
        if (query->stream[0] == '\0' || info->n_streams > 0) {
            reply->groups[reply->n_groups++] = info;
            bytes += sluice__kafka_group_info__get_packed_size(info);
        }
    }
    reply->more = g != NULL;
}
