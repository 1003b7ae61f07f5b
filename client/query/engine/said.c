/* said.c: see said.h. */
#include "client/query/engine/said.h"

void said_free(struct said *o)
{
    free(o->v);
    out_free(&o->bytes);
    *o = (struct said){0};
}

void said_begin(struct said *o, int target, size_t record, const void *key, size_t key_len)
{
    if (o->n == o->cap) {
        o->cap = o->cap * 2 + 64;
        o->v = xrealloc(o->v, o->cap * sizeof *o->v);
    }
    size_t at = o->bytes.len;
    out_append(&o->bytes, key, key_len);
    o->v[o->n] = (struct output){.record = record,
                                 .target = target,
                                 .key = at,
                                 .key_len = (uint32_t)key_len,
                                 .data = at + key_len,
                                 .number = o->n};
    o->n++;
}

static int in_order(const void *a, const void *b)
{
    const struct output *x = a, *y = b;
    bool x_hidden = x->target == ENGINE_HIDDEN, y_hidden = y->target == ENGINE_HIDDEN;
    if (x->record != y->record) {
        return x->record < y->record ? -1 : 1;
    }
    if (x_hidden != y_hidden) {
        return x_hidden ? 1 : -1;
    }
    return x->number < y->number ? -1 : x->number > y->number;
}

void said_tell(struct said *o, const struct engine_sink *to)
{
    bool sorted = true;
    for (size_t i = 1; i < o->n && sorted; i++) {
        sorted = in_order(&o->v[i - 1], &o->v[i]) < 0;
    }
    if (!sorted) {
        qsort(o->v, o->n, sizeof *o->v, in_order);
    }
    for (size_t i = 0; i < o->n; i++) {
        const struct output *x = &o->v[i];
        const struct engine_output out = {.target = x->target,
                                          .partition = x->partition,
                                          .record = x->record,
                                          .key = o->bytes.data + x->key,
                                          .key_len = x->key_len,
                                          .data = o->bytes.data + x->data,
                                          .data_len = x->data_len};
        to->output(to->user, &out);
    }
}
