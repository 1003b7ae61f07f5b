/* Counts the bytes that single puts leave on a node's disk, as the manual states them. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "storage/journal/journal_impl.h"

enum { PUTS = 9000, DATA_BYTES = 200, KEY_BYTES = 3, FIXED_BYTES_MAX = 24 << 20 };

static void use_default_sizes(struct settings *s, unsigned node)
{
    (void)node;
    struct settings defaults;
    settings_defaults(&defaults);
    s->segment_first = defaults.segment_first;
    s->segment_max = defaults.segment_max;
    s->pool_max = defaults.pool_max;
    s->disk_reserve = defaults.disk_reserve;
}

/* Adds the pages of a segment and its index to *bytes, and its batches to *puts. */
static void measure_segment(struct world *w, struct sim_host *host, struct segment *s,
                            uint64_t *bytes, uint64_t *puts)
{
    static const char *const files[] = {"seg", "index"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        char path[JOURNAL_PATH_MAX];
        segment_path(s->journal, path, files[i], s->number);
        *bytes += ALIGN_UP((uint64_t)sim_disk_size(host, path), (uint64_t)JF_ALIGN);
    }
    struct scan scan;
    CHECK(scan_segment(s->journal, s, s->tail, false, &scan) == 0);
    for (const struct jf_dirent *d = scan.dir; d < scan.dir + scan.n_dir; d++) {
        if (d->group == w->group && d->kind == JOURNAL_ENTRY && d->b > 0) {
            CHECK(d->len == 160 + 8 + KEY_BYTES + DATA_BYTES + 36 + 16 + 85);
            ++*puts;
        }
    }
    scan_free(&scan);
}

static void check_footprint(struct world *w, unsigned node)
{
    const struct journal *j = shard_on(w, node)->lane->journal;
    uint64_t bytes = 0, puts = 0;
    for (size_t i = 0; j->segments[i] != j->active; i++) {
        measure_segment(w, w->nodes[node].host, j->segments[i], &bytes, &puts);
    }
    uint64_t fixed = sim_disk_used(w->nodes[node].host) - bytes;
    fprintf(stderr, "node %u: %.1f bytes for each of %u puts, and %.1f MiB\n", node + 1,
            (double)bytes / (double)puts, (unsigned)puts, (double)fixed / (1 << 20));
    CHECK(puts >= PUTS / 2 && puts <= PUTS);
    CHECK(bytes <= puts * (KEY_BYTES + DATA_BYTES) * 3 / 2);
    CHECK(fixed <= FIXED_BYTES_MAX);
}

static void put_singly(struct world *w)
{
    w->tune = use_default_sizes;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    run_ms(w, 5000);
    struct client *c = dial(w, leader(w));
    const struct producer p = {.id = {1}};
    for (unsigned i = 0; i < PUTS; i++) {
        uint64_t request = put_send_as(c, &p, i, 1, DATA_BYTES, false);
        CHECK(decode(client_await(c, request, 5000)).code == 0);
        c->n_got = 0; /* the fixture keeps a limited number of replies */
        run_ms(w, sim_random(w->sim) % 40);
    }
    run_ms(w, 90000);
    for (unsigned node = 0; node < 3; node++) {
        check_footprint(w, node);
    }
    node_down(w, 0, SIM_CRASH_POWER);
    node_up(w, 0);
    run_ms(w, 5000);
    c = dial(w, 0);
    for (uint64_t offset = 0; offset < PUTS; c->n_got = 0) {
        struct answer a = fetch(c, offset, 0);
        CHECK(a.code == 0 && a.next > offset);
        offset = a.next;
    }
}

static void single_puts_take_one_and_a_half_times_their_size(void **state)
{
    (void)state;
    assert_true(story_holds(put_singly, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(single_puts_take_one_and_a_half_times_their_size)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
