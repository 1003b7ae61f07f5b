/* stream_readers.c: see app.h. Applications say themselves which streams they read, so each is asked. */
#include "client/cli/streams/app.h"

#include <stdarg.h>
#include <string.h>

#include "proto/job.h"

enum { LIST_PAGE = 1000, NAMED_MAX = 5 };

struct readers {
    const char *stream;
    char text[800]; /* the first ones, by name */
    size_t len;
    unsigned n;
};

static void add(struct readers *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void add(struct readers *r, const char *format, ...)
{
    if (r->n++ < NAMED_MAX) {
        va_list args;
        r->len +=
            (size_t)snprintf(r->text + r->len, sizeof r->text - r->len, "%s", r->n > 1 ? ", " : "");
        va_start(args, format);
        r->len += (size_t)vsnprintf(r->text + r->len, sizeof r->text - r->len, format, args);
        va_end(args);
        sluice_assert(r->len < sizeof r->text);
    }
}

/* Who has no right to look is not told: he could delete streams before there were applications, too. */
static int look_at_application(struct cli *c, const char *name, struct readers *r)
{
    char group[APP_GROUP_NAME], why[SLUICE_MESSAGE_MAX];
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    app_group(name, group);
    int code = cli_ask(c, FRAME_APPLICATION, &m.base, &o, &reply, why, sizeof why);
    if (code != 0) {
        return sluice_error_retry(code) == SLUICE_RETRY_NEVER
                   ? CLI_DONE
                   : cli_error("stream '%s' stays: whether application '%s' reads it cannot be "
                               "told now (%s). Try again, or use --force",
                               r->stream, name, why[0] != '\0' ? why : sluice_error_text(code));
    }
    const Sluice__ApplicationInfo *x = reply->application;
    for (size_t i = 0; x != NULL && x->n_workers > 0 && i < x->n_streams; i++) {
        if (strcmp(x->streams[i], r->stream) == 0) {
            add(r, "application '%.128s' (%zu live worker%s)", name, x->n_workers,
                x->n_workers == 1 ? "" : "s");
            break;
        }
    }
    cli_free(reply);
    return CLI_DONE;
}

static int look_at_applications(struct cli *c, struct readers *r)
{
    char after[APP_GROUP_NAME] = "";
    int status = CLI_DONE;
    for (bool more = true; more && status == CLI_DONE;) {
        Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
        Sluice__StreamListReply *reply;
        m.applications = true;
        m.after = after;
        m.limit = LIST_PAGE;
        if (cli_ask(c, FRAME_STREAM_LIST, &m.base, NULL, &reply, NULL, 0) != 0) {
            return CLI_DONE;
        }
        for (size_t i = 0; i < reply->n_streams && status == CLI_DONE; i++) {
            const char *group = reply->streams[i]->name, *job;
            if (group[0] == APP_MARK && /* an older node lists streams */
                job_split(group + 1, &job) == SLUICE__JOB_KIND__JOB_NONE) {
                status = look_at_application(c, group + 1, r);
            }
            snprintf(after, sizeof after, "%s", group);
        }
        more = reply->more && reply->n_streams > 0;
        cli_free(reply);
    }
    return status;
}

static void look_at_jobs(struct cli *c, struct readers *r)
{
    char after[160] = "";
    do {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        Sluice__JobListReply *reply;
        m.after = after;
        if (cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, NULL, 0) != 0) {
            return;
        }
        for (size_t i = 0; i < reply->n_jobs; i++) {
            const Sluice__JobInfo *job = reply->jobs[i];
            if (!job->deleting && job_reads(job, r->stream)) {
                add(r, "%s '%.64s'%s", job_noun(job->kind), job->name,
                    job->paused ? " (paused)" : "");
            }
        }
        snprintf(after, sizeof after, "%s", reply->next);
        cli_free(reply);
    } while (after[0] != '\0');
}

int app_none_reads(struct cli *c, const char *stream)
{
    struct readers r = {.stream = stream};
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    look_at_jobs(c, &r);
    int status = look_at_applications(c, &r);
    if (status != CLI_DONE || r.n == 0) {
        return status;
    }
    char more[40] = "";
    if (r.n > NAMED_MAX) {
        snprintf(more, sizeof more, " and %u more", r.n - NAMED_MAX);
    }
    return cli_error("stream '%s' is read by %s%s: end what reads it first, or use --force", stream,
                     r.text, more);
}
