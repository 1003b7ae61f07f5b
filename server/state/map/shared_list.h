/* A list whose copies share their memory, in chunks. A copy costs one reference for each chunk, and
 * a change copies only the chunk that it affects. Any thread may read or release a list that no
 * longer changes. */
#ifndef SLUICE_SHARED_LIST_H
#define SLUICE_SHARED_LIST_H

#include <stdint.h>

struct shared_entry {
    uint64_t key;
    void *item;
};

/* An empty list is zeroed, except for the callbacks. */
struct shared_list {
    struct shared_slot *slots;
    unsigned n_slots, n;
    /* If these are not NULL, each chunk holds a reference to each of its items. */
    void (*ref)(void *item);
    void (*unref)(void *item);
};

/* `to` must be empty. */
void shared_list_copy(struct shared_list *to, const struct shared_list *from);
void shared_list_deinit(struct shared_list *list);

const struct shared_entry *shared_list_get(const struct shared_list *list, unsigned position);
/* Returns the number of entries with a smaller key, in a list that is sorted by key. */
unsigned shared_list_lower_bound(const struct shared_list *list, uint64_t key);
/* Returns the number of items that two lists have in common from these positions on. It passes
 * over a shared chunk in one step. */
unsigned shared_list_count_common(const struct shared_list *a, unsigned in_a,
                                  const struct shared_list *b, unsigned in_b);

/* Takes over the caller's reference to the item. */
void shared_list_insert(struct shared_list *list, unsigned position, struct shared_entry entry);
void shared_list_remove(struct shared_list *list, unsigned position);

#endif
