/* Users and policies in the controller's log: objects take each other's place only if their makers saw what is there; order, bounds, snapshots; none below feature level 4. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/access_state.h"
#include "server/state/controller_machine.h"
#include "tests/unit/server/server_machine_fixture.h"

struct world { struct access_state *s; uint64_t index; };

static struct access_entry entry(enum access_type type, const char *account, const char *name, uint64_t known, const char *body)
{
    struct access_entry e = {.type = type, .known = known, .body = (const uint8_t *)body, .n = (uint32_t)strlen(body)};
    snprintf(e.account, sizeof e.account, "%s", account);
    snprintf(e.name, sizeof e.name, "%s", name);
    return e;
}

static int apply(struct world *w, struct access_entry e)
{
    int code;
    struct access_state *next = access_state_apply(w->s, &e, ++w->index, &code);
    assert_int_equal(next != NULL, code == 0);
    if (next != NULL) {
        access_state_unref(w->s);
        w->s = next;
        assert_int_equal(next->version, w->index);
    }
    return code;
}

#define A "111111111111"
#define B "222222222222"

static void objects_take_each_others_place(void **state)
{
    (void)state;
    struct world w = {0};
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "x", 0, "1")), 0);
    struct access_state *before = access_state_ref(w.s);
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "x", 0, "2")), SLUICE_E_CONFLICT); /* there is one by now */
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "x", 1, "2")), 0);
    uint64_t second = w.index;
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "x", 1, "3")), SLUICE_E_CONFLICT);
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "y", 0, "")), SLUICE_E_NOT_FOUND);
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "y", 7, "1")), SLUICE_E_CONFLICT);
    assert_memory_equal(access_state_find(before, ACCESS_USER, A, "x")->body, "1", 1); /* who has the older state keeps it */
    assert_memory_equal(access_state_find(w.s, ACCESS_USER, A, "x")->body, "2", 1);
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "x", second, "")), 0);
    assert_int_equal(w.s->n, 0);
    assert_int_equal(w.s->bytes, 0);
    assert_int_equal(apply(&w, entry(ACCESS_USER, "1", "x", 0, "1")), SLUICE_E_INVALID);
    assert_int_equal(apply(&w, entry(ACCESS_USER, A, "", 0, "1")), SLUICE_E_INVALID);
    assert_int_equal(apply(&w, entry((enum access_type)99, A, "x", 0, "1")), SLUICE_E_INVALID);
    access_state_unref(before);
    access_state_unref(w.s);
}

static void objects_are_found_in_order(void **state)
{
    (void)state;
    struct world w = {0};
    static const struct { enum access_type type; const char *account, *name; } all[] = {
        {ACCESS_POLICY, B, "a"}, {ACCESS_USER, B, "a"}, {ACCESS_ENDPOINT, A, "a"}, {ACCESS_USER, A, "b"}, {ACCESS_USER, A, "a"}, {ACCESS_POLICY, A, "a"}, {ACCESS_USER, A, "ab"}};
    for (unsigned i = 0; i < ARRAY_LEN(all); i++) {
        assert_int_equal(apply(&w, entry(all[i].type, all[i].account, all[i].name, 0, "body")), 0);
    }
    for (unsigned i = 0; i < ARRAY_LEN(all); i++) {
        assert_int_equal(access_state_find(w.s, all[i].type, all[i].account, all[i].name)->index, i + 1);
    }
    assert_null(access_state_find(w.s, ACCESS_ENDPOINT, B, "a"));
    assert_int_equal(access_state_position(w.s, ACCESS_USER, A, ""), 0);
    assert_int_equal(access_state_position(w.s, ACCESS_USER, B, ""), 3);
    assert_int_equal(access_state_position(w.s, ACCESS_POLICY, A, ""), 4);
    /* Through a snapshot, and no part of it is one. */
    struct out_buffer out = {0}, again = {0};
    access_state_encode(w.s, &out);
    for (size_t n = 0; n <= out.len; n++) {
        struct cursor c = {.p = out.data, .left = n};
        struct access_state *s = access_state_decode(&c, false);
        assert_int_equal(s != NULL, n == out.len);
        if (s != NULL) {
            access_state_encode(s, &again);
            access_state_unref(s);
        }
    }
    assert_int_equal(again.len, out.len);
    assert_memory_equal(again.data, out.data, out.len);
    free(again.data);
    free(out.data);
    access_state_unref(w.s);
}

static void there_are_bounds(void **state)
{
    (void)state;
    struct world w = {0};
    char *body = xmalloc(ACCESS_BODY_MAX + 2), name[16];
    memset(body, 'x', ACCESS_BODY_MAX + 1);
    body[ACCESS_BODY_MAX + 1] = '\0';
    assert_int_equal(apply(&w, entry(ACCESS_POLICY, A, "p", 0, body)), SLUICE_E_INVALID);
    body[ACCESS_BODY_MAX] = '\0';
    for (unsigned i = 0; i < ACCESS_BYTES_MAX / ACCESS_BODY_MAX; i++) {
        snprintf(name, sizeof name, "p%u", i);
        assert_int_equal(apply(&w, entry(ACCESS_POLICY, A, name, 0, body)), 0);
    }
    assert_int_equal(apply(&w, entry(ACCESS_POLICY, A, "q", 0, "x")), SLUICE_E_LIMIT);
    assert_int_equal(apply(&w, entry(ACCESS_POLICY, A, "p0", access_state_find(w.s, ACCESS_POLICY, A, "p0")->index, "x")), 0); /* a smaller one in the place of another */
    assert_int_equal(apply(&w, entry(ACCESS_POLICY, A, "q", 0, "x")), 0);
    free(body);
    access_state_unref(w.s);
}

/* ---- in the controller's machine ---- */

struct machine { struct controller_machine *m; uint64_t index; };

static int apply_entry(struct machine *w, const struct controller_entry *e, struct controller_result *r)
{
    struct out_buffer out = {0};
    controller_entry_encode(e, &out);
    for (size_t n = 0; n < out.len; n++) { /* no part of an entry is one */
        struct controller_entry part;
        assert_int_not_equal(controller_entry_decode(&part, out.data, n), 0);
    }
    assert_int_equal(controller_machine_apply(w->m, ++w->index, out.data, out.len, r), 0);
    free(out.data);
    return r->code;
}

static void in_the_log_from_level_4_on(void **state)
{
    (void)state;
    struct machine w = {.m = controller_machine_new()};
    struct controller_result r;
    struct map_node node = {.id = 1, .host = "n1"};
    struct controller_entry init = {.kind = CONTROLLER_INIT, .nodes = &node, .n_nodes = 1, .n_voters = 1, .cluster_id = {7}}, level = {.kind = CONTROLLER_LEVEL, .level = 3};
    struct controller_entry user = {.kind = CONTROLLER_ACCESS, .access = entry(ACCESS_USER, A, "x", 0, "body"), .request_id = {5}, .stream_id = "sixteen letters"};
    assert_int_equal(apply_entry(&w, &init, &r), 0);
    assert_int_equal(apply_entry(&w, &level, &r), 0);
    assert_int_equal(apply_entry(&w, &user, &r), SLUICE_E_NOT_SUPPORTED); /* rule F37 */
    assert_int_equal(machine_through_snapshot(&w.m, 1), 4);              /* which a program of level 3 reads */
    level.level = 4;
    assert_int_equal(apply_entry(&w, &level, &r), 0);
    struct cluster_map *before = controller_machine_map(w.m);
    assert_null(before->access);
    assert_int_equal(apply_entry(&w, &user, &r), 0);
    assert_int_equal(machine_through_snapshot(&w.m, 1), 5);
    assert_int_equal(apply_entry(&w, &user, &r), 0); /* the same request again: the same answer, and nothing happens */
    assert_string_equal((char *)r.stream_id, "sixteen letters");
    user.request_id[0] = 6;
    assert_int_equal(apply_entry(&w, &user, &r), SLUICE_E_CONFLICT);
    struct cluster_map *map = controller_machine_map(w.m);
    assert_int_equal(map->access->n, 1);
    assert_int_equal(map->access->version, 5);
    cluster_map_unref(before);
    cluster_map_unref(map);
    controller_machine_free(w.m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(objects_take_each_others_place),
        cmocka_unit_test(objects_are_found_in_order),
        cmocka_unit_test(there_are_bounds),
        cmocka_unit_test(in_the_log_from_level_4_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
