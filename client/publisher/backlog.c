/* Stores records in 256 KiB blocks; a larger record gets a block of its own. */
#include "client/publisher/backlog.h"

#include <stdlib.h>

#include "proto/base.h"

enum { BLOCK_BYTES = 256 << 10, SPARE_MAX = 16 };

static size_t aligned_size(const struct backlog_record *r)
{
    return ALIGN_UP(backlog_cost(r->key_len, r->data_len, backlog_extras(r)), sizeof(void *));
}

static struct backlog_block *block_new(size_t n, struct backlog_spare *spare)
{
    struct backlog_block *block = n <= BLOCK_BYTES ? spare->first : NULL;
    if (block != NULL) {
        spare->first = block->next;
        spare->n--;
    } else {
        size_t cap = max_u64(n, BLOCK_BYTES);
        block = malloc(sizeof *block + cap);
        if (block == NULL) {
            return NULL;
        }
        block->cap = cap;
    }
    block->next = NULL;
    block->len = block->pos = 0;
    return block;
}

bool backlog_add(struct backlog *b, const struct backlog_record *head, const void *key,
                 const void *data, const struct batch_extras *x, struct backlog_spare *spare)
{
    size_t cost = backlog_cost(head->key_len, head->data_len, x);
    size_t n = ALIGN_UP(cost, sizeof(void *));
    if (b->last == NULL || n > b->last->cap - b->last->len) {
        struct backlog_block *block = block_new(n, spare);
        if (block == NULL) {
            return false;
        }
        *(b->last != NULL ? &b->last->next : &b->first) = block;
        b->last = block;
    }
    struct backlog_record *r = (struct backlog_record *)(b->last->records + b->last->len);
    *r = *head;
    memcpy(r->bytes, key, head->key_len);
    if (head->data_len > 0) {
        memcpy(r->bytes + head->key_len, data, head->data_len);
    }
    if (x != NULL) {
        r->has_extras = true;
        extras_copy(x, r->bytes + r->key_len + r->data_len);
    }
    b->last->len += n;
    b->bytes += cost;
    return true;
}

struct backlog_record *backlog_first(struct backlog *b)
{
    return b->first != NULL ? (struct backlog_record *)(b->first->records + b->first->pos) : NULL;
}

size_t backlog_oldest(struct backlog *b, struct backlog_record **out, size_t max)
{
    size_t n = 0;
    for (size_t pos = b->first != NULL ? b->first->pos : 0;
         b->first != NULL && n < max && pos < b->first->len; pos += aligned_size(out[n++])) {
        out[n] = (struct backlog_record *)(b->first->records + pos);
    }
    return n;
}

void backlog_drop(struct backlog *b, struct backlog_spare *spare)
{
    struct backlog_block *block = b->first;
    sluice_assert(block != NULL);
    const struct backlog_record *r = (struct backlog_record *)(block->records + block->pos);
    b->bytes -= backlog_cost(r->key_len, r->data_len, backlog_extras(r));
    block->pos += aligned_size(r);
    if (block->pos < block->len) {
        return;
    }
    b->first = block->next;
    b->last = b->first != NULL ? b->last : NULL;
    if (spare->n < SPARE_MAX && block->cap == BLOCK_BYTES) {
        block->next = spare->first;
        spare->first = block;
        spare->n++;
    } else {
        free(block);
    }
}

void backlog_move(struct backlog *to, struct backlog *from)
{
    if (from->first != NULL) {
        *(to->last != NULL ? &to->last->next : &to->first) = from->first;
        to->last = from->last;
        to->bytes += from->bytes;
        *from = (struct backlog){0};
    }
}

static void blocks_free(struct backlog_block *block)
{
    while (block != NULL) {
        struct backlog_block *next = block->next;
        free(block);
        block = next;
    }
}

void backlog_spare_move(struct backlog_spare *to, struct backlog_spare *from)
{
    while (from->first != NULL && to->n < SPARE_MAX) {
        struct backlog_block *block = from->first;
        from->first = block->next;
        from->n--;
        block->next = to->first;
        to->first = block;
        to->n++;
    }
}

void backlog_spare_free(struct backlog_spare *s)
{
    blocks_free(s->first);
    *s = (struct backlog_spare){0};
}
