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

static void add_backlog(const struct query_run *next, const Sluice__Lease *l,
                        struct query_backlog *b)
{
    unsigned number;
    if (l->id == NULL || strcmp(l->id->stream, next->hidden) == 0 ||
        query_names_find(next->streams, l->id->stream, &number) ||
        (l->checkpoint != NULL && l->checkpoint->ended)) {
        return;
    }
    b->records += l->lag_known ? l->records_behind : 0;
    b->incomplete |= !l->lag_known;
}

bool query_backlog_measure(const struct query_run *next, struct query_backlog *out,
                           char err[ERR_MAX])
{
    *out = (struct query_backlog){0};
    Sluice__ApplicationReply *page = query_application_describe(next->job, NULL, err);
    bool more = true;
    while (page != NULL) {
        const Sluice__ApplicationInfo *info = page->application;
        Sluice__ApplicationReply *following = NULL;
        for (size_t i = 0; i < info->n_leases; i++) {
            add_backlog(next, info->leases[i], out);
        }
        more = info->more && info->n_leases > 0;
        if (more) {
            following =
                query_application_describe(next->job, info->leases[info->n_leases - 1]->id, err);
        }
        sluice__application_reply__free_unpacked(page, NULL);
        page = following;
    }
    return !more;
}

void query_backlog_log(struct job *j, const struct query_backlog *b)
{
    if (b->records > 0 || b->incomplete) {
        job_log_loss(j, "skipped %llu unread records of the streams that the update removes%s",
                     (unsigned long long)b->records,
                     b->incomplete ? ", and an unknown number in shards that did not respond" : "");
    }
}
