/* policy_review.c: logs the stored policies and ACLs that would be refused if they were set now.
 * They come from earlier versions, or from their backups. The controller's leader checks them every
 * hour, a few in each tick.
 *
 * `cluster check` reports such trust policies and ACLs, the unsafe grants. They are therefore also
 * counted after each change, and logged at once if their number has changed. It also lists each
 * such policy, so all policies are checked continually while there is one. */
#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/unpack.h"
#include "proto/util/strbuf.h"
#include "server/access/action_spelling.h"
#include "server/access/kafka_acls.h"
#include "server/access/managed_policy.h"
#include "server/control/iam/iam_impl.h"
#include "server/policy/policy.h"

enum { INTERVAL_MS = 3600 * 1000, PAUSE_MS = 2000, TICK_BYTES = 32 << 10 };
enum { LISTING_BYTES_MAX = 64 << 10 };

struct policy_review {
    struct controller *c;
    const char *kind, *account, *name; /* of the object that is being checked */
    size_t bytes;                      /* parsed in this tick */
};

static bool reviews_all(const struct controller *c)
{
    return c->review.logs || c->review.listed != NULL;
}

static void list_document(const struct policy_review *x, const char *reason)
{
    char **listing = &x->c->review.listing;
    if (*listing != NULL && strlen(*listing) >= LISTING_BYTES_MAX) {
        return;
    }
    struct strbuf text = {0};
    strbuf_printf(&text, "%s%s=%s in account %s: %s\n", *listing != NULL ? *listing : "", x->kind,
                  x->name, x->account, reason);
    free(*listing);
    *listing = strbuf_detach(&text);
}

static void review_document(struct policy_review *x, const char *document, enum policy_use use)
{
    if (document == NULL) {
        return;
    }
    char err[ERR_MAX];
    x->bytes += strlen(document);
    struct policy *p =
        action_spelling_parse(document, use, aws_partition(x->c->settings->region), true, err);
    x->c->review.found += p == NULL && use == POLICY_OF_TRUST;
    if (p == NULL && reviews_all(x->c)) {
        for (char *at = err; *at != '\0'; at++) { /* the reason quotes the document */
            *at = (char)(*at == '"' || (uint8_t)*at < ' ' ? '\'' : *at);
        }
        list_document(x, err);
    }
    if (p == NULL && x->c->review.logs) {
        log_warn(x->c->o.log, "a stored policy does not work as written: replace it",
                 "account=%s %s=%s reason=\"%s\"", x->account, x->kind, x->name, err);
    }
    policy_free(p);
}

static void review_acls(struct policy_review *x, const struct access_object *o)
{
    Sluice__KafkaAcls *all =
        memchr(o->body, '=', o->n) != NULL ? kafka_acls_decode(o->name, o->body, o->n) : NULL;
    const char *namesake = NULL;
    for (size_t i = 0; all != NULL && i < all->n_acls && namesake == NULL; i++) {
        namesake = acls_find_namesake(x->c->map->access, o->account, o->name, all->acls[i]);
    }
    x->bytes += o->n;
    x->c->review.found += namesake != NULL;
    if (namesake != NULL && x->c->review.logs) {
        log_warn(x->c->o.log,
                 "a stored ACL does not work as written, but applies to another user: delete it",
                 "account=%s principal=\"User:%s\" applies_to=\"%s\"", o->account, namesake,
                 o->name);
    }
    sluice__kafka_acls__free_unpacked(all, NULL);
}

static void review_object(struct policy_review *x, const struct access_object *o)
{
    x->kind = o->type == ACCESS_ROLE ? "role" : "policy";
    x->account = o->account;
    x->name = o->name;
    if (o->type == ACCESS_KAFKA_ACLS) {
        review_acls(x, o);
    } else if (o->type == ACCESS_POLICY && reviews_all(x->c)) {
        char *document = managed_policy_copy_document(o->body, o->n);
        review_document(x, document, POLICY_OF_IDENTITY);
        free(document);
    } else if (o->type == ACCESS_ROLE) {
        Sluice__RoleInfo *role = sluice__role_info__unpack(unpack_memory(), o->n, o->body);
        review_document(x, role != NULL ? role->trust_policy : "", POLICY_OF_TRUST);
        for (size_t i = 0; role != NULL && reviews_all(x->c) && i < role->n_inline_policies; i++) {
            review_document(x, role->inline_policies[i]->value, POLICY_OF_IDENTITY);
        }
        sluice__role_info__free_unpacked(role, NULL);
    }
}

static void review_stream(struct policy_review *x, const struct map_stream *s)
{
    x->kind = "stream";
    x->account = s->account;
    x->name = s->name;
    review_document(x, map_stream_hidden(s) ? NULL : s->resource.policy, POLICY_OF_RESOURCE);
    x->kind = "consumer_of";
    for (unsigned i = 0; i < s->n_consumers; i++) {
        review_document(x, s->consumers[i].resource.policy, POLICY_OF_RESOURCE);
    }
}

static void review_key(struct policy_review *x, const struct cluster_key *k)
{
    char id[37];
    key_id_text(k->id, id);
    struct policy_review key = {.c = x->c, .kind = "key", .account = k->account, .name = id};
    review_document(&key, k->resource.policy, POLICY_OF_RESOURCE);
    x->bytes += key.bytes;
}

static bool is_review_due(const struct controller *c)
{
    const struct access_state *s = c->map != NULL ? c->map->access : NULL;
    return c->review.position > 0 || controller_now(c) >= c->review.log_after_ms ||
           (s != NULL && (s->version != c->review.version || c->review.listed != NULL) &&
            controller_now(c) >= c->review.after_ms);
}

static void end_review(struct controller *c)
{
    if (c->review.logs) {
        c->review.log_after_ms = controller_now(c) + INTERVAL_MS;
    } else if (c->review.found != c->review.unsafe) {
        c->review.log_after_ms = 0;
    }
    free(c->review.listed);
    c->review.listed = c->review.listing;
    c->review.listing = NULL;
    c->review.after_ms = controller_now(c) + PAUSE_MS;
    c->review.unsafe = c->review.found;
    c->review.position = c->review.found = 0;
}

void policy_review_step(struct controller *c)
{
    const struct cluster_map *map =
        settings_auth(c->settings) && is_review_due(c) ? controller_fresh_map(c) : NULL;
    if (map == NULL || map->access == NULL || map->keys == NULL) {
        return;
    }
    if (c->review.position == 0) {
        c->review.version = map->access->version;
        c->review.logs = controller_now(c) >= c->review.log_after_ms;
    }
    struct policy_review x = {.c = c};
    unsigned streams = map->access->n, keys = streams + map->n_streams;
    unsigned end = reviews_all(c) ? keys + map->keys->n_keys : streams;
    while (x.bytes < TICK_BYTES && c->review.position < end) {
        unsigned i = c->review.position++;
        if (i < streams) {
            review_object(&x, &map->access->objects[i]);
        } else if (i < keys) {
            review_stream(&x, cluster_map_at(map, i - streams));
        } else {
            review_key(&x, &map->keys->keys[i - keys]);
        }
    }
    if (c->review.position >= end) {
        end_review(c);
    }
}
