/* Keeps the free memory that malloc retains within its share of the budget. */
#ifndef SLUICE_HEAP_TRIM_H
#define SLUICE_HEAP_TRIM_H

struct node;

/* Sets how much free memory each lane's arena keeps at its end. This affects the whole process. */
void heap_trim_configure(const struct node *n);
/* Returns free pages inside the arenas to the kernel when that is due. Runs on lane 0, once a
 * second. */
void heap_trim_tick(struct node *n);

#endif
