#include "proto/util/byte_writer.h"

#include "proto/util/cursor.h"
#include "proto/util/strbuf.h"

static void write_strbuf(void *target, const void *bytes, size_t n)
{
    strbuf_add(target, bytes, n);
}

static void write_buffer(void *target, const void *bytes, size_t n)
{
    out_append(target, bytes, n);
}

static void write_file(void *target, const void *bytes, size_t n)
{
    fwrite(bytes, 1, n, target);
}

struct byte_writer byte_writer_strbuf(struct strbuf *b)
{
    return (struct byte_writer){write_strbuf, b};
}

struct byte_writer byte_writer_buffer(struct out_buffer *o)
{
    return (struct byte_writer){write_buffer, o};
}

struct byte_writer byte_writer_file(FILE *file)
{
    return (struct byte_writer){write_file, file};
}
