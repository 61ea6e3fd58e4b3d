package main

// Every call of franz-go's admin client, for the scenario `admin` of ci/ecosystem.

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Of the topic, the group, the user and the transactional id.
const kadmName = "kadm"

type adminCalls struct {
	admin  *kadm.Client
	called map[string]bool
}

// call prints the name and the results of a method as a line of JSON. A nil argument is the zero value.
func (a adminCalls) call(method string, arguments ...any) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	function := reflect.ValueOf(a.admin).MethodByName(method)
	values := []reflect.Value{reflect.ValueOf(ctx)}
	for _, argument := range arguments {
		if argument == nil {
			values = append(values, reflect.Zero(function.Type().In(len(values))))
		} else {
			values = append(values, reflect.ValueOf(argument))
		}
	}
	line := []any{method}
	for _, result := range function.Call(values) {
		line = append(line, plainValue(result))
	}
	a.called[method] = true
	exitOn(json.NewEncoder(os.Stdout).Encode(line))
}

// change also gives Kafka time to apply the change, which it does after the response.
func (a adminCalls) change(method string, arguments ...any) {
	a.call(method, arguments...)
	time.Sleep(time.Second)
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// plainValue keeps errors, which encoding/json drops, and hides topic ids.
func plainValue(value reflect.Value) any {
	switch known := value.Interface().(type) {
	case error:
		return known.Error()
	case kadm.TopicID:
		return known != kadm.TopicID{}
	}
	object := map[string]any{}
	switch value.Kind() {
	case reflect.Struct:
		for field, content := range value.Fields() {
			if field.IsExported() {
				object[field.Name] = plainValue(content)
			}
		}
	case reflect.Map:
		for key, content := range value.Seq2() {
			object[fmt.Sprint(plainValue(key))] = plainValue(content)
		}
	case reflect.Slice:
		list := []any{}
		for _, item := range value.Seq2() {
			list = append(list, plainValue(item))
		}
		return list
	default:
		return value.Interface()
	}
	return object
}

func kadmCalls(broker string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID(kadmName),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	exitOn(err)
	defer client.Close()
	// These send no request, or are a former spelling.
	a := adminCalls{kadm.NewClient(client), map[string]bool{"Close": true, "SetTimeoutMillis": true, "OffetForLeaderEpoch": true}}
	a.topics()
	a.transactions(client)
	a.partitions()
	a.groups()
	a.configs()
	a.security()
	a.call("DeleteTopic", kadmName)
	a.call("DeleteTopics", "kadm-2", "kadm-missing")
	for method := range reflect.TypeOf(a.admin).Methods() {
		if !a.called[method.Name] {
			log.Fatalf("%s is not called", method.Name)
		}
	}
}

var (
	kadmPartition = kadm.TopicsSet{kadmName: {0: {}}}
	kadmOffsets   = kadm.Offsets{kadmName: {0: {Topic: kadmName, At: 1, LeaderEpoch: -1}}}
)

func (a adminCalls) topics() {
	for _, method := range []string{"ApiVersions", "ListBrokers", "BrokerMetadata"} {
		a.call(method)
	}
	a.call("UpdateFeatures", true, kadm.FeatureUpdate{Feature: "unknown", MaxVersionLevel: 1, UpgradeType: 1})
	a.call("ValidateCreateTopics", int32(1), int16(1), nil, kadmName)
	a.change("CreateTopic", int32(1), int16(1), map[string]*string{"retention.ms": new("-1")}, kadmName)
	a.change("CreateTopics", int32(1), int16(1), nil, kadmName, "kadm-2")
	a.call("ValidateCreatePartitions", 1, "kadm-2")
	a.change("CreatePartitions", 1, "kadm-2")
	a.call("ValidateUpdatePartitions", 1, "kadm-2")
	a.change("UpdatePartitions", 3, "kadm-2")
	for _, method := range []string{"Metadata", "ListTopics", "ListTopicsWithInternal"} {
		a.call(method, "kadm-2", "kadm-missing")
	}
}

func (a adminCalls) transactions(client *kgo.Client) {
	exitOn(client.BeginTransaction())
	for _, millis := range []int64{1000, 3000, 2000} {
		record := &kgo.Record{Topic: kadmName, Timestamp: time.UnixMilli(millis)}
		exitOn(client.ProduceSync(context.Background(), record).FirstErr())
	}
	a.call("FindTxnCoordinators", kadmName)
	a.call("DescribeProducers", kadmPartition)
	a.call("DescribeTransactions", kadmName)
	a.call("ListTransactions", nil, []string{"Ongoing"})
	a.call("ListTransactionsByTxPattern", nil, nil, "ka.*")
	for _, kind := range []string{"Start", "End", "Committed", "MaxTimestamp", "LocalLogStart", "LatestRemote"} {
		a.call("List"+kind+"Offsets", kadmName)
	}
	a.call("ListOffsetsAfterMilli", int64(1500), kadmName)
	exitOn(client.EndTransaction(context.Background(), kgo.TryCommit))
	a.change("WriteTxnMarkers", kadm.TxnMarkers{ProducerID: 1, Topics: kadm.TopicsSet{"kadm-2": {0: {}}}})
}

func (a adminCalls) partitions() {
	topics, err := a.admin.ListTopics(context.Background(), kadmName)
	exitOn(err)
	partition := topics[kadmName].Partitions[0]
	a.call("OffsetForLeaderEpoch", kadm.OffsetForLeaderEpochRequest{kadmName: {0: partition.LeaderEpoch}})
	a.call("DeleteRecords", kadmOffsets)
	a.call("ElectLeaders", kadm.ElectPreferredReplica, kadmPartition)
	a.change("AlterPartitionAssignments", kadm.AlterPartitionAssignmentsReq{kadmName: {0: partition.Replicas}})
	a.call("ListPartitionReassignments", kadmPartition)
	a.call("DescribeAllLogDirs", kadmPartition)
	a.call("DescribeBrokerLogDirs", partition.Leader, kadmPartition)
	a.call("AlterAllReplicaLogDirs", kadm.AlterReplicaLogDirsReq{"/missing": kadmPartition})
	a.call("AlterBrokerReplicaLogDirs", partition.Leader, kadm.AlterReplicaLogDirsReq{"/missing": kadmPartition})
	byID := kadm.OffsetsByID{topics[kadmName].ID: kadmOffsets[kadmName]}
	a.call("CommitOffsetsByID", kadmName, byID)
	a.call("CommitAllOffsetsByID", kadmName, byID)
}

func (a adminCalls) groups() {
	a.call("CommitOffsets", kadmName, kadmOffsets)
	a.call("CommitAllOffsets", "kadm-2", kadmOffsets)
	a.call("ListGroups")
	a.call("ListGroupsByType", []string{"classic"}, "Empty")
	for _, method := range []string{"FindGroupCoordinators", "DescribeGroups", "DescribeConsumerGroups", "FetchManyOffsets", "Lag"} {
		a.call(method, kadmName, "kadm-missing")
	}
	a.call("FetchOffsets", kadmName)
	a.call("FetchOffsetsByID", kadmName)
	a.call("FetchOffsetsForTopics", kadmName, kadmName, "kadm-2")
	a.call("LeaveGroup", kadm.LeaveGroup(kadmName).InstanceIDs("missing"))
	for _, method := range []string{"FindShareCoordinators", "DescribeShareGroups", "DescribeShareGroupOffsets"} {
		a.call(method, kadmName)
	}
	a.call("AlterShareGroupOffsets", kadmName, kadmOffsets)
	a.call("DeleteShareGroupOffsets", kadmName, kadmName)
	// A group without members ends with its last offset: here at once, in Kafka at its next check.
	a.call("CommitOffsets", kadmName, kadm.Offsets{"kadm-2": {0: {Topic: "kadm-2", LeaderEpoch: -1}}})
	a.call("DeleteOffsets", kadmName, kadmPartition)
	a.call("DeleteGroup", kadmName)
	a.call("DeleteGroups", "kadm-2", "kadm-missing")
}

func (a adminCalls) configs() {
	ofTopic := []kadm.AlterConfig{{Name: "retention.ms", Value: new("7200000")}}
	ofBroker := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("9000000")}}
	for _, form := range []string{"Configs", "ConfigsState"} {
		a.call("ValidateAlterTopic"+form, ofTopic, kadmName)
		a.call("AlterTopic"+form, ofTopic, kadmName)
		a.call("ValidateAlterBroker"+form, ofBroker, int32(1))
		a.change("AlterBroker"+form, ofBroker, int32(1))
	}
	a.call("DescribeTopicConfigs", kadmName)
	a.call("DescribeBrokerConfigs", int32(1))
	a.call("AlterBrokerConfigsState", nil, int32(1))
	a.call("ListConfigResources", kadm.ConfigResourceBroker)
}

func (a adminCalls) security() {
	acls := kadm.NewACLs().Allow("User:kadm").AllowHosts("*").Topics(kadmName).Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral)
	for _, method := range []string{"CreateACLs", "DescribeACLs", "DeleteACLs"} {
		a.change(method, acls)
	}
	a.change("AlterUserSCRAMs", nil,
		[]kadm.UpsertSCRAM{{User: kadmName, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "a-long-password"}})
	a.call("DescribeUserSCRAMs", kadmName, "kadm-missing")
	a.call("AlterUserSCRAMs", []kadm.DeleteSCRAM{{User: kadmName, Mechanism: kadm.ScramSha256}}, nil)
	quotas := []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(kadmName)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
	}}
	a.call("ValidateAlterClientQuotas", quotas)
	a.change("AlterClientQuotas", quotas)
	a.call("DescribeClientQuotas", false, nil)
	quotas[0].Ops[0].Remove = true
	a.call("AlterClientQuotas", quotas)
	a.call("CreateDelegationToken", nil)
	a.call("RenewDelegationToken", []byte("token"), time.Hour)
	a.call("ExpireDelegationToken", []byte("token"), time.Hour)
	a.call("DescribeDelegationTokens")
}
