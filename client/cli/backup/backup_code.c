/* backup_code.c: function code is stored in hidden streams, not in the cluster's state, so a backup
 * downloads it and a restore uploads it again. */
#include "client/cli/backup/backup.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/function_code.h"
#include "proto/job.h"
#include "proto/util/err.h"

enum { TOTAL_CODE_BYTES_MAX = 1 << 30, WAIT_MS = 200, WAITS = 300 };

static int connect_as(struct cli *c, const char *account, struct sluice **out)
{
    struct sluice_client_options o = {.endpoints = c->endpoints, .account = account};
    sluice_client_environment(&o);
    return sluice_connect_with(&o, out);
}

/* ---- backup ---- */

static void append_code_item(Sluice__BackupContent *to, const Sluice__BackupObject *o,
                             const char *function, uint8_t *archive, size_t size)
{
    Sluice__BackupItem item = SLUICE__BACKUP_ITEM__INIT;
    Sluice__BackupCode code = SLUICE__BACKUP_CODE__INIT;
    code.account = o->account;
    code.function = (char *)(uintptr_t)function;
    code.archive = (ProtobufCBinaryData){size, archive};
    item.code = &code;
    ProtobufCBinaryData packed = {.len = sluice__backup_item__get_packed_size(&item)};
    packed.data = xmalloc(packed.len);
    sluice__backup_item__pack(&item, packed.data);
    to->items = xrealloc(to->items, (to->n_items + 1) * sizeof *to->items);
    to->items[to->n_items++] = packed;
}

/* Adds one function's code to the backup. Code that cannot be fetched is reported and skipped,
 * because the rest of the backup is still useful. */
static void add_function_code(struct cli *c, Sluice__BackupContent *to,
                              const Sluice__BackupObject *o, const char *function,
                              const Sluice__FunctionCode *code, uint64_t *total)
{
    struct sluice *s = NULL;
    uint8_t *archive = NULL;
    int rc = *total + code->size > TOTAL_CODE_BYTES_MAX ? SLUICE_E_TOO_LARGE
                                                        : connect_as(c, o->account, &s);
    rc = rc == 0 ? function_code_get(s, function, code, &archive) : rc;
    if (rc == 0) {
        *total += code->size;
        append_code_item(to, o, function, archive, code->size);
    } else {
        cli_error("the code of function %s is omitted from the backup: %s", function,
                  rc == SLUICE_E_TOO_LARGE ? "the total size of all code exceeds 1 GiB"
                                           : sluice_error_text(rc));
    }
    free(archive);
    if (s != NULL) {
        sluice_disconnect(s);
    }
}

void backup_add_code(struct cli *c, Sluice__BackupContent *to)
{
    uint64_t total = 0;
    size_t n = to->n_items;
    for (size_t i = 0; i < n; i++) {
        Sluice__BackupItem *item =
            sluice__backup_item__unpack(NULL, to->items[i].len, to->items[i].data);
        const Sluice__BackupObject *o = item != NULL ? item->object : NULL;
        const char *name;
        if (o != NULL && o->type == SLUICE__BACKUP_OBJECT__TYPE__JOB &&
            job_split(o->name, &name) == SLUICE__JOB_KIND__FUNCTION) {
            Sluice__JobInfo *job = sluice__job_info__unpack(NULL, o->body.len, o->body.data);
            if (job != NULL && job->function != NULL && job->function->code != NULL) {
                add_function_code(c, to, o, name, job->function->code, &total);
            }
            cli_free(job);
        }
        cli_free(item);
    }
}

/* ---- restore ---- */

/* Waits until a function that was just restored is ready. Sets *has_code if it already has code,
 * which may be newer than the backup's. Returns 0 or an error code. */
static int wait_ready(struct cli *c, const Sluice__BackupCode *b, bool *has_code, char err[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    int rc = SLUICE_E_NOT_READY;
    m.account = b->account;
    m.kind = SLUICE__JOB_KIND__FUNCTION;
    m.name = b->function;
    for (unsigned i = 0; i < WAITS && rc == SLUICE_E_NOT_READY; i++) {
        Sluice__JobListReply *reply;
        rc = cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, err, ERR_MAX);
        if (rc == 0) {
            const Sluice__JobInfo *job = reply->n_jobs == 1 ? reply->jobs[0] : NULL;
            *has_code = job != NULL && job->function != NULL && job->function->code != NULL;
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
    Sluice__FunctionCode code;
    Sluice__JobReply *reply;
    function_hash(b->archive.data, b->archive.len, hash);
    int rc = wait_ready(c, b, &has_code, err);
    if (rc != 0 || has_code) {
        return rc;
    }
    if (b->archive.len == 0) {
        return err_code(
            SLUICE_E_NOT_FOUND, err,
            "the backup does not contain the code; upload it with 'sluice function update'");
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
    f.code = &code;
    job.kind = SLUICE__JOB_KIND__FUNCTION;
    job.name = b->function;
    job.function = &f;
    m.change = SLUICE__JOB_CHANGE__CHANGE__CODE;
    m.account = b->account;
    m.job = &job;
    rc = cli_ask(c, FRAME_JOB_CHANGE, &m.base, NULL, &reply, err, ERR_MAX);
    if (rc == 0) {
        cli_free(reply);
    }
    return rc;
}
