/* sluice key ...: KMS keys of the cluster. */
#include "client/cli/cli.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/crypt.h"
#include "proto/util/err.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

/* ---- output ---- */

static const char *status_text(int status)
{
    static const char *const texts[] = {"UNKNOWN", "ENABLED", "DISABLED", "PENDING_DELETION", "PENDING_IMPORT"};
    return texts[status >= 0 && status < (int)ARRAY_LEN(texts) ? status : 0];
}

/* null: never. */
static json_t *time_json(uint64_t ms)
{
    char text[32];
    cli_time_text(ms, text);
    return ms != 0 ? json_string(text) : json_null();
}

static json_t *key_json(const Sluice__KeyInfo *k)
{
    char id[37];
    cli_uuid(&k->id, id);
    json_t *versions = json_array(), *aliases = json_array();
    for (size_t i = 0; i < k->n_versions; i++) {
        json_array_append_new(versions, json_pack("{s:i, s:o}", "version", (int)k->versions[i]->version, "created", time_json(k->versions[i]->made_ms)));
    }
    for (size_t i = 0; i < k->n_aliases; i++) {
        json_array_append_new(aliases, json_string(k->aliases[i]));
    }
    json_t *policy = json_loads(k->policy, 0, NULL);
    return json_pack("{s:s, s:s, s:o, s:b, s:s, s:o, s:o, s:o, s:i, s:o, s:o, s:s, s:o, s:o}", "id", id, "status", status_text((int)k->status), "aliases", aliases, "own", k->own, "material",
                     k->external ? "imported" : "made", "created", time_json(k->created_ms), "deleted_at", time_json(k->delete_ms), "expires_at", time_json(k->expires_ms), "rotate_days",
                     (int)k->rotate_days, "rotated_at", time_json(k->rotate_ms), "versions", versions, "description", k->description, "tags", cli_tags_json(k->tags, k->n_tags), "policy",
                     policy != NULL ? policy : json_null());
}

static void print_key(const Sluice__KeyInfo *k)
{
    char id[37], time[32];
    cli_uuid(&k->id, id);
    cli_time_text(k->created_ms, time);
    printf("id          %s%s\nstatus      %s\n", id, k->own ? " (the cluster's own)" : "", status_text((int)k->status));
    for (size_t i = 0; i < k->n_aliases; i++) {
        printf("%-12s%s\n", i == 0 ? "aliases" : "", k->aliases[i]);
    }
    if (k->description[0] != '\0') {
        printf("description %s\n", k->description);
    }
    printf("created     %s\nmaterial    %s, %zu version%s\n", time, k->external ? "imported" : "made by the cluster", k->n_versions, k->n_versions == 1 ? "" : "s");
    const struct { const char *name; uint64_t ms; } times[] = {{"expires", k->expires_ms}, {"is deleted", k->delete_ms}, {"rotates", k->rotate_ms}};
    for (size_t i = 0; i < ARRAY_LEN(times); i++) {
        if (times[i].ms != 0) {
            cli_time_text(times[i].ms, time);
            printf("%-12s%s%s", times[i].name, time, i == 2 ? "" : "\n");
        }
    }
    if (k->rotate_ms != 0 && k->rotate_days == 0) {
        puts(", once");
    } else if (k->rotate_ms != 0) {
        printf(", every %u days\n", k->rotate_days);
    }
    for (size_t i = 0; i < k->n_tags; i++) {
        printf("%-12s%s = %s\n", i == 0 ? "tags" : "", k->tags[i]->key, k->tags[i]->value);
    }
}

/* ---- looking ---- */

static int fetch(struct cli *c, const char *key, Sluice__KeyListReply **reply)
{
    Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
    m.key = TEXT(key);
    int status = cli_request(c, FRAME_KEY_LIST, &m.base, NULL, reply);
    if (status == CLI_DONE && (*reply)->trouble[0] != '\0') {
        fprintf(stderr, "sluice: the node that answers cannot use the keys now: %s\n", (*reply)->trouble);
    }
    return status;
}

static int list(struct cli *c)
{
    Sluice__KeyListReply *reply;
    int status = fetch(c, "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *all = json_array();
    struct cli_table t = {.columns = 4};
    cli_table_cell(&t, "ID");
    cli_table_cell(&t, "STATUS");
    cli_table_cell(&t, "VERSIONS");
    cli_table_cell(&t, "ALIAS");
    for (size_t i = 0; i < reply->n_keys; i++) {
        const Sluice__KeyInfo *k = reply->keys[i];
        char id[37];
        cli_uuid(&k->id, id);
        json_array_append_new(all, key_json(k));
        cli_table_cell(&t, "%s", id);
        cli_table_cell(&t, "%s", status_text((int)k->status));
        cli_table_cell(&t, "%zu", k->n_versions);
        cli_table_cell(&t, "%s%s", k->n_aliases > 0 ? k->aliases[0] : "", k->n_aliases > 1 ? ", ..." : "");
    }
    cli_free(reply);
    return cli_print_list(c, all, &t);
}

const struct cli_command cli_key_list = {"key", "list", "", 0, 0, "List the keys that encrypt records.", {{.name = NULL}}, list};

static int describe(struct cli *c)
{
    Sluice__KeyListReply *reply;
    int status = fetch(c, c->words[0], &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (reply->n_keys == 0) {
        status = cli_error("the node's answer names no key");
    } else if (c->json) {
        cli_print_json(key_json(reply->keys[0]));
    } else {
        print_key(reply->keys[0]);
    }
    cli_free(reply);
    return status;
}

const struct cli_command cli_key_describe = {"key", "describe", "KEY", 1, 1, "Show a key. KEY is its id, ARN or alias.", {{.name = NULL}}, describe};

/* ---- changing ---- */

/* done: what has happened, said on stderr before the key's name. */
static int change(struct cli *c, Sluice__KeyChange *m, const char *done)
{
    Sluice__KeyReply *reply;
    int status = cli_request(c, FRAME_KEY_CHANGE, &m->base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(reply->key != NULL ? key_json(reply->key) : json_object());
    } else {
        fprintf(stderr, "%s %s\n", done, m->alias[0] != '\0' ? m->alias : m->key);
    }
    cli_free(reply);
    return CLI_DONE;
}

static int change_simply(struct cli *c, Sluice__KeyChange__Kind kind, const char *done)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.key = TEXT(c->words[0]);
    return change(c, &m, done);
}

static int enable(struct cli *c) { return change_simply(c, SLUICE__KEY_CHANGE__KIND__ENABLE, "enabled"); }
static int disable(struct cli *c) { return change_simply(c, SLUICE__KEY_CHANGE__KIND__DISABLE, "disabled"); }
static int rotate(struct cli *c) { return change_simply(c, SLUICE__KEY_CHANGE__KIND__ROTATE, "rotated"); }
static int cancel(struct cli *c) { return change_simply(c, SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION, "kept, and disabled:"); }
static int drop(struct cli *c) { return change_simply(c, SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL, "dropped the material of"); }

const struct cli_command cli_key_enable = {"key", "enable", "KEY", 1, 1, "Enable a disabled key.", {{.name = NULL}}, enable};
const struct cli_command cli_key_disable = {"key", "disable", "KEY", 1, 1, "Disable a key. Nobody can read or write the streams that it encrypts until it is enabled again.", {{.name = NULL}}, disable};
const struct cli_command cli_key_rotate = {"key", "rotate", "KEY", 1, 1, "Rotate a key now. New records are encrypted with new material, and old records stay readable.", {{.name = NULL}}, rotate};
const struct cli_command cli_key_cancel = {"key", "cancel-deletion", "KEY", 1, 1, "Cancel the deletion of a key. The key stays disabled.", {{.name = NULL}}, cancel};
const struct cli_command cli_key_drop = {"key", "drop-material", "KEY", 1, 1, "Delete the imported material of a key. The key cannot be used until you import the same material again.", {{.name = NULL}}, drop};

static int renew(struct cli *c)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RENEW;
    m.key = TEXT("alias/aws/kinesis");
    return change(c, &m, "new vaults, a new root and new material for all keys are on their way, beginning with");
}

const struct cli_command cli_key_renew = {
    "key", "renew", "", 0, 0,
    "Renew the vaults of all nodes and the material of all keys. Do this if somebody may have copied a vault: the "
    "copy cannot open what is encrypted later. Stored records stay readable.", {{.name = NULL}}, renew};

static int rotation(struct cli *c)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    uint64_t days;
    if ((cli_value(c, "days") == NULL) == !cli_flag(c, "off")) {
        return cli_usage(c, "either --days or --off is needed");
    }
    if (!cli_number(c, "days", 0, 90, 2560, &days)) {
        return CLI_USAGE;
    }
    m.kind = SLUICE__KEY_CHANGE__KIND__ROTATION;
    m.key = TEXT(c->words[0]);
    m.days = (uint32_t)days;
    return change(c, &m, days != 0 ? "rotates by itself:" : "rotates no more by itself:");
}

const struct cli_command cli_key_rotation = {
    "key", "rotation", "KEY", 1, 1, "Turn the automatic rotation of a key on or off.",
    {{"days", "N", "rotate the key every N days, 90 to 2560"},
     {"off", NULL, "do not rotate the key automatically"}},
    rotation};

static int delete(struct cli *c)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    uint64_t days;
    if (!cli_number(c, "days", 30, 7, 30, &days)) {
        return CLI_USAGE;
    }
    m.kind = SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION;
    m.key = TEXT(c->words[0]);
    m.days = (uint32_t)days;
    char done[64];
    snprintf(done, sizeof done, "in %u days it is deleted for ever:", m.days);
    return change(c, &m, done);
}

const struct cli_command cli_key_delete = {
    "key", "delete", "KEY", 1, 1, "Disable a key and delete it after some days. After that nobody can ever read what it has encrypted.",
    {{"days", "N", "days until the key is deleted, 7 to 30 (default 30)"}},
    delete};

/* An alias may be given without "alias/". */
static char *alias_name(const char *name)
{
    size_t size = strlen(name) + sizeof "alias/";
    char *full = xmalloc(size);
    snprintf(full, size, "%s%s", strncmp(name, "alias/", 6) == 0 ? "" : "alias/", name);
    return full;
}

static int set_alias(struct cli *c, const char *name, const char *key, Sluice__KeyChange__Kind kind)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.key = TEXT(key);
    m.alias = alias_name(name);
    int status = change(c, &m, kind == SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE ? "deleted" : "set");
    free(m.alias);
    return status;
}

static int alias(struct cli *c)
{
    bool gone = cli_flag(c, "delete");
    if (gone == (c->n_words == 2) || (gone && cli_flag(c, "move"))) {
        return cli_usage(c, gone ? "--delete takes the alias alone" : "a key is needed, too");
    }
    return set_alias(c, c->words[0], gone ? "" : c->words[1],
                     gone ? SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE : cli_flag(c, "move") ? SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE : SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE);
}

const struct cli_command cli_key_alias = {
    "key", "alias", "ALIAS [KEY]", 1, 2, "Create, move or delete an alias of a key.",
    {{"move", NULL, "the alias exists; let it name this key from now on"},
     {"delete", NULL, "delete the alias; the key stays"}},
    alias};

/* Asked first: a key cannot be taken back at once. False: told on stderr. */
static bool alias_is_free(struct cli *c, const char *name)
{
    Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
    Sluice__KeyListReply *reply = NULL;
    char why[ERR_MAX];
    int code = 0;
    m.key = alias_name(name);
    if (strncmp(m.key, "alias/aws/", 10) == 0) {
        cli_error("names that begin with alias/aws/ are not given");
    } else if ((code = cli_ask(c, FRAME_KEY_LIST, &m.base, NULL, &reply, why, sizeof why)) == 0) {
        cli_error("there is an alias %s already", m.key);
    } else if (code != SLUICE_E_KEY_NOT_FOUND) {
        cli_error("%s", why);
    }
    cli_free(reply);
    free(m.key);
    return code == SLUICE_E_KEY_NOT_FOUND;
}

static int create(struct cli *c)
{
    struct cli_tags tags;
    if (cli_value(c, "alias") != NULL && !(cli_open(c) && alias_is_free(c, cli_value(c, "alias")))) {
        return CLI_FAILED;
    }
    if (!cli_tags(c, "tags", true, &tags)) {
        return CLI_USAGE;
    }
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.description = TEXT(cli_value(c, "description") != NULL ? cli_value(c, "description") : "");
    m.external = cli_flag(c, "external");
    m.n_tags = tags.n;
    m.tags = tags.list;
    Sluice__KeyReply *reply;
    int status = cli_request(c, FRAME_KEY_CHANGE, &m.base, NULL, &reply);
    cli_tags_free(&tags);
    if (status != CLI_DONE) {
        return status;
    }
    if (reply->key == NULL) {
        cli_free(reply);
        return cli_error("the node's answer names no key");
    }
    char id[37];
    cli_uuid(&reply->key->id, id);
    if (cli_value(c, "alias") != NULL) {
        status = set_alias(c, cli_value(c, "alias"), id, SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE);
        if (status != CLI_DONE) {
            cli_error("the key %s was created without its alias", id);
        }
    } else if (c->json) {
        cli_print_json(key_json(reply->key));
    }
    if (!c->json) {
        puts(id);
    }
    cli_free(reply);
    return status;
}

const struct cli_command cli_key_create = {
    "key", "create", "", 0, 0, "Create a key and print its id.",
    {{"alias", "NAME", "another name of the key: alias/NAME"},
     {"description", "TEXT", "purpose of the key"},
     {"tags", "KEY=VALUE,...", "tags to set"},
     {"external", NULL, "the key gets its material by 'sluice key import'"}},
    create};

/* ---- importing ---- */

/* 32 bytes, no more and no less. False: told on stderr. */
static bool read_material(const char *file, uint8_t out[CRYPT_KEY])
{
    FILE *f = strcmp(file, "-") == 0 ? stdin : fopen(file, "re");
    if (f == NULL) {
        cli_error("cannot open %s: %s", file, strerror(errno));
        return false;
    }
    uint8_t bytes[CRYPT_KEY + 1];
    setvbuf(f, NULL, _IONBF, 0); /* no copy of the secret stays in a buffer */
    bool ok = fread(bytes, 1, sizeof bytes, f) == CRYPT_KEY;
    memcpy(out, bytes, CRYPT_KEY);
    explicit_bzero(bytes, sizeof bytes);
    if (f != stdin) {
        fclose(f);
    }
    if (!ok) {
        explicit_bzero(out, CRYPT_KEY);
        cli_error("%s must hold the key itself, 32 bytes: no text of it in digits or base64, and no newline", file);
    }
    return ok;
}

static int import(struct cli *c)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    const char *expires = cli_value(c, "expires");
    if (expires != NULL && !cli_parse_time(c, expires, &m.expires_ms)) {
        return cli_usage(c, "--expires: a time is needed, not '%s'", expires);
    }
    uint8_t to[CRYPT_PUBLIC], material[CRYPT_KEY], once[CRYPT_KEY], box[CRYPT_KEY + CRYPT_BOX];
    if (!read_material(c->words[1], material)) { /* first: the import key is good for a while only */
        return CLI_FAILED;
    }
    Sluice__KeyListReply *reply;
    int status = fetch(c, c->words[0], &reply);
    if (status != CLI_DONE) {
        explicit_bzero(material, sizeof material);
        return status;
    }
    bool open = reply->import_key.len == sizeof to;
    if (open) {
        memcpy(to, reply->import_key.data, sizeof to);
    }
    cli_free(reply);
    if (!open) {
        explicit_bzero(material, sizeof material);
        return cli_error("the node that answers cannot take material now");
    }
    env_random(c->env, once, sizeof once);
    bool closed = crypt_box_close(once, to, "import", (struct crypt_bytes){material, sizeof material}, box);
    explicit_bzero(material, sizeof material);
    explicit_bzero(once, sizeof once);
    if (!closed) {
        return cli_error("the node's import key is none");
    }
    m.kind = SLUICE__KEY_CHANGE__KIND__IMPORT;
    m.key = TEXT(c->words[0]);
    m.material = (ProtobufCBinaryData){.len = sizeof box, .data = box};
    return change(c, &m, "imported the material of");
}

const struct cli_command cli_key_import = {
    "key", "import", "KEY FILE", 2, 2, "Import the material of a key that was created with --external. FILE has 32 bytes; - is the standard input. The material travels encrypted.",
    {{"expires", "TIME", "time at which the cluster deletes the material, as 2027-01-31T12:00:00Z (default: never)"}},
    import};
