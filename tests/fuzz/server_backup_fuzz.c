/* What a restore reads. The first byte selects a state's content, a section, a header or a name,
 * or else the entries that a node has captured. The first two are given decrypted, so that
 * authentication does not end every run. */
#include "fuzz.h"

#include "server/tiering/shard/tail.h"
#include "server/state/restore_image.h"
#include "server/tiering/store/backup_state.h"
#include "server/tiering/store/capture_entries.h"

static void read_content(const uint8_t *p, size_t n)
{
    struct controller_machine *machine;
    struct backup_catalog catalog;
    if (backup_content_decode(p, n, &machine, &catalog) != NULL) {
        return;
    }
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
}

static void read_name(const uint8_t *p, size_t n)
{
    char *text = fuzz_text(p, n), again[OBJECT_NAME_MAX];
    struct backup_state_name name;
    uint64_t round;
    if (backup_state_name_parse(text, &name)) {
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
    static void (*const readers[])(const uint8_t *, size_t) = {
        read_content, read_section, read_header, read_name, read_entries};
    if (size > 0) {
        uint8_t *p = fuzz_copy(data + 1, size - 1);
        readers[data[0] % ARRAY_LEN(readers)](p, size - 1);
        free(p);
    }
    return 0;
}
