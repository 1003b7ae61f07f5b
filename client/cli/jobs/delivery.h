/* delivery.h: what the commands about deliveries share. */
#ifndef SLUICE_CLI_DELIVERY_H
#define SLUICE_CLI_DELIVERY_H

#include "client/cli/jobs/job.h"

/* delivery_options.c: settings from the options of `create` and `update`. What an option says takes the
 * place of what the settings have. Everything lies in the struct or belongs to the command line, but
 * what stands in `old`. */
enum { DELIVERY_LIST_MAX = 200 }; /* columns and attributes that a command can name */
struct delivery_options {
    Sluice__Delivery delivery;
    Sluice__DeliveryObjects objects, backup;
    Sluice__DeliveryIndex index;
    Sluice__DeliveryTable table;
    Sluice__DeliveryHttp http;
    Sluice__DeliveryTransform transform;
    Sluice__Position start;
    Sluice__DeliveryObjects__Partition partitions[16], *partition_list[16];
    Sluice__DeliveryColumn columns[DELIVERY_LIST_MAX], *column_list[DELIVERY_LIST_MAX];
    Sluice__Tag attributes[DELIVERY_LIST_MAX], *attribute_list[DELIVERY_LIST_MAX];
    char *text[16]; /* malloc'ed: delivery_options_free() */
    size_t n_text;
};
/* old: of the delivery that is changed, or NULL. False: said on stderr, end with CLI_USAGE. */
bool delivery_options_read(struct cli *c, const Sluice__Delivery *old,
                           struct delivery_options *out);
void delivery_options_free(struct delivery_options *o);
/* "s3://bucket/prefix", "opensearch:logs", "postgres:events", "http" */
const char *delivery_target(const Sluice__Delivery *d, char out[256]);

#endif
