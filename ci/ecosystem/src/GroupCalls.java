import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeConsumerGroupsOptions;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListStreamsGroupOffsetsSpec;
import org.apache.kafka.clients.admin.MemberToRemove;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;

/** Admin: groups of consumers, of share consumers and of Kafka Streams. */
final class GroupCalls {
    private static final TopicPartition PARTITION = new TopicPartition("grouped", 0);
    private static final Map<TopicPartition, OffsetAndMetadata> OFFSETS = Map.of(
        PARTITION, new OffsetAndMetadata(5, "note"), new TopicPartition("grouped", 1), new OffsetAndMetadata(6));

    private final Admin admin;
    private final Clients clients;
    private final Outcomes outcomes;

    GroupCalls(Admin admin, Clients clients, Outcomes outcomes) {
        this.admin = admin;
        this.clients = clients;
        this.outcomes = outcomes;
    }

    private void call(String name, Callable<?> call) {
        outcomes.call(name, call);
    }

    void run() throws Exception {
        clients.create(admin, new NewTopic("grouped", 2, (short) 1));
        call("alterConsumerGroupOffsets of a new group", () -> admin.alterConsumerGroupOffsets("idle", OFFSETS).all().get());
        call("alterConsumerGroupOffsets of an unknown partition", () ->
            admin.alterConsumerGroupOffsets("idle", Map.of(new TopicPartition("grouped", 9), new OffsetAndMetadata(5))).all().get());
        call("alterConsumerGroupOffsets of an unknown topic", () ->
            admin.alterConsumerGroupOffsets("idle", Map.of(new TopicPartition("missing", 0), new OffsetAndMetadata(5))).all().get());
        call("alterConsumerGroupOffsets without a group id", () -> admin.alterConsumerGroupOffsets("", OFFSETS).all().get());
        inactive();
        try (Consumer<String, String> consumer = clients.consumer(Map.of("group.id", "busy", "group.instance.id", "one"))) {
            consumer.subscribe(List.of("grouped"));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(100));
            }
            active();
        }
        call("removeMembersFromConsumerGroup all", () ->
            admin.removeMembersFromConsumerGroup("busy", new RemoveMembersFromConsumerGroupOptions()).all().get());
        call("deleteConsumerGroups", () -> admin.deleteConsumerGroups(List.of("idle")).all().get());
        call("deleteConsumerGroups unknown", () -> admin.deleteConsumerGroups(List.of("missing")).all().get());
        consumerProtocol();
        otherTypes();
    }

    private void inactive() {
        for (String group : List.of("idle", "missing", "")) {
            String of = group.isEmpty() ? " without an id" : " of an " + (group.equals("idle") ? "inactive group" : "unknown group");
            call("describeConsumerGroups" + of, () -> admin.describeConsumerGroups(List.of(group)).all().get());
            call("describeClassicGroups" + of, () -> admin.describeClassicGroups(List.of(group)).all().get());
            call("listConsumerGroupOffsets" + of, () -> admin.listConsumerGroupOffsets(group).all().get());
        }
        call("listConsumerGroupOffsets of a partition", () -> admin.listConsumerGroupOffsets(Map.of("idle",
            new ListConsumerGroupOffsetsSpec().topicPartitions(List.of(PARTITION, new TopicPartition("grouped", 1))))).all().get());
        call("listConsumerGroupOffsets of an unknown topic", () -> admin.listConsumerGroupOffsets(Map.of("idle",
            new ListConsumerGroupOffsetsSpec().topicPartitions(List.of(new TopicPartition("missing", 0))))).all().get());
        call("deleteConsumerGroupOffsets of an unknown partition", () ->
            admin.deleteConsumerGroupOffsets("idle", Set.of(new TopicPartition("missing", 0))).all().get());
        call("deleteConsumerGroupOffsets of an unknown group", () ->
            admin.deleteConsumerGroupOffsets("missing", Set.of(PARTITION)).all().get());
        call("deleteConsumerGroupOffsets", () -> admin.deleteConsumerGroupOffsets("idle", Set.of(PARTITION)).all().get());
    }

    private void active() {
        call("describeConsumerGroups of an active group", () -> admin.describeConsumerGroups(List.of("busy"),
            new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true)).all().get());
        call("describeClassicGroups of an active group", () -> admin.describeClassicGroups(List.of("busy")).all().get());
        call("listGroups", () -> admin.listGroups().all().get());
        call("listConsumerGroups", () -> admin.listConsumerGroups().all().get());
        call("listGroups of consumers", () -> admin.listGroups(ListGroupsOptions.forConsumerGroups()).all().get());
        call("listGroups in a state", () ->
            admin.listGroups(new ListGroupsOptions().inGroupStates(Set.of(GroupState.EMPTY))).all().get());
        call("listGroups of a type", () ->
            admin.listGroups(new ListGroupsOptions().withTypes(Set.of(GroupType.CONSUMER))).all().get());
        call("listGroups of a protocol", () ->
            admin.listGroups(new ListGroupsOptions().withProtocolTypes(Set.of("connect"))).all().get());
        call("deleteConsumerGroups with members", () -> admin.deleteConsumerGroups(List.of("busy")).all().get());
        call("alterConsumerGroupOffsets with members", () -> admin.alterConsumerGroupOffsets("busy", OFFSETS).all().get());
        call("deleteConsumerGroupOffsets with members", () ->
            admin.deleteConsumerGroupOffsets("busy", Set.of(PARTITION)).all().get());
        call("removeMembersFromConsumerGroup unknown", () -> admin.removeMembersFromConsumerGroup("busy",
            new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("two")))).all().get());
        call("removeMembersFromConsumerGroup", () -> admin.removeMembersFromConsumerGroup("busy",
            new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))).all().get());
        call("removeMembersFromConsumerGroup of an unknown group", () -> admin.removeMembersFromConsumerGroup("missing",
            new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))).all().get());
    }

    private Consumer<String, String> member(Map<String, String> more) {
        Map<String, String> settings = new HashMap<>(Map.of("group.id", "modern", "group.protocol", "consumer"));
        settings.putAll(more);
        return clients.consumer(settings);
    }

    private static List<String> assignment(Consumer<String, String> consumer) {
        long deadline = System.nanoTime() + Duration.ofSeconds(30).toNanos();
        while (consumer.assignment().isEmpty() && System.nanoTime() < deadline) {
            consumer.poll(Duration.ofMillis(100));
        }
        return consumer.assignment().stream().map(String::valueOf).sorted().toList();
    }

    private void joins(String name, Map<String, String> settings, String pattern) {
        call("consumer protocol: " + name, () -> {
            try (Consumer<String, String> consumer = member(settings)) {
                consumer.subscribe(new SubscriptionPattern(pattern));
                return assignment(consumer);
            }
        });
    }

    /** Member ids are random, and the epochs depend on when a broker resolves patterns. */
    private List<?> description() throws Exception {
        var group = admin.describeConsumerGroups(List.of("modern")).all().get().get("modern");
        var members = group.members().stream().map(it -> List.of(it.groupInstanceId(), it.upgraded(),
            it.assignment().topicPartitions().size(), it.targetAssignment().map(target -> target.topicPartitions().size())));
        return List.of(group.type(), group.groupState(), group.partitionAssignor(), members.map(String::valueOf).toList());
    }

    private void consumerProtocol() {
        joins("a pattern", Map.of(), "gro.ped");
        joins("an invalid pattern", Map.of(), "gro(");
        joins("an unknown assignor", Map.of("group.remote.assignor", "sticky"), "grouped");
        try (Consumer<String, String> consumer = member(Map.of("group.instance.id", "one", "group.remote.assignor", "range"))) {
            consumer.subscribe(List.of("grouped"));
            call("consumer protocol: a static member", () -> assignment(consumer));
            joins("a second member with its instance id", Map.of("group.instance.id", "one"), "grouped");
            call("consumer protocol: commitSync", () -> {
                consumer.commitSync(OFFSETS);
                return admin.listConsumerGroupOffsets("modern").all().get();
            });
            call("consumer protocol: describeConsumerGroups", this::description);
            call("consumer protocol: describeClassicGroups", () -> admin.describeClassicGroups(List.of("modern")).all().get().size());
            call("consumer protocol: listGroups", () ->
                admin.listGroups(new ListGroupsOptions().withTypes(Set.of(GroupType.CONSUMER))).all().get());
            call("consumer protocol: deleteConsumerGroups with members", () -> admin.deleteConsumerGroups(List.of("modern")).all().get());
            call("consumer protocol: alterConsumerGroupOffsets", () -> admin.alterConsumerGroupOffsets("modern", OFFSETS).all().get());
            call("consumer protocol: deleteConsumerGroupOffsets", () ->
                admin.deleteConsumerGroupOffsets("modern", Set.of(PARTITION)).all().get());
        }
        call("consumer protocol: removeMembersFromConsumerGroup", () -> admin.removeMembersFromConsumerGroup("modern",
            new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))).all().get());
        call("consumer protocol: describeConsumerGroups without members", () -> description().subList(0, 2));
        call("consumer protocol: deleteConsumerGroups", () -> admin.deleteConsumerGroups(List.of("modern")).all().get());
    }

    private void otherTypes() {
        call("describeShareGroups", () -> admin.describeShareGroups(List.of("missing")).all().get());
        call("listShareGroupOffsets", () ->
            admin.listShareGroupOffsets(Map.of("missing", new ListShareGroupOffsetsSpec())).all().get());
        call("alterShareGroupOffsets", () -> admin.alterShareGroupOffsets("missing", Map.of(PARTITION, 1L)).all().get());
        call("deleteShareGroupOffsets", () -> admin.deleteShareGroupOffsets("missing", Set.of("grouped")).all().get());
        call("deleteShareGroups", () -> admin.deleteShareGroups(List.of("missing")).all().get());
        call("describeStreamsGroups", () -> admin.describeStreamsGroups(List.of("missing")).all().get());
        call("listStreamsGroupOffsets", () ->
            admin.listStreamsGroupOffsets(Map.of("missing", new ListStreamsGroupOffsetsSpec())).all().get());
        call("alterStreamsGroupOffsets", () -> admin.alterStreamsGroupOffsets("streams", OFFSETS).all().get());
        call("deleteStreamsGroupOffsets", () -> admin.deleteStreamsGroupOffsets("missing", Set.of(PARTITION)).all().get());
        call("deleteStreamsGroups", () -> admin.deleteStreamsGroups(List.of("missing")).all().get());
    }
}
