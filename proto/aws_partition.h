/* aws_partition.h: maps a region to its AWS partition, the second field of an ARN: "aws", "aws-cn",
 * "aws-us-gov" and so on. */
#ifndef SLUICE_AWS_PARTITION_H
#define SLUICE_AWS_PARTITION_H

/* Returns the region's partition as a static string. An unknown region belongs to "aws". */
const char *aws_partition(const char *region);

#endif
