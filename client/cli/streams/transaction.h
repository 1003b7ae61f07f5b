/* `sluice transaction`, and the transactions in `sluice stream describe`. */
#ifndef SLUICE_CLI_TRANSACTION_H
#define SLUICE_CLI_TRANSACTION_H

#include "client/cli/cli.h"

extern const struct cli_command cli_transaction_list, cli_transaction_describe,
    cli_transaction_abort;

/* Returns an array with the transaction at which readers stop, for each shard that has one. It
 * needs the results of cli_ask_ends(). */
json_t *transaction_find_delays(struct cli *c, const Sluice__StreamInfo *s);
void transaction_print_delays(const json_t *delays);

#endif
