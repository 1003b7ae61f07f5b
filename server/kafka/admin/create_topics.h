/* Creates topics on behalf of Metadata. */
#ifndef SLUICE_KAFKA_CREATE_TOPICS_H
#define SLUICE_KAFKA_CREATE_TOPICS_H

#include "server/kafka/admin/batch.h"

/* Creates the item's topic with the default settings, and finishes the item. */
void admin_create_default_topic(struct admin_item *item);

#endif
