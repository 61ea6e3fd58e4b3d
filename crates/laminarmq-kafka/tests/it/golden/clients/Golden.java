// Has Kafka's own client send the administration requests that other clients do not have:
// BOOTSTRAP=HOST:PORT java -cp 'DIRECTORY/*' Golden.java, with kafka-clients and its dependencies in DIRECTORY
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.auth.KafkaPrincipal;

public class Golden {
    static final String NAME = "golden";
    static final String GROUP = "golden-group";

    /** A broker may reject a request: it was sent all the same. */
    static void step(String what, Callable<?> call) {
        try {
            call.call();
        } catch (Exception error) {
            System.err.println(what + ": " + error);
        }
    }

    static Admin admin(Map<String, Object> more) {
        Map<String, Object> settings = new java.util.HashMap<>(more);
        settings.put("bootstrap.servers", System.getenv("BOOTSTRAP"));
        settings.put("client.id", NAME);
        settings.put("default.api.timeout.ms", 5000);
        settings.put("request.timeout.ms", 5000);
        return Admin.create(settings);
    }

    public static void main(String[] arguments) throws Exception {
        TopicPartition partition = new TopicPartition(NAME, 0);
        KafkaPrincipal user = new KafkaPrincipal("User", NAME);
        AclBinding acl = new AclBinding(new ResourcePattern(ResourceType.TOPIC, NAME, PatternType.LITERAL),
            new AccessControlEntry("User:golden", "*", AclOperation.READ, AclPermissionType.ALLOW));
        byte[] hmac = NAME.getBytes();
        try (Admin admin = admin(Map.of())) {
            NewTopic topic = new NewTopic(NAME, 1, (short) 1).configs(Map.of("max.message.bytes", "1048588"));
            admin.createTopics(List.of(topic)).all().get();
            step("groups", () -> admin.describeConsumerGroups(List.of(GROUP)).all().get());
            step("acls", () -> admin.describeAcls(acl.toFilter()).values().get());
            step("new acls", () -> admin.createAcls(List.of(acl)).all().get());
            step("old acls", () -> admin.deleteAcls(List.of(acl.toFilter())).all().get());
            step("new token", () -> admin.createDelegationToken(
                new CreateDelegationTokenOptions().owner(user).renewers(List.of(user))).delegationToken().get());
            step("renewed token", () -> admin.renewDelegationToken(hmac).expiryTimestamp().get());
            step("expired token", () -> admin.expireDelegationToken(hmac).expiryTimestamp().get());
            step("tokens", () -> admin.describeDelegationToken(
                new DescribeDelegationTokenOptions().owners(List.of(user))).delegationTokens().get());
            step("log dirs", () -> admin.describeReplicaLogDirs(List.of(new TopicPartitionReplica(NAME, 0, 1))).all().get());
            step("moved log dirs", () ->
                admin.alterReplicaLogDirs(Map.of(new TopicPartitionReplica(NAME, 0, 1), "/golden")).all().get());
            step("elections", () -> admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).all().get());
            step("reassignments", () -> admin.listPartitionReassignments(Set.of(partition)).reassignments().get());
            step("new reassignments", () -> admin.alterPartitionReassignments(
                Map.of(partition, Optional.of(new NewPartitionReassignment(List.of(1))))).all().get());
            step("quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.containsOnly(
                List.of(ClientQuotaFilterComponent.ofEntity("user", NAME)))).entities().get());
            step("credentials", () -> admin.describeUserScramCredentials(List.of(NAME)).all().get());
            step("quorum", () -> admin.describeMetadataQuorum().quorumInfo().get());
            step("cluster", () -> admin.describeCluster(
                new DescribeClusterOptions().includeAuthorizedOperations(true)).nodes().get());
            step("features", () -> admin.updateFeatures(
                Map.of("laminarmq.level", new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.SAFE_DOWNGRADE)),
                new UpdateFeaturesOptions().validateOnly(true)).all().get());
            step("producers", () -> admin.describeProducers(List.of(partition)).all().get());
            step("transaction", () -> admin.describeTransactions(List.of(NAME)).all().get());
            step("transactions", () ->
                admin.listTransactions(new ListTransactionsOptions().filterOnTransactionalIdPattern(NAME)).all().get());
            step("resources", () -> admin.listConfigResources().all().get());
            step("partitions", () -> admin.describeTopics(List.of(NAME)).allTopicNames().get());
            step("offsets", () -> admin.deleteConsumerGroupOffsets(GROUP, Set.of(partition)).all().get());
        }
        String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"golden\" password=\"golden\";";
        try (Admin admin = admin(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config", login))) {
            step("sasl", () -> admin.describeCluster().nodes().get());
        }
    }
}
