/* The operations that Kafka's responses report as authorized. */
#ifndef SLUICE_KAFKA_OPERATIONS_H
#define SLUICE_KAFKA_OPERATIONS_H

/* Bits of the fields named authorized_operations. */
enum {
    KAFKA_MAY_READ = 1 << 3,
    KAFKA_MAY_WRITE = 1 << 4,
    KAFKA_MAY_CREATE = 1 << 5,
    KAFKA_MAY_DELETE = 1 << 6,
    KAFKA_MAY_ALTER = 1 << 7,
    KAFKA_MAY_DESCRIBE = 1 << 8,
    KAFKA_MAY_DESCRIBE_CONFIGS = 1 << 10,
    KAFKA_MAY_ALTER_CONFIGS = 1 << 11,
    KAFKA_MAY_IDEMPOTENT_WRITE = 1 << 12
};

#endif
