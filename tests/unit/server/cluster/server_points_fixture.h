/* server_points_fixture.h: reads a simulated cluster's backup as a holder of the passphrase does,
 * and checks that every restore point has its objects. */
#ifndef SERVER_POINTS_FIXTURE_H
#define SERVER_POINTS_FIXTURE_H

#include "server_backup_fixture.h"

#include "server/tiering/shard/tail.h"
#include "server/tiering/store/backup_reader.h"

static inline struct object_request get_object(const char *name)
{
    struct object_request r = {0};
    snprintf(r.name, sizeof r.name, "%s", name);
    r.data = object_sim_read(tier.store, name, &r.len);
    CHECK(r.data != NULL);
    return r;
}

/* Returns the keys of the newest state. */
static inline struct keyring *open_stored_keys(void)
{
    struct object_request r = get_object(tier.objects[list_objects(STORE_STATES) - 1].name);
    struct backup_state_header header;
    struct backup_catalog catalog;
    struct controller_machine *machine;
    uint8_t root[CRYPT_KEY];
    CHECK(backup_state_read_header(r.data, r.len, &header) == NULL);
    CHECK(open_root(passphrase_key, header.box, root));
    CHECK(backup_state_decode(&r, root, NULL, &machine, &catalog) == NULL);
    return keyring_make(controller_machine_map(machine)->keys, root);
}

static inline void check_extents(const struct backup_entry *e, uint64_t from, uint64_t to)
{
    static struct object_entry objects[OBJECTS_MAX];
    char prefix[OBJECT_NAME_MAX];
    store_shard_prefix(e->stream_id, e->shard, prefix);
    size_t n = object_sim_list(tier.store, prefix, objects, OBJECTS_MAX);
    for (size_t i = 0; i < n; i++) {
        struct object_ref ref = ref_of(objects[i].name);
        from = ref.level == 0 && ref.from <= from ? max_u64(from, ref.to) : from;
    }
    CHECK(from >= to);
}

static inline void check_section(const struct backup_entry *e, const struct keyring *ring)
{
    char name[OBJECT_NAME_MAX];
    struct shard_state state;
    struct tail_chain chain = {0};
    tail_name_format(&e->section, name);
    const struct crypt_bytes data = {get_object(name).data + e->section.position, e->section.len};
    shard_state_init(&state);
    CHECK(tail_section_open(data, e, ring, &state, &chain) == 0);
    CHECK(e->first <= state.first);
    for (uint32_t i = 0; i < chain.n; i++) {
        tail_name_format(&chain.pieces[i].place, name);
        get_object(name);
    }
    check_extents(e, state.first, state.manifest.stored);
    tail_chain_deinit(&chain);
    shard_state_deinit(&state);
}

/* Checks what restore_image_prepare() would make the origins of the point's shards. */
static inline void check_point(const char *name, const struct keyring *ring)
{
    const struct object_request r = get_object(name);
    struct backup_point_content p;
    CHECK(backup_point_decode(&r, ring, &p) == NULL);
    struct cluster_map *map = controller_machine_map(p.machine);
    CHECK(map->keys == NULL);
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
            const struct backup_entry *found = backup_table_find(&p.catalog.table, s->id, m->shard);
            struct backup_entry e = found != NULL ? *found : (struct backup_entry){0};
            if (found != NULL && e.group != m->group) {
                e.section = m->origin.section;
                e.first = 0;
                e.end = m->origin.end;
            }
            if (e.section.len > 0) {
                check_section(&e, ring);
            }
        }
    }
    cluster_map_unref(map);
    controller_machine_free(p.machine);
    backup_catalog_deinit(&p.catalog);
}

/* T5. Returns the number of points. */
static inline size_t check_all_points(void)
{
    struct keyring *ring = open_stored_keys();
    size_t n = list_objects(STORE_POINTS);
    for (size_t i = 0; i < n; i++) {
        check_point(tier.objects[i].name, ring);
    }
    keyring_unref(ring);
    return n;
}

struct test_reading {
    struct backup_reader reader;
    struct object_store *store;
    uint8_t root[CRYPT_KEY];
    bool done;
    int code;
};

static inline void on_test_read(struct backup_reader *r, int code, const char *error)
{
    struct test_reading *t = container_of(r, struct test_reading, reader);
    (void)error;
    t->done = true;
    t->code = code;
}

static inline void run_reader(struct world *w, struct test_reading *t, const uint8_t *root,
                              uint64_t at_ms)
{
    t->done = false;
    t->reader = (struct backup_reader){
        .store = &t->store, .root = root, .at_ms = at_ms, .done = on_test_read};
    backup_reader_start(&t->reader);
    for (unsigned i = 0; !t->done; i++) {
        CHECK(i < 1000);
        run_ms(w, 10);
    }
}

/* Reads the backup as a restore does. The code is SLUICE_E_DENIED for a wrong passphrase. */
static inline struct test_reading *read_backup(struct world *w, const uint8_t *secret,
                                               uint64_t at_ms)
{
    struct test_reading *t = xcalloc(1, sizeof *t);
    t->store = object_sim_open(w->env, object_sim_client(tier.store, NODES));
    run_reader(w, t, NULL, 0);
    if (t->code == 0 && !open_root(secret, t->reader.box, t->root)) {
        t->code = SLUICE_E_DENIED;
    } else if (t->code == 0) {
        run_reader(w, t, t->root, at_ms);
    }
    return t;
}

#endif
