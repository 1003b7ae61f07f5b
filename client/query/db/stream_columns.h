/* stream_columns.h: the metadata columns that every stream table has after its data columns. */
#ifndef SLUICE_QUERY_STREAM_COLUMNS_H
#define SLUICE_QUERY_STREAM_COLUMNS_H

enum stream_column {
    STREAM_PARTITION_KEY,
    STREAM_SHARD_ID,
    STREAM_SEQUENCE_NUMBER,
    STREAM_ARRIVAL_TIME,
    STREAM_DATA,
    STREAM_COLUMNS
};

/* The column names, which follow the field names of the Kinesis API. */
extern const char *const stream_columns[STREAM_COLUMNS];

#endif
