/* Logs that are copied and cut, as copytruncate does it: the agent reads each line once, in the log or in the copy. */
#include "tests/unit/agent/agent_flow_fixture.h"

static void test_copied_and_emptied(void **state)
{
    (void)state;
    begin("app.log*", true);
    lines("app.log", 0, 50);
    look();
    run("touch app.log.1");
    look();
    run("head -c 500 app.log >app.log.1"); /* a copy is being made */
    look();
    run("head -c 2000 app.log >app.log.1");
    look();
    lines("app.log", 50, 60);
    run("cp app.log app.log.1");
    look();
    lines("app.log", 60, 70);
    run("cp app.log app.log.1 && truncate -s 0 app.log");
    lines("app.log", 70, 200); /* longer than before */
    look();
    run("mv app.log.1 app.log.2 && cp app.log app.log.1 && truncate -s 0 app.log");
    lines("app.log", 200, 210); /* shorter */
    look();
    look();
    came(0, 210);
}

static void copy_twice_and_pack(void)
{
    lines("app.log", 50, 60);
    run("cp app.log app.log.2 && gzip app.log.2 && truncate -s 0 app.log");
    lines("app.log", 60, 130);
    run("cp app.log app.log.1 && truncate -s 0 app.log");
    lines("app.log", 130, 200);
}

static void test_copied_and_packed_while_away(void **state)
{
    (void)state;
    begin("app.log*", true);
    lines("app.log", 0, 50);
    look();
    away(copy_twice_and_pack);
    look();
    look();
    came(0, 200);
}

static void cut_and_pack(void)
{
    run("truncate -s 0 app.log && gzip app.log.1 && mv app.log.1.gz app.log.2.gz");
    lines("app.log", 270, 300);
}

static void test_read_on_between_copy_and_cut(void **state)
{
    (void)state;
    begin("app.log*", true);
    lines("app.log", 0, 200);
    look();
    run("cp app.log app.log.1");
    lines("app.log", 200, 210); /* nobody has a copy of them */
    look();
    run("truncate -s 0 app.log");
    lines("app.log", 210, 220);
    look();
    run("mv app.log.1 app.log.2 && gzip app.log.2");
    lines("app.log", 220, 250);
    look();
    run("cp app.log app.log.1");
    lines("app.log", 250, 270);
    look();
    away(cut_and_pack);
    look();
    look_after(11000);
    look_after(11000);
    assert_int_equal(flow.counts.lost_bytes, 0);
    came(0, 300);
}

static void begin_and_copy(void)
{
    lines("app.log", 0, 50);
    run("cp app.log app.log.1");
    lines("app.log", 50, 60);
}

static void test_copied_before_it_was_read(void **state)
{
    (void)state;
    begin("app.log", true);
    look();
    away(begin_and_copy);
    look();
    run("truncate -s 0 app.log");
    lines("app.log", 60, 70);
    look();
    came(0, 70);
}

static void test_copied_before_it_was_read_by_a_pattern_that_finds_both(void **state)
{
    (void)state;
    begin("app.log*", true);
    run("touch app.log");
    look();
    away(begin_and_copy);
    look();
    run("truncate -s 0 app.log");
    lines("app.log", 60, 70);
    look();
    came(0, 70);
}

static void test_written_much_between_copy_and_cut(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 40);
    look();
    run("cp app.log app.log.1");
    lines("app.log", 40, 4000);
    look();
    run("truncate -s 0 app.log");
    look();
    came(0, 4000);
}

static void test_empty_at_each_look(void **state)
{
    (void)state;
    begin("app.log", true);
    run("touch app.log");
    look();
    lines("app.log", 0, 50);
    run("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    look();
    came(0, 50);
}

static void test_written_anew_with_the_same_length(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 10, 50);
    look();
    run("cp app.log app.log.1 && truncate -s 0 app.log");
    lines("app.log", 50, 90);
    look();
    look();
    came(10, 90);
}

static void test_copied_and_packed_twice_between_two_looks(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    run("cp app.log app.log.2 && gzip app.log.2 && truncate -s 0 app.log");
    look(); /* nothing is in it yet */
    lines("app.log", 50, 60);
    run("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    lines("app.log", 60, 90);
    look();
    look();
    came(0, 90);
    run("cp app.log app.log.4 && gzip app.log.4 && truncate -s 0 app.log");
    lines("app.log", 90, 100); /* not empty at any look */
    run("cp app.log app.log.3 && gzip app.log.3 && truncate -s 0 app.log");
    lines("app.log", 100, 150);
    look();
    look();
    came(90, 150);
}

static void test_a_copy_that_is_being_renamed(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    lines("app.log", 50, 60);
    run("cp app.log app-between-two-names && truncate -s 0 app.log");
    look();
    lines("app.log", 60, 70);
    look();
    run("mv app-between-two-names app.log.1");
    look();
    assert_int_equal(flow.counts.lost_bytes, 0);
    came(0, 70);
}

static void copy_into_an_empty_file(void)
{
    lines("app.log", 50, 60);
    run("cat app.log >app.log.1 && truncate -s 0 app.log");
    lines("app.log", 60, 70);
}

static void test_a_copy_has_the_inode_of_an_empty_file(void **state)
{
    (void)state;
    begin("app.log", true);
    run("touch app.log");
    look();
    run("mv app.log app.log.1");
    lines("app.log", 0, 50);
    look();
    away(copy_into_an_empty_file);
    look();
    look_after(11000);
    look_after(11000);
    assert_int_equal(flow.counts.lost_bytes, 0);
    came(0, 70);
}

static void copy_twice_and_cut_the_time(void)
{
    run("cp app.log app.log.2 && truncate -s 0 app.log");
    lines("app.log", 50, 60);
    run("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    run("touch -d @$(date +%s) app.log.1.gz");
    lines("app.log", 60, 130);
}

static void test_a_time_without_its_fraction(void **state)
{
    (void)state;
    begin("app.log", true);
    lines("app.log", 0, 50);
    look();
    away(copy_twice_and_cut_the_time);
    look();
    came(0, 130);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, folder_new, folder_drop)
    const struct CMUnitTest tests[] = {
        STORY(test_copied_and_emptied),
        STORY(test_copied_and_packed_while_away),
        STORY(test_copied_and_packed_twice_between_two_looks),
        STORY(test_a_copy_that_is_being_renamed),
        STORY(test_read_on_between_copy_and_cut),
        STORY(test_copied_before_it_was_read),
        STORY(test_copied_before_it_was_read_by_a_pattern_that_finds_both),
        STORY(test_written_much_between_copy_and_cut),
        STORY(test_empty_at_each_look),
        STORY(test_written_anew_with_the_same_length),
        STORY(test_a_copy_has_the_inode_of_an_empty_file),
        STORY(test_a_time_without_its_fraction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
