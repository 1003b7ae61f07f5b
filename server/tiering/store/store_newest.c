/* store_newest.c: see store_newest.h. */
#include "server/tiering/store/store_newest.h"

#include "proto/base.h"
#include "server/tiering/store/backup_point.h"
#include "server/tiering/store/store_claim.h"

enum { STEP_GROWTH = 8 };

static struct object_request *create_listing(const struct store_newest *s, const char *prefix)
{
    struct object_request *r = object_request_new(OBJECT_LIST, prefix);
    r->len = OBJECT_LIST_MAX;
    if (s->step >= OBJECT_LIST_MAX / 2) {
        store_sequence_prefix(prefix, s->owner, s->sequence + s->step, r->after);
    }
    if (strcmp(r->after, s->listed_to) < 0) { /* also if the sum has overflowed */
        memcpy(r->after, s->listed_to, sizeof r->after);
    }
    return r;
}

struct object_request *store_newest_start(struct store_newest *s, const char *prefix)
{
    *s = (struct store_newest){0};
    return create_listing(s, prefix);
}

/* Records the listing's last point, state or claim. Returns false if it has none. */
static bool record_last_name(struct store_newest *s, const struct object_request *listing)
{
    for (size_t i = listing->n_entries; i-- > 0;) {
        const char *name = listing->entries[i].name;
        struct backup_point p;
        struct store_claim claim;
        bool is_backup = backup_point_parse(name, &p) || backup_state_name_parse(name, &p.name);
        if (is_backup || store_claim_parse(name, &claim)) {
            s->owner = is_backup ? p.name.owner : claim.owner;
            s->sequence = is_backup ? p.name.round : claim.serial;
            memcpy(s->name, name, sizeof s->name);
            return true;
        }
    }
    return false;
}

struct object_request *store_newest_continue(struct store_newest *s,
                                             const struct object_request *listing)
{
    if (listing->status != 0) {
        return NULL;
    }
    bool found = record_last_name(s, listing);
    if (!found && strcmp(listing->after, s->listed_to) != 0) {
        s->bisecting = true; /* the listing has skipped too far */
    } else if (listing->truncated) {
        memcpy(s->listed_to, listing->entries[listing->n_entries - 1].name, sizeof s->listed_to);
    } else {
        return NULL;
    }
    s->step = s->bisecting || !found ? s->step / 2
                                     : min_u64(s->step * STEP_GROWTH + OBJECT_LIST_MAX, UINT32_MAX);
    return create_listing(s, listing->name);
}
