/* restore_io.c: see restore_io.h. */
#include "server/tiering/shard/restore_io.h"

#include <errno.h>
#include <stdio.h>

#include "server/tiering/shard/tier_impl.h"

enum { RETRY_MS = 2000 };

static void drop_result(struct restore_io *io)
{
    object_request_free(io->result);
    io->result = NULL;
    transfer_release(io->lane->node->memory, io->reserved);
    io->reserved = 0;
}

void restore_io_finish(struct restore_io *io)
{
    object_request_cancel(io->request);
    drop_result(io);
    free(io->error);
    *io = (struct restore_io){.lane = io->lane, .wake = io->wake, .may_read = io->may_read};
}

bool restore_io_is_paused(const struct restore_io *io)
{
    return env_now_ms(io->lane->env) < io->retry_ms;
}

static void pause_after_failure(struct restore_io *io, const char *name, const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "%s: %s", name, reason);
    free(io->error);
    io->error = xstrdup(err);
    tier_log_failure(io->lane, "cannot restore a shard", name, reason);
    io->lane->metrics.restore_failures_total++;
    io->retry_ms = env_now_ms(io->lane->env) + RETRY_MS;
    drop_result(io);
}

static void on_response(struct object_request *r)
{
    struct restore_io *io = r->user;
    io->request = NULL;
    io->result = r;
    free(io->error);
    io->error = NULL;
    if (r->status != 0 && (r->status != -ENOENT || r->op != OBJECT_GET)) {
        pause_after_failure(io, r->name, r->error);
    }
    io->wake(io);
}

/* Returns true if a request for this many bytes can be submitted now. */
static bool prepare_request(struct restore_io *io, const char *name, uint64_t len)
{
    struct lane *l = io->lane;
    uint64_t bytes =
        len < TRANSFER_SMALL_BYTES || io->may_read != NULL ? 0 : l->node->settings.store_extent;
    if (io->request != NULL || io->result != NULL || restore_io_is_paused(io) ||
        (io->may_read != NULL && !*io->may_read)) {
        return false;
    }
    if (l->store == NULL || l->store->objects == NULL) {
        pause_after_failure(
            io, name, l->store != NULL ? l->store->error : "the node has no object store yet");
        return false;
    }
    if (bytes > 0 && !transfer_reserve(l->node->memory, l->number, TRANSFER_RESTORE, bytes,
                                       env_now_ms(l->env))) {
        return false;
    }
    io->reserved = bytes;
    return true;
}

const struct object_request *restore_io_get(struct restore_io *io, const char *name,
                                            uint64_t position, uint64_t len)
{
    if (prepare_request(io, name, len)) {
        io->request = object_request_new(OBJECT_GET, name);
        io->request->offset = position;
        io->request->len = min_u64(max_u64(len, 1), OBJECT_BYTES_MAX);
        object_store_submit(io->lane->store->objects, io->request, on_response, io);
    }
    return io->result;
}

const struct object_request *restore_io_list(struct restore_io *io, const char *prefix,
                                             const char *after)
{
    if (prepare_request(io, prefix, 0)) {
        io->request = object_request_new(OBJECT_LIST, prefix);
        snprintf(io->request->after, sizeof io->request->after, "%s", after);
        io->request->len = OBJECT_LIST_MAX;
        object_store_submit(io->lane->store->objects, io->request, on_response, io);
    }
    return io->result;
}

bool restore_io_confirm_damage(struct restore_io *io)
{
    const struct object_request *r = io->result;
    uint64_t checksum = r->status != 0 ? 0 : r->len == 0 ? 1 : object_ref_checksum(r->data, r->len);
    if (io->rejected && checksum == io->rejected_checksum) {
        return true;
    }
    if (io->rejected) {
        pause_after_failure(io, r->name, "the store returns different data each time");
    }
    drop_result(io);
    io->rejected = true;
    io->rejected_checksum = checksum;
    return false;
}
