/* See replica_names.h. Only the keys of items are read, because their values may be encrypted. */
#include "server/node/replica_names.h"

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/utf8.h"
#include "server/shard/transactions.h"

/* The keys of both coordinators are such a prefix, a name, a NUL, and possibly more. */
#define GROUP_PREFIX "g/"
#define TRANSACTION_PREFIX "t/"
enum { PREFIX_LEN = 2 };

/* Skips a repetition of the last name. */
static void add_name(char ***names, size_t *n, const char *name, size_t len)
{
    char *copy = memcpy(xcalloc(1, len + 1), name, len);
    utf8_replace_invalid(copy, len);
    if (*n == REPLICA_NAMES_MAX || (*n > 0 && strcmp((*names)[*n - 1], copy) == 0)) {
        free(copy);
        return;
    }
    *names = xrealloc(*names, (*n + 1) * sizeof **names);
    (*names)[(*n)++] = copy;
}

static void add_key_names(char ***names, size_t *n, const struct items *items, const char *prefix)
{
    struct item item = {0};
    while (items != NULL && *n < REPLICA_NAMES_MAX &&
           items_next(items, prefix, PREFIX_LEN, item.key, item.key_len, &item)) {
        const char *name = (const char *)item.key + PREFIX_LEN;
        add_name(names, n, name, strnlen(name, item.key_len - PREFIX_LEN));
    }
}

void replica_names_collect(const struct map_stream *stream, const struct shard_state *state,
                           Sluice__ReplicaCopy *out)
{
    if (internal_stream_is(stream->name, INTERNAL_KAFKA_GROUPS)) {
        add_key_names(&out->groups, &out->n_groups, state->items, GROUP_PREFIX);
    } else if (internal_stream_is(stream->name, INTERNAL_KAFKA_TRANSACTIONS)) {
        add_key_names(&out->transactions, &out->n_transactions, state->items, TRANSACTION_PREFIX);
    }
    for (size_t i = 0; state->transactions != NULL && i < state->transactions->n_open; i++) {
        const char *id = state->transactions->open[i].id;
        add_name(&out->transactions, &out->n_transactions, id, strlen(id));
    }
}
