import software.amazon.kinesis.leases.LeaseManagementConfig;

/** Version-specific settings. KCL 2 needs none. */
final class Version {
    static void set(LeaseManagementConfig leases) {}

    private Version() {}
}
