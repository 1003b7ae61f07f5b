/* rot.c: bit rot while a node is down (F4): of each record one node's copies may be struck, and always the same node's, so the others' stay good. Headers are left alone, as
 * they stand twice; what no later flush vouches for, too, as damage there is a torn tail. */
#include "tests/sim/world.h"

#include "proto/base.h"
#include "storage/journal/journal.h"
#include "tests/unit/storage/journal_walk.h"

#include <stdio.h>

enum { SECTOR = 512 };

struct rot { struct world *w; struct world_node *n; };

static bool rot_record(void *arg, struct sim_host *h, const char *path, const struct jf_dirent *d)
{
    struct rot *r = arg;
    bool snapshot = d->kind == JOURNAL_SNAPSHOT;
    if (d->len == 0 || (!snapshot && d->kind != JOURNAL_ENTRY && d->kind != JOURNAL_BATCH)) {
        return false;
    }
    uint64_t key = d->group * 7 + (snapshot ? 0 : d->b > 0 ? d->a * 31 : d->index);
    if ((key ^ key >> 7) % r->w->n_nodes != r->n->number - 1 || sim_random(r->w->sim) % 8 != 0) {
        return false;
    }
    uint64_t from = d->pos + sim_random(r->w->sim) % d->len, to = min_u64((from / SECTOR + 1) * SECTOR, (uint64_t)d->pos + d->len);
    switch (sim_random(r->w->sim) % 3) {
    case 0: return sim_disk_flip_bit(h, path, 8 * from + sim_random(r->w->sim) % 8) == 0;
    case 1: return sim_disk_zero(h, path, from, to - from) == 0;
    default:
        for (uint64_t at = from; at < to; at++) {
            sim_disk_flip_bit(h, path, 8 * at + sim_random(r->w->sim) % 8);
        }
        return true;
    }
}

void rot_disk(struct world *w, struct world_node *n)
{
    for (unsigned lane = 0; !n->up && lane < n->settings.lanes; lane++) {
        char dir[32];
        snprintf(dir, sizeof dir, "data/lane-%u", lane);
        w->rotten += journal_walk(n->host, dir, rot_record, &(struct rot){w, n});
    }
}
