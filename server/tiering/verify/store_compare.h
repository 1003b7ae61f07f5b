/* store_compare.h: checks that a copy of a store has the content of all its objects. It only lists
 * and reads. The original must not change meanwhile. */
#ifndef SLUICE_STORE_COMPARE_H
#define SLUICE_STORE_COMPARE_H

#include "server/tiering/verify/paced_reader.h"
#include "server/tiering/verify/verify_report.h"

struct store_compare;

/* The arguments must stay valid until the comparison is freed. */
struct store_compare *store_compare_start(struct lane *l, struct object_store *const *original,
                                          struct object_store *const *copy,
                                          struct verify_report *report);
/* Call it on every tick. Returns true once the comparison has stopped. Without an error or damage
 * in the report, the copy is complete. */
bool store_compare_tick(struct store_compare *x);
/* Checks the objects again that have failed, and then those that it had not reached. */
void store_compare_resume(struct store_compare *x);
/* Accepts NULL. */
void store_compare_free(struct store_compare *x);

#endif
