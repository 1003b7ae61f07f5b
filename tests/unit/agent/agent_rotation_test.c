/* The agent reads each line once, whatever rotation does to the files, also while the agent is away. */
#include "tests/unit/agent/agent_flow_fixture.h"
#include "client/agent/takeover.h"
#include "proto/util/err.h"

static void test_renamed(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    lines("app.log", 50, 60);
    run("mv app.log app.log.1");
    lines("app.log", 100, 150);
    look();
    lines("app.log.1", 60, 100); /* its writer learns of it late */
    look();
    came(0, 150);
}

static void rotate_twice_and_pack(void)
{
    lines("app.log", 50, 60);
    run("gzip app.log && mv app.log.gz app.log.2.gz");
    lines("app.log", 60, 130);
    run("mv app.log app.log.1");
    lines("app.log", 130, 200);
}

static void test_renamed_and_packed_while_away(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    away(rotate_twice_and_pack);
    look();
    look();
    came(0, 200);
}

static void test_packed_before_its_first_line_was_read(void **state)
{
    (void)state;
    begin("app.log", true);
    run("touch app.log");
    look();
    lines("app.log", 0, 50);
    run("mv app.log app.log.1 && gzip app.log.1 && touch app.log");
    look();
    came(0, 50);
}

static void begin_and_rotate(void)
{
    lines("app.log", 0, 50);
    run("gzip app.log && mv app.log.gz app.log.1.gz");
    lines("app.log", 50, 100);
}

static void write_on_and_pack(void)
{
    lines("app.log.1", 60, 80);
    run("gzip app.log.1 && mv app.log.1.gz app.log.2.gz");
}

static void test_packed_while_away_after_it_was_renamed(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    run("mv app.log app.log.1 && touch app.log");
    lines("app.log.1", 50, 60);
    look();
    away(write_on_and_pack);
    look();
    came(0, 80);
}

static void pack_and_use_the_inode_again(void)
{
    lines("new", 50, 120);
    run("gzip -k app.log.1 && mv app.log.1.gz app.log.2.gz && cat new >app.log.1");
    lines("app.log", 120, 130);
}

static void test_another_generation_has_the_inode(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    run("mv app.log app.log.1 && touch app.log");
    look();
    look_after(11000); /* it is done with the old one */
    away(pack_and_use_the_inode_again);
    look();
    run("mv app.log app.log.0 && touch app.log");
    look();
    came(0, 130);
}

static void test_generations_with_the_same_text(void **state)
{
    (void)state;
    begin("app.log", true);
    run("seq 1000 >app.log");
    look();
    size_t once = got.len;
    run("mv app.log app.log.2 && seq 1000 >app.log.1 && sleep 0.02 && seq 1000 >app.log");
    look();
    assert_int_equal(got.len, 3 * once);
}

static void replace_by_its_copy(void)
{
    run("cp app.log new && mv new app.log"); /* as editors and sed -i do it */
    lines("app.log", 50, 60);
}

static void test_replaced_by_its_copy(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    away(replace_by_its_copy);
    look();
    lines("app.log", 60, 70);
    look();
    came(0, 70);
    replace_by_its_copy(); /* the old one is open, and somebody may write on there */
    look();
    assert_non_null(strstr((strbuf_add(&got, "", 1), got.data), "line 59 of"));
}

static void delete_it(void)
{
    run("rm app.log");
}

static void test_what_is_deleted_is_told(void **state)
{
    (void)state;
    begin("app.log", true);
    run("printf 'line 0 of\\nline 1 of' >app.log"); /* the second one is not whole */
    look();
    away(delete_it);
    look();
    assert_int_equal(flow.counts.lost_bytes, 0); /* it may be found yet */
    look_after(11000);
    look_after(11000);
    assert_int_equal(flow.counts.lost_bytes, 9);
    came(0, 1);
}

static void test_a_file_that_is_being_packed(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 20000);
    look();
    run("mv app.log app.log.1 && touch app.log");
    look();
    run("gzip -c app.log.1 | head -c 30000 >app.log.1.gz");
    lines("app.log", 20000, 20010);
    look();
    run("gzip -f app.log.1");
    look();
    came(0, 20010);
}

static void test_a_log_that_begins_while_away(void **state)
{
    (void)state;
    begin("app.log", false);
    look();
    away(begin_and_rotate);
    look();
    came(0, 100);
}

static void test_replaced(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    lines("app.log", 50, 60); /* not read yet, and gone by name */
    lines("new", 60, 150);
    run("mv new app.log");
    look();
    lines("new", 150, 155);
    run("mv new app.log");
    look();
    came(0, 155);
}

static void rotate_twice_by_number(void)
{
    lines("app.log", 70, 80);
    run("mv app.log app-2.log");
    lines("app-1.log", 80, 90);
    lines("app.log", 90, 100);
}

static void test_a_number_in_the_name(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    lines("app-1.log", 200, 250); /* another program's */
    run("mv app.log app.log.1");
    lines("app.log", 50, 60);
    look();
    came(0, 60);
    run("rm app-1.log");
    lines("app.log", 60, 70);
    look();
    away(rotate_twice_by_number); /* the log's own, since what is known is among them */
    look();
    look();
    came(60, 100);
}

static void test_a_link_that_moves(void **state)
{
    (void)state;
    begin("app.current", true);
    lines("app-one", 0, 50);
    run("ln -s app-one app.current");
    look();
    lines("app-one", 50, 60);
    lines("app-two", 60, 100);
    run("ln -sf app-two app.current");
    look();
    lines("app-one", 100, 110);
    look();
    came(0, 110);
}

static void test_new_files_are_read_from_their_beginning(void **state)
{
    (void)state;
    begin("app*.log", false);
    lines("app1.log", 0, 50);
    look();
    lines("app1.log", 50, 60);
    lines("app2.log", 60, 100);
    look();
    came(50, 100);
}

static void test_a_hole_is_left_out(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    run("truncate -s 0 app.log && truncate -s 300000 app.log"); /* its writer goes on at its old place */
    lines("app.log", 50, 60);
    look();
    came(0, 60);
    assert_int_equal(flow.counts.lost_bytes, 0);
}

/* Its database, as its source makes it. */
static void test_it_goes_on_for_the_kinesis_agent(void **state)
{
    (void)state;
    char why[ERR_MAX], code[900];
    begin("app.log*", false);
    lines("app.log.2", 0, 10); /* read long ago, and not noted any more */
    run("touch -d '2 days ago' app.log.2");
    lines("app.log.1", 10, 50);
    run("cp -p app.log.1 app.half"); /* as long as it was when it was noted */
    lines("app.log.1", 50, 60);
    lines("app.log", 60, 70);
    snprintf(
        code, sizeof code,
        "python3 -c \"import os, sqlite3; d = sqlite3.connect('app.db'); s = os.stat('app.log.1'); "
        "d.execute('create table FILE_CHECKPOINTS(flow text, path text, fileId text, "
        "lastModifiedTime bigint, "
        "size bigint, offset bigint, lastUpdated datetime, primary key (flow, path))'); "
        "n = os.path.getsize('app.half'); "
        "d.execute('insert into FILE_CHECKPOINTS values(?, ?, ?, 1, ?, ?, ?)', "
        "('kinesis:s:%s/app.log*', "
        "'%s/app.log', f'(dev={s.st_dev:x},ino={s.st_ino})', n, n, '2020-01-01 00:00:00.123')); "
        "d.commit()\"",
        folder, folder);
    run(code);
    assert_true(takeover_possible(path("app.db")));
    assert_int_equal(takeover(path("app.db"), &flow, 1, now, why), 1);
    flow.read_before_ns = (uint64_t)(time(NULL) - 3600) * 1000000000u;
    look();
    look();
    came(50, 70);
    assert_false(takeover_possible(path("app.log")));
    assert_int_equal(takeover(path("app.log"), &flow, 1, now, why), -1);
    assert_string_equal(why, "file is not a database");
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, folder_new, folder_drop)
    const struct CMUnitTest tests[] = {
        STORY(test_renamed),
        STORY(test_renamed_and_packed_while_away),
        STORY(test_packed_before_its_first_line_was_read),
        STORY(test_packed_while_away_after_it_was_renamed),
        STORY(test_another_generation_has_the_inode),
        STORY(test_generations_with_the_same_text),
        STORY(test_replaced_by_its_copy),
        STORY(test_what_is_deleted_is_told),
        STORY(test_a_file_that_is_being_packed),
        STORY(test_a_log_that_begins_while_away),
        STORY(test_replaced),
        STORY(test_a_number_in_the_name),
        STORY(test_a_link_that_moves),
        STORY(test_new_files_are_read_from_their_beginning),
        STORY(test_a_hole_is_left_out),
        STORY(test_it_goes_on_for_the_kinesis_agent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
