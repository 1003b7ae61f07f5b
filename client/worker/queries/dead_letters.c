/* dead_letters.c: buffers the dead letters of one batch of a query. See batch.h. */
#include <stdlib.h>

#include "client/worker/queries/batch.h"
#include "proto/base.h"
#include "proto/record_extras.h"
#include "proto/util/array.h"

enum { BUFFERED_BYTES = 8 << 20 };

bool query_dead_letters_add(struct query_batch *b, const struct dead_letter *letter)
{
    struct query_dead_letters *list = &b->dead_letters;
    const struct sluice_consumer_record *r = &letter->record;
    if (b->run->query->dead_letter[0] == '\0') {
        return true;
    }
    ARRAY_GROW(list->v, list->n, list->capacity, 16);
    /* One allocation has the message, the key, the data and the extras. */
    struct strbuf copy = {0};
    size_t message_size = strlen(letter->message) + 1;
    strbuf_add(&copy, letter->message, message_size);
    strbuf_add(&copy, r->key, r->key_len);
    strbuf_add(&copy, r->data_len > 0 ? r->data : "", r->data_len);
    size_t extras_size = extras_copy_size(r->extras);
    const struct batch_extras *extras = extras_copy(r->extras, strbuf_reserve(&copy, extras_size));
    strbuf_commit(&copy, extras_size);
    list->bytes += sizeof *letter + copy.len;
    struct dead_letter *d = &list->v[list->n++];
    *d = *letter;
    d->attempts = 1;
    d->record.extras = extras;
    d->message = strbuf_detach(&copy);
    d->record.key = d->message + message_size;
    d->record.data = d->message + message_size + r->key_len;
    return list->bytes < BUFFERED_BYTES || query_dead_letters_write(b);
}

bool query_dead_letters_write(struct query_batch *b)
{
    const struct query_dead_letters *list = &b->dead_letters;
    bool ok =
        dead_letter_write_all(b->run->job, b->run->query->dead_letter, list->v, list->n, b->err);
    query_dead_letters_clear(b);
    return ok;
}

void query_dead_letters_clear(struct query_batch *b)
{
    for (size_t i = 0; i < b->dead_letters.n; i++) {
        free((void *)(uintptr_t)b->dead_letters.v[i].message);
    }
    free(b->dead_letters.v);
    b->dead_letters = (struct query_dead_letters){0};
}
