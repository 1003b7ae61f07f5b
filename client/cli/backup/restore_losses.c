/* restore_losses.c: see restore_losses.h. */
#include "client/cli/backup/restore_losses.h"

#include <inttypes.h>

#include "client/cli/backup/store_damage.h"

/* The nodes also list what their later checks of the store find. */
#define FOUND_BY_RESTORE "at the restore"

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

int restore_losses_collect(struct restore_losses *l, struct cli *c,
                           const Sluice__StoreRestoreReply *r, const char *stream, bool finished)
{
    for (size_t i = 0; i < r->n_damage; i++) {
        add_damage(l, r->damage[i]);
    }
    Sluice__StoreDescribe m = SLUICE__STORE_DESCRIBE__INIT;
    m.stream = (char *)(uintptr_t)stream;
    const struct sluice_call_options o = {.patient = true};
    int status =
        finished ? cli_request(c, FRAME_STORE_DESCRIBE, &m.base, &o, &l->description) : CLI_DONE;
    if (status != CLI_DONE) {
        cli_error("the restore is complete, but whether it has lost records is unknown: see "
                  "'sluice store describe'");
        return CLI_UNKNOWN;
    }
    l->known = finished;
    for (size_t i = 0; finished && i < l->description->n_nodes; i++) {
        const Sluice__StoreNode *node = l->description->nodes[i];
        for (size_t k = 0; k < node->n_damage; k++) {
            Sluice__StoreDamage *d = node->damage[k];
            if (strstr(d->problem, FOUND_BY_RESTORE) != NULL ||
                (d->stream[0] == '\0' && d->object[0] == '\0')) { /* the list is cut short */
                add_damage(l, d);
            }
        }
    }
    return CLI_DONE;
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
