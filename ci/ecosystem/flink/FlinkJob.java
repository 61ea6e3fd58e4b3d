import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.client.cli.CliArgsException;
import org.apache.flink.client.cli.CliFrontendParser;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Counts numbers by their remainder in a MiniCluster, and writes each number with its count:
 * {@code FlinkJob ADDRESS DIRECTORY NAMING INPUT OUTPUT KEYS [OPTION...]}. The options are those with which {@code flink run} restores
 * state. The system properties {@code sink.uid} and {@code sink.prefix} rename the sink and its transactional ids, and
 * {@code flink.NAME} replaces the setting NAME.
 */
public final class FlinkJob {
    /** With two, a kill finds one transaction committed, so that its commit is repeated, and one still open. */
    private static final int TASKS = 2;
    /** Within Kafka's limit, and too long to end a transaction that the sink fails to abort. */
    private static final Duration TRANSACTION_TIMEOUT = Duration.ofMinutes(15);
    private static final String SETTING_PREFIX = "flink.";

    private FlinkJob() {
    }

    public static void main(String[] arguments) throws Exception {
        String address = arguments[0];
        String directory = arguments[1];
        int keys = Integer.parseInt(arguments[5]);
        String[] options = Arrays.copyOfRange(arguments, 6, arguments.length);
        var environment = StreamExecutionEnvironment.createLocalEnvironment(TASKS, settings(directory, options));
        environment.fromSource(source(address, arguments[3]), WatermarkStrategy.noWatermarks(), "numbers").uid("numbers")
            .keyBy(number -> Long.parseLong(number) % keys, Types.LONG)
            .map(new Count()).uid("counts")
            .sinkTo(new HeldSink(sink(address, arguments[4], arguments[2]), directory)).uid(System.getProperty("sink.uid", "results"));
        environment.execute();
    }

    private static Configuration settings(String directory, String[] options) throws CliArgsException {
        Configuration settings = Configuration.fromMap(Map.of(
            "execution.checkpointing.interval", "500 ms",
            "execution.checkpointing.dir", "file://" + directory + "/checkpoints",
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
            "restart-strategy.type", "fixed-delay",
            "restart-strategy.fixed-delay.attempts", "10",
            "rest.bind-address", "127.0.0.1",
            "jobmanager.bind-host", "127.0.0.1",
            "taskmanager.bind-host", "127.0.0.1"));
        for (String name : System.getProperties().stringPropertyNames()) {
            if (name.startsWith(SETTING_PREFIX)) {
                settings.setString(name.substring(SETTING_PREFIX.length()), System.getProperty(name));
            }
        }
        var line = CliFrontendParser.parse(CliFrontendParser.getRunCommandOptions(), options, false);
        SavepointRestoreSettings.toConfiguration(CliFrontendParser.createSavepointRestoreSettings(line), settings);
        return settings;
    }

    private static KafkaSource<String> source(String address, String topic) {
        return KafkaSource.<String>builder()
            .setBootstrapServers(address)
            .setTopics(topic)
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
    }

    private static KafkaSink<String> sink(String address, String topic, String naming) {
        return KafkaSink.<String>builder()
            .setBootstrapServers(address)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(System.getProperty("sink.prefix", "flink"))
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(naming))
            .setProperty("transaction.timeout.ms", String.valueOf(TRANSACTION_TIMEOUT.toMillis()))
            // The keys spread each transaction over the partitions.
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic(topic)
                .setKeySerializationSchema(new SimpleStringSchema()).setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
    }

    private static final class Count extends RichMapFunction<String, String> {
        private transient ValueState<Long> count;

        @Override
        public void open(OpenContext context) {
            count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
        }

        @Override
        public String map(String number) throws Exception {
            count.update(count.value() == null ? 1 : count.value() + 1);
            return number + " " + count.value();
        }
    }
}
