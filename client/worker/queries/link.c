/* link.c: see link.h. The blocking client's event loop runs only while a caller waits. */
#include "client/worker/queries/link.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/timeouts.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "storage/env_uv.h"

enum { CALL_MS = 10000, PUT_MS = 8000, BUFFERED_BYTES = 8 << 20 };

struct query_link {
    struct sluice *s;
    const char *hidden;
    struct sluice_producer *producer; /* NULL before the first put, and after a failure */
    struct env_task wake;
    bool waits;
    size_t in_flight;
    uint64_t first, last;
    int code; /* error code of the first put that failed since the last flush */
    char message[SLUICE_MESSAGE_MAX];
    bool lacks_offset; /* of the last read */
};

static void format_error(char err[ERR_MAX], int code, const char *message)
{
    err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
}

struct query_link *query_link_open(const struct sluice_client_options *o, const char *hidden)
{
    struct query_link *l = xcalloc(1, sizeof *l);
    l->hidden = hidden;
    struct sluice_client_options options = *o;
    options.call_timeout_ms = CALL_MS;
    if (sluice_connect_with(&options, &l->s) != 0) {
        free(l);
        return NULL;
    }
    return l;
}

static void producer_end(struct query_link *l)
{
    if (l->producer != NULL) {
        sluice_producer_close(l->producer);
        l->producer = NULL;
    }
}

void query_link_close(struct query_link *l)
{
    producer_end(l);
    sluice_disconnect(l->s);
    free(l);
}

/* ---- puts ---- */

static void stop_task(struct env_task *t)
{
    env_stop(sluice_env(container_of(t, struct query_link, wake)->s));
}

static void wake(struct query_link *l)
{
    if (l->waits) {
        env_stop(sluice_env(l->s));
    }
}

static void writable(struct sluice_producer *p, void *user)
{
    (void)p;
    wake(user);
}

static void put_failed(struct query_link *l, int code, const char *message)
{
    if (l->code == 0) {
        l->code = code;
        snprintf(l->message, sizeof l->message, "%s", message);
    }
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct query_link *l = user;
    l->in_flight--;
    if (r->code != 0) {
        put_failed(l, r->code, r->message);
    } else {
        l->first = min_u64(l->first, r->offset);
        l->last = max_u64(l->last, r->offset);
    }
    wake(l);
}

/* Runs the event loop until a put completes or the producer becomes writable. */
static void wait_for_progress(struct query_link *l)
{
    l->waits = true;
    env_uv_run(sluice_env(l->s));
    l->waits = false;
}

static bool producer_begin(struct query_link *l)
{
    const struct sluice_producer_options o = {.buffered_bytes_max = BUFFERED_BYTES,
                                              .delivery_timeout_ms = PUT_MS,
                                              .distribution = SLUICE_BY_KEYS,
                                              .writable = writable,
                                              .user = l};
    /* The loop's cached time does not advance while nobody waits, so run one empty iteration to
     * update it. */
    env_defer(sluice_env(l->s), &l->wake, stop_task);
    env_uv_run(sluice_env(l->s));
    client_set_builtin_timeouts(sluice_handle(l->s), true);
    return l->producer != NULL ||
           sluice_producer_open(sluice_handle(l->s), l->hidden, &o, &l->producer) == 0;
}

bool query_link_put(struct query_link *l, const struct query_record *r)
{
    if (l->in_flight == 0) {
        l->first = UINT64_MAX;
        l->last = 0;
    }
    if (l->code != 0) {
        return false;
    }
    if (!producer_begin(l)) {
        put_failed(l, SLUICE_E_INVALID, "");
        return false;
    }
    uint8_t *data = xmalloc(r->head_len + r->data_len + 1);
    if (r->head_len > 0) {
        memcpy(data, r->head, r->head_len);
    }
    memcpy(data + r->head_len, r->data, r->data_len);
    const struct sluice_record one = {.key = r->key,
                                      .key_len = strlen(r->key),
                                      .data = data,
                                      .data_len = r->head_len + r->data_len,
                                      .hash = r->hash};
    int code;
    while ((code = sluice_producer_put(l->producer, &one, on_put_done, l)) == SLUICE_E_BUSY) {
        wait_for_progress(l);
    }
    free(data);
    if (code == 0) {
        l->in_flight++;
    } else {
        const char *message;
        sluice_producer_error(l->producer, &message);
        put_failed(l, code, message);
    }
    return l->code == 0;
}

bool query_link_flush(struct query_link *l, uint64_t *first, uint64_t *last, char err[ERR_MAX])
{
    while (l->in_flight > 0) {
        wait_for_progress(l);
    }
    int code = l->code;
    if (code != 0) {
        format_error(err, code, l->message);
        producer_end(l); /* the next put opens a new producer */
    }
    if (first != NULL) {
        *first = l->first;
        *last = l->last;
    }
    l->code = 0;
    return code == 0;
}

/* ---- reading ---- */

struct link_read {
    bool (*each)(void *user, uint64_t offset, const struct batch_record *r);
    void *user;
};

static bool read_one(const struct sluice_records *batch, size_t i, void *user)
{
    const struct link_read *r = user;
    return r->each(r->user, batch->v[i].offset, &batch->v[i]);
}

bool query_link_read(struct query_link *l, uint32_t shard, uint64_t offset,
                     bool (*each)(void *user, uint64_t offset, const struct batch_record *r),
                     void *user, char err[ERR_MAX])
{
    const struct sluice_position from = {.kind = SLUICE_AT_OFFSET, .offset = offset};
    struct link_read r = {.each = each, .user = user};
    int code = sluice_get(l->s, l->hidden, shard, &from, read_one, &r);
    l->lacks_offset = code == SLUICE_E_AHEAD || code == SLUICE_E_EXPIRED;
    if (code != 0) {
        format_error(err, code, sluice_message(l->s));
    }
    return code == 0;
}

bool query_link_lacks_offset(const struct query_link *l)
{
    return l->lacks_offset;
}
