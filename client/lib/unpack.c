/* The records of one stored batch, as an array. */
#include "client/lib/unpack.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/lower_bound.h"

void unpacker_free(struct unpacker *u)
{
    free(u->scratch);
    free(u->v);
    free(u->extras);
    *u = (struct unpacker){0};
}

static bool reserve(struct unpacker *u, uint32_t n)
{
    if (n > u->cap) {
        struct batch_record *more = realloc(u->v, n * sizeof *more);
        if (more == NULL) {
            return false;
        }
        u->v = more;
        u->cap = n;
    }
    return true;
}

struct batch_extras *unpack_extras(const struct batch_header *h, const uint8_t *batch)
{
    struct batch_extras *all = xmalloc(h->record_count * sizeof *all);
    struct batch_extras_reader reader;
    batch_extras_open(&reader, h, batch);
    for (uint32_t i = 0; i < h->record_count; i++) {
        if (!batch_extras_next(&reader, &all[i])) {
            free(all);
            return NULL;
        }
    }
    return all;
}

int unpack_batch(struct unpacker *u, const uint8_t *data, uint64_t from, uint64_t until, struct sluice_records *out, uint32_t *len, const char **why)
{
    struct batch_reader br;
    *len = get_u32(data + 4);
    int code = batch_reader_open_verified(&br, data, *len, &u->scratch, &u->scratch_size, why);
    if (code != 0) {
        return code == SLUICE_E_MEMORY ? code : SLUICE_E_CORRUPT;
    }
    if (!reserve(u, br.header.record_count)) {
        *why = "out of memory for the records of a batch";
        return SLUICE_E_MEMORY;
    }
    size_t n = 0, before = 0;
    struct batch_record rec;
    int got;
    while ((got = batch_reader_next(&br, &rec)) == 1) {
        before += rec.offset < from;
        if (rec.offset >= from && rec.offset < until) {
            u->v[n++] = rec;
        }
    }
    if (got < 0) {
        *why = "a batch's records are malformed";
        return SLUICE_E_CORRUPT;
    }
    out->extras = NULL;
    if (br.header.extras_len > 0 && n > 0) {
        free(u->extras);
        u->extras = unpack_extras(&br.header, data);
        if (u->extras == NULL) {
            *why = "a batch's extras are malformed";
            return SLUICE_E_CORRUPT;
        }
        out->extras = u->extras + before;
    }
    u->end = batch_header_end(&br.header);
    out->time_ms = br.header.time_ms;
    out->n = n;
    out->v = u->v;
    return 0;
}

struct sluice_records unpack_take_run(struct sluice_records *rest)
{
    struct sluice_records run = *rest;
    run.n = LOWER_BOUND(i, rest->n, rest->v[i].offset - rest->v[0].offset == i);
    rest->n -= run.n;
    rest->v += run.n;
    rest->extras = rest->extras != NULL ? rest->extras + run.n : NULL;
    return run;
}

void sluice_record_sequence(const struct sluice_records *b, size_t i, char text[SEQNO_TEXT_MAX])
{
    const struct seqno s = {.shard_created_s = b->shard_created_s, .shard = b->shard, .offset = b->v[i].offset, .time_s = b->time_ms / 1000};
    seqno_format(&s, text);
}
