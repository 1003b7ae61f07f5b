/* s3_response.c: see s3_response.h. */
#include "client/remote/s3_response.h"

#include <ctype.h>
#include <expat.h>
#include <limits.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/numbers.h"

enum { DEPTH_MAX = 16, ELEMENT_NAME_MAX = 64 };

struct s3_xml_parser {
    struct s3_response *out;
    bool (*each)(void *user, const char *key, uint64_t bytes);
    void *user;
    XML_Parser parser;
    unsigned depth;
    /* name of the most recently opened element; "" once it is closed */
    char name[ELEMENT_NAME_MAX];
    char text[3 * S3_KEY_MAX + 1]; /* character data of that element, truncated to fit */
    size_t n;
    bool cut;
    bool encoded;    /* the listing's keys are URL-encoded */
    bool bad, ended; /* bad: the response is invalid; ended: parsing was stopped early */
    char key[S3_KEY_MAX + 1];
    uint64_t bytes;
};

static void stop_parsing(struct s3_xml_parser *r, bool bad)
{
    r->bad = r->bad || bad;
    r->ended = true;
    XML_StopParser(r->parser, XML_FALSE);
}

/* Copies an element's name to out without its namespace prefix, which S3 responses may or may not
 * have. */
static void set_name(char out[ELEMENT_NAME_MAX], const char *name)
{
    const char *colon = strrchr(name, ':');
    name = colon != NULL ? colon + 1 : name;
    size_t n = min_u64(strlen(name), ELEMENT_NAME_MAX - 1);
    memcpy(out, name, n);
    out[n] = '\0';
}

static void on_element_start(void *arg, const char *name, const char **attributes)
{
    struct s3_xml_parser *r = arg;
    (void)attributes;
    if (++r->depth > DEPTH_MAX) {
        stop_parsing(r, true);
        return;
    }
    set_name(r->name, name);
    if (r->depth == 1) {
        set_name(r->out->root, name);
    }
    r->n = 0;
    r->cut = false;
    if (strcmp(r->name, "Contents") == 0) {
        r->key[0] = '\0';
        r->bytes = 0;
    }
}

static void on_characters(void *arg, const char *p, int n)
{
    struct s3_xml_parser *r = arg;
    size_t fits = min_u64((size_t)n, sizeof r->text - 1 - r->n);
    memcpy(r->text + r->n, p, fits);
    r->n += fits;
    r->cut = r->cut || fits < (size_t)n;
}

/* Copies an object key to out, URL-decoding it if `encoded`. Returns false if it is too long or
 * contains a NUL. */
static bool decode_key(const char *in, bool encoded, char out[S3_KEY_MAX + 1])
{
    size_t n = 0;
    for (; *in != '\0'; in++) {
        char c = encoded && *in == '+' ? ' ' : *in;
        if (encoded && c == '%' && hex_digit(in[1]) >= 0 && hex_digit(in[2]) >= 0) {
            c = (char)(hex_digit(in[1]) << 4 | hex_digit(in[2]));
            in += 2;
        }
        if (n == S3_KEY_MAX || c == '\0') {
            return false;
        }
        out[n++] = c;
    }
    out[n] = '\0';
    return true;
}

/* Copies the current element's text to a field of the response. Text that does not fit is an error
 * unless may_truncate is set, as for messages. */
static void copy_text(struct s3_xml_parser *r, char *out, size_t size, bool may_truncate)
{
    if ((r->cut || r->n >= size) && !may_truncate) {
        stop_parsing(r, true);
        return;
    }
    size_t n = min_u64(r->n, size - 1);
    memcpy(out, r->text, n);
    out[n] = '\0';
}

static void on_element_end(void *arg, const char *name)
{
    struct s3_xml_parser *r = arg;
    char ended[ELEMENT_NAME_MAX];
    set_name(ended, name);
    r->text[r->n] = '\0';
    r->depth--;
    if (r->ended) {
        return;
    }
    if (strcmp(ended, "Contents") == 0 && r->each != NULL && r->key[0] != '\0') {
        if (!r->each(r->user, r->key, r->bytes)) {
            r->out->next[0] = '\0';
            r->out->truncated = false;
            stop_parsing(r, false);
        }
    } else if (strcmp(r->name, ended) != 0) {
        ; /* the element has children, not text */
    } else if (strcmp(ended, "Code") == 0) {
        copy_text(r, r->out->code, sizeof r->out->code, true);
    } else if (strcmp(ended, "Message") == 0) {
        copy_text(r, r->out->message, sizeof r->out->message, true);
    } else if (strcmp(ended, "UploadId") == 0) {
        copy_text(r, r->out->upload, sizeof r->out->upload, false);
    } else if (strcmp(ended, "NextContinuationToken") == 0) {
        copy_text(r, r->out->next, sizeof r->out->next, false);
    } else if (strcmp(ended, "Key") == 0) {
        if (r->cut || !decode_key(r->text, r->encoded, r->key)) {
            stop_parsing(r, true);
        }
    } else if (strcmp(ended, "ETag") == 0) {
        r->out->has_etag = r->n > 0;
    } else if (strcmp(ended, "IsTruncated") == 0) {
        r->out->truncated = strcmp(r->text, "true") == 0;
    } else if (strcmp(ended, "Size") == 0) {
        r->bytes = strtoull(r->text, NULL, 10);
    }
    r->name[0] = '\0';
    r->n = 0;
}

bool s3_response_parse(const void *p, size_t n, struct s3_response *out,
                       bool (*each)(void *user, const char *key, uint64_t bytes), void *user)
{
    *out = (struct s3_response){.code = ""};
    struct s3_xml_parser *r = xcalloc(1, sizeof *r);
    *r = (struct s3_xml_parser){
        .out = out, .each = each, .user = user, .parser = XML_ParserCreate(NULL)};
    /* searched in advance, because it may follow the keys */
    r->encoded = n > 0 && memmem(p, n, "EncodingType>url<", 17) != NULL;
    if (r->parser == NULL) {
        free(memory_exhausted(NULL, 1));
        free(r);
        return false;
    }
    XML_SetUserData(r->parser, r);
    XML_SetElementHandler(r->parser, on_element_start, on_element_end);
    XML_SetCharacterDataHandler(r->parser, on_characters);
    /* Stores send whitespace to keep a slow request alive, some even before the declaration. */
    const char *text = p;
    for (; n > 0 && isspace((unsigned char)*text); n--) {
        text++;
    }
    bool whole = n <= INT_MAX && XML_Parse(r->parser, text, (int)n, 1) == XML_STATUS_OK;
    bool ok = !r->bad && (whole || r->ended);
    if (!ok) {
        out->root[0] = '\0';
    }
    XML_ParserFree(r->parser);
    free(r);
    return ok;
}

/* Reads `before` and then a number of at most 18 digits, and advances *p. */
static bool read_number_after(const char **p, const char *end, const char *before, uint64_t *out)
{
    size_t n = strlen(before);
    if ((size_t)(end - *p) < n || memcmp(*p, before, n) != 0) {
        return false;
    }
    const char *digits = *p + n;
    *out = 0;
    for (*p = digits; *p < end && *p - digits < 18 && isdigit((unsigned char)**p); (*p)++) {
        *out = *out * 10 + (uint64_t)(**p - '0');
    }
    return *p > digits;
}

bool s3_content_range_parse(const char *p, size_t n, struct s3_content_range *out)
{
    const char *end = p + n;
    return read_number_after(&p, end, "bytes ", &out->first) &&
           read_number_after(&p, end, "-", &out->last) &&
           read_number_after(&p, end, "/", &out->size) && p == end && out->first <= out->last &&
           out->last < out->size;
}
