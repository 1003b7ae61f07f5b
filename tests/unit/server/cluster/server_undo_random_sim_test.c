/* Random mistakes, each undone by the restore of an earlier point. SEEDS=n runs more seeds. */
#include "server_restore_at_fixture.h"

enum mistake { DELETE, TRIM, RETENTION, RESET_GROUP, RESET_APPLICATION, MISTAKES };

static void make_mistake(struct world *w, enum mistake mistake, const struct view *before)
{
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    Sluice__Position start = SLUICE__POSITION__INIT;
    Sluice__ApplicationReset reset = SLUICE__APPLICATION_RESET__INIT;
    trim.force = true;
    uint64_t i = env_random_below(w->env, before->n_shards);
    switch (mistake) {
    case DELETE:
        delete_stream(w);
        break;
    case TRIM:
        trim.stream_id = ID(w->stream_id);
        trim.shard = (uint32_t)before->shards[i].shard;
        trim.offset = before->shards[i].end - env_random_below(w->env, RECORDS);
        ask_leader(w, FRAME_STREAM_TRIM, &trim);
        break;
    case RETENTION:
        topic.retention_ms = 3600000;
        update.name = TEXT("s");
        update.topic = &topic;
        ask_leader(w, FRAME_STREAM_UPDATE, &update);
        run_ms(w, 5 * (uint64_t)HOUR_MS);
        CHECK(view_records(w).n_shards == 0);
        break;
    case RESET_GROUP:
        reset_group(w, SLUICE__POSITION__KIND__TRIM_HORIZON);
        break;
    default:
        reset.stream_id = ID(application_id(w));
        reset.start = &start;
        ask_leader(w, FRAME_APPLICATION_RESET, &reset);
    }
    CHECK(mistake == DELETE || mistake == RETENTION || !views_equal(view_all(w), *before));
}

/* The restore of a stream changes no application, and checkpoints end with their shards. */
static void drop_expired_checkpoints(struct world *w, struct view *v)
{
    const struct map_stream *s = find_stream(w, "s");
    struct view kept = {0};
    for (size_t i = 0; i < v->n_checkpoints; i++) {
        if (s == NULL || cluster_map_shard(s, (uint32_t)v->checkpoints[i].shard) != NULL) {
            kept.checkpoints[kept.n_checkpoints++] = v->checkpoints[i];
        }
    }
    memcpy(v->checkpoints, kept.checkpoints, sizeof v->checkpoints);
    v->n_checkpoints = kept.n_checkpoints;
}

static void undo_mistakes(struct world *w)
{
    backup_open(w);
    uint8_t id[16];
    memcpy(id, w->stream_id, sizeof id);
    create_stream(w, 0, "@app", 3);
    memcpy(w->stream_id, id, sizeof id);
    struct used_numbers used = {0};
    for (unsigned step = 0; step < 3; step++) {
        enum mistake mistake = (enum mistake)((w->seed * 3 + step) % MISTAKES);
        put_records(w, 1 + (unsigned)env_random_below(w->env, 20));
        if (env_random_below(w->env, 3) == 0) {
            split_shard(w);
            put_records(w, 2);
        }
        reset_group(w, SLUICE__POSITION__KIND__LATEST);
        move_application(w);
        struct view before = view_all(w);
        CHECK(before.n_shards > 0 && before.n_checkpoints > 0);
        uint64_t at_ms = await_point(w);
        note_numbers(w, &used);
        make_mistake(w, mistake, &before);
        /* Without restore points, the objects would be deleted after two or three hours. */
        run_ms(w, env_random_below(w->env, 4 * (uint64_t)HOUR_MS));
        if (mistake >= RESET_GROUP || env_random_below(w->env, 3) == 0) {
            restore_cluster_at(w, at_ms);
        } else {
            drop_expired_checkpoints(w, &before);
            if (mistake != DELETE && w->seed % 3 != 0) {
                replace_stream_at(w, at_ms);
            } else {
                restore_stream_at(w, at_ms);
            }
        }
        struct view after = view_all(w);
        CHECK(memcmp(after.shards, before.shards, sizeof after.shards) == 0);
        CHECK(memcmp(after.checkpoints, before.checkpoints, sizeof after.checkpoints) == 0);
        CHECK(views_equal(after, before));
        check_numbers_are_new(w, &used);
    }
}

static void random_mistakes_are_undone(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 5); seed++) {
        if (!story_holds(undo_mistakes, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_mistakes_are_undone)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
