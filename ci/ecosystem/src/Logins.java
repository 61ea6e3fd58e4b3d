import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java client of ci/security. Each line of the standard input has a file with settings, and {@code produce} or {@code calls}.
 * The response is a line with the outcomes, separated by tabs. The topic and the group are called "allowed" or "secret".
 */
public final class Logins {
    private Logins() {
    }

    public static void main(String[] none) throws Exception {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            String[] words = line.split("\t");
            Properties config = new Properties();
            try (var file = Files.newInputStream(Path.of(words[0]))) {
                config.load(file);
            }
            System.out.println(words[1].equals("produce") ? outcome(() -> produce(config, "allowed")) : calls(config));
        }
        Runtime.getRuntime().halt(0);
    }

    private static String outcome(Callable<?> call) {
        try {
            Object result = call.call();
            return result == null ? "ok" : result.toString();
        } catch (Exception error) {
            Throwable cause = error;
            while (cause.getCause() != null && (cause instanceof ExecutionException || cause.getClass().getSimpleName().equals("KafkaException"))) {
                cause = cause.getCause();
            }
            return cause.getClass().getSimpleName();
        }
    }

    private static Void produce(Properties config, String topic) throws Exception {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, "value")).get();
            return null;
        }
    }

    private static Void consume(Properties config, String topic, String group) {
        Properties own = new Properties();
        own.putAll(config);
        own.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        try (var consumer = new KafkaConsumer<>(own, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            if (consumer.poll(Duration.ofSeconds(30)).isEmpty()) {
                throw new IllegalStateException("no record");
            }
            consumer.commitSync();
            return null;
        }
    }

    private static String calls(Properties config) {
        Map<String, Callable<?>> calls = new LinkedHashMap<>();
        try (Admin admin = Admin.create(config)) {
            for (String name : List.of("allowed", "secret", "missing")) {
                ofTopic(calls, admin, config, name);
                ofGroup(calls, admin, config, name);
            }
            ofCluster(calls, admin);
            return String.join("\t", calls.entrySet().stream().map(it -> it.getKey() + "=" + outcome(it.getValue())).toList());
        }
    }

    private static void ofTopic(Map<String, Callable<?>> calls, Admin admin, Properties config, String name) {
        var partition = new TopicPartition(name, 0);
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, name);
        var change = new AlterConfigOp(new ConfigEntry("retention.ms", "1"), AlterConfigOp.OpType.SET);
        var withOperations = new DescribeTopicsOptions().includeAuthorizedOperations(true);
        calls.put("produce to " + name, () -> produce(config, name));
        calls.put("consume " + name, () -> consume(config, name, "allowed"));
        calls.put("describe " + name, () -> new TreeSet<>(
            admin.describeTopics(List.of(name), withOperations).allTopicNames().get().get(name).authorizedOperations()));
        calls.put("create " + name, () -> admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get());
        calls.put("delete " + name, () -> admin.deleteTopics(List.of(name)).all().get());
        calls.put("grow " + name, () -> admin.createPartitions(Map.of(name, NewPartitions.increaseTo(2))).all().get());
        calls.put("configs of " + name, () -> admin.describeConfigs(List.of(resource)).all().get().size());
        calls.put("alter " + name, () -> admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get());
        calls.put("offsets of " + name, () -> admin.listOffsets(Map.of(partition, OffsetSpec.latest())).all().get().size());
        calls.put("trim " + name, () -> admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(1))).all().get());
        calls.put("producers of " + name, () -> admin.describeProducers(List.of(partition)).all().get().size());
        calls.put("commit for " + name,
            () -> admin.alterConsumerGroupOffsets("allowed", Map.of(partition, new OffsetAndMetadata(0))).all().get());
    }

    private static void ofGroup(Map<String, Callable<?>> calls, Admin admin, Properties config, String name) {
        var withOperations = new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true);
        calls.put("join group " + name, () -> consume(config, "allowed", name));
        calls.put("describe group " + name,
            () -> new TreeSet<>(admin.describeConsumerGroups(List.of(name), withOperations).all().get().get(name).authorizedOperations()));
        calls.put("offsets of group " + name, () -> admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get().keySet());
        calls.put("delete group " + name, () -> admin.deleteConsumerGroups(List.of(name)).all().get());
    }

    private static void ofCluster(Map<String, Callable<?>> calls, Admin admin) {
        var broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
        var withOperations = new DescribeClusterOptions().includeAuthorizedOperations(true);
        var credential = new UserScramCredentialUpsertion("admin", new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), "new");
        calls.put("list topics", () -> new TreeSet<>(admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get()));
        calls.put("list groups", () -> admin.listGroups().all().get().stream().map(GroupListing::groupId).sorted().toList());
        calls.put("describe cluster", () -> admin.describeCluster(withOperations).authorizedOperations().get());
        calls.put("broker configs", () -> admin.describeConfigs(List.of(broker)).all().get().size());
        calls.put("log dirs", () -> admin.describeLogDirs(List.of(1)).allDescriptions().get().size());
        calls.put("quorum", () -> admin.describeMetadataQuorum().quorumInfo().get());
        calls.put("elect", () -> admin.electLeaders(ElectionType.PREFERRED, null).partitions().get());
        calls.put("list moves", () -> admin.listPartitionReassignments().reassignments().get());
        calls.put("move", () -> admin.alterPartitionReassignments(Map.of(new TopicPartition("allowed", 0), Optional.empty())).all().get());
        calls.put("list ACLs", () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
        calls.put("delete ACLs", () -> admin.deleteAcls(List.of(AclBindingFilter.ANY)).all().get());
        calls.put("list users", () -> admin.describeUserScramCredentials().all().get());
        calls.put("alter a user", () -> admin.alterUserScramCredentials(List.of(credential)).all().get());
        calls.put("list quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
    }
}
