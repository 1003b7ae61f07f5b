/* aws_partition.c: see aws_partition.h. */
#include "proto/aws_partition.h"

#include <string.h>

#include "proto/base.h"

const char *aws_partition(const char *region)
{
    static const struct {
        const char *begins, *partition;
    } others[] = {
        {"cn-", "aws-cn"},         {"us-gov-", "aws-us-gov"}, {"us-iso-", "aws-iso"},
        {"us-isob-", "aws-iso-b"}, {"us-isof-", "aws-iso-f"}, {"eu-isoe-", "aws-iso-e"},
        {"eusc-", "aws-eusc"},
    };
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        if (strncmp(region, others[i].begins, strlen(others[i].begins)) == 0) {
            return others[i].partition;
        }
    }
    return "aws";
}
