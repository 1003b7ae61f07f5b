/* Every kept restore point has its objects (T5) while streams are trimmed, split, excluded, deleted
 * and restored from the edge of the window, and nothing is left afterwards (T6). SEEDS=n runs more
 * seeds. */
#include "server_points_fixture.h"
#include "server_restore_at_fixture.h"

enum { WINDOW_HOURS = 3, STEPS = 24 };
enum step_kind { PUT, TRIM, SPLIT, EXCLUDE, CRASH, RESTORE, SLOW_RESTORE, COPY, LOSE, ACTIONS };

static void run_checked(struct world *w, uint64_t ms)
{
    for (; ms > 0; ms -= min_u64(ms, HOUR_MS)) {
        run_ms(w, min_u64(ms, HOUR_MS));
        check_all_points();
    }
}

static void trim_shards(struct world *w)
{
    for (unsigned i = 0; i < current_stream(w)->n_shards; i++) {
        Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
        m.force = true;
        m.stream_id = ID(w->stream_id);
        m.shard = current_stream(w)->shards[i].shard;
        m.to_end = true;
        ask(w, 0, FRAME_STREAM_TRIM, &m); /* the shard may have just expired */
    }
}

static void set_excluded(struct world *w, bool excluded)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change =
        excluded ? SLUICE__STORE_CHANGE__CHANGE__EXCLUDE : SLUICE__STORE_CHANGE__CHANGE__INCLUDE;
    m.stream = TEXT("s");
    ask_leader(w, FRAME_STORE_CHANGE, &m);
}

/* Prefers the oldest points, which are deleted next. */
static uint64_t choose_time(struct world *w)
{
    struct backup_point p;
    size_t n = list_objects(STORE_POINTS);
    size_t i = env_random_below(w->env, env_random_below(w->env, 2) == 0 ? min_u64(n, 4) : n);
    CHECK(backup_point_parse(tier.objects[i].name, &p));
    return p.time_ms;
}

/* A point may lack the stream, or expire meanwhile. */
static void start_restore(struct world *w)
{
    for (unsigned i = 0; find_stream(w, "s") == NULL; i++) {
        CHECK(i < 20);
        const Sluice__StoreRestore m = stream_request(i < 5 ? choose_time(w) : 0);
        int code = decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code;
        CHECK(code == 0 || code == SLUICE_E_NOT_FOUND);
        run_ms(w, 300);
    }
}

static void await_shards(struct world *w)
{
    for (unsigned i = 0; describe_store(w)->backup->restoring_shards > 0 ||
                         current_stream(w)->status != STREAM_ACTIVE;
         i++) {
        CHECK(i < 200);
        run_ms(w, 500);
    }
    await_recovery_point(w);
    for (unsigned node = 0; node < 3; node++) {
        CHECK(metrics_of(w, node)->store_damaged_total == 0);
    }
}

static void deny_reads(const char *prefix)
{
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_GET, .prefix = prefix, .deny = true});
}

static void copy_slowly(struct world *w, unsigned step)
{
    char name[16];
    snprintf(name, sizeof name, "c%u", step);
    Sluice__StoreRestore m = stream_request(choose_time(w));
    m.as_name = name;
    deny_reads(STORE_EXTENTS);
    int code = decode(ask(w, 0, FRAME_STORE_RESTORE, &m)).code;
    CHECK(code == 0 || code == SLUICE_E_NOT_FOUND);
    trim_shards(w);
    run_checked(w, (WINDOW_HOURS + 4) * HOUR_MS);
    set_faults(NULL);
    await_shards(w);
}

static void act(struct world *w, enum step_kind action, unsigned step)
{
    if (action == TRIM) {
        trim_shards(w);
    } else if (action == SPLIT && current_stream(w)->n_open < 3) {
        split_shard(w);
    } else if (action == EXCLUDE) {
        set_excluded(w, true);
        trim_shards(w);
        run_checked(w, env_random_below(w->env, 6 * HOUR_MS));
        set_excluded(w, false);
        run_ms(w, 1000);
        await_recovery_point(w);
    } else if (action == CRASH) {
        restart(w, controller_leader(w), SIM_CRASH_POWER);
    } else if (action == RESTORE) {
        delete_stream(w);
        start_restore(w);
        await_shards(w);
    } else if (action == SLOW_RESTORE) {
        delete_stream(w);
        deny_reads(STORE_TAILS);
        start_restore(w);
        run_checked(w, env_random_below(w->env, 6 * HOUR_MS));
        set_faults(NULL);
        await_shards(w);
    } else if (action == COPY) {
        copy_slowly(w, step);
    } else if (action == LOSE) {
        await_recovery_point(w);
        lose_cluster(w);
        const Sluice__StoreRestore m = cluster_request(w, 0);
        run_restore(w, &m);
        await_shards(w);
    }
}

static void act_at_random(struct world *w)
{
    backup_open(w);
    set_window(w, WINDOW_HOURS);
    for (unsigned step = 0; step < STEPS; step++) {
        put_records(w, 1 + (unsigned)env_random_below(w->env, 20));
        act(w, (enum step_kind)env_random_below(w->env, ACTIONS), step);
        run_checked(w, env_random_below(w->env, 3 * HOUR_MS));
    }
    view_records(w);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = TEXT(STORE_URL);
    m.set_keep_deleted = true;
    ask_leader(w, FRAME_STORE_CHANGE, &m);
    delete_stream(w);
    run_checked(w, (WINDOW_HOURS + 5) * HOUR_MS);
    char prefix[OBJECT_NAME_MAX];
    store_shard_prefix(w->stream_id, 0, prefix);
    prefix[strlen(STORE_EXTENTS) + 32] = '\0';
    CHECK(list_objects(prefix) == 0);
}

static void every_kept_point_has_its_objects(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 3); seed++) {
        if (!story_holds(act_at_random, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_kept_point_has_its_objects)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
