/* content.h: the text of a log, wherever it lies at the moment. Logs are renamed, copied and compressed while
 * they are read, so a content is known by its first bytes and by those before a position, not by a name. */
#ifndef SLUICE_AGENT_CONTENT_H
#define SLUICE_AGENT_CONTENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "client/common/encoding.h"
#include "proto/list.h"

enum { CONTENT_HEAD = 1024, CONTENT_BEFORE = 256, CONTENT_MARKS = 6 };

struct print { /* n bytes, told by their hash */
    uint32_t n;
    uint64_t hash;
};
struct print print_make(const void *p, size_t n);

struct place { /* how far a content is read */
    uint64_t position;
    struct print before; /* the bytes that end there */
    bool in_long_line;   /* the rest of a line that was cut off is to be left out */
};

struct content {
    TAILQ_ENTRY(content) others; /* of its flow */
    LIST_ENTRY(content) same_hash;
    char *name; /* under which it was found: how rotation calls it after that is derived from it */
    char *path; /* where it was found last */
    char *real; /* the same without symbolic links, as of the last time it was opened; or NULL */
    dev_t dev;
    ino_t ino;
    struct print head; /* its first bytes, as far as they were read */
    struct mark { /* what was before the last of the positions 4 KiB, 16 KiB, 64 KiB and so on */
        uint64_t position; /* 0: none */
        struct print before;
    } marks[CONTENT_MARKS];
    struct place read,
        noted; /* noted: what is before it is in the stream, or was left out on purpose */
    enum encoding_kind encoding;
    int fd;                 /* -1: not open */
    struct unzip *unzip;    /* not NULL: it is read from a compressed copy */
    uint64_t size, time_ns; /* of the text as far as known, and of its file, when looked at last */
    uint64_t grew_ms;       /* when that had changed, by the monotonic clock */
    uint64_t look_ms;       /* when to look again */
    uint64_t seen_s;        /* when there was a file of it, seconds since 1970 */
    uint64_t met;           /* in which look beside its log its file was there */
    uint64_t gone_ms;       /* since when no file has it; 0: one has */
    uint64_t beside_ms;     /* when to look beside its log; UINT64_MAX: at the next rotation */
    unsigned parcels;       /* on their way */
    bool rotated;           /* its name belongs to another one now, or to none */
    bool matched;           /* the flow's patterns find it */
    bool finished;          /* rotated and read to its end: nothing is looked for any more */
    bool footer;            /* the line that ends it was read */
};

struct content *content_new(const char *path, const struct stat *st);
void content_free(struct content *c);
void content_moved(struct content *c, const char *path, const struct stat *st);
/* Opens the file at its path, which may be compressed (.gz). 0, or -errno. */
int content_open(struct content *c);
void content_close(struct content *c);
/* Up to n bytes from a position; fewer only at the end. Or -errno. */
long content_read(struct content *c, uint64_t from, char *p, size_t n);
/* Is it still this content that the open file holds? Not if it was cut and written anew. */
bool content_holds(struct content *c);
/* Finds its encoding by its first n bytes, and the length of its byte order mark. False: they are too few to
 * tell, and more may follow. */
bool content_encoding(struct content *c, const char *first, size_t n, size_t *mark);
/* Takes the first bytes into its head, as far as they are there. */
void content_greet(struct content *c);
/* Takes its head and its marks from the open file, as far as it was read. */
void content_learn(struct content *c);
/* How much of what was read of it does the file at path have? The beginning alone is in a copy that was made
 * before the last bytes were read. */
enum content_part { CONTENT_NONE, CONTENT_BEGINNING, CONTENT_ALL };
enum content_part content_part_in(const struct content *c, const char *path);
/* Was its file empty until it was gone? Then there is nothing to look for. */
bool content_is_nothing(const struct content *c);
/* Asks the system where the open file is now; c->real says it. False: nowhere, it was deleted. */
bool content_where(struct content *c);
bool is_compressed(const char *path); /* by its name, also in ways that cannot be read */

#endif
