import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Creates clients of one broker, with short timeouts, because some calls end with one. */
record Clients(String address) {
    private static final int CREATE_TRIES = 100;

    private Map<String, Object> settings(Map<String, String> more) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", address);
        settings.put("client.id", "ecosystem");
        settings.put("request.timeout.ms", "4000");
        settings.putAll(more);
        return settings;
    }

    Admin admin(Map<String, String> more) {
        Map<String, Object> settings = settings(Map.of("default.api.timeout.ms", "5000"));
        settings.putAll(more);
        return Admin.create(settings);
    }

    /** Creates a topic and waits until the broker knows it: Kafka responds earlier. */
    void create(Admin admin, NewTopic topic) throws Exception {
        admin.createTopics(List.of(topic)).all().get();
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic.name());
        for (int tries = 0; ; tries++) {
            try {
                admin.describeConfigs(List.of(resource)).all().get();
                return;
            } catch (ExecutionException error) {
                if (tries == CREATE_TRIES) {
                    throw error;
                }
                Thread.sleep(100);
            }
        }
    }

    KafkaProducer<String, String> producer(Map<String, String> more) {
        Map<String, Object> settings = settings(Map.of("max.block.ms", "4000", "delivery.timeout.ms", "5000"));
        settings.putAll(more);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    KafkaShareConsumer<String, String> shareConsumer(String group, Map<String, String> more) {
        Map<String, Object> settings = settings(more);
        settings.put("group.id", group);
        return new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    KafkaConsumer<String, String> consumer(Map<String, String> more) {
        Map<String, Object> settings = settings(Map.of("default.api.timeout.ms", "5000", "auto.offset.reset", "earliest",
            "enable.auto.commit", "false"));
        settings.putAll(more);
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }
}
