/* backup_code.c: function code is stored in hidden streams, not in the cluster's state, so a backup
 * downloads it and a restore uploads it again. */
#include "client/cli/backup/backup.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/function_code.h"
#include "proto/job.h"
#include "proto/jobs/archives.h"
#include "proto/message.h"
#include "proto/util/err.h"

enum { TOTAL_CODE_BYTES_MAX = 1 << 30, WAIT_MS = 200, WAITS = 300 };

static int connect_as(struct cli *c, const char *account, struct sluice **out)
{
    struct sluice_client_options o = {.endpoints = c->endpoints, .account = account};
    sluice_client_environment(&o);
    return sluice_connect_with(&o, out);
}

/* ---- backup ---- */

static void append_code_item(Sluice__BackupContent *to, Sluice__BackupCode *code)
{
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    item.code = code;
    ProtobufCBinaryData packed;
    packed.data = message_pack(&item.base, &packed.len);
    to->items = xrealloc(to->items, (to->n_items + 1) * sizeof *to->items);
    to->items[to->n_items++] = packed;
}

/* Adds one archive to the backup. Code that cannot be fetched is reported and skipped, because the
 * rest of the backup is still useful. A published archive then leaves an empty item. */
static void add_archive(struct cli *c, Sluice__BackupContent *to, Sluice__BackupCode item,
                        const Sluice__FunctionCode *code, uint64_t *total)
{
    struct sluice *s = NULL;
    bool published = item.sha256.len > 0;
    int rc = *total + code->size > TOTAL_CODE_BYTES_MAX ? SLUICE_E_TOO_LARGE
                                                        : connect_as(c, item.account, &s);
    rc = rc == 0 ? function_code_get(s, item.function, code, &item.archive.data) : rc;
    if (rc == 0) {
        *total += code->size;
        item.archive.len = code->size;
    } else {
        cli_error("the code of %s %s is omitted from the backup: %s",
                  published ? "a version of" : "function", item.function,
                  rc == SLUICE_E_TOO_LARGE ? "the total size of all code exceeds 1 GiB"
                                           : sluice_error_text(rc));
    }
    if (rc == 0 || published) {
        append_code_item(to, &item);
    }
    free(item.archive.data);
    if (s != NULL) {
        sluice_disconnect(s);
    }
}

/* Adds each distinct archive of the job's versions, newest first. */
static void add_published_archives(struct cli *c, Sluice__BackupContent *to,
                                   Sluice__BackupCode item, const Sluice__JobInfo *job,
                                   uint64_t *total)
{
    struct archive_list list;
    archives_list_published(job, &list);
    for (size_t i = list.n; i-- > 0;) {
        bool added = false;
        for (size_t k = i + 1; k < list.n; k++) {
            added = added || archive_equals(list.v[k], list.v[i]);
        }
        if (!added) {
            item.sha256 = list.v[i]->sha256;
            add_archive(c, to, item, list.v[i], total);
        }
    }
}

/* In this order, so that old versions are what the size limit omits. */
enum code_pass { PASS_LATEST, PASS_LAYERS, PASS_VERSIONS, PASS_COUNT };

static void add_job_code(struct cli *c, Sluice__BackupContent *to, const Sluice__BackupObject *o,
                         enum code_pass pass, uint64_t *total)
{
    const char *name;
    bool selected = job_split(o->name, &name) ==
                    (pass == PASS_LAYERS ? SLUICE__JOB_KIND__LAYER : SLUICE__JOB_KIND__FUNCTION);
    Sluice__JobInfo *job =
        selected ? sluice__job_info__unpack(NULL, o->body.len, o->body.data) : NULL;
    Sluice__BackupCode item = SLUICE__BACKUP_CODE__INIT;
    if (job == NULL) {
        return;
    }
    item.account = o->account;
    if (pass == PASS_LATEST && job->function != NULL && job->function->code != NULL) {
        item.function = (char *)(uintptr_t)name;
        add_archive(c, to, item, job->function->code, total);
    } else if (pass != PASS_LATEST && !job->deleting) {
        item.function = o->name;
        add_published_archives(c, to, item, job, total);
    }
    cli_free(job);
}

void backup_add_code(struct cli *c, Sluice__BackupContent *to)
{
    uint64_t total = 0;
    size_t n = to->n_items;
    for (enum code_pass pass = 0; pass < PASS_COUNT; pass++) {
        for (size_t i = 0; i < n; i++) {
            Sluice__BackupItem *item =
                sluice__backup_item__unpack(NULL, to->items[i].len, to->items[i].data);
            const Sluice__BackupObject *o = item != NULL ? item->object : NULL;
            if (o != NULL && o->type == SLUICE__BACKUP_OBJECT__TYPE__JOB) {
                add_job_code(c, to, o, pass, &total);
            }
            cli_free(item);
        }
    }
}

/* ---- restore ---- */

static bool is_published(const Sluice__BackupCode *b)
{
    return strchr(b->function, ':') != NULL;
}

static Sluice__JobKind get_owner(const Sluice__BackupCode *b, char **name)
{
    const char *found = b->function;
    Sluice__JobKind kind =
        is_published(b) ? job_split(b->function, &found) : SLUICE__JOB_KIND__FUNCTION;
    *name = (char *)(uintptr_t)found;
    return kind;
}

/* A published item without a hash represents all archives of a job whose code the backup lacks. */
static bool needs_archive(const Sluice__JobInfo *job, const Sluice__BackupCode *b)
{
    struct archive_list list;
    if (!is_published(b)) {
        return job->function == NULL || job->function->code == NULL;
    }
    archives_list_published(job, &list);
    for (size_t i = 0; i < list.n; i++) {
        ProtobufCBinaryData hash = list.v[i]->sha256;
        if (list.v[i]->missing &&
            (b->sha256.len == 0 ||
             (hash.len == b->sha256.len && memcmp(hash.data, b->sha256.data, hash.len) == 0))) {
            return true;
        }
    }
    return false;
}

/* Waits until a function that was just restored is ready. Sets *has_code if it already has code,
 * which may be newer than the backup's. Returns 0 or an error code. */
static int wait_ready(struct cli *c, const Sluice__BackupCode *b, bool *has_code, char err[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    int rc = SLUICE_E_NOT_READY;
    m.account = b->account;
    m.kind = get_owner(b, &m.name);
    for (unsigned i = 0; i < WAITS && rc == SLUICE_E_NOT_READY; i++) {
        Sluice__JobListReply *reply;
        rc = cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, err, ERR_MAX);
        if (rc == 0) {
            const Sluice__JobInfo *job = reply->n_jobs == 1 ? reply->jobs[0] : NULL;
            *has_code = job != NULL && !needs_archive(job, b);
            rc = job != NULL && job->ready ? 0 : SLUICE_E_NOT_READY;
            cli_free(reply);
        }
        if (rc == SLUICE_E_NOT_READY) {
            cli_sleep(c, WAIT_MS);
        }
    }
    return rc;
}

int backup_restore_code(struct cli *c, const Sluice__BackupCode *b, char err[ERR_MAX])
{
    uint8_t hash[FUNCTION_HASH];
    struct sluice *s = NULL;
    bool has_code = false;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Function f = SLUICE__FUNCTION__INIT;
    Sluice__FunctionCode code, *archives[] = {&code};
    Sluice__JobReply *reply;
    function_hash(b->archive.data, b->archive.len, hash);
    int rc = wait_ready(c, b, &has_code, err);
    if (rc != 0 || has_code) {
        return rc;
    }
    if (b->archive.len == 0) {
        return err_code(SLUICE_E_NOT_FOUND, err, "the backup does not contain the code; %s",
                        is_published(b) ? "delete the version and publish it again"
                                        : "upload it with 'sluice function update'");
    }
    rc = connect_as(c, b->account, &s);
    if (rc == 0) {
        rc = function_code_put(s, b->function, b->archive.data, b->archive.len, hash, &code);
        err_set(err, "%s", sluice_message(s));
        sluice_disconnect(s);
    }
    if (rc != 0) {
        return rc;
    }
    job.kind = get_owner(b, &job.name);
    if (is_published(b)) {
        m.change = SLUICE__JOB_CHANGE__CHANGE__MOVE_CODE;
        m.archives = archives;
        m.n_archives = 1;
    } else {
        m.change = SLUICE__JOB_CHANGE__CHANGE__CODE;
        f.code = &code;
        job.function = &f;
    }
    m.account = b->account;
    m.job = &job;
    rc = cli_ask(c, FRAME_JOB_CHANGE, &m.base, NULL, &reply, err, ERR_MAX);
    if (rc == 0) {
        cli_free(reply);
    }
    return rc;
}
