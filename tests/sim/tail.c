/* tail.c: the newest part of a journal is gone while its node is down (F43): all blocks from one on that the journal's witness knows to have been durable. What came after the witness was last written
 * goes with them, but never alone: that loss would look like a torn tail. */
#include "tests/sim/world.h"

#include "proto/base.h"
#include "tests/unit/storage/journal_walk.h"

#include <stdio.h>

enum { WITNESS_APART = 4096, BLOCKS_MAX = 12 };

/* Where the journal is known to have been durable (storage/journal_witness.c). */
static uint64_t witnessed(struct sim_host *h, const char *dir)
{
    char path[64];
    uint8_t b[48];
    uint64_t newest = 0, position = 0;
    snprintf(path, sizeof path, "%s/witness", dir);
    for (unsigned i = 0; i < 2; i++) {
        if (sim_disk_read(h, path, b, sizeof b, i * WITNESS_APART) == (ssize_t)sizeof b && get_u64(b + 24) > newest) {
            newest = get_u64(b + 24);
            position = get_u64(b + 40);
        }
    }
    return position;
}

struct block { char path[96]; uint64_t pos, size; };

static void lose(struct world *w, struct world_node *n, const char *dir)
{
    uint64_t durable = witnessed(n->host, dir);
    struct block last[BLOCKS_MAX];
    unsigned n_blocks = 0;
    char paths[WALK_SEGMENTS][96];
    unsigned n_paths = 0;
    for (unsigned number = 1; number < WALK_SEGMENTS; number++) {
        struct walk_segment s;
        snprintf(s.path, sizeof s.path, "%s/seg-%016x", dir, number);
        s.size = sim_disk_size(n->host, s.path);
        if (s.size <= JF_DATA) {
            continue;
        }
        s.bytes = xmalloc((size_t)s.size);
        if (sim_disk_read(n->host, s.path, s.bytes, (size_t)s.size, 0) == (ssize_t)s.size && jf_segment_header_decode(s.bytes, (size_t)s.size, &s.h)) {
            snprintf(paths[n_paths++], sizeof paths[0], "%s", s.path);
            struct jf_block_header b;
            uint64_t pos = JF_DATA, begin = JF_DATA;
            for (; walk_block(&s, &pos, &b) != NULL; begin = pos) {
                if (b.position + b.length <= durable) {
                    struct block *to = &last[n_blocks++ % BLOCKS_MAX];
                    snprintf(to->path, sizeof to->path, "%s", s.path);
                    to->pos = begin;
                    to->size = (uint64_t)s.size;
                }
            }
        }
        free(s.bytes);
    }
    if (n_blocks == 0) {
        return;
    }
    const struct block *from = &last[(n_blocks - 1 - sim_random(w->sim) % min_u64(n_blocks, BLOCKS_MAX)) % BLOCKS_MAX];
    sim_disk_zero(n->host, from->path, from->pos, from->size - from->pos);
    bool after = false;
    for (unsigned i = 0; i < n_paths; i++) {
        if (after) {
            sim_disk_zero(n->host, paths[i], 0, (uint64_t)sim_disk_size(n->host, paths[i]));
        }
        after = after || strcmp(paths[i], from->path) == 0;
    }
    w->rotten++;
}

void tail_lost(struct world *w, struct world_node *n)
{
    for (unsigned lane = 0; !n->up && lane < n->settings.lanes; lane++) {
        if (sim_random(w->sim) % 2 == 0) {
            char dir[32];
            snprintf(dir, sizeof dir, "data/lane-%u", lane);
            lose(w, n, dir);
        }
    }
}
