/* drop_view.c: see drop_view.h. */
#include "client/query/shell/drop_view.h"

#include <stdio.h>
#include <time.h>

#include "client/common/stream_readers.h"
#include "client/common/target_statements.h"
#include "client/query/shell/run_series.h"

enum { POLL_MS = 100, WAIT_MS = 60000 };

static int send_through_streams(void *streams, enum frame_kind kind, const ProtobufCMessage *m,
                                char err[ERR_MAX])
{
    ProtobufCMessage *reply;
    int code = streams_request(streams, kind, m, &reply, err);
    protobuf_c_message_free_unpacked(reply, NULL);
    return code;
}

struct view_table view_table_through(struct streams *s, const char *name)
{
    return (struct view_table){.name = name, .send = send_through_streams, .user = s};
}

struct view_parts {
    bool has_query, has_table;
    bool owns_table; /* the controller deletes it with the query */
};

static bool find_parts(struct streams *s, const char *name, struct view_parts *out,
                       char err[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    Sluice__JobListReply *jobs;
    Sluice__StreamReply *r;
    m.kind = SLUICE__JOB_KIND__QUERY;
    m.name = (char *)(uintptr_t)name;
    int code = streams_request(s, FRAME_JOB_LIST, &m.base, (ProtobufCMessage **)&jobs, err);
    if (code != 0 && code != SLUICE_E_NOT_FOUND) {
        return false;
    }
    const Sluice__JobInfo *job = code == 0 && jobs->n_jobs == 1 ? jobs->jobs[0] : NULL;
    out->has_query = job != NULL && job->query != NULL && query_defines_view(job->query, name);
    out->owns_table = out->has_query && job->table != NULL;
    bool is_hidden = job != NULL && job->query == NULL;
    protobuf_c_message_free_unpacked((ProtobufCMessage *)jobs, NULL);
    if (is_hidden) {
        return err_fail(err, "you do not have permission to read the settings of query %s", name);
    }
    code = streams_describe(s, name, &r, err);
    out->has_table = code == 0 && stream_is_table(r->stream);
    protobuf_c_message_free_unpacked((ProtobufCMessage *)r, NULL);
    return code == 0 || code == SLUICE_E_NOT_FOUND;
}

static bool check_readers(struct streams *s, const char *name, bool is_owned, char err[ERR_MAX])
{
    struct readers_check *check = readers_check_open("", name, READERS_ALL);
    int code = streams_run_series(s, readers_check_series(check));
    if (code != 0) {
        readers_check_close(check);
        return err_fail(err, "%s", sluice_error_text(code));
    }
    const struct stream_readers *found = readers_check_result(check);
    struct strbuf refusal = {0};
    bool ok = !readers_prevent_deletion(found, "view", name, &refusal);
    if (found->denied[0] != '\0') {
        fprintf(stderr,
                "sluice sql: warning: you lack the permission to check all readers of view %s: "
                "%s\n",
                name, found->denied);
    }
    if (!ok) {
        err_set(err, "%.600s, or run 'sluice %s delete %s --force' %s", refusal.data,
                is_owned ? "query" : "stream", name,
                is_owned ? "to delete it anyway" : "before you drop it");
    }
    strbuf_free(&refusal);
    readers_check_close(check);
    return ok;
}

static bool delete_parts(struct streams *s, const char *name, struct view_parts parts,
                         char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    const struct view_table table = view_table_through(s, name);
    char reason[ERR_MAX];
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)(uintptr_t)name;
    m.change = SLUICE__JOB_CHANGE__CHANGE__DELETE;
    m.job = &job;
    Sluice__StreamColumns empty = SLUICE__STREAM_COLUMNS__INIT;
    job.table = parts.has_table ? &empty : NULL; /* the controller checks both permissions */
    if (parts.has_query && send_through_streams(s, FRAME_JOB_CHANGE, &m.base, err) != 0) {
        return false;
    }
    return !parts.has_table || parts.owns_table || view_table_delete(&table, reason) == 0 ||
           err_fail(err,
                    "view %s has no query now, but its table may remain: %.300s. To delete that "
                    "anyway, run 'sluice stream delete %s --force'",
                    name, reason, name);
}

bool drop_view(struct streams *s, const char *name, bool *existed, char err[ERR_MAX])
{
    struct view_parts parts;
    if (!find_parts(s, name, &parts, err) ||
        (parts.has_table && !check_readers(s, name, parts.owns_table, err)) ||
        !delete_parts(s, name, parts, err)) {
        return false;
    }
    *existed = parts.has_query || parts.has_table;
    char ignored[ERR_MAX]; /* the cluster completes the deletions by itself */
    for (unsigned waited_ms = 0; waited_ms < WAIT_MS && find_parts(s, name, &parts, ignored) &&
                                 (parts.has_query || parts.has_table);
         waited_ms += POLL_MS) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
    return true;
}
