/* store_damage.h: prints the objects of a store that are missing or damaged. */
#ifndef SLUICE_CLI_STORE_DAMAGE_H
#define SLUICE_CLI_STORE_DAMAGE_H

#include "client/cli/cli.h"

/* Exit statuses: records are lost; objects were lost, but all are repaired. */
enum { CLI_DAMAGED = 7, CLI_REPAIRED = 8 };

/* Both remove control characters from the messages' strings. */
json_t *store_damage_json(Sluice__StoreDamage **damage, size_t n);
/* Prints a table, or nothing if `n` is 0. */
void store_damage_print(Sluice__StoreDamage **damage, size_t n, FILE *to);

#endif
