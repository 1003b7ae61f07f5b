/* The native requests KAFKA_TRANSACTIONS and KAFKA_TRANSACTION_ABORT, which any node serves through
 * the coordinators. Operators need them during failures, so both reply if coordinators do not. */
#include "proto/unpack.h"
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/group.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/transactions/native_force.h"
#include "server/shard/request.h"
#include "server/shard/transaction_steps.h"
#include "server/shard/transactions.h"

enum {
    RETRY_AFTER_MS = 100,
    REPLY_WITHIN_MS = 3000, /* before a client's attempt times out */
    FORCE_AFTER_MS = 10000  /* longer than an election, or the withdrawal of a stalled node */
};

#define NO_SUCH_ID "the transactional id does not exist"

struct transaction_request {
    struct request *request;
    Sluice__KafkaTransactions *query; /* exactly one of the two messages is set */
    Sluice__KafkaTransactionAbort *abort;
    struct front_client *client;
    struct kafka_group_exchange exchanges[KAFKA_GROUP_STREAMS];
    unsigned n_pending, n_failed;
    struct env_timer timeout;
};

static void free_request(struct transaction_request *q)
{
    for (size_t i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        kafka_group_exchange_close(&q->exchanges[i]);
    }
    env_timer_close(&q->timeout);
    front_client_close(q->client);
    sluice__kafka_transactions__free_unpacked(q->query, NULL);
    sluice__kafka_transaction_abort__free_unpacked(q->abort, NULL);
    free(q);
}

static void fail_request(struct transaction_request *q, int code, const char *message)
{
    request_error(q->request, code, code == SLUICE_E_NOT_FOUND ? NO_SUCH_ID : message, 0,
                  RETRY_AFTER_MS);
    free_request(q);
}

static bool is_temporary(int code)
{
    return sluice_error_retry(code) != SLUICE_RETRY_NEVER;
}

/* ---- lists and descriptions ---- */

static int compare_ids(const void *a, const void *b)
{
    return strcmp((*(Sluice__KafkaTransactionInfo *const *)a)->id,
                  (*(Sluice__KafkaTransactionInfo *const *)b)->id);
}

/* Merges the coordinators' pages, up to the last id for which all are complete. The caller frees
 * the array `transactions`. */
static Sluice__KafkaTransactionsReply merge_pages(const struct transaction_request *q)
{
    const char *end = NULL;
    struct kafka_group_list all = {0};
    for (size_t i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        const Sluice__KafkaCoordinateReply *m = q->exchanges[i].reply;
        const Sluice__KafkaTransactionsReply *page = m != NULL ? m->transactions : NULL;
        for (size_t k = 0; page != NULL && k < page->n_transactions; k++) {
            kafka_group_list_append(&all, page->transactions[k]);
        }
        if (page != NULL && page->more && page->n_transactions > 0) {
            const char *last = page->transactions[page->n_transactions - 1]->id;
            end = end == NULL || strcmp(last, end) < 0 ? last : end;
        }
    }
    if (all.n > 0) {
        qsort(all.at, all.n, sizeof *all.at, compare_ids);
    }
    Sluice__KafkaTransactionsReply reply = SLUICE__KAFKA_TRANSACTIONS_REPLY__INIT;
    reply.transactions = (Sluice__KafkaTransactionInfo **)all.at;
    reply.more = end != NULL;
    while (reply.n_transactions < all.n &&
           (end == NULL || strcmp(reply.transactions[reply.n_transactions]->id, end) <= 0)) {
        reply.n_transactions++;
    }
    return reply;
}

static void finish_query(struct transaction_request *q)
{
    Sluice__KafkaTransactionsReply reply = merge_pages(q);
    reply.unavailable = q->n_pending + q->n_failed;
    while (reply.n_transactions > 1 &&
           sluice__kafka_transactions_reply__get_packed_size(&reply) > FRAME_MESSAGE_MAX) {
        reply.n_transactions /= 2;
        reply.more = true;
    }
    if (q->query->id[0] != '\0' && reply.n_transactions == 0 && reply.unavailable == 0) {
        request_error(q->request, SLUICE_E_NOT_FOUND, NO_SUCH_ID, 0, 0);
    } else {
        request_answer(q->request, FRAME_KAFKA_TRANSACTIONS_REPLY, &reply);
    }
    free(reply.transactions);
    free_request(q);
}

static void on_page(struct kafka_group_exchange *x, int code)
{
    struct transaction_request *q = x->user;
    if (is_temporary(code)) {
        q->n_failed++;
    } else if (code != 0 && code != SLUICE_E_NOT_FOUND) {
        fail_request(q, code, x->error);
        return;
    }
    if (--q->n_pending == 0) {
        finish_query(q);
    }
}

/* ---- aborts ---- */

static void report_unknown_outcome(struct transaction_request *q)
{
    fail_request(q, SLUICE_E_TIMEOUT, "the transaction's coordinator is unavailable");
}

static void on_aborted(struct kafka_group_exchange *x, int code)
{
    struct transaction_request *q = x->user;
    if (code == 0) {
        request_answer(q->request, FRAME_KAFKA_TRANSACTION_ABORT_REPLY, x->reply->transactions);
        free_request(q);
    } else if (!is_temporary(code)) {
        fail_request(q, code, x->error);
    } else {
        kafka_group_exchange_close(x);
        if (!q->abort->force || x->caller.lane->stopping || kafka_group_exchange_start(x) != 0) {
            report_unknown_outcome(q);
        }
    }
}

/* ---- both requests ---- */

static void on_timeout(struct env_timer *timer)
{
    struct transaction_request *q = container_of(timer, struct transaction_request, timeout);
    if (q->query != NULL) {
        finish_query(q);
    } else if (!q->abort->force || q->request->home->stopping) {
        report_unknown_outcome(q);
    } else {
        kafka_transaction_force_abort(q->request, &q->abort);
        free_request(q);
    }
}

/* Sends the request to the id's coordinator, or to all if the id is empty. A restarted node's map
 * can lack a coordinator's stream, so each exchange confirms an absence. */
static int contact_coordinators(struct transaction_request *q, const char *account, const char *id)
{
    struct lane *l = q->request->home;
    if (env_timer_init(l->env, &q->timeout, on_timeout) != 0) {
        return SLUICE_E_MEMORY;
    }
    q->client = front_client_open_for_lane(l, q->request->caller, account);
    int code = 0;
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS && code == 0; slot++) {
        if (id[0] != '\0' && transaction_slot(id) != slot) {
            continue;
        }
        q->exchanges[slot] =
            (struct kafka_group_exchange){.caller = {l, q->request->caller, account},
                                          .client = q->client,
                                          .slot = slot,
                                          .transactions = q->query,
                                          .abort = q->abort,
                                          .done = q->query != NULL ? on_page : on_aborted,
                                          .user = q};
        q->n_pending++;
        code = kafka_group_exchange_start(&q->exchanges[slot]);
    }
    uint64_t timeout_ms = q->abort != NULL && q->abort->force ? FORCE_AFTER_MS : REPLY_WITHIN_MS;
    env_timer_start_ms(&q->timeout, timeout_ms);
    return code;
}

static void start_request(struct transaction_request *q, const ProtobufCMessage *message,
                          char **account, const char *id)
{
    request_default_account(q->request, account);
    if (!request_message_allowed(q->request, message)) {
        free_request(q);
    } else if ((q->abort != NULL || id[0] != '\0') && !transactional_id_is_valid(id, strlen(id))) {
        fail_request(q, SLUICE_E_INVALID, "a transactional id must have 1 to 400 bytes of UTF-8");
    } else if (q->request->home->map == NULL) {
        fail_request(q, SLUICE_E_NOT_READY, "the node has no cluster map yet");
    } else if (contact_coordinators(q, *account, id) != 0) {
        fail_request(q, SLUICE_E_MEMORY, NULL);
    }
}

void request_kafka_transactions(struct request *r, const struct frame *f)
{
    struct transaction_request *q = xcalloc(1, sizeof *q);
    q->request = r;
    if (f->message_len <= KAFKA_NATIVE_MESSAGE_MAX) {
        q->query = sluice__kafka_transactions__unpack(unpack_memory(), f->message_len, f->message);
    }
    if (q->query == NULL) {
        fail_request(q, SLUICE_E_PROTOCOL, "malformed or oversized KafkaTransactions");
    } else {
        start_request(q, &q->query->base, &q->query->account, q->query->id);
    }
}

void request_kafka_transaction_abort(struct request *r, const struct frame *f)
{
    struct transaction_request *q = xcalloc(1, sizeof *q);
    q->request = r;
    if (f->message_len <= KAFKA_NATIVE_MESSAGE_MAX) {
        q->abort =
            sluice__kafka_transaction_abort__unpack(unpack_memory(), f->message_len, f->message);
    }
    if (q->abort == NULL) {
        fail_request(q, SLUICE_E_PROTOCOL, "malformed or oversized KafkaTransactionAbort");
    } else {
        start_request(q, &q->abort->base, &q->abort->account, q->abort->id);
    }
}
