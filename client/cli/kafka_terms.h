/* kafka_terms.h: suggestions for users who type the commands and options of Kafka's tools. */
#ifndef SLUICE_CLI_KAFKA_TERMS_H
#define SLUICE_CLI_KAFKA_TERMS_H

#include "client/cli/cli.h"

/* Returns the command group for a word such as "topics", or NULL. */
const char *cli_noun_for_kafka_term(const char *word);
/* Returns the current command's equivalent of an option such as "--partitions", or NULL. */
const char *cli_option_for_kafka_term(const struct cli *c, const char *option);
/* Returns true for a positive number that is too small to be meant as a Unix time. */
bool cli_resembles_offset(const char *text);

#endif
