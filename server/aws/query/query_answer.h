/* query_answer.h: answers of CloudWatch's operations: in XML, JSON or CBOR, as the call came. */
#ifndef SLUICE_QUERY_ANSWER_H
#define SLUICE_QUERY_ANSWER_H

#include "proto/util/cursor.h"
#include "server/aws/endpoint/call.h"

enum { QUERY_DEPTH_MAX = 8 };

struct query_answer {
    struct call *c;
    struct aws_writer *w; /* NULL: XML */
    struct out_buffer xml;
    const char *names[QUERY_DEPTH_MAX]; /* of what is open */
    bool lists[QUERY_DEPTH_MAX];
    unsigned depth;
};

void query_answer_begin(struct query_answer *a, struct call *c);
/* Sends it. */
void query_answer_end(struct query_answer *a);
/* Of an operation that has none but that it is done. */
void query_answer_done(struct call *c);

/* name NULL: an entry of a list. */
void query_object(struct query_answer *a, const char *name);
void query_list(struct query_answer *a, const char *name);
void query_end(struct query_answer *a);
void query_put_text(struct query_answer *a, const char *name, const char *text);
void query_put_number(struct query_answer *a, const char *name, double v);
void query_put_time(struct query_answer *a, const char *name, uint64_t ms);
/* An entry of a map from texts to numbers. */
void query_put_pair(struct query_answer *a, const char *key, double v);

/* XML's special characters as words; cut off where out ends. */
void query_escape(char *out, size_t size, const char *text);

#endif
