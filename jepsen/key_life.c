/* key_life.c: see key_life.h. Each stream has a hand that makes one call at a time and repeats it until its outcome is known; so the changes of one key never overlap. */
#include "jepsen/key_life.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/crypt.h"
#include "storage/env.h"

enum { ID_TEXT = 37, CALL_MS = 10000, USE_MS = 5000, AGAIN_MS = 300, KEYS = 3, DOOMED = 3 /* each so manieth */, TURNS = 8 /* rotations between two changes of the main stream's key */ };

enum step { MAKE_STREAM, MAKE_KEY, ASK_IMPORT, IMPORT, ENCRYPT, ENCRYPTED, LIVE, DEAD };

/* What the key of an own stream goes through while it lives. */
static const enum check_key_call course[] = {CHECK_KEY_DISABLE, CHECK_KEY_ENABLE, CHECK_KEY_DELETE, CHECK_KEY_KEEP, CHECK_KEY_ENABLE};

struct own {
    struct key_life *life;
    unsigned number, at;          /* at: in the course */
    enum step step;
    char name[KEY_LIFE_NAME], key[ID_TEXT];
    struct env_timer next, use;
    bool calling;
    uint64_t began, changed;      /* began: when the present step was tried first, 0: it was not; changed: when the last change was answered */
    uint8_t import_to[CRYPT_PUBLIC], material[CRYPT_KEY];
    struct sluice_producer *producer;
    struct sluice_reader *reader;
    uint64_t uses, use_began;
    struct key_life_record put, last; /* being put; the last one that was acknowledged, number 0: none yet */
    uint64_t last_offset;
};

/* The main stream's keys. */
struct rotor {
    char keys[KEYS][ID_TEXT];          /* the last one is the cluster's own */
    unsigned n, turn;
    enum check_key_call call;
    uint64_t began;               /* 0: no call is under way */
    struct env_timer next;
};

struct key_life {
    struct key_life_options o;
    struct env *env;
    struct rotor main;
    struct own *own[KEY_LIFE_STREAMS_MAX];
    unsigned n, open;
    bool stopping;
};

#define TEXT(s) ((char *)(uintptr_t)(s))

static uint64_t now(const struct key_life *k) { return k->o.now(k->o.arg); }

bool key_life_refused(int code) { return code >= SLUICE_E_KEY_NOT_FOUND && code <= SLUICE_E_KEY_UNAVAILABLE; }

void key_life_name(const char *stream, unsigned number, char out[KEY_LIFE_NAME]) { snprintf(out, KEY_LIFE_NAME, "%.120s-key-%u", stream, number); }

static void changed(struct key_life *k, const char *stream, enum check_key_call call, uint64_t began, enum check_result result)
{
    k->o.changed(k->o.arg, stream, &(struct check_key){.start = began, .end = now(k), .result = result, .call = call});
}

static void call(struct key_life *k, enum frame_kind kind, const ProtobufCMessage *m, sluice_call_cb cb, void *user)
{
    const struct sluice_call_options o = {.timeout_ms = CALL_MS};
    k->open++;
    sluice_assert(sluice_call(k->o.client, kind, m, &o, cb, user) == 0);
}

/* The key's id as AWS writes it: 8-4-4-4-12 digits. False: the answer names none. */
static bool take_id(const struct sluice_result *r, char out[ID_TEXT])
{
    const Sluice__KeyInfo *key = ((const Sluice__KeyReply *)r->reply)->key;
    for (size_t i = 0, n = 0; key != NULL && i < key->id.len && i < 16; i++) {
        n += (size_t)snprintf(out + n, ID_TEXT - n, "%s%02x", i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "", key->id.data[i]);
    }
    return key != NULL && key->id.len == 16;
}

/* ---- the main stream ---- */

static void rotate(struct env_timer *t);

static void rotated(const struct sluice_result *r, void *user)
{
    struct key_life *k = user;
    struct rotor *m = &k->main;
    k->open--;
    if (m->n < KEYS - 1) {
        m->n += r->code == 0 && take_id(r, m->keys[m->n]);
    } else {
        changed(k, k->o.stream, m->call, m->began, r->code == 0 ? CHECK_OK : r->outcome == SLUICE_UNKNOWN ? CHECK_INFO : CHECK_FAIL);
    }
    m->began = 0;
    if (!k->stopping) {
        env_timer_start_ms(&m->next, k->o.rotate_ms);
    }
}

static void rotate(struct env_timer *t)
{
    struct key_life *k = container_of(container_of(t, struct rotor, next), struct key_life, main);
    struct rotor *m = &k->main;
    if (k->stopping) {
        return;
    }
    m->began = now(k);
    unsigned turn = m->n < KEYS - 1 ? 0 : ++m->turn, which = turn / TURNS % KEYS;
    if (turn % TURNS == 1) {
        Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
        bool stop = which == KEYS - 1;
        update.name = TEXT(k->o.stream);
        update.encryption = stop ? SLUICE__STREAM_UPDATE__ENCRYPTION__STOP : SLUICE__STREAM_UPDATE__ENCRYPTION__START;
        update.key = stop ? update.key : m->keys[which];
        m->call = stop ? CHECK_KEY_STOP : CHECK_KEY_ENCRYPT;
        call(k, FRAME_STREAM_UPDATE, &update.base, rotated, k);
        return;
    }
    Sluice__KeyChange change = SLUICE__KEY_CHANGE__INIT;
    if (turn != 0) {
        change.kind = SLUICE__KEY_CHANGE__KIND__ROTATE;
        change.key = m->keys[turn % KEYS];
    }
    m->call = CHECK_KEY_ROTATE;
    call(k, FRAME_KEY_CHANGE, &change.base, rotated, k);
}

/* ---- puts and gets of an own stream ---- */

static void use_over(struct own *s, bool get, int code)
{
    struct key_life *k = s->life;
    k->open--;
    if (code == 0 || code == SLUICE_E_CORRUPT || key_life_refused(code)) {
        struct check_key_use u = {.start = s->use_began, .end = now(k), .put_at = get ? s->last.put_at : s->use_began, .code = code, .get = get};
        k->o.used(k->o.arg, s->name, &u);
    }
    if (!k->stopping) {
        env_timer_start_ms(&s->use, k->o.use_ms);
    }
}

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct own *s = user;
    if (r->code == 0) {
        s->last = s->put;
        s->last_offset = r->offset;
    }
    use_over(s, false, r->code);
}

static void get_over(struct own *s, int code)
{
    sluice_reader_close(s->reader);
    s->reader = NULL;
    use_over(s, true, code);
}

static void on_records(struct sluice_reader *reader, const struct sluice_records *b, void *user)
{
    (void)reader;
    struct own *s = user;
    bool same = b->n > 0 && b->v[0].offset == s->last_offset && b->v[0].data_len == sizeof s->last && memcmp(b->v[0].data, &s->last, sizeof s->last) == 0;
    get_over(s, same ? 0 : SLUICE_E_CORRUPT);
}

/* Damage on disks is a matter of other checks. */
static void on_ended(struct sluice_reader *reader, const struct sluice_read_end *end, void *user)
{
    (void)reader;
    get_over(user, key_life_refused(end->code) ? end->code : SLUICE_E_TIMEOUT);
}

static void use(struct env_timer *t)
{
    struct own *s = container_of(t, struct own, use);
    struct key_life *k = s->life;
    if (k->stopping) {
        return;
    }
    s->use_began = now(k);
    s->uses++;
    if (s->uses % 2 == 0 && s->last.number != 0) {
        const struct sluice_reader_options o = {.no_follow = true, .spread = s->uses % 4 == 0, .max_records = 1, .timeout_ms = USE_MS, .records = on_records, .ended = on_ended, .user = s};
        const struct sluice_position at = {.kind = SLUICE_AT_OFFSET, .offset = s->last_offset};
        sluice_assert(sluice_reader_open(k->o.client, s->name, 0, &at, &o, &s->reader) == 0);
    } else {
        s->put = (struct key_life_record){s->uses, s->use_began};
        const struct sluice_record r = {.key = "k", .key_len = 1, .data = &s->put, .data_len = sizeof s->put};
        if (sluice_producer_put(s->producer, &r, put_done, s) != 0) { /* it does not know the stream yet */
            env_timer_start_ms(t, k->o.use_ms);
            return;
        }
    }
    k->open++;
}

static void begin_to_use(struct own *s)
{
    const struct sluice_producer_options o = {.delivery_timeout_ms = USE_MS};
    sluice_assert(sluice_producer_open(s->life->o.client, s->name, &o, &s->producer) == 0);
    env_timer_start_ms(&s->use, s->life->o.use_ms);
}

/* ---- the life of an own stream's key ---- */

static void begin_own(struct key_life *k);

static bool doomed(const struct own *s) { return s->number % DOOMED == DOOMED - 1; }
static enum check_key_call change_of(const struct own *s) { return s->at < ARRAY_LEN(course) ? course[s->at] : CHECK_KEY_DESTROY; }

/* It came to `changed` as it is now; when the next change follows. */
static unsigned live_on(struct own *s, enum check_key_call call, uint64_t began)
{
    struct key_life *k = s->life;
    changed(k, s->name, call, began, CHECK_OK);
    s->changed = now(k);
    s->at = call != CHECK_KEY_ENCRYPT ? s->at + 1 : doomed(s) ? 2 : 0; /* who is destroyed in the end is not disabled before */
    s->at = s->at == ARRAY_LEN(course) && !doomed(s) ? 0 : s->at;
    s->step = call == CHECK_KEY_DESTROY ? DEAD : LIVE;
    if (s->step == DEAD) {
        begin_own(k);
    }
    return k->o.hold_ms;
}

static void import_told(struct own *s, const struct sluice_result *r)
{
    const Sluice__KeyListReply *reply = (const Sluice__KeyListReply *)r->reply;
    if (reply->import_key.len == sizeof s->import_to) {
        memcpy(s->import_to, reply->import_key.data, sizeof s->import_to);
        s->step = IMPORT;
    }
}

/* Takes the answer to the present step; returns when the next call is due, in ms. */
static unsigned step_on(struct own *s, const struct sluice_result *r)
{
    int code = r->code;
    uint64_t began = s->began;
    bool last = code == 0;
    switch (s->step) {
    case MAKE_STREAM:
        s->step = last || code == SLUICE_E_EXISTS ? MAKE_KEY : s->step;
        return AGAIN_MS;
    case MAKE_KEY:
        s->step = last && take_id(r, s->key) ? (doomed(s) ? ASK_IMPORT : ENCRYPT) : s->step;
        return AGAIN_MS;
    case ASK_IMPORT:
        if (last) {
            import_told(s, r);
        }
        return AGAIN_MS;
    case IMPORT: /* a new root has another key for it */
        s->step = last ? ENCRYPT : ASK_IMPORT;
        return AGAIN_MS;
    case ENCRYPT:
        s->step = last || code == SLUICE_E_NOT_ACTIVE ? ENCRYPTED : s->step;
        return AGAIN_MS;
    case ENCRYPTED: {
        const Sluice__StreamInfo *info = last ? ((const Sluice__StreamReply *)r->reply)->stream : NULL;
        if (info == NULL || info->status != SLUICE__STREAM_INFO__STATUS__ACTIVE) {
            return AGAIN_MS;
        }
        if (info->key[0] == '\0') { /* the call was lost, or this node has not heard of it */
            s->step = ENCRYPT;
            return AGAIN_MS;
        }
        begin_to_use(s);
        return live_on(s, CHECK_KEY_ENCRYPT, began) * (1 + (s->number + 1) % DOOMED); /* not all keys do the same at a time */
    }
    case LIVE: {
        enum check_key_call call = change_of(s);
        if ((call == CHECK_KEY_DELETE || call == CHECK_KEY_KEEP) && code == SLUICE_E_KEY_NOT_FOUND) { /* its day has come meanwhile */
            return live_on(s, CHECK_KEY_DESTROY, call == CHECK_KEY_KEEP ? s->changed : began);
        }
        if (last || (code == SLUICE_E_KEY_STATE && (call == CHECK_KEY_DELETE || call == CHECK_KEY_KEEP))) { /* an earlier try had done it */
            return live_on(s, call, began);
        }
        return AGAIN_MS;
    }
    default:
        return AGAIN_MS;
    }
}

static void answered(const struct sluice_result *r, void *user)
{
    struct own *s = user;
    struct key_life *k = s->life;
    enum step before = s->step;
    unsigned at = s->at;
    k->open--;
    s->calling = false;
    unsigned ms = step_on(s, r);
    bool one = s->step == ENCRYPT || s->step == ENCRYPTED; /* both are one change */
    s->began = before >= ENCRYPT && (one || (s->step == before && s->at == at)) ? s->began : 0;
    if (k->stopping && s->began != 0 && s->step == LIVE) {
        changed(k, s->name, change_of(s), s->began, CHECK_INFO);
    }
    if (!k->stopping && s->step != DEAD) {
        env_timer_start_ms(&s->next, ms);
    }
}

static void import_material(struct own *s)
{
    uint8_t once[CRYPT_KEY], box[CRYPT_KEY + CRYPT_BOX];
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    env_random(s->life->env, s->material, sizeof s->material);
    env_random(s->life->env, once, sizeof once);
    sluice_assert(crypt_box_close(once, s->import_to, "import", (struct crypt_bytes){s->material, sizeof s->material}, box));
    m.kind = SLUICE__KEY_CHANGE__KIND__IMPORT;
    m.key = s->key;
    m.material = (ProtobufCBinaryData){.len = sizeof box, .data = box};
    call(s->life, FRAME_KEY_CHANGE, &m.base, answered, s);
}

static void change_key(struct own *s)
{
    static const Sluice__KeyChange__Kind kinds[CHECK_KEY_CALLS] = {
        [CHECK_KEY_DISABLE] = SLUICE__KEY_CHANGE__KIND__DISABLE, [CHECK_KEY_ENABLE] = SLUICE__KEY_CHANGE__KIND__ENABLE, [CHECK_KEY_DELETE] = SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION,
        [CHECK_KEY_KEEP] = SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION, [CHECK_KEY_DESTROY] = SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL};
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kinds[change_of(s)];
    m.force = true;
    m.key = s->key;
    m.days = change_of(s) == CHECK_KEY_DELETE ? 7 : 0;
    call(s->life, FRAME_KEY_CHANGE, &m.base, answered, s);
}

static void step(struct env_timer *t)
{
    struct own *s = container_of(t, struct own, next);
    struct key_life *k = s->life;
    if (k->stopping) {
        return;
    }
    s->began = s->began != 0 ? s->began : now(k);
    s->calling = true;
    switch (s->step) {
    case MAKE_STREAM: {
        Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
        m.name = s->name;
        m.shards = 1;
        m.retention_hours = k->o.retention_hours;
        call(k, FRAME_STREAM_CREATE, &m.base, answered, s);
        break;
    }
    case MAKE_KEY: {
        Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
        m.external = doomed(s);
        call(k, FRAME_KEY_CHANGE, &m.base, answered, s);
        break;
    }
    case ASK_IMPORT: {
        Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
        m.key = s->key;
        call(k, FRAME_KEY_LIST, &m.base, answered, s);
        break;
    }
    case IMPORT:
        import_material(s);
        break;
    case ENCRYPT: {
        Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
        m.name = s->name;
        m.encryption = SLUICE__STREAM_UPDATE__ENCRYPTION__START;
        m.key = s->key;
        call(k, FRAME_STREAM_UPDATE, &m.base, answered, s);
        break;
    }
    case ENCRYPTED: {
        Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
        m.name = s->name;
        call(k, FRAME_STREAM_DESCRIBE, &m.base, answered, s);
        break;
    }
    default:
        change_key(s);
        break;
    }
}

/* ---- all ---- */

static void begin_own(struct key_life *k)
{
    if (k->n == k->o.streams_max || k->stopping) {
        return;
    }
    struct own *s = xcalloc(1, sizeof *s);
    *s = (struct own){.life = k, .number = k->n};
    key_life_name(k->o.stream, s->number, s->name);
    sluice_assert(env_timer_init(k->env, &s->next, step) == 0 && env_timer_init(k->env, &s->use, use) == 0);
    k->own[k->n++] = s;
    env_timer_start_ms(&s->next, 1);
}

struct key_life *key_life_start(struct env *env, const struct key_life_options *o)
{
    struct key_life *k = xcalloc(1, sizeof *k);
    k->o = *o;
    k->env = env;
    sluice_assert(o->streams <= o->streams_max && o->streams_max <= KEY_LIFE_STREAMS_MAX && env_timer_init(env, &k->main.next, rotate) == 0);
    snprintf(k->main.keys[KEYS - 1], sizeof k->main.keys[0], "alias/aws/kinesis");
    env_timer_start_ms(&k->main.next, 1);
    for (unsigned i = 0; i < o->streams; i++) {
        begin_own(k);
    }
    return k;
}

void key_life_stop(struct key_life *k)
{
    k->stopping = true;
    for (unsigned i = 0; i < k->n; i++) {
        struct own *s = k->own[i];
        if (!s->calling && s->began != 0 && s->step == LIVE) { /* it waited to be tried again */
            changed(k, s->name, change_of(s), s->began, CHECK_INFO);
        }
    }
}

unsigned key_life_open(const struct key_life *k) { return k->open; }
