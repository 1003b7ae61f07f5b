/* list.h: linked lists come from <sys/queue.h>. This header adds the macros that glibc's version
 * lacks. */
#ifndef SLUICE_LIST_H
#define SLUICE_LIST_H

#include <stddef.h>
#include <sys/queue.h>

/* Loops whose body may remove `var` from the list and free it. */
#define LIST_FOREACH_SAFE(var, head, field, next) \
    for ((var) = LIST_FIRST(head); (var) != NULL && ((next) = LIST_NEXT(var, field), 1); \
         (var) = (next))
#define TAILQ_FOREACH_SAFE(var, head, field, next) \
    for ((var) = TAILQ_FIRST(head); (var) != NULL && ((next) = TAILQ_NEXT(var, field), 1); \
         (var) = (next))

/* Moves all elements of `from`, in order, to the list head `to`, and leaves `from` empty. */
#define LIST_MOVE(to, from, field) \
    do { \
        LIST_FIRST(to) = LIST_FIRST(from); \
        LIST_INIT(from); \
        if (!LIST_EMPTY(to)) { \
            LIST_FIRST(to)->field.le_prev = &LIST_FIRST(to); \
        } \
    } while (0)

#endif
