/* Tests the compact pieces and sections of tails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/tiering/shard/tail_compact.h"
#include "tests/unit/golden.h"

enum { BATCH_BYTES = 184, PIECE_POSITION = 5 };

static const struct extent_shard SHARD = {.stream_id = {1, 2, 3}, .shard = 7};

struct section {
    struct shard_state state;
    struct tail_chain chain;
};

static bool open_section(struct section *s, const uint8_t *data, size_t len)
{
    uint8_t *exact = memcpy(xmalloc(len + 1), data, len);
    s->chain = (struct tail_chain){0};
    shard_state_init(&s->state);
    bool ok = tail_section_decode(exact, len, &s->state, &s->chain);
    free(exact);
    return ok;
}

static void close_section(struct section *s)
{
    tail_chain_deinit(&s->chain);
    shard_state_deinit(&s->state);
}

static void check_golden_section(const struct section *s)
{
    static const uint64_t pieces[][6] = {{7, 99, 1000, 700, 28, 38},
                                         {8, 99, 990, 704, 38, 48},
                                         {8, 100, 0, 3000, 48, 90},
                                         {11, 100, 64, 600, 90, 100}};
    static const uint64_t refs[][9] = {{0, 25, 0, 24, 2500, 0x78b3b9eab22f6c45, 2, 136, 1},
                                       {24, 30, 25, 29, 500, 0x1122334455667788, 1, 76, 0}};
    const struct shard_manifest *m = &s->state.manifest;
    assert_true(s->state.identity.shard == 7 && s->state.first == 3 && s->state.next == 100);
    assert_true(m->released == 10 && m->stored == 30 && m->n == ARRAY_LEN(refs));
    for (uint32_t i = 0; i < m->n; i++) {
        const struct object_ref *r = &m->refs[i];
        const uint64_t found[] = {r->from,     r->to,    r->first_ms, r->last_ms, r->bytes,
                                  r->checksum, r->owner, r->meta_len, r->level};
        assert_memory_equal(found, refs[i], sizeof found);
    }
    assert_int_equal(s->chain.n, ARRAY_LEN(pieces));
    for (uint32_t i = 0; i < s->chain.n; i++) {
        const struct tail_piece *p = &s->chain.pieces[i];
        const uint64_t found[] = {p->place.round, p->place.nonce, p->place.position,
                                  p->place.len,   p->ref.from,    p->ref.to};
        assert_memory_equal(found, pieces[i], sizeof found);
        assert_int_equal(p->ref.bytes, p->place.len - 4);
    }
}

static void a_compact_section_has_its_fields_and_is_written_again(void **state)
{
    (void)state;
    uint8_t golden[1024];
    struct section s, again;
    assert_true(open_section(&s, golden, golden_read("backup_section_compact", golden, 1024)));
    check_golden_section(&s);
    uint32_t len;
    uint8_t *snapshot = tail_snapshot_encode_compact(&s.state, &len);
    struct out_buffer out = {0};
    out_u16(&out, 2);
    out_append(&out, snapshot, len);
    tail_compact_encode_chain(&out, &s.chain);
    assert_true(open_section(&again, out.data, out.len));
    check_golden_section(&again);
    free(snapshot);
    out_free(&out);
    close_section(&again);
    close_section(&s);
}

/* T4 */
static void a_compact_section_is_whole_and_covers_every_unstored_record(void **state)
{
    (void)state;
    uint8_t golden[1024];
    struct section s;
    size_t len = golden_read("backup_section_compact", golden, sizeof golden);
    for (size_t n = 0; n <= len + 1; n++) {
        assert_int_equal(open_section(&s, golden, n), n == len);
        close_section(&s);
    }
    for (size_t bit = 0; bit < 8 * len; bit++) {
        golden[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (open_section(&s, golden, len)) {
            assert_true(bit / 8 < len - 1); /* the last byte is the pieces' first offset */
            assert_true(s.chain.pieces[0].ref.from <= s.state.manifest.stored);
            assert_int_equal(s.chain.pieces[s.chain.n - 1].ref.to, 100);
        }
        close_section(&s);
        golden[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

/* T4 */
static void a_compact_piece_is_valid_only_unchanged_and_in_its_place(void **state)
{
    (void)state;
    uint8_t golden[1024];
    size_t len = golden_read("backup_piece_compact", golden, sizeof golden);
    struct extent_builder builder;
    extent_builder_init(&builder, &SHARD, 0);
    builder.blocks_max = 1;
    for (size_t at = 0; at + BATCH_BYTES < len; at += BATCH_BYTES) {
        assert_true(extent_builder_add(&builder, golden + at, BATCH_BYTES));
    }
    struct out_buffer tail = {0};
    out_room(&tail, PIECE_POSITION);
    struct tail_piece piece = {.place = {.round = 7, .nonce = 99}};
    tail_piece_append(&tail, &piece, &builder, true);
    assert_int_equal(tail.len, PIECE_POSITION + len);
    assert_memory_equal(tail.data + PIECE_POSITION, golden, len);
    assert_true(piece.ref.from == 10 && piece.ref.to == 16 && piece.ref.bytes == len - 4);
    assert_true(tail_piece_verify(&piece, &SHARD, golden, len));
    assert_false(tail_piece_verify(&piece, &SHARD, golden, len - 1));
    assert_false(tail_piece_verify(&piece, &(struct extent_shard){{1, 2, 3}, 8}, golden, len));
    for (size_t bit = 0; bit < 8 * len; bit++) {
        golden[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_false(tail_piece_verify(&piece, &SHARD, golden, len));
        golden[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    struct tail_piece others[] = {piece, piece, piece, piece, piece};
    others[0].place.round++;
    others[1].place.nonce++;
    others[2].place.position++;
    others[3].ref.from--;
    others[4].ref.to++;
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_false(tail_piece_verify(&others[i], &SHARD, golden, len));
    }
    out_free(&builder.out);
    out_free(&tail);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_compact_section_has_its_fields_and_is_written_again),
        cmocka_unit_test(a_compact_section_is_whole_and_covers_every_unstored_record),
        cmocka_unit_test(a_compact_piece_is_valid_only_unchanged_and_in_its_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
