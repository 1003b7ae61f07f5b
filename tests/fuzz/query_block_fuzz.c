/* What the engine of continuous queries reads of its hidden stream: blocks, and a partition's saved state. Whatever is taken can be walked through, and is saved as the same again.
 * The first byte: 0 blocks, else a state, whose head is made right. */
#include "fuzz.h"

#include "proto/util/err.h"
#include "tests/unit/query/query_state_fixture.h"

static void read_block(const uint8_t *data, size_t size)
{
    struct cursor c = {.p = data, .end = data + size};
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
            struct cursor rows = {.p = feed.rows, .end = feed.rows + feed.len};
            while (block_take_row(&rows, &row)) {
                struct cursor cells = {.p = row.cells, .end = row.cells + row.cells_len};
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
    bytes_put(user, (const uint8_t *)data + 12, len - 12);
}

/* An engine without a database: nothing runs. */
static void read_state(const uint8_t *data, size_t size)
{
    struct state_engine s;
    struct engine *e = state_engine_init(&s);
    const struct engine_task_options o = {.partition = true, .stream = "q"};
    char why[ERR_MAX];
    struct bytes piece = {0}, first = {0}, second = {0};
    static const uint8_t head[12] = {1, 1};
    bytes_put(&piece, head, sizeof head);
    bytes_put(&piece, data, size);
    struct engine_task *t = engine_task_open(e, &o);
    if (engine_restore(t, piece.p, piece.n, why) && engine_kept(t) > 0) {
        engine_save(t, keep, &first, why);
        struct engine_task *back = engine_task_open(e, &o);
        piece.n = sizeof head;
        bytes_put(&piece, first.p, first.n);
        sluice_assert(first.n > ENGINE_BLOCK_MAX / 2 ||
                      engine_restore(back, piece.p, piece.n, why));
        engine_save(back, keep, &second, why);
        sluice_assert(first.n > ENGINE_BLOCK_MAX / 2 ||
                      (first.n == second.n && memcmp(first.p, second.p, first.n) == 0));
        engine_task_close(back);
    }
    engine_task_close(t);
    sluice_assert(e->kept == 0);
    bytes_free(&piece);
    bytes_free(&first);
    bytes_free(&second);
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
