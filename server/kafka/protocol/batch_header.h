/* The header of Kafka's record batch, for its parser and its encoder. Numbers are big-endian. */
#ifndef SLUICE_KAFKA_BATCH_HEADER_H
#define SLUICE_KAFKA_BATCH_HEADER_H

/* Positions in the header. */
enum {
    AT_BASE_OFFSET = 0,
    AT_LENGTH = 8,
    AT_LEADER_EPOCH = 12, /* the length counts from here */
    AT_MAGIC = 16,
    AT_CRC = 17,
    AT_ATTRIBUTES = 21, /* the checksum covers everything from here */
    AT_LAST_OFFSET_DELTA = 23,
    AT_BASE_TIMESTAMP = 27,
    AT_MAX_TIMESTAMP = 35,
    AT_PRODUCER_ID = 43,
    AT_EPOCH = 51,
    AT_SEQUENCE = 53,
    AT_COUNT = 57,
    HEADER_SIZE = 61
};

enum { MAGIC = 2 };

/* Bits of the attributes. */
enum { CODEC_MASK = 7, LOG_APPEND_TIME = 1 << 3, TRANSACTIONAL = 1 << 4, CONTROL = 1 << 5 };

#endif
