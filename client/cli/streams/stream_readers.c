/* stream_readers.c: finds the jobs and applications that read a stream (see app.h). Only an
 * application itself records which streams it reads, so each one is queried. */
#include "client/cli/streams/app.h"

#include <stdarg.h>
#include <string.h>

#include "proto/job.h"
#include "proto/util/strbuf.h"

enum { LIST_PAGE = 1000, NAMED_MAX = 5 };

struct stream_reader_list {
    const char *stream;
    struct strbuf text; /* descriptions of the first NAMED_MAX readers */
    unsigned n;
};

static void add_reader(struct stream_reader_list *r, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void add_reader(struct stream_reader_list *r, const char *format, ...)
{
    if (r->n++ < NAMED_MAX) {
        va_list args;
        strbuf_puts(&r->text, r->n > 1 ? ", " : "");
        va_start(args, format);
        strbuf_vprintf(&r->text, format, args);
        va_end(args);
    }
}

/* Adds the application to `r` if it has live consumer instances on the stream. One that the user
 * may not describe is skipped, so that deleting a stream needs no additional permission. Returns
 * the exit status. */
static int check_application(struct cli *c, const char *name, struct stream_reader_list *r)
{
    char group[APP_GROUP_NAME], err[SLUICE_MESSAGE_MAX];
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    app_group(name, group);
    int code = cli_ask(c, FRAME_APPLICATION, &m.base, &o, &reply, err, sizeof err);
    if (code != 0) {
        return sluice_error_retry(code) == SLUICE_RETRY_NEVER
                   ? CLI_DONE
                   : cli_error("stream '%s' was not deleted: cannot determine whether application "
                               "'%s' reads it (%s). Try again, or use --force",
                               r->stream, name, err[0] != '\0' ? err : sluice_error_text(code));
    }
    const Sluice__ApplicationInfo *x = reply->application;
    for (size_t i = 0; x != NULL && x->n_workers > 0 && i < x->n_streams; i++) {
        if (strcmp(x->streams[i], r->stream) == 0) {
            add_reader(r, "application '%.128s' (%zu live instance%s)", name, x->n_workers,
                       x->n_workers == 1 ? "" : "s");
            break;
        }
    }
    cli_free(reply);
    return CLI_DONE;
}

/* Returns the exit status after a page of `what` could not be listed. A caller who may not list
 * them can still delete the stream. */
static int handle_list_error(const struct stream_reader_list *r, const char *what, int code,
                             const char *err)
{
    return sluice_error_retry(code) == SLUICE_RETRY_NEVER
               ? CLI_DONE
               : cli_error("stream '%s' was not deleted: cannot list the %s that may read it (%s). "
                           "Try again, or use --force",
                           r->stream, what, err[0] != '\0' ? err : sluice_error_text(code));
}

static int check_applications(struct cli *c, struct stream_reader_list *r)
{
    char after[APP_GROUP_NAME] = "", err[SLUICE_MESSAGE_MAX] = "";
    int status = CLI_DONE;
    for (bool more = true; more && status == CLI_DONE;) {
        Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
        Sluice__StreamListReply *reply;
        m.applications = true;
        m.after = after;
        m.limit = LIST_PAGE;
        int code = cli_ask(c, FRAME_STREAM_LIST, &m.base, NULL, &reply, err, sizeof err);
        if (code != 0) {
            return handle_list_error(r, "applications", code, err);
        }
        for (size_t i = 0; i < reply->n_streams && status == CLI_DONE; i++) {
            const char *group = reply->streams[i]->name;
            /* an older node ignores the filter and lists streams */
            if (internal_stream_is(group, INTERNAL_APPLICATION)) {
                status = check_application(c, internal_stream_key(group), r);
            }
            snprintf(after, sizeof after, "%s", group);
        }
        more = reply->more && reply->n_streams > 0;
        cli_free(reply);
    }
    return status;
}

static int check_jobs(struct cli *c, struct stream_reader_list *r)
{
    char after[160] = "", err[SLUICE_MESSAGE_MAX] = "";
    do {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        Sluice__JobListReply *reply;
        m.after = after;
        int code = cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, err, sizeof err);
        if (code != 0) {
            return handle_list_error(r, "jobs", code, err);
        }
        for (size_t i = 0; i < reply->n_jobs; i++) {
            const Sluice__JobInfo *job = reply->jobs[i];
            if (!job->deleting && job_reads(job, r->stream)) {
                add_reader(r, "%s '%.64s'%s", job_noun(job->kind), job->name,
                           job->paused ? " (paused)" : "");
            }
        }
        snprintf(after, sizeof after, "%s", reply->next);
        cli_free(reply);
    } while (after[0] != '\0');
    return CLI_DONE;
}

int app_check_no_readers(struct cli *c, const char *stream)
{
    char text[800] = "";
    struct stream_reader_list r = {.stream = stream, .text = strbuf_fixed(text, sizeof text)};
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    int status = check_jobs(c, &r);
    status = status == CLI_DONE ? check_applications(c, &r) : status;
    if (status != CLI_DONE || r.n == 0) {
        return status;
    }
    char more[40] = "";
    if (r.n > NAMED_MAX) {
        snprintf(more, sizeof more, " and %u more", r.n - NAMED_MAX);
    }
    return cli_error("stream '%s' is read by %s%s: delete these readers first, or use --force",
                     stream, text, more);
}
