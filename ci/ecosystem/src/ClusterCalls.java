import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.AbortTransactionSpec;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.RaftVoterEndpoint;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.admin.UserScramCredentialDeletion;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.quota.ClientQuotaFilterComponent;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/** Admin: the cluster, security, quotas and transactions. */
final class ClusterCalls {
    private final Admin admin;
    private final Clients clients;
    private final Outcomes outcomes;

    ClusterCalls(Admin admin, Clients clients, Outcomes outcomes) {
        this.admin = admin;
        this.clients = clients;
        this.outcomes = outcomes;
    }

    private void call(String name, Callable<?> call) {
        outcomes.call(name, call);
    }

    void run() {
        cluster();
        security();
        quotas();
        transactions();
    }

    private void cluster() {
        call("describeCluster", () -> {
            var cluster = admin.describeCluster();
            return List.of(cluster.nodes().get(), cluster.controller().get(), cluster.clusterId().get().isEmpty());
        });
        call("describeCluster with authorized operations", () -> admin.describeCluster(
            new DescribeClusterOptions().includeAuthorizedOperations(true)).authorizedOperations().get());
        call("describeCluster with fenced brokers", () -> admin.describeCluster(
            new DescribeClusterOptions().includeFencedBrokers(true)).nodes().get());
        call("describeMetadataQuorum", () -> {
            var quorum = admin.describeMetadataQuorum().quorumInfo().get();
            return List.of(quorum.leaderId(), quorum.highWatermark() > 0,
                quorum.voters().stream().map(voter -> voter.replicaId()).toList(), quorum.observers().size());
        });
        call("describeFeatures", () -> !admin.describeFeatures().featureMetadata().get().supportedFeatures().isEmpty());
        call("updateFeatures unknown", () -> admin.updateFeatures(Map.of("no.such.feature",
            new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE)), new org.apache.kafka.clients.admin.UpdateFeaturesOptions()).all().get());
        call("unregisterBroker unknown", () -> admin.unregisterBroker(9).all().get());
        call("unregisterController unknown", () -> admin.unregisterController(9).all().get());
        Uuid directory = new Uuid(7, 7);
        call("addRaftVoter", () -> admin.addRaftVoter(9, directory,
            Set.of(new RaftVoterEndpoint("CONTROLLER", "127.0.0.1", 1))).all().get());
        call("removeRaftVoter", () -> admin.removeRaftVoter(9, directory).all().get());
        call("clientInstanceId", () -> admin.clientInstanceId(java.time.Duration.ofSeconds(3)));
    }

    private void security() {
        AclBinding acl = new AclBinding(new ResourcePattern(ResourceType.TOPIC, "topic", PatternType.LITERAL),
            new AccessControlEntry("User:a", "*", AclOperation.READ, AclPermissionType.ALLOW));
        call("describeAcls", () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
        call("createAcls", () -> admin.createAcls(List.of(acl)).all().get());
        call("deleteAcls", () -> admin.deleteAcls(List.of(acl.toFilter())).all().get());
        call("describeCluster with a SASL client", () -> {
            String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\";";
            try (Admin sasl = clients.admin(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN",
                "sasl.jaas.config", login))) {
                return sasl.describeCluster().nodes().get();
            }
        });
        byte[] mac = {1, 2, 3};
        call("createDelegationToken", () -> admin.createDelegationToken().delegationToken().get());
        call("renewDelegationToken", () -> admin.renewDelegationToken(mac).expiryTimestamp().get());
        call("expireDelegationToken", () -> admin.expireDelegationToken(mac).expiryTimestamp().get());
        call("describeDelegationToken", () -> admin.describeDelegationToken().delegationTokens().get());
        call("describeUserScramCredentials", () -> admin.describeUserScramCredentials().all().get());
        call("describeUserScramCredentials of an unknown user", () ->
            admin.describeUserScramCredentials(List.of("nobody")).all().get());
        call("describeUserScramCredentials of the same user twice", () ->
            admin.describeUserScramCredentials(List.of("nobody", "nobody")).all().get());
        call("alterUserScramCredentials delete unknown", () -> admin.alterUserScramCredentials(
            List.of(new UserScramCredentialDeletion("nobody", ScramMechanism.SCRAM_SHA_256))).all().get());
        call("alterUserScramCredentials", () -> admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(
            "user", new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096), "secret"))).all().get());
    }

    private void quotas() {
        call("describeClientQuotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
        call("describeClientQuotas of a user", () -> admin.describeClientQuotas(ClientQuotaFilter.contains(
            List.of(ClientQuotaFilterComponent.ofEntity("user", "a")))).entities().get());
        call("describeClientQuotas of an unknown type", () -> admin.describeClientQuotas(ClientQuotaFilter.contains(
            List.of(ClientQuotaFilterComponent.ofEntityType("planet")))).entities().get());
        call("describeClientQuotas of a type twice", () -> admin.describeClientQuotas(ClientQuotaFilter.contains(List.of(
            ClientQuotaFilterComponent.ofEntityType("user"), ClientQuotaFilterComponent.ofEntity("user", "a")))).entities().get());
        ClientQuotaEntity user = new ClientQuotaEntity(Map.of("user", "a"));
        call("alterClientQuotas", () -> admin.alterClientQuotas(List.of(new ClientQuotaAlteration(user,
            List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1e6))))).all().get());
        call("alterClientQuotas unknown", () -> admin.alterClientQuotas(List.of(new ClientQuotaAlteration(user,
            List.of(new ClientQuotaAlteration.Op("no_such_rate", 1e6))))).all().get());
    }

    private void transactions() {
        TopicPartition partition = new TopicPartition("topic", 1);
        call("describeProducers", () -> admin.describeProducers(List.of(partition)).all().get());
        call("describeProducers of an unknown topic", () ->
            admin.describeProducers(List.of(new TopicPartition("missing", 0))).all().get());
        call("describeTransactions unknown", () -> admin.describeTransactions(List.of("missing")).all().get());
        call("listTransactions", () -> admin.listTransactions().all().get());
        call("listTransactions in a state", () ->
            admin.listTransactions(new ListTransactionsOptions().filterStates(Set.of(TransactionState.ONGOING))).all().get());
        call("listTransactions by an invalid pattern", () ->
            admin.listTransactions(new ListTransactionsOptions().filterOnTransactionalIdPattern("(")).all().get());
        call("abortTransaction unknown", () ->
            admin.abortTransaction(new AbortTransactionSpec(partition, 77, (short) 0, 0)).all().get());
        call("fenceProducers", () -> admin.fenceProducers(List.of("fenced")).all().get());
        call("forceTerminateTransaction unknown", () -> admin.forceTerminateTransaction("missing").result().get());
    }
}
