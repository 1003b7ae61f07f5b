/* kinesis_account.c: limits and settings of an account; the empty list of queues. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/access/quotas.h"
#include "server/aws/kinesis/kinesis_text.h"

enum { ON_DEMAND_STREAM_LIMIT = 50 };

/* ---- limits --------------------------------------------------------------------------------------------------------------------- */

static bool counts(const struct call *c, const struct map_stream *s) { return strcmp(s->account, c->account) == 0 && s->status != STREAM_DELETING && !map_stream_hidden(s); }

unsigned long long account_open_shards(const struct call *c)
{
    const struct cluster_map *m = c->k->lane->map;
    unsigned long long open = 0;
    for (unsigned i = 0; i < m->n_streams; i++) {
        open += counts(c, cluster_map_at(m, i)) && !cluster_map_at(m, i)->on_demand ? cluster_map_at(m, i)->n_open : 0;
    }
    return open;
}

/* The limits are AWS's usual ones, told for clients that plan with them; here the cluster's own bounds count (README.md). */
void kinesis_DescribeLimits(struct call *c)
{
    const struct cluster_map *m = c->k->lane->map;
    uint64_t open = account_open_shards(c), on_demand = 0;
    for (unsigned i = 0; i < m->n_streams; i++) {
        on_demand += counts(c, cluster_map_at(m, i)) && cluster_map_at(m, i)->on_demand;
    }
    struct aws_writer *w = call_writer(c);
    uint64_t quota = quotas_of_account(c->k->lane->access, c->account).of[QUOTA_SHARDS];
    uint64_t limit = quota != 0 ? min_u64(quota, INT32_MAX) : max_u64(ACCOUNT_SHARD_LIMIT, open);
    aws_member_write_integer(w, "ShardLimit", (int64_t)limit);
    aws_member_write_integer(w, "OpenShardCount", (int64_t)open);
    aws_member_write_integer(w, "OnDemandStreamCount", (int64_t)on_demand);
    aws_member_write_integer(w, "OnDemandStreamCountLimit", (int64_t)max_u64(ON_DEMAND_STREAM_LIMIT, on_demand));
    call_reply(c);
}

/* ---- settings -------------------------------------------------------------------------------------------------------------------- */

enum { COMMITMENT_ON = 1, COMMITMENT_OFF = 2 };

static void answer_commitment(struct call *c, uint32_t commitment, uint64_t since_ms)
{
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "MinimumThroughputBillingCommitment");
    aws_write_object(w);
    aws_member_write_text(w, "Status", commitment == COMMITMENT_ON ? "ENABLED" : "DISABLED");
    if (commitment != 0) {
        aws_member_write_time(w, commitment == COMMITMENT_ON ? "StartedAt" : "EndedAt", (int64_t)(since_ms / 1000 * 1000));
    }
    aws_write_object_end(w);
    call_reply(c);
}

void kinesis_DescribeAccountSettings(struct call *c)
{
    const struct cluster_map *m = c->k->lane->map;
    for (unsigned i = 0; i < m->n_accounts; i++) {
        if (strcmp(m->accounts[i].account, c->account) == 0) {
            answer_commitment(c, m->accounts[i].commitment, m->accounts[i].since_ms);
            return;
        }
    }
    answer_commitment(c, 0, 0);
}

static void settings_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        call_native_error(c, r->code, r->message, (struct aws_text){NULL, 0});
        return;
    }
    const Sluice__AccountReply *reply = (const Sluice__AccountReply *)r->reply;
    answer_commitment(c, reply->commitment, reply->commitment_since_ms);
}

void kinesis_UpdateAccountSettings(struct call *c)
{
    const struct aws_value *in = aws_member(c->input, AWS_M_MinimumThroughputBillingCommitment);
    Sluice__AccountChange m = SLUICE__ACCOUNT_CHANGE__INIT;
    m.commitment = aws_text_is(aws_member_text(in, AWS_M_Status), "ENABLED") ? COMMITMENT_ON : COMMITMENT_OFF;
    call_native(c, FRAME_ACCOUNT, &m.base, settings_changed);
}

/* ---- queues ---- */

void kinesis_ListQueues(struct call *c)
{
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "QueueSummaries");
    aws_write_list(w);
    aws_write_list_end(w);
    call_reply(c);
}
