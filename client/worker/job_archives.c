/* job_archives.c: see job_archives.h. */
#include "client/worker/job_archives.h"

#include <stdlib.h>

#include "client/common/function_code.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/job_items.h"

enum { CLAIM_MS = 600000 };

/* Returns true if this worker may move archives now. Concurrent moves would be safe, but their
 * duplicates would cause the next move. */
static bool claim_move(struct job *j)
{
    uint8_t name[] = JOB_MOVE_KEY, now[sizeof(uint64_t)];
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT, *writes[] = {&write};
    Sluice__Items get = SLUICE__ITEMS__INIT, set = SLUICE__ITEMS__INIT;
    write.key = (ProtobufCBinaryData){sizeof name - 1, name};
    get.get = &write.key;
    get.n_get = 1;
    Sluice__ItemsReply *reply = job_items_request(j, &get);
    bool available = reply != NULL;
    if (available && reply->n_items == 1 && reply->items[0]->value.len == sizeof now) {
        write.expected = reply->items[0]->version;
        available = worker_wall_ms() > get_u64(reply->items[0]->value.data) + CLAIM_MS;
    }
    sluice__items_reply__free_unpacked(reply, NULL);

    put_u64(now, worker_wall_ms());
    write.value = (ProtobufCBinaryData){sizeof now, now};
    set.writes = writes;
    set.n_writes = 1;
    reply = available ? job_items_request(j, &set) : NULL;
    bool claimed = reply != NULL && !reply->conflict;
    sluice__items_reply__free_unpacked(reply, NULL);
    return claimed;
}

static int copy_archive(struct job *j, const Sluice__FunctionCode *from, Sluice__FunctionCode *to)
{
    uint8_t *archive = NULL, hash[FUNCTION_HASH];
    struct sluice *s;
    int code = sluice_connect_with(job_client(j), &s);
    if (code != 0) {
        return code;
    }
    code = function_code_get(s, j->application, from, &archive);
    if (code == 0) {
        code = function_code_put(s, j->application, archive, from->size, hash, to);
        to->sha256 = from->sha256;
    }
    free(archive);
    sluice_disconnect(s);
    return code;
}

static int register_copies(struct job *j, struct archive_list *copies)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    struct job_reply reply;
    job.kind = j->kind->kind;
    job.name = j->name;
    m.change = SLUICE__JOB_CHANGE__CHANGE__MOVE_CODE;
    m.account = j->account;
    m.job = &job;
    m.version = j->version; /* after another change, the copies may have been trimmed */
    m.archives = copies->v;
    m.n_archives = copies->n;
    int code = job_request(j, FRAME_JOB_CHANGE, &m.base, NULL, &reply);
    if (code == 0) {
        protobuf_c_message_free_unpacked(reply.message, NULL);
    }
    return code;
}

void job_archives_move(struct job *j, const struct archive_list *stored)
{
    size_t n = archives_plan_move(stored);
    if (n == 0 || !claim_move(j)) {
        return;
    }
    Sluice__FunctionCode *storage = xcalloc(n, sizeof *storage);
    struct archive_list copies = {.n = n};
    int code = 0;
    for (size_t i = 0; i < n && code == 0; i++) {
        copies.v[i] = &storage[i];
        code = atomic_load(&j->stop) ? SLUICE_E_SHUTTING_DOWN
                                     : copy_archive(j, stored->v[i], copies.v[i]);
    }
    code = code == 0 ? register_copies(j, &copies) : code;
    if (code == 0) {
        job_log(j, "moved %zu archives, so that unused uploads can be deleted", n);
    } else {
        job_log(j, "cannot move archives to delete unused uploads: %s", sluice_error_text(code));
    }
    free(storage);
}

/* ---- the job kind of layers ---- */

static void *start_layer(struct job *j, const Sluice__JobTaskReply *task, char err[ERR_MAX])
{
    (void)task;
    err[0] = '\0';
    return j;
}

static void close_layer(void *running)
{
    (void)running;
}

const struct job_kind job_layer = {
    .kind = SLUICE__JOB_KIND__LAYER, .noun = "layer", .start = start_layer, .close = close_layer};
