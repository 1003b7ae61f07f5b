/* controller_store_points.c: lists the restore points for STORE_DESCRIBE, on the leader. */
#include "server/tiering/control/store_control_impl.h"

struct store_points_query {
    LIST_ENTRY(store_points_query) others;
    struct backup_listing listing;
    uint64_t deadline_ms;
    store_points_done done;
    void *arg;
};

static void end_query(struct backup_listing *l, const char *error)
{
    struct store_points_query *q = container_of(l, struct store_points_query, listing);
    bool ok = error[0] == '\0';
    LIST_REMOVE(q, others);
    q->done(q->arg, ok ? backup_listing_describe(l) : NULL, ok ? l->n : 0, l->more, error);
    backup_listing_end(l);
    free(q);
}

void store_points_list(struct controller *c, const Sluice__StoreDescribe *m, uint64_t deadline_ms,
                       store_points_done done, void *arg)
{
    struct store_points_query *q = xmalloc(sizeof *q);
    *q = (struct store_points_query){.listing = {.store = &c->store->objects,
                                                 .max = m->max_points,
                                                 .from_ms = m->points_from_ms,
                                                 .to_ms = m->points_to_ms,
                                                 .done = end_query},
                                     .deadline_ms = deadline_ms,
                                     .done = done,
                                     .arg = arg};
    LIST_INSERT_HEAD(&c->store->window.queries, q, others);
    backup_listing_start(&q->listing);
}

void store_points_expire(struct controller *c, bool all)
{
    for (struct store_points_query *q = LIST_FIRST(&c->store->window.queries), *next; q != NULL;
         q = next) {
        next = LIST_NEXT(q, others);
        if (all || controller_now(c) >= q->deadline_ms) {
            end_query(&q->listing, all ? "the controller's leader has changed"
                                       : "the store did not respond in time");
        }
    }
}
