/* restore_losses.c: see restore_losses.h. */
#include "client/cli/backup/restore_losses.h"

#include <inttypes.h>

#include "client/cli/backup/store_damage.h"
#include "proto/error_reason.h"

enum { DESCRIBE_ATTEMPTS = 5, DESCRIBE_PAUSE_MS = 1000 };

static uint64_t count_records(const Sluice__StoreDamage *d)
{
    return d->repaired || d->to_offset < d->from_offset ? 0 : d->to_offset - d->from_offset;
}

static void add_damage(struct restore_losses *l, Sluice__StoreDamage *d)
{
    l->damage = xrealloc(l->damage, (l->n + 1) * sizeof(Sluice__StoreDamage *));
    l->damage[l->n++] = d;
    l->records += count_records(d);
    l->lost |= !d->repaired;
}

/* Returns a node without whose reply the losses are unknown, or NULL. */
static const Sluice__StoreNode *find_missing_node(const Sluice__StoreReply *r)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (error_get_node_reason(r->nodes[i]) == SLUICE_REASON_LOSSES_UNKNOWN) {
            return r->nodes[i];
        }
    }
    return NULL;
}

static int request_description(struct cli *c, const char *stream, Sluice__StoreReply **reply)
{
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.stream = (char *)(uintptr_t)stream;
    const struct sluice_call_options o = {.patient = true};
    for (unsigned attempt = 1;; attempt++) {
        int status = cli_request(c, FRAME_STORE_DESCRIBE, &m.base, &o, reply);
        if (status != CLI_DONE || attempt == DESCRIBE_ATTEMPTS ||
            find_missing_node(*reply) == NULL) {
            return status;
        }
        cli_free(*reply);
        *reply = NULL;
        cli_sleep(c, DESCRIBE_PAUSE_MS);
    }
}

int restore_losses_collect(struct restore_losses *l, struct cli *c,
                           const Sluice__StoreRestoreReply *r, const char *stream, bool finished)
{
    for (size_t i = 0; i < r->n_damage; i++) {
        add_damage(l, r->damage[i]);
    }
    if (!finished) {
        return CLI_DONE;
    }
    if (request_description(c, stream, &l->description) != CLI_DONE) {
        cli_error("the restore is complete, but whether it has lost records is unknown: see "
                  "'sluice store describe'");
        return CLI_UNKNOWN;
    }
    for (size_t i = 0; i < l->description->n_nodes; i++) {
        const Sluice__StoreNode *node = l->description->nodes[i];
        for (size_t k = 0; k < node->n_damage; k++) {
            Sluice__StoreDamage *d = node->damage[k];
            if (error_get_damage_reason(d) == SLUICE_REASON_FOUND_AT_RESTORE ||
                (d->stream[0] == '\0' && d->object[0] == '\0')) { /* the list is cut short */
                add_damage(l, d);
            }
        }
    }
    const Sluice__StoreNode *missing = find_missing_node(l->description);
    l->known = missing == NULL;
    if (missing != NULL) {
        cli_error("the restore is complete, but its losses are unknown because node %" PRIu32
                  " does not reply: see 'sluice store describe' when it is back",
                  missing->id);
    }
    return l->known ? CLI_DONE : CLI_UNKNOWN;
}

void restore_losses_deinit(struct restore_losses *l)
{
    cli_free(l->description);
    free(l->damage);
}

static bool has_string(const json_t *object, const char *key, const char *value)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL && strcmp(text, value) == 0;
}

static void set_records(const struct restore_losses *l, json_t *object, uint64_t records)
{
    json_object_set_new(object, "lost_records",
                        l->known ? json_integer((json_int_t)records) : json_null());
}

void restore_losses_add_json(const struct restore_losses *l, json_t *restore)
{
    const json_t *shards = json_object_get(restore, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        json_t *shard = json_array_get(shards, i);
        json_int_t number = json_integer_value(json_object_get(shard, "shard"));
        uint64_t records = 0;
        for (size_t k = 0; k < l->n; k++) {
            const Sluice__StoreDamage *d = l->damage[k];
            if (d->shard == number && has_string(shard, "stream", d->stream) &&
                has_string(shard, "account", d->account)) {
                records += count_records(d);
            }
        }
        set_records(l, shard, records);
    }
    set_records(l, restore, l->records);
    json_object_set_new(restore, "damage", store_damage_json(l->damage, l->n));
}

void restore_losses_print(const struct restore_losses *l)
{
    store_damage_print(l->damage, l->n, stdout);
    if (l->records > 0) {
        printf("lost: %" PRIu64 " record%s. Readers get an error at these offsets\n", l->records,
               l->records == 1 ? "" : "s");
    }
}
