/* Tests copytruncate rotation: the agent reads each line exactly once, from either the log or its
 * copy. */
#include "tests/unit/agent/agent_flow_fixture.h"

static void test_copied_and_emptied(void **state)
{
    (void)state;
    start_flow("app.log*", true);
    append_lines("app.log", 0, 50);
    scan_and_read();
    run_shell("touch app.log.1 && sleep 6"); /* the copy stalls on a busy machine */
    scan_and_read();
    run_shell("head -c 500 app.log >app.log.1"); /* the copy is still incomplete */
    scan_and_read();
    run_shell("head -c 2000 app.log >app.log.1");
    scan_and_read();
    append_lines("app.log", 50, 60);
    run_shell("cp app.log app.log.1");
    scan_and_read();
    append_lines("app.log", 60, 70);
    run_shell("cp app.log app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 70, 200); /* the log is now longer than before the truncation */
    scan_and_read();
    run_shell("mv app.log.1 app.log.2 && cp app.log app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 200, 210); /* the log is now shorter than before the truncation */
    scan_and_read();
    scan_and_read();
    assert_lines_published(0, 210);
}

static void copy_twice_and_compress(void)
{
    append_lines("app.log", 50, 60);
    run_shell("cp app.log app.log.2 && gzip app.log.2 && truncate -s 0 app.log");
    append_lines("app.log", 60, 130);
    run_shell("cp app.log app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 130, 200);
}

static void test_copied_and_packed_while_away(void **state)
{
    (void)state;
    start_flow("app.log*", true);
    append_lines("app.log", 0, 50);
    scan_and_read();
    restart_after(copy_twice_and_compress);
    scan_and_read();
    scan_and_read();
    assert_lines_published(0, 200);
}

static void truncate_and_compress(void)
{
    run_shell("truncate -s 0 app.log && gzip app.log.1 && mv app.log.1.gz app.log.2.gz");
    append_lines("app.log", 270, 300);
}

static void test_read_on_between_copy_and_cut(void **state)
{
    (void)state;
    start_flow("app.log*", true);
    append_lines("app.log", 0, 200);
    scan_and_read();
    run_shell("cp app.log app.log.1");
    append_lines("app.log", 200, 210); /* these lines are not in any copy */
    scan_and_read();
    run_shell("truncate -s 0 app.log");
    append_lines("app.log", 210, 220);
    scan_and_read();
    run_shell("mv app.log.1 app.log.2 && gzip app.log.2");
    append_lines("app.log", 220, 250);
    scan_and_read();
    run_shell("cp app.log app.log.1");
    append_lines("app.log", 250, 270);
    scan_and_read();
    restart_after(truncate_and_compress);
    scan_and_read();
    scan_after(11000);
    scan_after(11000);
    assert_int_equal(flow.counts.lost_bytes, 0);
    assert_lines_published(0, 300);
}

static void begin_and_copy(void)
{
    append_lines("app.log", 0, 50);
    run_shell("cp app.log app.log.1");
    append_lines("app.log", 50, 60);
}

static void test_copied_before_it_was_read(void **state)
{
    (void)state;
    start_flow("app.log", true);
    scan_and_read();
    restart_after(begin_and_copy);
    scan_and_read();
    run_shell("truncate -s 0 app.log");
    append_lines("app.log", 60, 70);
    scan_and_read();
    assert_lines_published(0, 70);
}

static void test_copied_before_it_was_read_by_a_pattern_that_finds_both(void **state)
{
    (void)state;
    start_flow("app.log*", true);
    run_shell("touch app.log");
    scan_and_read();
    restart_after(begin_and_copy);
    scan_and_read();
    run_shell("truncate -s 0 app.log");
    append_lines("app.log", 60, 70);
    scan_and_read();
    assert_lines_published(0, 70);
}

static void test_written_much_between_copy_and_cut(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_lines("app.log", 0, 40);
    scan_and_read();
    run_shell("cp app.log app.log.1");
    append_lines("app.log", 40, 4000);
    scan_and_read();
    run_shell("truncate -s 0 app.log");
    scan_and_read();
    assert_lines_published(0, 4000);
}

static void test_empty_at_each_look(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("touch app.log");
    scan_and_read();
    append_lines("app.log", 0, 50);
    run_shell("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    scan_and_read();
    assert_lines_published(0, 50);
}

static void test_rewritten_with_the_same_length(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_lines("app.log", 10, 50);
    scan_and_read();
    run_shell("cp app.log app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 50, 90);
    scan_and_read();
    scan_and_read();
    assert_lines_published(10, 90);
}

static void test_copied_and_packed_twice_between_two_looks(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_lines("app.log", 0, 50);
    scan_and_read();
    run_shell("cp app.log app.log.2 && gzip app.log.2 && truncate -s 0 app.log");
    scan_and_read(); /* the log is still empty */
    append_lines("app.log", 50, 60);
    run_shell("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 60, 90);
    scan_and_read();
    scan_and_read();
    assert_lines_published(0, 90);
    run_shell("cp app.log app.log.4 && gzip app.log.4 && truncate -s 0 app.log");
    append_lines("app.log", 90, 100); /* no scan sees the log while it is empty */
    run_shell("cp app.log app.log.3 && gzip app.log.3 && truncate -s 0 app.log");
    append_lines("app.log", 100, 150);
    scan_and_read();
    scan_and_read();
    assert_lines_published(90, 150);
}

static void test_a_copy_that_is_being_renamed(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_lines("app.log", 0, 50);
    scan_and_read();
    append_lines("app.log", 50, 60);
    run_shell("cp app.log app-between-two-names && truncate -s 0 app.log");
    scan_and_read();
    append_lines("app.log", 60, 70);
    scan_and_read();
    run_shell("mv app-between-two-names app.log.1");
    scan_and_read();
    assert_int_equal(flow.counts.lost_bytes, 0);
    assert_lines_published(0, 70);
}

static void copy_into_an_empty_file(void)
{
    append_lines("app.log", 50, 60);
    run_shell("cat app.log >app.log.1 && truncate -s 0 app.log");
    append_lines("app.log", 60, 70);
}

static void test_a_copy_has_the_inode_of_an_empty_file(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("touch app.log");
    scan_and_read();
    run_shell("mv app.log app.log.1");
    append_lines("app.log", 0, 50);
    scan_and_read();
    restart_after(copy_into_an_empty_file);
    scan_and_read();
    scan_after(11000);
    scan_after(11000);
    assert_int_equal(flow.counts.lost_bytes, 0);
    assert_lines_published(0, 70);
}

static void copy_twice_and_round_mtime(void)
{
    run_shell("cp app.log app.log.2 && truncate -s 0 app.log");
    append_lines("app.log", 50, 60);
    run_shell("cp app.log app.log.1 && gzip app.log.1 && truncate -s 0 app.log");
    run_shell("touch -d @$(date +%s) app.log.1.gz");
    append_lines("app.log", 60, 130);
}

static void test_a_time_without_its_fraction(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_lines("app.log", 0, 50);
    scan_and_read();
    restart_after(copy_twice_and_round_mtime);
    scan_and_read();
    assert_lines_published(0, 130);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, test_dir_create, test_dir_remove)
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
        STORY(test_rewritten_with_the_same_length),
        STORY(test_a_copy_has_the_inode_of_an_empty_file),
        STORY(test_a_time_without_its_fraction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
