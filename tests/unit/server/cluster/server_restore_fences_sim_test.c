/* What separates a restored cluster or stream from its past and from other restores: the fences of
 * a query's results (T9), the store's owner (T11), and new shard numbers and offsets. */
#include "server_backup_fixture.h"

#include "proto/job.h"

#define ACCOUNT "000000000000"
#define ROWS ">query:counts"

static const struct map_stream *await_stream(struct world *w, const char *name)
{
    for (unsigned i = 0;; i++) {
        const struct map_stream *s = cluster_map_stream(w->nodes[0].node->map, ACCOUNT, name);
        if (s != NULL && s->status == STREAM_ACTIVE) {
            return s;
        }
        CHECK(i < 300);
        run_ms(w, 100);
    }
}

static void delete_stream(struct world *w)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.force = true;
    m.name = (char *)"s";
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &m)).code == 0);
    run_ms(w, 3000);
    CHECK(describe_store(w)->backup->n_deleted_streams == 1);
}

static const struct got *request_stream(struct world *w)
{
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = (char *)STORE_URL;
    m.stream = (char *)"s";
    return ask(w, 0, FRAME_STORE_RESTORE, &m);
}

/* ---- the fences of a query's results ---- */

/* Returns the sequence of the first result of the query's row at this offset. */
static uint64_t first_result_of(uint64_t offset)
{
    return (offset + 1) << JOB_QUERY_OUTPUT_BITS;
}

static void create_query(struct world *w)
{
    Sluice__QueryInput input = SLUICE__QUERY_INPUT__INIT, *inputs = &input;
    input.stream = (char *)"in";
    Sluice__Query query = SLUICE__QUERY__INIT;
    query.text = (char *)"x";
    query.partitions = 1;
    query.inputs = &inputs;
    query.n_inputs = 1;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)"counts";
    job.query = &query;
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.job = &job;
    uint8_t target[16];
    memcpy(target, w->stream_id, sizeof target);
    create_shards(w, 0, input.stream, 1, 3);
    memcpy(w->stream_id, target, sizeof target);
    CHECK(decode(ask(w, 0, FRAME_JOB_CHANGE, &m)).code == 0);
}

static struct client *connect_as_query(struct world *w)
{
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = hello.version_max = 1;
    hello.job = (char *)"query/counts";
    const struct got *reply;
    struct client *c = dial_as(w, await_leader(w, NO_NODE), &hello, &reply);
    CHECK(decode(reply).code == 0);
    return c;
}

/* Returns the query's fence for a source stream, from the first shard of "s". */
static const Sluice__FenceReply *fetch_fence(struct world *w, const char *source)
{
    uint8_t application[16], rows[16];
    memcpy(application, await_stream(w, "@query:counts")->id, sizeof application);
    memcpy(rows, await_stream(w, source)->id, sizeof rows);
    run_ms(w, 500); /* until every node has these streams */
    Sluice__Fence m = SLUICE__FENCE__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.application_id = (ProtobufCBinaryData){sizeof application, application};
    m.source_id = (ProtobufCBinaryData){sizeof rows, rows};
    m.run = m.epoch = 1;
    struct client *c = connect_as_query(w);
    const struct got *g = client_await(c, client_send(c, FRAME_FENCE, &m, NULL, 0), 5000);
    CHECK(decode(g).code == 0);
    return sluice__fence_reply__unpack(NULL, g->len, g->message);
}

/* Backs up a result in "s" whose row is not in the backup. Returns the result's sequence. */
static uint64_t back_up_result_without_row(struct world *w)
{
    backup_open(w);
    create_query(w);
    struct producer results = {.epoch = 1};
    memcpy(results.id, fetch_fence(w, ROWS)->producer_id.data, sizeof results.id);
    await_recovery_point(w);
    uint64_t sequence = first_result_of(5);
    CHECK(put(connect_as_query(w), &results, sequence, RECORDS).code == 0);
    tier.batches = 1;
    await_recovery_point(w);
    return sequence;
}

STORY(t9_the_results_of_lost_rows_are_written_again)
{
    back_up_result_without_row(w);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(fetch_fence(w, ROWS)->sequence == first_result_of(0) - 1);
}

STORY(t9_a_stream_that_is_restored_alone_keeps_its_fences)
{
    uint64_t sequence = back_up_result_without_row(w);
    delete_stream(w);
    accept_restore(w, request_stream(w));
    await_restored(w);
    CHECK(fetch_fence(w, ROWS)->sequence == sequence);
}

/* The earlier section has the fence as it was before the last result. */
STORY(t9_a_fence_is_recovered_from_its_batches)
{
    uint64_t sequence = back_up_result_without_row(w);
    uint8_t key[16];
    memcpy(key, w->nodes[0].node->map->keys->own->id, sizeof key);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE); /* the deletion would add a section */
    delete_stream(w);
    Sluice__StoreChange resume = SLUICE__STORE_CHANGE__INIT;
    resume.change = SLUICE__STORE_CHANGE__CHANGE__RESUME;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &resume)).code == 0);
    for (size_t i = 0, n = list_objects(STORE_TAILS), len; i < n; i++) {
        uint8_t *tail = object_sim_read(tier.store, tier.objects[i].name, &len);
        uint8_t *id = memmem(tail, len, w->stream_id, sizeof w->stream_id);
        if (id != NULL) { /* its sections follow the batch */
            uint8_t *at = id - 80 + get_u32(id - 80 + 4);
            for (; (at = memmem(at, (size_t)(tail + len - at), key, sizeof key)) != NULL; at++) {
                at[30] ^= 1;
            }
        }
    }
    run_ms(w, 500);
    accept_restore(w, request_stream(w));
    await_restored(w);
    CHECK(leading_shard(w)->state.losses != NULL);
    CHECK(fetch_fence(w, ROWS)->sequence == sequence);
}

STORY(t9_a_fence_outlives_the_deletion_of_its_source)
{
    backup_open(w);
    create_query(w);
    struct producer results = {.epoch = 1};
    memcpy(results.id, fetch_fence(w, "in")->producer_id.data, sizeof results.id);
    CHECK(put(connect_as_query(w), &results, 7, RECORDS).code == 0);
    await_recovery_point(w);
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    Sluice__StoreRestore restore = SLUICE__STORE_RESTORE__INIT;
    deletion.force = true;
    deletion.name = restore.stream = (char *)"in";
    restore.url = (char *)STORE_URL;
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &deletion)).code == 0);
    run_ms(w, 20000);
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &restore)).code == 0);
    CHECK(fetch_fence(w, "in")->sequence == 7);
}

/* ---- several restores from one store ---- */

STORY(a_second_restore_of_one_state_reuses_no_shard_number_and_no_offset)
{
    backup_open(w);
    await_recovery_point(w);
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = STORE_STATES, .deny = true});
    struct map_shard opened[2];
    for (size_t i = 0; i < ARRAY_LEN(opened); i++) {
        lose_cluster(w);
        restore_cluster(w);
        opened[i] = *await_stream(w, "s")->open[0];
    }
    CHECK(opened[1].shard >= opened[0].shard + 10000);
    CHECK(opened[1].base >= opened[0].base + (UINT64_C(1) << 40));
}

/* Writes a state as a clone of the cluster would, and sets its name. */
static void fence_cluster(struct world *w, char name[OBJECT_NAME_MAX])
{
    backup_state_name_format(&(struct backup_state_name){.owner = 1, .round = 1000}, name);
    object_sim_write(tier.store, name, "x", 1);
    run_ms(w, 5000);
    CHECK(describe_store(w)->state == SLUICE__STORE_REPLY__STATE__FENCED);
}

/* Moves the last object with this prefix out of the store, and deletes the others. */
static struct out_buffer take_objects(const char *prefix, char name[OBJECT_NAME_MAX])
{
    struct out_buffer data = {0};
    size_t n = list_objects(prefix), len;
    CHECK(n > 0);
    snprintf(name, OBJECT_NAME_MAX, "%s", tier.objects[n - 1].name);
    const uint8_t *bytes = object_sim_read(tier.store, name, &len);
    out_append(&data, bytes, len);
    while (n > 0) {
        CHECK(object_sim_delete(tier.store, tier.objects[--n].name));
    }
    return data;
}

/* The original cluster takes the store over during a restore, so both claim the owner number 2. */
STORY(t11_a_restore_yields_to_a_state_of_its_own_owner_number)
{
    backup_open(w);
    await_recovery_point(w);
    set_faults(&(struct object_sim_faults){
        .ops = 1u << OBJECT_DELETE, .prefix = STORE_STATES, .deny = true});
    char name[OBJECT_NAME_MAX];
    fence_cluster(w, name);
    CHECK(object_sim_delete(tier.store, name));
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__TAKE_OVER);
    await_recovery_point(w);
    lose_cluster(w);
    take_objects(STORE_OWNERS "00000002", name);
    take_objects(STORE_POINTS "00000002", name);
    struct out_buffer rival = take_objects(STORE_STATES "00000002", name);

    uint8_t box[KEY_SHARE];
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    CHECK(decode(unlock_backup(w, &m, box)).code == 0);
    m.force = true; /* so that it claims at once */
    struct client *c = dial(w, 1);
    uint64_t request = client_send(c, FRAME_STORE_RESTORE, &m, NULL, 0);
    for (unsigned ms = 0; list_objects(STORE_OWNERS "00000002") == 0; ms++) {
        CHECK(ms < 5000);
        run_ms(w, 1);
    }
    object_sim_write(tier.store, name, rival.data, rival.len);
    CHECK(decode(client_await(c, request, 30000)).code == SLUICE_E_IN_USE);
    CHECK(w->nodes[0].node->map->n_streams == 0);
}

STORY(t11_a_fenced_cluster_restores_no_stream)
{
    backup_open(w);
    put_batches(w, 3, 200);
    await_recovery_point(w);
    delete_stream(w);
    char name[OBJECT_NAME_MAX];
    fence_cluster(w, name);
    CHECK(decode(request_stream(w)).code == SLUICE_E_REFUSED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(t9_the_results_of_lost_rows_are_written_again),
        cmocka_unit_test(t9_a_stream_that_is_restored_alone_keeps_its_fences),
        cmocka_unit_test(t9_a_fence_is_recovered_from_its_batches),
        cmocka_unit_test(t9_a_fence_outlives_the_deletion_of_its_source),
        cmocka_unit_test(a_second_restore_of_one_state_reuses_no_shard_number_and_no_offset),
        cmocka_unit_test(t11_a_restore_yields_to_a_state_of_its_own_owner_number),
        cmocka_unit_test(t11_a_fenced_cluster_restores_no_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
