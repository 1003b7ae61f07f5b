#include "client/agent/convert.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/agent/steps.h"
#include "proto/base.h"

struct convert {
    struct convert_step *steps;
    size_t n;
    struct strbuf outputs[2]; /* output buffers, which consecutive steps use alternately */
    const char *host;
};

struct convert *convert_open(const json_t *options, const char *host, struct convert_error *e)
{
    struct convert *c = xcalloc(1, sizeof *c);
    size_t n = json_array_size(options);
    c->steps = xcalloc(n + 1, sizeof *c->steps);
    c->host = host;
    for (; c->n < n; c->n++) {
        e->option = c->n;
        e->name = NULL;
        if (!step_open(&c->steps[c->n], json_array_get(options, c->n), e)) {
            c->n++;
            convert_close(c);
            return NULL;
        }
    }
    return c;
}

void convert_close(struct convert *c)
{
    if (c == NULL) {
        return;
    }
    for (size_t i = 0; i < c->n; i++) {
        step_close(&c->steps[i]);
    }
    strbuf_free(&c->outputs[0]);
    strbuf_free(&c->outputs[1]);
    free(c->steps);
    free(c);
}

enum convert_result convert_text(struct convert *c, const struct record_origin *origin,
                                 const char *p, size_t n, const char **out, size_t *out_n)
{
    struct record_origin from = *origin;
    enum convert_result result = CONVERT_DONE;
    from.host = c->host;
    for (size_t i = 0; i < c->n; i++) {
        struct strbuf *made = &c->outputs[i % 2];
        strbuf_truncate(made, 0);
        enum convert_result done = step_run(&c->steps[i], &from, p, n, made);
        if (done == CONVERT_DROPPED) {
            return done;
        }
        result = done != CONVERT_DONE ? done : result;
        from.csv_layout = c->steps[i].values != NULL ? NULL : from.csv_layout;
        p = made->data;
        n = made->len;
    }
    *out = p;
    *out_n = n;
    return result;
}

bool convert_needs_container(const struct convert *c)
{
    for (size_t i = 0; i < c->n; i++) {
        if (c->steps[i].needs_container) {
            return true;
        }
    }
    return false;
}

struct convert_step *convert_find_csv_step(const struct convert *c)
{
    for (size_t i = 0; c != NULL && i < c->n; i++) {
        if (c->steps[i].values != NULL) {
            return &c->steps[i];
        }
    }
    return NULL;
}

const char *convert_warning(const struct convert *c)
{
    const char *doubt = NULL;
    for (size_t i = 0; i < c->n && doubt == NULL; i++) {
        doubt = c->steps[i].warning;
    }
    return doubt;
}

void convert_explain(const struct convert *c, struct strbuf *out)
{
    for (size_t i = 0; i < c->n; i++) {
        strbuf_printf(out, "  %zu. ", i + 1);
        step_explain(&c->steps[i], out);
        strbuf_puts(out, "\n");
    }
}
