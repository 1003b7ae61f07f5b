/* byte_writer.h: a destination for bytes, so that one encoder serves every kind of output. */
#ifndef SLUICE_UTIL_BYTE_WRITER_H
#define SLUICE_UTIL_BYTE_WRITER_H

#include <stddef.h>
#include <stdio.h>

struct out_buffer;
struct strbuf;

/* write() cannot report an error. A destination that can fail records that itself. */
struct byte_writer {
    void (*write)(void *target, const void *bytes, size_t n);
    void *target;
};

struct byte_writer byte_writer_strbuf(struct strbuf *b);
struct byte_writer byte_writer_buffer(struct out_buffer *o);
/* The caller checks ferror() afterwards. */
struct byte_writer byte_writer_file(FILE *file);

#endif
