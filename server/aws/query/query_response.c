/* query_response.c: see query_response.h. */
#include "server/aws/query/query_response.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/aws_time.h"
#include "server/aws/endpoint/service.h"

enum { NUMBER_SIZE = 32 };

static void xml_append(struct query_response *a, const char *text)
{
    out_bytes(&a->xml, text, strlen(text));
}

static void xml_tag(struct query_response *a, const char *before, const char *name,
                    const char *after)
{
    xml_append(a, before);
    xml_append(a, name != NULL ? name : "member");
    xml_append(a, after);
}

void query_escape(char *out, size_t size, const char *text)
{
    size_t n = 0;
    for (; *text != '\0' && n + 6 < size; text++) {
        const char *word = *text == '&'    ? "&amp;"
                           : *text == '<'  ? "&lt;"
                           : *text == '>'  ? "&gt;"
                           : *text == '\t' ? "&#9;"
                           : *text == '\n' ? "&#10;"
                           : *text == '\r' ? "&#13;"
                                           : NULL;
        if (word != NULL) {
            n += (size_t)snprintf(out + n, size - n, "%s", word);
        } else if ((unsigned char)*text >= ' ') {
            out[n++] = *text;
        }
    }
    out[n] = '\0';
}

static void xml_response(struct query_response *a)
{
    xml_tag(a, "<", a->c->op->name, "Response");
    xml_tag(a, " xmlns=\"", call_service(a->c)->xmlns, "\">");
}

/* Appends the response metadata and the closing tag, and sends the XML response. */
static void xml_reply(struct query_response *a)
{
    xml_append(a, "<ResponseMetadata><RequestId>");
    xml_append(a, a->c->request_id);
    xml_tag(a, "</RequestId></ResponseMetadata></", a->c->op->name, "Response>\n");
    out_u8(&a->xml, '\0');
    call_reply_text(a->c, 200, "text/xml", (char *)a->xml.data);
}

void query_response_begin(struct query_response *a, struct call *c)
{
    *a = (struct query_response){.c = c};
    if (!c->xml) {
        a->w = call_writer(c);
        return;
    }
    xml_response(a);
    xml_tag(a, "<", c->op->name, "Result>");
}

void query_response_send(struct query_response *a)
{
    sluice_assert(a->depth == 0);
    if (a->w != NULL) {
        call_reply(a->c);
        return;
    }
    xml_tag(a, "</", a->c->op->name, "Result>");
    xml_reply(a);
}

void query_response_send_empty(struct call *c)
{
    struct query_response a = {.c = c};
    if (!c->xml) {
        call_writer(c);
        call_reply(c);
        return;
    }
    xml_response(&a);
    xml_reply(&a);
}
/* Writes the opening tag or the key of a value. */
static void begin_value(struct query_response *a, const char *name)
{
    if (a->w == NULL) {
        xml_tag(a, "<", name, ">");
    } else if (name != NULL) {
        aws_write_key(a->w, name);
    }
}

static void open_level(struct query_response *a, const char *name, bool list)
{
    sluice_assert(a->depth < QUERY_DEPTH_MAX);
    begin_value(a, name);
    a->names[a->depth] = name;
    a->lists[a->depth++] = list;
}

void query_object(struct query_response *a, const char *name)
{
    open_level(a, name, false);
    if (a->w != NULL) {
        aws_write_object(a->w);
    }
}

void query_list(struct query_response *a, const char *name)
{
    open_level(a, name, true);
    if (a->w != NULL) {
        aws_write_list(a->w);
    }
}

void query_end(struct query_response *a)
{
    sluice_assert(a->depth > 0);
    a->depth--;
    if (a->w == NULL) {
        xml_tag(a, "</", a->names[a->depth], ">");
    } else if (a->lists[a->depth]) {
        aws_write_list_end(a->w);
    } else {
        aws_write_object_end(a->w);
    }
}

static void xml_value(struct query_response *a, const char *name, const char *text)
{
    size_t size = strlen(text) * 5 + 8;
    char *escaped = xmalloc(size);
    query_escape(escaped, size, text);
    xml_append(a, escaped);
    free(escaped);
    xml_tag(a, "</", name, ">");
}

void query_put_text(struct query_response *a, const char *name, const char *text)
{
    begin_value(a, name);
    if (a->w != NULL) {
        aws_write_text(a->w, text, strlen(text));
    } else {
        xml_value(a, name, text);
    }
}

void query_put_number(struct query_response *a, const char *name, double v)
{
    begin_value(a, name);
    if (a->w != NULL) {
        aws_write_number(a->w, v);
        return;
    }
    char text[NUMBER_SIZE];
    snprintf(text, sizeof text, "%.15g", v);
    xml_value(a, name, text);
}

void query_put_time(struct query_response *a, const char *name, uint64_t ms)
{
    begin_value(a, name);
    if (a->w != NULL) {
        aws_write_moment(a->w, (int64_t)ms);
        return;
    }
    char text[CALENDAR_TEXT_MAX];
    aws_time_iso(text, (int64_t)ms);
    xml_value(a, name, text);
}

void query_put_pair(struct query_response *a, const char *key, double v)
{
    if (a->w != NULL) {
        query_put_number(a, key, v);
        return;
    }
    xml_append(a, "<entry>");
    query_put_text(a, "key", key);
    query_put_number(a, "value", v);
    xml_append(a, "</entry>");
}
