/* result_key.h: a result's key that differs between streams with and without Kafka's partitioning.
 *
 * The documented key of an updating result is text of limited length, from which a delivery can
 * decode the row's values. Kafka clients expect the value's own bytes instead. Where the two differ
 * and engine_options.kafka_keys is set, an output's key has both:
 *
 *   RESULT_KEY_PREFIX | the Kafka key in hex | ':' | the documented key */
#ifndef SLUICE_QUERY_RESULT_KEY_H
#define SLUICE_QUERY_RESULT_KEY_H

#define RESULT_KEY_PREFIX "\001kafka-key:"

#endif
