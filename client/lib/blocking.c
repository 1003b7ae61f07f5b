/* The blocking layer: a handle with a loop of its own, run until the answer is there. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "storage/env_tls.h"
#include "storage/env_uv.h"
#include "storage/os/env_uv_threads.h"

enum { INTERRUPT_POLL_MS = 100 };

struct named_producer {
    LIST_ENTRY(named_producer) others;
    struct sluice_producer *producer;
    char name[];
};

struct sluice {
    struct env *env;
    struct sluice_client *client;
    LIST_HEAD(, named_producer) producers; /* one per stream that was put to */
    struct env_task wake;
    char message[SLUICE_MESSAGE_MAX];
    int code;
    bool done;
    enum sluice_outcome outcome;
    const uint32_t *alive;                /* reads 0 in a forked child, until it has reconnected */
    struct sluice_client_options options; /* for reconnecting; the strings are in `strings` */
    char *strings;
    size_t strings_len;
    bool (*should_stop)(void *user);
    void *should_stop_user;
    struct env_timer poll;
    bool interrupted;
};

/* Copies the options and their strings into the handle. */
static void keep_options(struct sluice *s, const struct sluice_client_options *from)
{
    struct sluice_client_options *o = &s->options;
    *o = from != NULL ? *from : (struct sluice_client_options){0};
    const char **fields[] = {&o->endpoints, &o->agent,      &o->account,    &o->ca,
                             &o->cert,      &o->key,        &o->access_key, &o->secret_key,
                             &o->job,       &o->job_account};
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        s->strings_len += *fields[i] != NULL ? strlen(*fields[i]) + 1 : 0;
    }
    char *next = s->strings = xmalloc(s->strings_len + 1);
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (*fields[i] != NULL) {
            size_t size = strlen(*fields[i]) + 1;
            *fields[i] = memcpy(next, *fields[i], size);
            next += size;
        }
    }
    if (o->tls != NULL) {
        tls_context_ref(o->tls);
    }
}

static void handle_free(struct sluice *s)
{
    if (s->alive != NULL) {
        env_uv_fork_mark_close(s->alive);
    }
    tls_context_unref(s->options.tls);
    explicit_bzero(s->strings, s->strings_len); /* they include the secret key */
    free(s->strings);
    free(s);
}

static void poll_interrupt(struct env_timer *t);

/* Opens the loop and the client, unless this process has them. A forked child abandons those of
 * its parent, because closing them would affect descriptors that the parent still uses. */
static int ensure_open(struct sluice *s)
{
    if (s->alive == NULL || *s->alive == 0) {
        const uint32_t *alive = env_uv_fork_mark_open();
        if (alive == NULL) {
            return SLUICE_E_MEMORY;
        }
        if (env_uv_open(&s->env) != 0) {
            env_uv_fork_mark_close(alive);
            return SLUICE_E_MEMORY;
        }
        if (s->alive != NULL) {
            env_uv_fork_mark_close(s->alive);
        }
        s->alive = alive;
        s->client = NULL;
        s->wake = (struct env_task){0};
        LIST_INIT(&s->producers);
        env_timer_init(s->env, &s->poll, poll_interrupt);
    }
    return s->client != NULL ? 0 : sluice_client_open(s->env, &s->options, &s->client);
}

static void stop_task(struct env_task *t)
{
    struct sluice *s = container_of(t, struct sluice, wake);
    env_stop(s->env);
}

/* The loop's time stood still while the caller was away: one empty turn brings it up to date. */
static int enter(struct sluice *s)
{
    s->done = s->interrupted = false;
    s->code = 0;
    s->outcome = SLUICE_REJECTED;
    s->message[0] = '\0';
    int code = ensure_open(s);
    if (code == 0) {
        env_defer(s->env, &s->wake, stop_task);
        env_uv_run(s->env);
    }
    return code;
}

static void finish(struct sluice *s, int code, const char *message)
{
    s->done = true;
    s->code = code;
    snprintf(s->message, sizeof s->message, "%s", message);
    env_stop(s->env);
}

static void poll_interrupt(struct env_timer *t)
{
    struct sluice *s = container_of(t, struct sluice, poll);
    if (!s->done && s->should_stop(s->should_stop_user)) {
        s->interrupted = true;
        finish(s, SLUICE_E_TIMEOUT, "interrupted");
    } else {
        env_timer_start_ms(t, INTERRUPT_POLL_MS);
    }
}

static int run(struct sluice *s)
{
    if (s->should_stop != NULL) {
        env_timer_start_ms(&s->poll, INTERRUPT_POLL_MS);
    }
    while (!s->done) {
        if (env_uv_run(s->env) != 0) {
            s->outcome = SLUICE_UNKNOWN;
            finish(s, SLUICE_E_SHUTTING_DOWN, "the call belongs to the parent process");
        }
    }
    env_timer_stop(&s->poll);
    return s->code;
}

int sluice_connect(const char *endpoints, struct sluice **out)
{
    struct sluice_client_options o = {.endpoints = endpoints};
    sluice_client_environment(&o);
    return sluice_connect_with(&o, out);
}

int sluice_connect_with(const struct sluice_client_options *o, struct sluice **out)
{
    struct sluice *s = xcalloc(1, sizeof *s);
    keep_options(s, o);
    int code = ensure_open(s);
    if (code != 0) {
        sluice_disconnect(s);
        return code;
    }
    *out = s;
    return 0;
}

static void closed(void *user)
{
    finish(user, 0, "");
}

static void producer_close(struct named_producer *p)
{
    LIST_REMOVE(p, others);
    sluice_producer_close(p->producer);
    free(p);
}

/* Closes the client, which completes its pending puts and requests. */
static void close_client(struct sluice *s)
{
    while (!LIST_EMPTY(&s->producers)) {
        producer_close(LIST_FIRST(&s->producers));
    }
    sluice_client_close(s->client, closed, s);
    s->client = NULL;
    for (s->done = false; !s->done && env_uv_run(s->env) == 0;) {
    }
}

/* Waits for the result of a put or request. An interrupted one must not outlive its caller's stack
 * frame, nor take effect during a later call, so the client is closed. */
static int run_request(struct sluice *s)
{
    int code = run(s);
    if (s->interrupted && code != 0) {
        close_client(s);
        finish(s, SLUICE_E_TIMEOUT, "interrupted");
        return s->code;
    }
    return code;
}

void sluice_disconnect(struct sluice *s)
{
    if (s->alive != NULL && *s->alive != 0) {
        if (s->client != NULL) {
            enter(s);
            close_client(s);
        }
        env_timer_close(&s->poll);
        env_uv_close(s->env);
    }
    handle_free(s);
}

struct env *sluice_env(struct sluice *s)
{
    return ensure_open(s) == 0 ? s->env : NULL;
}

struct sluice_client *sluice_handle(struct sluice *s)
{
    return ensure_open(s) == 0 ? s->client : NULL;
}

enum sluice_outcome sluice_last_outcome(const struct sluice *s)
{
    return s->outcome;
}

void sluice_set_interrupt(struct sluice *s, bool (*should_stop)(void *user), void *user)
{
    s->should_stop = should_stop;
    s->should_stop_user = user;
}

const char *sluice_message(const struct sluice *s)
{
    return s->message;
}

/* ---- requests -------------------------------------------------------------------------------------------------------------- */

struct wanted {
    struct sluice *s;
    ProtobufCMessage **reply;
};

static void request_ended(const struct sluice_result *r, void *user)
{
    struct wanted *w = user;
    if (r->code == 0 && w->reply != NULL) {
        size_t n;
        uint8_t *packed = message_pack(r->reply, &n);
        *w->reply = protobuf_c_message_unpack(r->reply->descriptor, NULL, n, packed);
        free(packed);
    }
    w->s->outcome = r->outcome;
    finish(w->s, r->code, r->message);
}

int sluice_request(struct sluice *s, enum frame_kind kind, const ProtobufCMessage *message,
                   const struct sluice_call_options *o, ProtobufCMessage **reply)
{
    int code = enter(s);
    struct wanted w = {.s = s, .reply = reply};
    if (reply != NULL) {
        *reply = NULL;
    }
    code = code != 0 ? code : sluice_call(s->client, kind, message, o, request_ended, &w);
    return code != 0 ? code : run_request(s);
}

int sluice_create(struct sluice *s, const char *stream, uint32_t shards)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)stream;
    m.shards = shards;
    return sluice_request(s, FRAME_STREAM_CREATE, &m.base, NULL, NULL);
}

/* ---- put ------------------------------------------------------------------------------------------------------------------- */

static void writable(struct sluice_producer *p, void *user)
{
    (void)p;
    if (!((struct sluice *)user)->interrupted) {
        finish(user, 0, "");
    }
}

static struct sluice_producer *producer_of(struct sluice *s, const char *stream)
{
    struct named_producer *p;
    LIST_FOREACH(p, &s->producers, others)
    {
        if (strcmp(p->name, stream) == 0) {
            return p->producer;
        }
    }
    size_t name_size = strlen(stream) + 1;
    p = xcalloc(1, sizeof *p + name_size);
    memcpy(p->name, stream, name_size);
    const struct sluice_producer_options o = {.writable = writable, .user = s};
    if (sluice_producer_open(s->client, stream, &o, &p->producer) != 0) {
        free(p);
        return NULL;
    }
    LIST_INSERT_HEAD(&s->producers, p, others);
    return p->producer;
}

static void producer_forget(struct sluice *s, struct sluice_producer *producer)
{
    struct named_producer *p;
    LIST_FOREACH(p, &s->producers, others)
    {
        if (p->producer == producer) {
            producer_close(p);
            return;
        }
    }
}

struct put_wait {
    struct sluice *s;
    char *sequence;
};

static void put_ended(const struct sluice_put_result *r, void *user)
{
    struct put_wait *w = user;
    if (r->code == 0 && w->sequence != NULL) {
        sluice_put_sequence(r, w->sequence);
    }
    w->s->outcome = r->outcome;
    finish(w->s, r->code, r->message);
}

int sluice_put(struct sluice *s, const char *stream, const void *key, size_t key_len,
               const void *data, size_t data_len, char *sequence)
{
    const struct sluice_record r = {
        .key = key, .key_len = key_len, .data = data, .data_len = data_len};
    return sluice_put_extras(s, stream, &r, NULL, sequence);
}

int sluice_put_extras(struct sluice *s, const char *stream, const struct sluice_record *r,
                      const struct batch_extras *x, char *sequence)
{
    int code = enter(s);
    if (code != 0) {
        return code;
    }
    struct sluice_producer *p = producer_of(s, stream);
    if (p == NULL) {
        return SLUICE_E_INVALID;
    }
    struct put_wait w = {.s = s, .sequence = sequence};
    code = sluice_producer_put_extras(p, r, x, put_ended, &w);
    while (code == SLUICE_E_BUSY) {
        code = run_request(s); /* `writable` ends it */
        if (code != 0) {
            return code;
        }
        s->done = false;
        code = sluice_producer_put_extras(p, r, x, put_ended, &w);
    }
    if (code == 0) {
        return run_request(s);
    }
    const char *message;
    int failed = sluice_producer_error(p, &message);
    snprintf(s->message, sizeof s->message, "%s", message);
    if (failed != 0) {
        producer_forget(s, p); /* the stream may be made later */
    }
    return code;
}

/* ---- get ------------------------------------------------------------------------------------------------------------------- */

struct get_wait {
    struct sluice *s;
    bool (*each)(const struct sluice_records *batch, size_t i, void *user);
    void *user;
};

static void get_records(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    struct get_wait *w = user;
    for (size_t i = 0; i < batch->n && !w->s->done; i++) {
        if (!w->each(batch, i, w->user)) {
            finish(w->s, 0, "");
        }
    }
    if (w->s->done) {
        sluice_reader_pause(r, true);
    }
}

static void get_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct get_wait *w = user;
    if (!w->s->done) {
        finish(w->s, end->code, end->message);
    }
}

int sluice_get(struct sluice *s, const char *stream, uint32_t shard,
               const struct sluice_position *from,
               bool (*each)(const struct sluice_records *batch, size_t i, void *user), void *user)
{
    int code = enter(s);
    if (code != 0) {
        return code;
    }
    struct get_wait w = {.s = s, .each = each, .user = user};
    const struct sluice_reader_options o = {.no_follow = true,
                                            .timeout_ms = 30000,
                                            .records = get_records,
                                            .ended = get_ended,
                                            .user = &w};
    struct sluice_reader *r;
    code = sluice_reader_open(s->client, stream, shard, from, &o, &r);
    if (code != 0) {
        return code;
    }
    code = run(s);
    sluice_reader_close(r);
    return code;
}

struct each_of {
    bool (*each)(const struct sluice_records *batch, size_t i, void *user);
    void *user;
    bool stopped;
};

static bool each_record(const struct sluice_records *batch, size_t i, void *user)
{
    struct each_of *e = user;
    e->stopped = !e->each(batch, i, e->user);
    return !e->stopped;
}

int sluice_get_stream(struct sluice *s, const char *stream, const struct sluice_position *from,
                      bool (*each)(const struct sluice_records *batch, size_t i, void *user),
                      void *user)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    ProtobufCMessage *answer;
    m.name = (char *)(uintptr_t)stream;
    int code = sluice_request(s, FRAME_STREAM_DESCRIBE, &m.base, NULL, &answer);
    if (code != 0) {
        return code;
    }
    Sluice__StreamInfo *info = ((Sluice__StreamReply *)answer)->stream;
    bool of_one_shard = from->kind == SLUICE_AT_SEQUENCE || from->kind == SLUICE_AFTER_SEQUENCE ||
                        from->kind == SLUICE_AT_OFFSET;
    size_t n = info != NULL ? info->n_shards : 0;
    if (of_one_shard && n > 1) {
        snprintf(s->message, sizeof s->message,
                 "the position applies to a single shard, but the stream has %zu shards", n);
        code = SLUICE_E_INVALID;
    }
    struct each_of e = {.each = each, .user = user};
    char warning[sizeof s->message] = "";
    for (size_t i = 0; i < n && code == 0 && !e.stopped; i++) {
        code = sluice_get(s, stream, info->shards[i]->shard, from, each_record, &e);
        if (s->message[0] != '\0') {
            memcpy(warning, s->message, sizeof warning);
        }
    }
    if (code == 0) {
        memcpy(s->message, warning, sizeof warning);
    }
    protobuf_c_message_free_unpacked(answer, NULL);
    return code;
}
