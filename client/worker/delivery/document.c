/* document.c: see document.h. */
#include "client/worker/delivery/document.h"

#include <string.h>

json_t *document_read(const struct sink_record *r, const char **text, size_t *len)
{
    static const char mark[] = "\xef\xbb\xbf";
    const char *p = r->data;
    size_t n = r->len;
    if (n >= 3 && memcmp(p, mark, 3) == 0) {
        p += 3;
        n -= 3;
    }
    json_t *root = n > 0 ? json_loadb(p, n, JSON_ALLOW_NUL, NULL) : NULL;
    if (root == NULL && n > 0) {
        /* an integer may be too large for jansson; losing precision is harmless, since the
         * destination gets the original text */
        root = json_loadb(p, n, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    }
    if (root != NULL && !json_is_object(root)) {
        json_decref(root);
        root = NULL;
    }
    *text = p;
    *len = n;
    return root;
}

json_t *document_field(json_t *document, const char *path)
{
    if (path[0] == '$') {
        path += path[1] == '.' ? 2 : 1;
    }
    if (path[0] == '\0') {
        return document;
    }
    json_t *field = json_object_get(document, path);
    for (const char *dot = strchr(path, '.'); field == NULL && dot != NULL;
         dot = strchr(dot + 1, '.')) {
        json_t *inner = json_object_getn(document, path, (size_t)(dot - path));
        if (json_is_object(inner)) {
            field = document_field(inner, dot + 1);
        }
    }
    return field;
}

size_t document_copy(char *out, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        out[i] = text[i] == '\n' || text[i] == '\r' ? ' ' : text[i];
    }
    return len;
}
