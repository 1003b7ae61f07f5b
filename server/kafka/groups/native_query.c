/* The native request KAFKA_GROUPS, which any node serves by querying the coordinators. */
#include "proto/unpack.h"
#include "server/front/front.h"
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/group.h"
#include "server/kafka/groups/requests.h"
#include "server/lane/stopped_shards.h"
#include "server/shard/request.h"

enum { RETRY_AFTER_MS = 100 };

struct kafka_groups_query {
    struct request *request;
    Sluice__KafkaGroups *message;
    struct front_client *client;
    struct kafka_group_exchange exchanges[KAFKA_GROUP_STREAMS];
    unsigned n_pending;
};

static void free_query(struct kafka_groups_query *q)
{
    for (size_t i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        kafka_group_exchange_close(&q->exchanges[i]);
    }
    front_client_close(q->client);
    sluice__kafka_groups__free_unpacked(q->message, NULL);
    free(q);
}

static void fail_query(struct kafka_groups_query *q, int code, const char *message)
{
    request_error(q->request, code, message, 0, RETRY_AFTER_MS);
    free_query(q);
}

static int compare_groups(const void *a, const void *b)
{
    return strcmp((*(Sluice__KafkaGroupInfo *const *)a)->name,
                  (*(Sluice__KafkaGroupInfo *const *)b)->name);
}

/* Returns the last name up to which all coordinators' pages are complete, or NULL for no limit. */
static const char *find_page_end(const struct kafka_groups_query *q)
{
    const char *end = NULL;
    for (size_t i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        const Sluice__KafkaGroupsReply *page = q->exchanges[i].groups;
        if (page != NULL && page->more && page->n_groups > 0) {
            const char *last = page->groups[page->n_groups - 1]->name;
            end = end == NULL || strcmp(last, end) < 0 ? last : end;
        }
    }
    return end;
}

static void send_reply(struct kafka_groups_query *q)
{
    const char *end = find_page_end(q);
    struct kafka_group_list groups = {0};
    for (size_t i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        const Sluice__KafkaGroupsReply *page = q->exchanges[i].groups;
        for (size_t k = 0; page != NULL && k < page->n_groups; k++) {
            if (end == NULL || strcmp(page->groups[k]->name, end) <= 0) {
                kafka_group_list_append(&groups, page->groups[k]);
            }
        }
    }
    if (groups.n > 0) {
        qsort(groups.at, groups.n, sizeof *groups.at, compare_groups);
    } else if (q->message->group[0] != '\0') {
        fail_query(q, SLUICE_E_NOT_FOUND, KAFKA_NO_SUCH_GROUP);
        return;
    }
    Sluice__KafkaGroupsReply reply = SLUICE__KAFKA_GROUPS_REPLY__INIT;
    reply.groups = (Sluice__KafkaGroupInfo **)groups.at;
    reply.n_groups = groups.n;
    reply.more = end != NULL;
    while (reply.n_groups > 1 &&
           sluice__kafka_groups_reply__get_packed_size(&reply) > FRAME_MESSAGE_MAX) {
        reply.n_groups /= 2;
        reply.more = true;
    }
    request_answer(q->request, FRAME_KAFKA_GROUPS_REPLY, &reply);
    free(groups.at);
    free_query(q);
}

static void on_page(struct kafka_group_exchange *x, int code)
{
    struct kafka_groups_query *q = x->user;
    if (code != 0) {
        fail_query(q, code == SLUICE_E_UNKNOWN_OUTCOME ? SLUICE_E_NOT_READY : code, x->error);
    } else if (--q->n_pending == 0) {
        send_reply(q);
    }
}

static void query_coordinators(struct kafka_groups_query *q)
{
    const char *group = q->message->group;
    const struct kafka_group_caller caller = {q->request->home, q->request->caller,
                                              q->message->account};
    q->client = front_client_open_for_lane(caller.lane, caller.caller, caller.account);
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS; slot++) {
        const struct map_stream *s = kafka_group_stream(caller.lane->map, caller.account, slot);
        if ((group[0] != '\0' && kafka_group_slot(group) != slot) || s == NULL) {
            continue;
        }
        if (lane_shard_is_stopped(caller.lane, cluster_map_shard(s, 0))) {
            fail_query(q, SLUICE_E_NOT_READY,
                       "a coordinator of consumer groups has lost its majority; run 'sluice "
                       "cluster check' for the remedy");
            return;
        }
        q->exchanges[slot] = (struct kafka_group_exchange){.caller = caller,
                                                           .client = q->client,
                                                           .slot = slot,
                                                           .query = q->message,
                                                           .done = on_page,
                                                           .user = q};
        int code = kafka_group_exchange_start(&q->exchanges[slot]);
        if (code != 0) {
            fail_query(q, code, NULL);
            return;
        }
        q->n_pending++;
    }
    if (q->n_pending == 0) {
        send_reply(q);
    }
}

void request_kafka_groups(struct request *r, const struct frame *f)
{
    struct kafka_groups_query *q = xcalloc(1, sizeof *q);
    q->request = r;
    if (f->message_len <= KAFKA_NATIVE_MESSAGE_MAX) {
        q->message = sluice__kafka_groups__unpack(unpack_memory(), f->message_len, f->message);
    }
    if (q->message == NULL) {
        fail_query(q, SLUICE_E_PROTOCOL, "malformed or oversized KafkaGroups");
        return;
    }
    request_default_account(r, &q->message->account);
    if (!request_message_allowed(r, &q->message->base)) {
        free_query(q);
    } else if (r->home->map == NULL) {
        fail_query(q, SLUICE_E_NOT_READY, "the node has no cluster map yet");
    } else {
        query_coordinators(q);
    }
}
