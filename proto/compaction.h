/* compaction.h: the name of the hidden stream that holds a stream's compacted records. */
#ifndef SLUICE_COMPACTION_H
#define SLUICE_COMPACTION_H

#include "proto/base.h"

#define COPY_PREFIX ">compact:"
enum { COPY_PREFIX_LEN = sizeof COPY_PREFIX - 1, COPY_NAME_SIZE = COPY_PREFIX_LEN + 32 + 1 };

static inline void copy_stream_name(const uint8_t source_id[16], char out[COPY_NAME_SIZE])
{
    memcpy(out, COPY_PREFIX, sizeof COPY_PREFIX);
    *hex_write(out + COPY_PREFIX_LEN, source_id, 16) = '\0';
}

#endif
