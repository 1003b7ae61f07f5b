/* Fuzzes the readers of stored functions and layers, and applies the input to them as a change. */
#include "fuzz.h"

#include "proto/jobs/archives.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/layer.h"

static void read_job(const Sluice__JobInfo *job)
{
    struct archive_list stored;
    char name[JOB_NAME_MAX + 1], err[ERR_MAX];
    const char *qualifier = release_split_name(job->name, name);
    archives_list_stored(job, &stored);
    sluice_assert(archives_plan_move(&stored) <= stored.n);
    release_resolve(job, qualifier, 0, NULL);
    function_policy_fits(job, qualifier, err);
    layer_is_used_by(job, name, release_parse_number(qualifier));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[ERR_MAX];
    Sluice__JobInfo *job = sluice__job_info__unpack(NULL, size, data);
    Sluice__JobChange *change = sluice__job_change__unpack(NULL, size, data);
    if (job != NULL && job->function != NULL && change != NULL &&
        releases_check_change(change, err)) {
        releases_apply_change(job, change, err);
    }
    if (job != NULL) {
        read_job(job);
    }
    sluice__job_change__free_unpacked(change, NULL);
    sluice__job_info__free_unpacked(job, NULL);
    return 0;
}
