import software.amazon.kinesis.leases.LeaseManagementConfig;

/** Settings that exist only in KCL 3. */
final class Version {
    static void set(LeaseManagementConfig leases) {
        // otherwise KCL queries the EC2 metadata address
        leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
        if (!Boolean.getBoolean("defaults")) {
            leases.dynamoDbLockBasedLeaderLeaseDurationInMillis(10000)
                .dynamoDbLockBasedLeaderHeartbeatPeriodInMillis(3000);
        }
    }

    private Version() {}
}
