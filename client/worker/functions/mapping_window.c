/* mapping_window.c: tumbling windows. The calls for records that arrived in the same interval pass
 * a state from one to the next. A final call without records closes the window. */
#include <stdlib.h>

#include "client/worker/functions/mapping_impl.h"

/* A window is over when the shard has a later record, or its leader confirms that no earlier one
 * can arrive. The worker's clock proves neither. Without any confirmation, for example for lack of
 * permission, the window ends after this many empty polls: about two minutes, as in Lambda. */
enum { UNCONFIRMED_POLLS_MAX = 120 };

/* A record that arrives after its window was closed belongs to the next one. */
uint64_t mapping_window_of(const struct mapping_shard *s, const struct sluice_consumer_record *r)
{
    uint64_t time_ms = max_u64(r->time_ms, s->closed_ms);
    return time_ms - time_ms % s->m->tumbling_ms;
}

/* If an update has turned windows off, the open one ends with its last record. */
static uint64_t window_end_ms(const struct mapping_shard *s)
{
    const struct mapping_window *w = &s->window;
    return s->m->tumbling_ms != 0 ? w->start_ms + s->m->tumbling_ms
                                  : max_u64(w->start_ms, w->last.time_ms) + 1;
}

/* Late records with an earlier arrival time are added to the open window. */
bool mapping_window_is_over(const struct mapping_shard *s)
{
    const struct mapping_window *w = &s->window;
    const struct group_record *first = STAILQ_FIRST(&s->lanes[0].records);
    if (!w->open || w->early || w->ending || s->m->tumbling_ms == 0) {
        return w->open;
    }
    if (first != NULL) {
        return mapping_window_of(s, &first->r) > w->start_ms;
    }
    return s->ended || s->seen_ms >= window_end_ms(s) ||
           w->unconfirmed_polls >= UNCONFIRMED_POLLS_MAX;
}

bool mapping_shard_wants_tip(const struct mapping_shard *s)
{
    return s->window.open && s->seen_ms < window_end_ms(s) && mapping_wall(s) >= window_end_ms(s);
}

const struct event_window *mapping_window_for_event(struct mapping_shard *s,
                                                    const struct key_group *l, bool final)
{
    struct mapping_window *w = &s->window;
    if (!w->open) {
        *w = (struct mapping_window){
            .open = true, .start_ms = mapping_window_of(s, l->batch[0]), .first = *l->batch[0]};
    }
    w->final = final;
    w->event_window = (struct event_window){.start_ms = w->start_ms,
                                            .end_ms = window_end_ms(s),
                                            .state = w->state,
                                            .state_len = w->state_len,
                                            .final = final,
                                            .early = w->early};
    return &w->event_window;
}

void mapping_window_store_state(struct mapping_shard *s, const struct key_group *l, size_t n,
                                struct event_result *a)
{
    struct mapping_window *w = &s->window;
    free(w->state);
    w->state = a->state;
    w->state_len = a->state_len;
    a->state = NULL;
    w->changed = true;
    w->early = w->state_len > EVENT_STATE_MAX;
    w->n += n;
    w->last = *l->batch[n - 1];
}

void mapping_window_close(struct mapping_shard *s)
{
    /* A window that ends early continues with a new state. */
    if (s->window.ending && s->m->tumbling_ms != 0) {
        s->closed_ms = window_end_ms(s);
    }
    free(s->window.state);
    s->window = (struct mapping_window){0};
    s->dirty = true;
}
