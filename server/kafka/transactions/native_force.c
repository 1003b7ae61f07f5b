/* Only the coordinator lists a transaction's participants, so a forced abort scans the account as
 * the node. A *probe* queries one shard or one coordinator of groups for the id, sends END if it is
 * open there, and queries again until it is not.
 *
 * The groups come first: if the coordinator returns and commits what is left, input is repeated
 * rather than skipped (X8). */
#include "server/kafka/transactions/native_force.h"

#include <stdio.h>

#include "server/kafka/groups/authorize.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/summary.h"
#include "server/partition/partition_link.h"
#include "server/shard/request.h"

enum {
    PROBES_MAX = 64,
    CALL_TIMEOUT_MS = 2000,
    FAILURES_MAX = 3, /* of one probe; the next attempt goes to another replica */
    ENDS_MAX = 8192   /* above any transaction's participants, in case its producer rejoins */
};

struct participant_probe {
    struct forced_abort *owner;
    const struct map_shard *shard; /* in the owner's map; NULL if the probe is idle */
    unsigned failures;
    char after[KAFKA_GROUP_NAME_MAX + 1]; /* the last group of the previous page */
};

struct forced_abort {
    struct request *request;
    Sluice__KafkaTransactionAbort *message;
    struct cluster_map *map;
    struct front_client *client;
    struct participant_probe probes[PROBES_MAX];
    unsigned n_active, next_stream, next_shard;
    Sluice__KafkaTransactionInfo result;
    uint32_t unavailable;
};

static void scan_shards(struct forced_abort *f);
static void query_participant(struct participant_probe *p);

static bool has_groups(const struct participant_probe *p)
{
    return map_stream_hidden(p->shard->stream);
}

static void send_message(struct participant_probe *p, enum frame_kind kind,
                         const ProtobufCMessage *message, front_shard_cb cb)
{
    const struct front_shard_request request = {
        .kind = kind, .message = message, .timeout_ms = CALL_TIMEOUT_MS};
    front_shard_call(p->owner->client, &request, cb, p); /* `cb` frees the call */
}

static void send_to_groups(struct participant_probe *p, Sluice__KafkaGroups *query,
                           Sluice__TransactionStep *step, front_shard_cb cb)
{
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.stream_id = shard_stream_id(p->shard);
    m.query = query;
    m.step = step;
    send_message(p, FRAME_KAFKA_COORDINATE, &m.base, cb);
}

static void finish_probe(struct participant_probe *p)
{
    struct forced_abort *f = p->owner;
    bool waits = --f->n_active > 0 && has_groups(p);
    p->shard = NULL;
    if (!waits) {
        scan_shards(f);
    }
}

/* Sends the next query after a call that ended with `code`, or gives the participant up. */
static void continue_probe(struct participant_probe *p, int code)
{
    struct forced_abort *f = p->owner;
    p->failures += code != 0;
    if (p->failures < FAILURES_MAX && f->result.participant_count < ENDS_MAX &&
        !f->request->home->stopping) {
        query_participant(p);
    } else {
        f->unavailable++;
        finish_probe(p);
    }
}

static void on_ended(const struct front_shard_result *r, void *user)
{
    struct participant_probe *p = user;
    p->owner->result.participant_count += r->code == 0;
    continue_probe(p, r->code);
    front_shard_call_free(r->call);
}

static void send_end(struct participant_probe *p, const Sluice__OpenTransaction *t, char *group)
{
    Sluice__KafkaTransactionInfo *result = &p->owner->result;
    Sluice__TransactionStep step = SLUICE__TRANSACTION_STEP__INIT;
    step.kind = SLUICE__TRANSACTION_STEP__KIND__END;
    step.transactional_id = t->transactional_id;
    step.producer_id = result->producer_id = t->producer_id;
    step.serial = result->serial = t->serial;
    result->epoch = t->epoch;
    if (group != NULL) {
        step.group = group;
        send_to_groups(p, NULL, &step, on_ended);
        return;
    }
    Sluice__TransactionEnd m = SLUICE__TRANSACTION_END__INIT;
    m.stream_id = shard_stream_id(p->shard);
    m.shard = p->shard->shard;
    m.step = &step;
    send_message(p, FRAME_TRANSACTION_END, &m.base, on_ended);
}

/* Returns true if it has sent END for one of a participant's transactions. `group` may be NULL. */
static bool end_match(struct participant_probe *p, Sluice__OpenTransaction *const *open, size_t n,
                      char *group)
{
    const Sluice__KafkaTransactionAbort *m = p->owner->message;
    for (size_t i = 0; i < n; i++) {
        if (strcmp(open[i]->transactional_id, m->id) == 0 &&
            (m->serial == 0 || m->serial == open[i]->serial)) {
            send_end(p, open[i], group);
            return true;
        }
    }
    return false;
}

static void on_position(const struct front_shard_result *r, void *user)
{
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    if (r->code != 0) {
        continue_probe(user, r->code);
    } else if (!end_match(user, m->transactions, m->n_transactions, NULL)) {
        finish_probe(user);
    }
    front_shard_call_free(r->call);
}

static void search_groups(struct participant_probe *p, const Sluice__KafkaGroupsReply *page)
{
    for (size_t i = 0; i < page->n_groups; i++) {
        const Sluice__KafkaGroupInfo *g = page->groups[i];
        if (end_match(p, g->transactions, g->n_transactions, g->name)) {
            return;
        }
        snprintf(p->after, sizeof p->after, "%s", g->name);
    }
    if (page->more && page->n_groups > 0) {
        continue_probe(p, 0);
    } else {
        finish_probe(p);
    }
}

static void on_groups(const struct front_shard_result *r, void *user)
{
    const Sluice__KafkaCoordinateReply *m = (const Sluice__KafkaCoordinateReply *)r->reply;
    if (r->code == 0 && m->groups != NULL) {
        search_groups(user, m->groups);
    } else {
        continue_probe(user, SLUICE_E_NOT_READY);
    }
    front_shard_call_free(r->call);
}

static void query_participant(struct participant_probe *p)
{
    if (has_groups(p)) {
        Sluice__KafkaGroups query = SLUICE__KAFKA_GROUPS__INIT;
        query.after = p->after;
        send_to_groups(p, &query, NULL, on_groups);
        return;
    }
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = shard_stream_id(p->shard);
    m.shard = p->shard->shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    m.log_only = m.with_transactions = true;
    send_message(p, FRAME_POSITION, &m.base, on_position);
}

static void start_probe(struct forced_abort *f, const struct map_shard *shard)
{
    sluice_assert(f->n_active < PROBES_MAX);
    struct participant_probe *p = f->probes;
    while (p->shard != NULL) {
        p++;
    }
    *p = (struct participant_probe){.owner = f, .shard = shard};
    f->n_active++;
    query_participant(p);
}

static void finish_abort(struct forced_abort *f)
{
    struct lane *l = f->request->home;
    Sluice__KafkaTransactionInfo *result = &f->result;
    bool found = result->serial != 0;
    char detail[ERR_MAX];
    snprintf(detail, sizeof detail, "forced: %u ended, %u unavailable", result->participant_count,
             f->unavailable);
    const struct kafka_group_caller caller = {l, f->request->caller, f->message->account};
    kafka_group_audit_change(&caller, KAFKA_TRANSACTION_ABORT, f->message->id, detail,
                             found ? NULL : "no available participant has the transaction");
    l->metrics.transactions_forced_total += found;

    result->id = f->message->id;
    result->state = kafka_message_string(f->unavailable > 0 ? "PrepareAbort" : "CompleteAbort");
    Sluice__KafkaTransactionsReply reply = SLUICE__KAFKA_TRANSACTIONS_REPLY__INIT;
    reply.transactions = &result;
    reply.n_transactions = found;
    reply.unavailable = f->unavailable;
    reply.forced = true;
    request_answer(f->request, FRAME_KAFKA_TRANSACTION_ABORT_REPLY, &reply);
    front_client_close(f->client);
    cluster_map_unref(f->map);
    sluice__kafka_transaction_abort__free_unpacked(f->message, NULL);
    free(f);
}

/* Returns the account's next shard that can have a transaction, or NULL. */
static const struct map_shard *next_shard(struct forced_abort *f)
{
    for (; f->next_stream < f->map->n_streams; f->next_stream++, f->next_shard = 0) {
        const struct map_stream *s = cluster_map_at(f->map, f->next_stream);
        if (map_stream_hidden(s) || s->status == STREAM_DELETING ||
            strcmp(s->account, f->message->account) != 0) {
            continue;
        }
        while (f->next_shard < s->n_shards) {
            const struct map_shard *shard = &s->shards[f->next_shard++];
            if (!shard->coming) {
                return shard;
            }
        }
    }
    return NULL;
}

static void scan_shards(struct forced_abort *f)
{
    const struct map_shard *shard;
    while (f->n_active < PROBES_MAX && (shard = next_shard(f)) != NULL) {
        if (f->request->home->stopping) {
            f->unavailable++;
        } else {
            start_probe(f, shard);
        }
    }
    if (f->n_active == 0) {
        finish_abort(f);
    }
}

void kafka_transaction_force_abort(struct request *r, Sluice__KafkaTransactionAbort **message)
{
    struct lane *l = r->home;
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    struct forced_abort *f = xcalloc(1, sizeof *f);
    f->request = r;
    f->message = *message;
    *message = NULL;
    f->map = cluster_map_ref(l->map);
    f->client = front_client_open_for_lane(l, &node, l->settings.account);
    sluice__kafka_transaction_info__init(&f->result);
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS; slot++) {
        const struct map_stream *s = kafka_group_stream(f->map, f->message->account, slot);
        if (s != NULL && s->n_shards > 0) {
            start_probe(f, &s->shards[0]);
        }
    }
    if (f->n_active == 0) {
        scan_shards(f);
    }
}
