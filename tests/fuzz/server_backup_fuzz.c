/* What a restore reads. The first byte selects a state's content, a section, a header or a name,
 * the entries that a node has captured, or a restore point's content or body. All are given
 * decrypted, so that authentication does not end every run. */
#include "fuzz.h"

#include "server/tiering/shard/tail.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/store/backup_point.h"
#include "server/tiering/store/capture_entries.h"
#include "server/tiering/store/store_claim.h"

static void prepare_image(struct controller_machine *machine, struct backup_catalog catalog)
{
    struct planner_cluster planner = {.nodes = {{.id = 1, .member = true}}, .n_nodes = 1};
    struct backup_table omitted = {0};
    const struct restore_options plan = {
        .table = &catalog.table, .omitted = &omitted, .attempts = 1, .planner = &planner};
    if (restore_image_prepare(machine, &plan)) {
        cluster_map_unref(controller_machine_map(machine));
    }
    controller_machine_free(machine);
    backup_catalog_deinit(&catalog);
    backup_table_deinit(&omitted);
}

static void read_content(const uint8_t *p, size_t n)
{
    struct controller_machine *machine;
    struct backup_catalog catalog;
    if (backup_content_decode(p, n, &machine, &catalog) == NULL) {
        prepare_image(machine, catalog);
    }
}

static void read_point(const uint8_t *p, size_t n)
{
    struct backup_point_content content;
    if (backup_point_decode_content(p, n, &content) == NULL) {
        prepare_image(content.machine, content.catalog);
    }
}

/* The private snapshot with its length, and then the uncompressed body. */
static void read_point_body(const uint8_t *p, size_t n)
{
    struct cursor c = {.p = p, .left = n};
    struct crypt_bytes snapshot = backup_take_sized(&c);
    struct backup_point_content content;
    if (!c.bad &&
        backup_point_decode_body(snapshot, (struct crypt_bytes){c.p, c.left}, &content) == NULL) {
        prepare_image(content.machine, content.catalog);
    }
}

static void read_section(const uint8_t *p, size_t n)
{
    struct shard_state state;
    struct tail_chain chain = {0};
    shard_state_init(&state);
    if (tail_section_decode(p, n, &state, &chain)) {
        uint64_t end = chain.n > 0 ? chain.pieces[chain.n - 1].ref.to : state.manifest.stored;
        sluice_assert(end == state.next);
    }
    tail_chain_deinit(&chain);
    shard_state_deinit(&state);
}

static void read_header(const uint8_t *p, size_t n)
{
    struct backup_state_header header;
    if (backup_state_read_header(p, n, &header) == NULL) {
        sluice_assert(header.box + KEY_SHARE <= p + n);
    }
    sluice_assert(store_claim_round_ms(p, n) <= 60000);
}

static void read_name(const uint8_t *p, size_t n)
{
    char *text = fuzz_text(p, n), again[OBJECT_NAME_MAX];
    struct backup_state_name name;
    struct backup_point point;
    uint64_t round;
    if (backup_point_parse(text, &point)) {
        backup_point_format(&point, again);
        sluice_assert(strcmp(text, again) == 0);
    } else if (backup_state_name_parse(text, &name)) {
        backup_state_name_format(&name, again);
        sluice_assert(strcmp(text, again) == 0 && !tail_name_parse(text, &round));
    } else if (tail_name_parse(text, &round)) {
        sluice_assert(strncmp(text, STORE_TAILS, strlen(STORE_TAILS)) == 0);
    }
    free(text);
}

static void read_entries(const uint8_t *p, size_t n)
{
    struct backup_table table = {0};
    capture_entries_decode(&table, p, n);
    backup_table_deinit(&table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const readers[])(const uint8_t *,
                                   size_t) = {read_content, read_section, read_header,    read_name,
                                              read_entries, read_point,   read_point_body};
    if (size > 0) {
        uint8_t *p = fuzz_copy(data + 1, size - 1);
        readers[data[0] % ARRAY_LEN(readers)](p, size - 1);
        free(p);
    }
    return 0;
}
