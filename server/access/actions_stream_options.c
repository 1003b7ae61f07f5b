/* actions_stream_options.c: see actions_stream_options.h. */
#include "server/access/actions_stream_options.h"

#include <string.h>

#include "proto/base.h"
#include "proto/stream_options.h"
#include "proto/util/array.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

static bool is_removed(const struct stream_option *o, const Sluice__TopicSettings *t)
{
    return o->config != NULL && t != NULL &&
           (t->replace || str_in_list(o->config, (const char *const *)t->unset, t->n_unset));
}

void actions_require_stream_options(struct actions *a, const Sluice__StreamUpdate *m)
{
    struct strbuf detail = strbuf_fixed(a->detail, sizeof a->detail);
    size_t n = 0;
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        uint64_t value;
        bool is_set = stream_option_get(o, m, &value);
        if (is_set && o->label != NULL) {
            strbuf_printf(&detail, "%s%s", detail.len > 0 ? ", " : "", o->label);
            if (o->type != STREAM_OPTION_SWITCH) {
                char text[STREAM_OPTION_TEXT_MAX];
                strbuf_printf(&detail, " %s", stream_option_format(o, value, text));
            }
        }
        /* As in Kinesis, UpdateStreamMode can also set the warm throughput. */
        bool is_implied = m->mode != 0 && o->given != NULL && strcmp(o->given, "warm") == 0;
        if (o->permission != NULL && (is_set || is_removed(o, m->topic)) && !is_implied &&
            !ARRAY_HAS(a->derived, n, .any[0].name, o->permission)) {
            sluice_assert(n < ARRAY_LEN(a->derived) && a->n < ARRAY_LEN(a->all));
            a->derived[n] = (struct action_choice){{{o->permission, ACTION_ON_STREAM}}};
            a->all[a->n++] = &a->derived[n++];
        }
    }
}
