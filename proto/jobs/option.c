/* option.c: applies, validates and displays arrays of options (option.h). */
#include "proto/jobs/option.h"

#include <string.h>

#include "proto/util/str.h"

const struct job_option *job_option_find(const struct job_option *options, const char *name)
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        if (strcmp(o->name, name) == 0) {
            return o;
        }
    }
    return NULL;
}

bool job_option_is_flag(const struct job_option *o, bool creating)
{
    unsigned other_command = creating ? JOB_OPTION_UPDATE_ONLY : JOB_OPTION_CREATE_ONLY;
    return (o->flags & (JOB_OPTION_API_ONLY | other_command)) == 0;
}

/* ---- parsing ---- */

const char *job_option_get_input(const struct job_option_input *input, const char *name)
{
    const char *last = NULL, *next;
    for (unsigned cursor = 0; (next = input->next_value(input->arg, name, &cursor)) != NULL;) {
        last = next;
    }
    return last;
}

bool job_option_refuse(const struct job_option_value *v, const char *forms)
{
    return err_fail(v->err, "--%s: %s, not '%s'", v->option->name, forms, v->text);
}

static bool parse_value(struct job_option_value v)
{
    const struct job_option *o = v.option;
    v.field = job_field_open(v.root, o->field);
    if (o->file_kib == 0) {
        return o->type->parse(&v);
    }
    char *contents = v.input->read_file(v.input->arg, v.text, o->file_kib);
    if (contents == NULL) {
        return false;
    }
    v.text = contents;
    bool ok = o->type->parse(&v);
    str_free_secret(contents);
    return ok;
}

/* Writes the values that the option accepts. Writes nothing if it accepts any string. */
static void write_forms(const struct job_option *o, struct strbuf *out)
{
    const struct job_option_type *type = o->type;
    if (type->write_forms != NULL) {
        type->write_forms(out);
    } else if (type->format_number == NULL) {
        job_option_write_words(o, out);
    } else if (o->min > 1 || (o->min == 1 && type == &job_type_number)) {
        type->format_number(o->min, out);
        strbuf_puts(out, " to ");
        type->format_number(o->max, out);
    } else {
        strbuf_puts(out, "up to ");
        type->format_number(o->max, out);
    }
}

static bool report_missing(const struct job_option *o, char err[ERR_MAX])
{
    char forms[ERR_MAX] = "";
    struct strbuf out = strbuf_fixed(forms, sizeof forms);
    write_forms(o, &out);
    return err_fail(err, "--%s is required: %s", o->name, out.len > 0 ? forms : o->help);
}

static bool apply_option(struct job_option_value v)
{
    const struct job_option *o = v.option;
    if ((o->flags & JOB_OPTION_REPEATED) == 0) {
        return parse_value(v);
    }
    unsigned cursor = 0;
    while ((v.text = v.input->next_value(v.input->arg, o->name, &cursor)) != NULL) {
        if (!parse_value(v)) {
            return false;
        }
        v.first = false;
    }
    return true;
}

bool job_options_apply(const struct job_option *options, bool creating,
                       const struct job_option_input *input, ProtobufCMessage *root,
                       char err[ERR_MAX])
{
    err[0] = '\0';
    for (const struct job_option *o = options; o->name != NULL; o++) {
        if (!job_option_is_flag(o, creating) || o->type->parse == NULL) {
            continue;
        }
        const struct job_option_value v = {.option = o,
                                           .input = input,
                                           .root = root,
                                           .text = job_option_get_input(input, o->name),
                                           .first = true,
                                           .err = err};
        if (v.text == NULL && creating && (o->flags & JOB_OPTION_REQUIRED) != 0) {
            return report_missing(o, err);
        }
        if (v.text != NULL && !apply_option(v)) {
            return false;
        }
    }
    return true;
}

bool job_options_check(const struct job_option *options, const ProtobufCMessage *root,
                       char err[ERR_MAX])
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        if (o->type->check != NULL && !o->type->check(o, job_field_find(root, o->field), err)) {
            return false;
        }
    }
    return true;
}

/* ---- display ---- */

bool job_option_format(const struct job_option *o, const ProtobufCMessage *root, struct strbuf *out)
{
    const struct job_option_type *type = o->type;
    if (type->format != NULL) {
        return type->format(o, root, out);
    }
    struct job_field f = job_field_find(root, o->field);
    if (type->format_number != NULL && job_field_get_number(f) != 0) {
        type->format_number(job_field_get_number(f), out);
        return true;
    }
    size_t n = 0;
    for (; type->joined && job_field_get_item(f, n) != NULL; n++) {
        strbuf_puts(out, n > 0 ? "," : "");
        // NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): each joined type has format_item
        type->format_item(job_field_get_item(f, n), out);
    }
    return n > 0;
}

unsigned job_options_get_feature_level(const struct job_option *options,
                                       const ProtobufCMessage *root)
{
    unsigned level = 0;
    for (const struct job_option *o = options; o->name != NULL; o++) {
        struct strbuf unused = strbuf_fixed(NULL, 0);
        if (o->feature_level > level && job_option_format(o, root, &unused)) {
            level = o->feature_level;
        }
    }
    return level;
}

bool job_option_format_default(const struct job_option *o, struct strbuf *out)
{
    if (o->default_text != NULL) {
        strbuf_puts(out, o->default_text);
    } else if (o->default_number != 0) {
        o->type->format_number(o->default_number, out);
    } else if (o->type == &job_type_choice) {
        strbuf_puts(out, o->words[0]);
    } else {
        return false;
    }
    return true;
}

/* A default is only displayed if there is something that it applies to. */
static bool shows_default(const struct job_option *o, struct job_field f)
{
    bool is_list = f.descriptor->label == PROTOBUF_C_LABEL_REPEATED;
    return (o->flags & JOB_OPTION_API_ONLY) == 0 && f.parent != NULL &&
           (!is_list || job_field_get_item(f, 0) != NULL);
}

static void visit_option(const struct job_option *o, const ProtobufCMessage *root,
                         job_option_visitor *visit, void *arg)
{
    struct job_field f = job_field_find(root, o->field);
    struct strbuf value = {0};
    if (o->type->format_item != NULL && !o->type->joined) {
        for (size_t i = 0; job_field_get_item(f, i) != NULL; i++) {
            if (o->type->format_item(job_field_get_item(f, i), &value)) {
                visit(arg, o, value.len > 0 ? value.data : "", false);
            }
            strbuf_free(&value);
        }
    } else if (job_option_format(o, root, &value)) {
        visit(arg, o, value.len > 0 ? value.data : "", false);
    } else if (shows_default(o, f) && job_option_format_default(o, &value)) {
        visit(arg, o, value.data, true);
    }
    strbuf_free(&value);
}

void job_options_visit(const struct job_option *options, const ProtobufCMessage *root,
                       job_option_visitor *visit, void *arg)
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        visit_option(o, root, visit, arg);
    }
}

/* ---- help ---- */

const char *job_list_separator(size_t i, bool last)
{
    return i == 0 ? "" : last ? " or " : ", ";
}

const char *job_option_get_word(const struct job_option *o, size_t i)
{
    if (o->type->get_word != NULL) {
        return o->type->get_word(i);
    }
    for (size_t k = 0; o->words != NULL && o->words[k] != NULL; k++) {
        if (k == i) {
            return o->words[k];
        }
    }
    return NULL;
}

void job_option_write_words(const struct job_option *o, struct strbuf *out)
{
    for (size_t i = 0; job_option_get_word(o, i) != NULL; i++) {
        strbuf_puts(out, job_list_separator(i, job_option_get_word(o, i + 1) == NULL));
        strbuf_puts(out, job_option_get_word(o, i));
    }
}

void job_option_write_help(const struct job_option *o, struct strbuf *out)
{
    struct strbuf part = {0};
    strbuf_puts(out, o->help);
    write_forms(o, &part);
    if (part.len > 0) {
        strbuf_printf(out, ": %s", part.data);
    }
    strbuf_free(&part);
    if (job_option_format_default(o, &part)) {
        strbuf_printf(out, " (default: %s)", part.data);
    }
    strbuf_puts(out, (o->flags & JOB_OPTION_REPEATED) != 0 ? "; may be repeated" : "");
    strbuf_free(&part);
}
