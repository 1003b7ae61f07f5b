/* tier_damage.c: see tier_damage.h. */
#include "server/tiering/shard/tier_damage.h"

#include <inttypes.h>

#include "server/shard/shard_losses.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/shard/tier_scrub.h"

/* Afterward only placeholders are reported. The scrub reports objects that are still absent. */
enum { RESTORE_REPORT_MS = 24 * 3600 * 1000 };

_Static_assert((int)LOSS_OBJECT_MAX == (int)OBJECT_NAME_MAX, "a loss has an object's name");

/* Every replica reports these, so that they are not missed during an election. */
static void add_restore_losses(const struct shard *s, struct damage_list **list)
{
    const struct shard_losses *losses = s->state.losses;
    for (uint32_t i = 0; losses != NULL && i < losses->n; i++) {
        const struct shard_loss *loss = &losses->v[i];
        if (env_wall_ms(s->lane->env) >= losses->time_ms + RESTORE_REPORT_MS &&
            (loss->outcome != LOSS_FILLED || loss->to <= s->state.first)) {
            continue;
        }
        struct damage_item item = {.shard = s->state.identity.shard,
                                   .problem = shard_loss_problem(loss),
                                   .from = loss->from,
                                   .to = loss->to,
                                   .repaired = shard_loss_is_repaired(loss),
                                   .at_restore = true};
        memcpy(item.stream_id, s->state.identity.stream_id, sizeof item.stream_id);
        memcpy(item.object, loss->object, sizeof item.object);
        damage_list_add(list, &item);
    }
}

struct damage_list *tier_collect_damage(const struct shard *s)
{
    struct damage_list *list = NULL;
    add_restore_losses(s, &list);
    tier_scrub_list_damage(s, &list);
    return list;
}

const char *tier_describe_placeholder(struct shard *s, uint64_t offset, uint32_t records)
{
    const struct shard_loss unlisted = {.from = offset, .to = offset + records};
    const struct shard_loss *loss = shard_losses_find(s->state.losses, offset);
    loss = loss != NULL ? loss : &unlisted;
    char *error = shard_tier(s)->error;
    shard_tier(s)->lost_to = loss->to;
    err_set(error,
            "the records at offsets %" PRIu64 " to %" PRIu64 " could not be restored from the "
            "backup%s%s",
            loss->from, loss->to - 1, loss->object[0] != '\0' ? ": " : "", loss->object);
    return error;
}
