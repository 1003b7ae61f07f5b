/* server_damage_fixture.h: a small store with every kind of object, and the means to damage each of
 * them in turn. */
#ifndef SERVER_DAMAGE_FIXTURE_H
#define SERVER_DAMAGE_FIXTURE_H

#include "server_backup_fixture.h"

enum { SMALL_SHARDS = 3, SMALL_BATCHES_MAX = 200 };
enum damage_kind { DAMAGE_DELETE, DAMAGE_SHORTEN, DAMAGE_FLIP, DAMAGE_KINDS };

struct small_shard {
    const char *stream;
    uint8_t stream_id[16];
    uint32_t shard;
    uint64_t batches; /* acknowledged so far, of RECORDS records each */
};

/* Shard 0 of "s", shard 0 of "t", and the child of the latter that has the records' key. */
static struct small_shard small[SMALL_SHARDS] = {{.stream = "s"}, {.stream = "t"}, {.stream = "t"}};

static inline const struct map_stream *stream_named(struct world *w, const char *name)
{
    const struct map_stream *s =
        cluster_map_stream(w->nodes[any_node(w)].node->map, "000000000000", name);
    CHECK(s != NULL);
    return s;
}

/* Sends a request to each node in turn until the reply is a result or CORRUPT. */
static inline const struct got *ask_leader(struct world *w, uint8_t kind, const void *m,
                                           const void *payload, size_t len)
{
    static unsigned node;
    for (unsigned i = 0; i < 200; i++, node = (node + 1) % w->first, run_ms(w, 20)) {
        if (w->nodes[node].node != NULL) {
            struct client *c = dial(w, node);
            const struct got *g =
                client_await(c, client_send(c, kind, m, payload, (uint32_t)len), 20000);
            env_conn_close(&c->conn);
            if (decode(g).code == 0 || decode(g).code == SLUICE_E_CORRUPT) {
                return g;
            }
        }
    }
    CHECK(!"a node serves the request");
    return NULL;
}

static inline uint8_t small_content(const struct small_shard *s, uint64_t batch)
{
    return (uint8_t)(batch * SMALL_SHARDS + (uint64_t)(s - small));
}

static inline void put_small(struct world *w, struct small_shard *s, unsigned batches)
{
    for (; batches > 0; batches--, s->batches++) {
        uint8_t data[RECORD_BYTES];
        struct batch_builder b;
        struct hash128 hash;
        void *batch;
        size_t len;
        memset(data, small_content(s, s->batches), sizeof data);
        hash_key_of("key", 3, &hash);
        batch_builder_init(&b);
        for (unsigned i = 0; i < RECORDS; i++) {
            CHECK(batch_builder_add(&b, "key", 3, data, sizeof data, &hash, false) == 0);
        }
        const struct batch_identity id = {.stream_id = s->stream_id, .shard = s->shard};
        CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
        Sluice__Put m = SLUICE__PUT__INIT;
        m.stream_id = (ProtobufCBinaryData){16, s->stream_id};
        m.shard = s->shard;
        CHECK(decode(ask_leader(w, FRAME_PUT, &m, batch, len)).offset == s->batches * RECORDS);
        CHECK(s->batches + 1 < SMALL_BATCHES_MAX);
    }
}

/* Returns NULL if the batch can be read and is unchanged, and otherwise the error's message. */
static inline const char *read_small(struct world *w, struct small_shard *s, uint64_t batch)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){16, s->stream_id};
    m.shard = s->shard;
    m.offset = batch * RECORDS;
    m.max_bytes = 1;
    const struct got *g = ask_leader(w, FRAME_FETCH, &m, NULL, 0);
    if (g->kind == FRAME_ERROR) {
        return sluice__error__unpack(NULL, g->len, g->message)->message;
    }
    CHECK(g->payload_len > BATCH_HEADER_SIZE && get_u64(g->payload + 16) == m.offset);
    CHECK(g->payload[get_u32(g->payload + 4) - 1] == small_content(s, batch));
    return NULL;
}

/* Sets the item of the application "app" unless `value` is 0, and returns the item. */
static inline const Sluice__Item *access_small_item(struct world *w, uint8_t value)
{
    uint8_t id[16];
    memcpy(id, stream_named(w, "@app")->id, sizeof id);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    Sluice__Items__Write write = SLUICE__ITEMS__WRITE__INIT, *writes[] = {&write};
    m.stream_id = (ProtobufCBinaryData){sizeof id, id};
    write.key = (ProtobufCBinaryData){1, (uint8_t *)"k"};
    write.value = (ProtobufCBinaryData){1, &value};
    write.any = m.fresh = true;
    m.writes = writes;
    m.n_writes = value != 0;
    m.get = &write.key;
    m.n_get = 1;
    const struct got *g = ask_leader(w, FRAME_ITEMS, &m, NULL, 0);
    return sluice__items_reply__unpack(NULL, g->len, g->message)->items[0];
}

static inline void split_small(struct world *w)
{
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    struct hash128 hash;
    split.name = (char *)"t";
    CHECK(decode(ask(w, 0, FRAME_STREAM_RESHARD, &split)).code == 0);
    run_ms(w, 1500);
    hash_key_of("key", 3, &hash);
    const struct map_stream *t = stream_named(w, "t");
    CHECK(t->n_open == 2);
    small[2].shard = t->open[hash_compare(&hash, &t->open[0]->last) > 0]->shard;
}

/* Starts a cluster and fills its store. The world's requests are for "s", and the item is 2. */
static inline void build_small_store(struct world *w)
{
    backup_open(w);
    uint64_t group = w->group;
    memcpy(small[0].stream_id, w->stream_id, 16);
    create_stream(w, 0, "t", 3);
    memcpy(small[1].stream_id, w->stream_id, 16);
    memcpy(small[2].stream_id, w->stream_id, 16);
    create_stream(w, 0, "@app", 3);
    memcpy(w->stream_id, small[0].stream_id, 16);
    w->group = group;
    access_small_item(w, 1);
    put_small(w, &small[1], 2);
    for (unsigned i = 0; i < 5; i++) { /* five extents, of which tails have a part */
        put_small(w, &small[0], 7);
        run_ms(w, 500);
    }
    split_small(w);
    for (unsigned i = 0; i < 2; i++) {
        put_small(w, &small[0], 2);
        put_small(w, &small[2], 2);
        access_small_item(w, (uint8_t)(i + 1));
        await_recovery_point(w);
    }
    CHECK(object_with(0, true) != NULL);
}

static inline void damage_object(const struct object_entry *o, enum damage_kind kind)
{
    size_t len;
    if (kind == DAMAGE_FLIP) {
        object_sim_read(tier.store, o->name, &len)[o->bytes / 2] ^= 1;
    } else {
        CHECK(kind == DAMAGE_DELETE ? object_sim_delete(tier.store, o->name)
                                    : object_sim_shorten(tier.store, o->name, o->bytes / 2));
    }
}

/* Returns true in a copy of the process, which must end with _exit(0). The original waits. */
static inline bool fork_case(const char *name, unsigned number)
{
    int status;
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = 30}, NULL);
        return true;
    }
    CHECK(pid > 0 && waitpid(pid, &status, 0) == pid);
    if (status != 0) {
        fprintf(stderr, "failed: %s, case %u\n", name, number);
    }
    CHECK(status == 0);
    return false;
}

/* Calls `check` in a copy of the world for each object and kind of damage. */
static inline void for_each_damage(struct world *w,
                                   void (*check)(struct world *w, const struct object_entry *o,
                                                 enum damage_kind kind))
{
    for (size_t i = 0, n = list_objects(""); i < n; i++) {
        const struct object_entry o = tier.objects[i];
        for (enum damage_kind kind = 0; kind < DAMAGE_KINDS; kind++) {
            if (fork_case(o.name, kind)) {
                damage_object(&o, kind);
                check(w, &o, kind);
                _exit(0);
            }
        }
    }
}

#endif
