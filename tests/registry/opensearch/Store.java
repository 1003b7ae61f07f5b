import java.util.List;
import java.util.Map;
import org.opensearch.common.settings.Settings;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.transport.Netty4Plugin;

/**
 * A single-node OpenSearch on 127.0.0.1 with only the HTTP plugin.
 * Usage: Store DIRECTORY HTTP-PORT TRANSPORT-PORT
 */
public class Store extends Node {
    Store(Settings settings) {
        super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "store"), List.of(Netty4Plugin.class), false);
    }

    public static void main(String[] args) throws Exception {
        Store store = new Store(Settings.builder()
                .put("path.home", args[0]).put("http.port", args[1]).put("transport.port", args[2]).put("network.host", "127.0.0.1")
                .put("discovery.type", "single-node").put("transport.type", "netty4").put("http.type", "netty4")
                .put("cluster.routing.allocation.disk.threshold_enabled", false).put("action.auto_create_index", "logs*").build());
        store.start();
        Thread.currentThread().join();
    }
}
