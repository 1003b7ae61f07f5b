/* job_state.c: what workers tell of a job, and the lines of its log: items of its application. */
#include "client/cli/jobs/job.h"

#include <stdlib.h>
#include <string.h>

#include "proto/job.h"
#include "proto/utf8.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
enum { PAGE = 500, TOLD_LATE_MS = 60000 };

/* Calls `each` for the items whose keys begin so, in order. *after: where to go on; to be freed. */
static int each_item(struct cli *c, Sluice__JobKind kind, const char *name, const char *prefix,
                     ProtobufCBinaryData *after, void (*each)(const Sluice__Item *item, void *arg),
                     void *arg)
{
    char group[JOB_FULL_NAME_MAX + 2];
    const struct sluice_call_options o = {.stream = group};
    snprintf(group, sizeof group, "@%s:%.64s", job_noun(kind), name);
    for (bool more = true; more;) {
        Sluice__Items m = SLUICE__ITEMS__INIT;
        Sluice__ItemsReply *reply;
        m.prefix = (ProtobufCBinaryData){.len = strlen(prefix), .data = (uint8_t *)TEXT(prefix)};
        m.after = *after;
        m.limit = PAGE;
        int status = cli_request(c, FRAME_ITEMS, &m.base, &o, &reply);
        if (status != CLI_DONE) {
            return status;
        }
        for (size_t i = 0; i < reply->n_items; i++) {
            each(reply->items[i], arg);
        }
        if (reply->n_items > 0) {
            const ProtobufCBinaryData *last = &reply->items[reply->n_items - 1]->key;
            after->data = xrealloc(after->data, last->len);
            memcpy(after->data, last->data, last->len);
            after->len = last->len;
        }
        more = reply->more && reply->n_items > 0;
        cli_free(reply);
    }
    return CLI_DONE;
}

/* ---- states ---- */

static void add_state(const Sluice__Item *item, void *arg)
{
    struct cli_job_state *out = arg;
    Sluice__JobState *s = sluice__job_state__unpack(NULL, item->value.len, item->value.data);
    if (s == NULL) {
        return;
    }
    /* The worst one is told. */
    bool worse = s->state == SLUICE__JOB_STATE__STATE__STUCK &&
                 out->sum.state != SLUICE__JOB_STATE__STATE__STUCK;
    if (worse || (out->reason[0] == '\0' && s->reason[0] != '\0')) {
        snprintf(out->reason, sizeof out->reason, "%s", s->reason);
        out->sum.since_ms = s->since_ms;
    }
    if (worse) {
        out->sum.state = s->state;
    }
    out->shards++;
    out->sum.told_ms = max_u64(out->sum.told_ms, s->told_ms);
    out->sum.delivered_ms = max_u64(out->sum.delivered_ms, s->delivered_ms);
    out->sum.records_in += s->records_in;
    out->sum.bytes_in += s->bytes_in;
    out->sum.records_out += s->records_out;
    out->sum.bytes_out += s->bytes_out;
    out->sum.records_failed += s->records_failed;
    out->sum.records_dropped += s->records_dropped;
    out->sum.retries += s->retries;
    sluice__job_state__free_unpacked(s, NULL);
}

int cli_job_state(struct cli *c, const Sluice__JobInfo *job, struct cli_job_state *out)
{
    ProtobufCBinaryData after = {0};
    *out = (struct cli_job_state){.sum = SLUICE__JOB_STATE__INIT};
    int status =
        job->ready ? each_item(c, job->kind, job->name, "j/s/", &after, add_state, out) : CLI_DONE;
    free(after.data);
    bool trouble = job->trouble[0] != '\0';
    bool empty = job->function != NULL && job_has_records(job) && job->function->code == NULL;
    const char *is = job->deleting                                       ? "being deleted"
                     : !job->ready                                       ? "being created"
                     : job->paused                                       ? "paused"
                     : trouble                                           ? "stuck"
                     : out->sum.state == SLUICE__JOB_STATE__STATE__STUCK ? "stuck"
                     : empty || out->shards == 0                         ? "waiting"
                                                                         : "running";
    snprintf(out->word, sizeof out->word, "%s", is);
    if (trouble) {
        snprintf(out->reason, sizeof out->reason, "%s", job->trouble);
    } else if (strcmp(is, "waiting") == 0 && empty) {
        snprintf(out->reason, sizeof out->reason,
                 "it has no code yet: 'sluice function update %s --zip FILE'", job->name);
    } else if (strcmp(is, "waiting") == 0) {
        snprintf(out->reason, sizeof out->reason,
                 "no worker has begun yet: does sluice-worker run?");
    }
    return status;
}

void cli_job_print_state(const struct cli_job_state *s)
{
    char reason[sizeof s->reason];
    memcpy(reason, s->reason, sizeof reason);
    utf8_tame(reason, strlen(reason), "");
    printf("state       %s%s%s\n", s->word, reason[0] != '\0' ? ": " : "", reason);
}

void cli_job_print_origin(const Sluice__JobInfo *job)
{
    char created[32];
    cli_time_text(job->created_ms, created);
    printf("created     %s\nrights of   %s\n", created,
           job->owner != NULL && job->owner->user[0] != '\0' ? job->owner->user : "anyone");
}

/* ---- logs ---- */

struct lines {
    struct cli *c;
    uint64_t skip; /* so many of the oldest are not wanted */
};

static void print_line(const Sluice__Item *item, void *arg)
{
    struct lines *all = arg;
    Sluice__JobLine *line = sluice__job_line__unpack(NULL, item->value.len, item->value.data);
    char time[32];
    if (line != NULL && all->skip > 0) {
        all->skip--;
    } else if (line != NULL) {
        cli_time_text(line->time_ms, time);
        if (all->c->json) {
            cli_print_json(json_pack("{s:s, s:s, s:s}", "time", time, "worker", line->worker,
                                     "text", line->text));
        } else {
            utf8_tame(line->text, strlen(line->text), "\t");
            printf("%s %s: %s\n", time, line->worker, line->text);
        }
    }
    sluice__job_line__free_unpacked(line, NULL);
}

static void count(const Sluice__Item *item, void *arg)
{
    (void)item;
    (*(uint64_t *)arg)++;
}

int cli_job_logs(struct cli *c, Sluice__JobKind kind)
{
    enum { LINES_MAX = 500, LOOK_MS = 1000 };
    uint64_t wanted, there = 0;
    ProtobufCBinaryData after = {0};
    struct lines all = {.c = c};
    Sluice__JobListReply *job; /* else what is missing would be its hidden stream */
    if (!cli_number(c, "limit", LINES_MAX, 1, LINES_MAX, &wanted)) {
        return CLI_USAGE;
    }
    int status = cli_job_fetch(c, kind, c->words[0], "", &job);
    if (status != CLI_DONE) {
        return status;
    }
    cli_free(job);
    status = each_item(c, kind, c->words[0], "j/l/", &after, count, &there);
    free(after.data);
    after = (ProtobufCBinaryData){0};
    all.skip = there > wanted ? there - wanted : 0;
    while (status == CLI_DONE) {
        status = each_item(c, kind, c->words[0], "j/l/", &after, print_line, &all);
        fflush(stdout);
        if (!cli_flag(c, "follow")) {
            break;
        }
        cli_sleep(c, LOOK_MS);
    }
    free(after.data);
    return status;
}
