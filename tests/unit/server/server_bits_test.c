/* Every single bit of every file of a small data folder is flipped, one at a time, and the folder recovered: each flip is told or without effect. Recovery never hands over
 * wrong bytes, never crashes, never loses anything without a word.
 * Each range of bits is a child process; two run at a time. */
#include "tests/unit/storage/storage_fixture.h"

#include "proto/util/cursor.h"
#include "server/control/formation/formation.h"
#include "storage/identity.h"

enum { CHUNK_BITS = 4096, FILES_MAX = 8, JOBS = 2 };

static const char *alive = ""; /* what is being played, for whoever looks into a failure */

struct folder {
    struct world *w;
    struct sim_disk_copy *copy;
    char paths[FILES_MAX][64];
    unsigned n_paths;
    struct recovered *sound;   /* what recovery says of the undamaged folder */
    char where[128];
};

static void settle(struct world *w)
{
    world_run_ms(w, 200);
    CHECK(journal_durable(w->j) == journal_end(w->j));
}

static void batch(struct world *w, uint64_t group, uint64_t a)
{
    struct op *op = op_new(w, JOURNAL_BATCH, group, 200);
    fill(op->bytes, 200, (uint32_t)a);
    op->a.record.a = a;
    op->a.record.b = 1;
    journal_append(w->j, &op->a);
}

/* Two segments, one sealed and one as a killed node leaves it; three groups with all kinds of records. */
static void make_folder(struct folder *f)
{
    struct world *w = f->w = world_new(7);
    w->o.segment_first = w->o.segment_max = 28 << 10;
    w->o.flush_max = 8 << 10;
    world_start(w);
    for (uint64_t g = 1; g <= 3; g++) {
        put_group(w, g, 10 + g);
        put_term(w, g, 2, 1);
    }
    settle(w);
    for (unsigned i = 0; i < 6; i++) {
        for (uint64_t g = 1; g <= 3; g++) {
            put_entry(w, g, 2, 200 + 150 * (uint32_t)g, 1);
        }
        if (i == 4) {
            put_snapshot(w, 1, 3, 2);
            put_truncate_at(w, 2, 5);
            put_trim(w, 1, 1);
            batch(w, 3, 100);
        }
        settle(w);
    }
    put_term(w, 3, 3, 2);
    settle(w);
    journal_collect(w->j); /* vouches for the last ones */
    settle(w);
    world_crash(w, SIM_CRASH_POWER);
    f->copy = sim_disk_copy(w->host);
    uint64_t sum = 0;
    for (unsigned number = 1; number < 8 && f->n_paths < FILES_MAX; number++) {
        snprintf(f->paths[f->n_paths], sizeof f->paths[0], DIR_NAME "/seg-%016x", number);
        int64_t size = sim_disk_size(w->host, f->paths[f->n_paths]);
        sum += size > 0 ? (uint64_t)size : 0;
        f->n_paths += size > 0;
    }
    CHECK(f->n_paths >= 2 && sum > 40 << 10 && sum <= 64 << 10);
    world_start(w);
    CHECK(w->open_error == 0 && w->rec->message[0] == '\0' && w->rec->cut_bytes == 0);
    f->sound = w->rec;
    world_crash(w, SIM_CRASH_POWER);
}

static const struct recovered_group *group_of(const struct recovered *r, uint64_t group)
{
    for (size_t i = 0; i < r->n_groups; i++) {
        if (r->groups[i].group == group) {
            return &r->groups[i];
        }
    }
    return NULL;
}

/* True if the bytes can be read here; then the checksum has proved them. */
static bool can_read(struct world *w, const struct place *p)
{
    void *bytes;
    if (p->len == 0 || journal_read_blocking(w->j, p, &bytes) != 0) {
        return p->len == 0;
    }
    free(bytes);
    return true;
}

/* What is told of the entries must be true; and all of them must be there. */
static bool same_entries(struct world *w, const struct recovered_entry *a, size_t n, const struct recovered_entry *b, size_t n_b, bool *unreadable)
{
    for (size_t i = 0; i < n && n == n_b; i++) {
        if (a[i].index != b[i].index || a[i].term != b[i].term || a[i].a != b[i].a || a[i].b != b[i].b || a[i].crc != b[i].crc || a[i].place.len != b[i].place.len) {
            return false;
        }
        *unreadable = *unreadable || a[i].damaged || !can_read(w, &a[i].place);
    }
    return n == n_b;
}

/* 0: without effect; 1: told. Ends the process if neither. */
static unsigned judge(const struct folder *f)
{
    struct world *w = f->w;
    if (w->open_error != 0) {
        CHECK(w->open_error > 0 && w->err[0] != '\0'); /* refused, with a reason */
        return 1;
    }
    bool told = w->rec->message[0] != '\0', unreadable = false;
    for (size_t i = 0; i < f->sound->n_groups; i++) {
        const struct recovered_group *want = &f->sound->groups[i], *g = group_of(w->rec, want->group);
        if (g == NULL || g->lost) {
            CHECK(told && (g != NULL || w->rec->gaps)); /* it will join anew */
            continue;
        }
        if (g->term != want->term || g->vote != want->vote || g->raft_id != want->raft_id || g->trim != want->trim) {
            fprintf(stderr, "%s: group %llu: id %llx of %llx, term %llu of %llu, vote %llx of %llx, trim %llu of %llu; %s\n", alive, (unsigned long long)g->group, (unsigned long long)g->raft_id,
                    (unsigned long long)want->raft_id, (unsigned long long)g->term, (unsigned long long)want->term, (unsigned long long)g->vote, (unsigned long long)want->vote,
                    (unsigned long long)g->trim, (unsigned long long)want->trim, w->rec->message);
        }
        CHECK(g->raft_id == want->raft_id && g->removed == want->removed && g->term == want->term && g->vote == want->vote && g->trim == want->trim);
        CHECK(g->has_snapshot == want->has_snapshot && g->snapshot_index == want->snapshot_index && g->snapshot_term == want->snapshot_term);
        CHECK(same_entries(w, g->entries, g->n_entries, want->entries, want->n_entries, &unreadable));
        CHECK(same_entries(w, g->batches, g->n_batches, want->batches, want->n_batches, &unreadable));
        unreadable = unreadable || (g->has_snapshot && (g->snapshot_damaged || !can_read(w, &g->snapshot))) || !can_read(w, &g->group_data);
    }
    return told || unreadable;
}

/* One child: some bits of a file. Its answer: how many flips were told, and how many there were. */
static void flip_range(struct folder *f, const char *path, uint64_t from, uint64_t to, int out)
{
    uint32_t counts[2] = {0, 0};
    for (uint64_t bit = from; bit < to; bit++) {
        sim_disk_restore(f->w->host, f->copy);
        CHECK(sim_disk_flip_bit(f->w->host, path, bit) == 0);
        world_start(f->w);
        snprintf(f->where, sizeof f->where, "%s bit %llu (byte %llx)", path, (unsigned long long)bit, (unsigned long long)bit / 8);
        alive = f->where;
        counts[0] += judge(f);
        counts[1]++;
        journal_recovered_free(f->w->rec);
        f->w->rec = NULL;
        world_crash(f->w, SIM_CRASH_POWER);
    }
    CHECK(write(out, counts, sizeof counts) == sizeof counts);
    _exit(0);
}

static void test_journal(void **state)
{
    (void)state;
    struct folder *f = xcalloc(1, sizeof *f);
    make_folder(f);
    int fds[2];
    CHECK(pipe(fds) == 0);
    uint64_t told = 0, flips = 0;
    for (unsigned i = 0; i < f->n_paths; i++) {
        sim_disk_restore(f->w->host, f->copy);
        int64_t size = sim_disk_size(f->w->host, f->paths[i]);
        unsigned running = 0;
        for (uint64_t from = 0; from < (uint64_t)size * 8 || running > 0; from += CHUNK_BITS) {
            if (from < (uint64_t)size * 8) {
                fflush(NULL);
                pid_t pid = fork();
                assert_true(pid >= 0);
                if (pid == 0) {
                    flip_range(f, f->paths[i], from, min_u64(from + CHUNK_BITS, (uint64_t)size * 8), fds[1]);
                }
                running++;
            }
            if (running == JOBS || from >= (uint64_t)size * 8) {
                int status;
                uint32_t counts[2];
                assert_true(wait(&status) > 0);
                assert_int_equal(status, 0);
                assert_int_equal(read(fds[0], counts, sizeof counts), sizeof counts);
                told += counts[0];
                flips += counts[1];
                running--;
            }
        }
    }
    printf("journal: %llu bits flipped, %llu of them told, the others without effect\n", (unsigned long long)flips, (unsigned long long)told);
    assert_true(told > flips / 8 && told < flips);
}

/* Whole files with one checksum: no flip may pass. */
static void test_identity(void **state)
{
    (void)state;
    struct identity id = {.cluster_id = {1, 2, 3}, .node_id = 3, .incarnation = 9, .lanes = 2, .end = IDENTITY_CLEAN, .formed = true}, back;
    uint8_t bytes[IDENTITY_BYTES];
    identity_encode(bytes, &id);
    assert_int_equal(identity_decode(bytes, sizeof bytes, &back), 0);
    for (unsigned bit = 0; bit < IDENTITY_BYTES * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_int_not_equal(identity_decode(bytes, sizeof bytes, &back), 0);
        bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
}

static void test_formation(void **state)
{
    (void)state;
    struct formation_file f = {.step = FORMATION_JOINED, .opened = true, .cluster_id = {4, 5}, .join_incarnation = 3, .generation = 2, .n_nodes = 3}, back;
    for (unsigned i = 0; i < f.n_nodes; i++) {
        f.nodes[i] = (struct map_node){.id = i + 1, .port = 4570};
        snprintf(f.nodes[i].host, sizeof f.nodes[i].host, "n%u", i + 1);
    }
    struct out_buffer out = {0};
    formation_file_encode(&f, &out);
    assert_true(formation_file_decode(&back, out.data, out.len));
    for (size_t bit = 0; bit < out.len * 8; bit++) {
        ((uint8_t *)out.data)[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_false(formation_file_decode(&back, out.data, out.len));
        ((uint8_t *)out.data)[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    free(out.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_identity), cmocka_unit_test(test_formation), cmocka_unit_test(test_journal)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
