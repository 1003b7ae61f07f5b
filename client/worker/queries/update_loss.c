/* update_loss.c: reports the records and rows that a change of a query leaves without results. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/queries/update.h"
#include "proto/job_items.h"

bool query_loss_save(const struct query_run *q, char err[ERR_MAX])
{
    char text[24];
    enum job_item_result result = JOB_ITEM_CONFLICT;
    snprintf(text, sizeof text, "%llu", (unsigned long long)q->version);
    while (result == JOB_ITEM_CONFLICT) {
        uint64_t version;
        char *stored = job_item_load(q->job, JOB_LOSS_WARNING_KEY, &version);
        result = stored == NULL ? JOB_ITEM_FAILED
                 : strtoull(stored, NULL, 10) >= q->version
                     ? JOB_ITEM_SAVED
                     : job_item_save(q->job, JOB_LOSS_WARNING_KEY, text, version);
        free(stored);
    }
    return result == JOB_ITEM_SAVED || err_fail(err, "cannot save a warning about discarded rows");
}

bool query_loss_load(struct query_shard *h, char err[ERR_MAX])
{
    uint64_t version;
    char *stored = job_item_load(h->run->job, JOB_LOSS_WARNING_KEY, &version);
    if (stored == NULL) {
        return err_fail(err, "cannot read the query's warnings");
    }
    h->warns_of_loss = version != 0 && strtoull(stored, NULL, 10) == h->run->version;
    free(stored);
    return true;
}

struct backlog_count {
    const struct query_run *next;
    struct query_backlog *sum;
};

static void add_backlog(void *user, const Sluice__ApplicationInfo *info, const Sluice__Lease *l)
{
    const struct backlog_count *c = user;
    unsigned number;
    (void)info;
    if (strcmp(l->id->stream, c->next->hidden) == 0 ||
        query_names_find(c->next->streams, l->id->stream, &number) ||
        (l->checkpoint != NULL && l->checkpoint->ended)) {
        return;
    }
    c->sum->records += l->lag_known ? l->records_behind : 0;
    c->sum->incomplete |= !l->lag_known;
}

bool query_backlog_measure(const struct query_run *next, struct query_backlog *out,
                           char err[ERR_MAX])
{
    *out = (struct query_backlog){0};
    return query_application_visit(next->job, add_backlog, &(struct backlog_count){next, out}, err);
}

void query_backlog_log(struct job *j, const struct query_backlog *b)
{
    if (b->records > 0 || b->incomplete) {
        job_log_loss(j, "skipped %llu unread records of the streams that the update removes%s",
                     (unsigned long long)b->records,
                     b->incomplete ? ", and an unknown number in shards that did not respond" : "");
    }
}
