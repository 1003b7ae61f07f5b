/* DATA/cluster-settings. The input is the part between the file's header and its checksum. */
#include "fuzz.h"

#include "proto/crc32c.h"
#include "server/control/config/config_rules.h"
#include "server/node/config_file.h"

static void decide_and_apply(const struct map_config *stored)
{
    static struct settings settings;
    settings_defaults(&settings);
    Sluice__ClusterConfig *config = config_load(stored);
    config_record_files(config, 1, &settings);
    config_decide(config, &(uint32_t){1}, 1, true);
    config_apply(config, &settings);
    config_free(config);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t cluster_id[16];
    struct out_buffer in = {0}, out = {0};
    out_bytes(&in, "SLCF\1", 5);
    out_bytes(&in, cluster_id, sizeof cluster_id);
    out_append(&in, data, size);
    out_u32(&in, crc32c(0, in.data, in.len));
    uint8_t *copy = fuzz_copy(in.data, in.len);
    struct map_config *stored = config_file_decode(cluster_id, copy, in.len);
    if (stored != NULL) {
        config_file_encode(cluster_id, stored, &out);
        sluice_assert(out.len == in.len && memcmp(out.data, in.data, in.len) == 0);
        decide_and_apply(stored);
        map_config_unref(stored);
    }
    free(copy);
    out_free(&in);
    out_free(&out);
    return 0;
}
