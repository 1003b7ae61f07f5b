/* What the engine of continuous queries reads of its hidden stream: blocks, and a partition's saved state. Whatever is taken can be walked through, and is saved as the same again.
 * The first byte: 0 blocks, else a state, whose head is made right. */
#include "fuzz.h"

#include "proto/util/err.h"
#include "tests/unit/query/query_state_fixture.h"

static void read_block(const uint8_t *data, size_t size)
{
    struct cursor c = {.p = data, .left = size};
    struct block_source source;
    struct block_table_part part;
    struct block_feed feed;
    struct block_row row;
    switch (block_open(&c, 0)) {
    case BLOCK_TABLE:
        sluice_assert(!block_take_table_part(&c, &part) ||
                      (const uint8_t *)part.data + part.len == data + size);
        break;
    case BLOCK_ROWS:
        block_take_source(&c, &source);
        while (block_take_feed(&c, &feed)) {
            struct cursor rows = {.p = feed.rows, .left = feed.len};
            while (block_take_row(&rows, &row)) {
                struct cursor cells = {.p = row.cells, .left = row.cells_len};
                cell_check(&state_types[3], &cells);
                const uint8_t *end = cells.bad ? NULL : cell_skip(&state_types[3], row.cells);
                sluice_assert(cells.bad || end == cells.p);
            }
        }
        break;
    default:;
    }
}

static void keep(void *user, const void *data, size_t len)
{
    out_append(user, (const uint8_t *)data + 12, len - 12);
}

/* An engine without a database: nothing runs. */
static void read_state(const uint8_t *data, size_t size)
{
    struct state_engine s;
    struct engine *e = state_engine_init(&s);
    const struct engine_task_options o = {.partition = true, .stream = "q"};
    char why[ERR_MAX];
    struct out_buffer piece = {0}, first = {0}, second = {0};
    static const uint8_t head[12] = {1, 1};
    out_append(&piece, head, sizeof head);
    out_append(&piece, data, size);
    struct engine_task *t = engine_task_open(e, &o);
    if (engine_restore(t, piece.data, piece.len, why) && engine_kept(t) > 0) {
        engine_save(t, keep, &first, why);
        struct engine_task *back = engine_task_open(e, &o);
        piece.len = sizeof head;
        out_append(&piece, first.data, first.len);
        sluice_assert(first.len > ENGINE_BLOCK_MAX / 2 ||
                      engine_restore(back, piece.data, piece.len, why));
        engine_save(back, keep, &second, why);
        sluice_assert(first.len > ENGINE_BLOCK_MAX / 2 ||
                      (first.len == second.len && memcmp(first.data, second.data, first.len) == 0));
        engine_task_close(back);
    }
    engine_task_close(t);
    sluice_assert(e->kept == 0);
    out_free(&piece);
    out_free(&first);
    out_free(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0) {
        uint8_t *copy = fuzz_copy(data + 1, size - 1);
        (data[0] == 0 ? read_block : read_state)(copy, size - 1);
        free(copy);
    }
    return 0;
}
