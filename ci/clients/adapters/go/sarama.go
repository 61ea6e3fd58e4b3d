package main

import (
	"context"
	"errors"
	"log"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

type saramaClient struct {
	brokers  []string
	received *inbox
	member   sarama.ConsumerGroup
	session  atomic.Pointer[sarama.ConsumerGroupSession]
}

func saramaCalls(broker string, received *inbox) calls {
	c := &saramaClient{brokers: []string{broker}, received: received}
	all := calls{"produce": c.produce, "read": c.read, "subscribe": c.subscribe, "commit": c.commit, "leave": c.leave}
	client := must(sarama.NewClient(c.brokers, saramaConfig()))
	admin := must(sarama.NewClusterAdminFromClient(client))
	maps.Copy(all, saramaTopics(client, admin))
	maps.Copy(all, saramaGroups(admin))
	return all
}

func (c *saramaClient) produce(a args) any {
	config := saramaConfig()
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Idempotent = a.Idempotent
	config.Net.MaxOpenRequests = 1
	if a.Codec != "" {
		check(config.Producer.Compression.UnmarshalText([]byte(a.Codec)))
	}
	producer := must(sarama.NewSyncProducer(c.brokers, config))
	defer producer.Close()
	var sent []*sarama.ProducerMessage
	for _, r := range a.Records {
		one := &sarama.ProducerMessage{
			Topic: a.Topic, Partition: r.Partition, Timestamp: time.UnixMilli(r.Time),
			Key: sarama.ByteEncoder(raw(r.Key)), Value: sarama.ByteEncoder(raw(r.Value)),
		}
		for _, header := range r.Headers {
			one.Headers = append(one.Headers, sarama.RecordHeader{Key: []byte(header[0]), Value: []byte(header[1])})
		}
		sent = append(sent, one)
	}
	check(producer.SendMessages(sent))
	var acknowledged []int64
	for _, one := range sent {
		acknowledged = append(acknowledged, one.Offset)
	}
	return acknowledged
}

func (c *saramaClient) receive(m *sarama.ConsumerMessage) {
	r := newRecord(m.Partition, m.Offset, m.Key, m.Value, m.Timestamp)
	for _, header := range m.Headers {
		r.Headers = append(r.Headers, [2]string{string(header.Key), string(header.Value)})
	}
	c.received.add(r)
}

func (c *saramaClient) read(a args) any {
	config := saramaConfig()
	if a.Isolation == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer := must(sarama.NewConsumer(c.brokers, config))
	defer consumer.Close()
	for partition := range a.Partitions {
		reader := must(consumer.ConsumePartition(a.Topic, partition, sarama.OffsetOldest))
		defer reader.AsyncClose()
		go func() {
			for message := range reader.Messages() {
				c.receive(message)
			}
		}()
	}
	return c.received.takeAtLeast(a.Count)
}

func (c *saramaClient) subscribe(a args) any {
	config := saramaConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Heartbeat.Interval = time.Second
	config.Consumer.Group.InstanceId = a.Instance
	c.member = must(sarama.NewConsumerGroup(c.brokers, a.Group, config))
	go func() {
		// Each call lasts for one generation of the group.
		for {
			err := c.member.Consume(context.Background(), []string{a.Topic}, c)
			if errors.Is(err, sarama.ErrClosedConsumerGroup) {
				return
			}
			if err != nil {
				log.Fatal(err)
			}
		}
	}()
	return nil
}

func (c *saramaClient) Setup(session sarama.ConsumerGroupSession) error {
	c.session.Store(&session)
	return nil
}

func (c *saramaClient) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaClient) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	c.received.assign(claim.Partition())
	defer c.received.revoke(claim.Partition())
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		c.receive(message)
	}
	return nil
}

func (c *saramaClient) commit(args) any {
	(*c.session.Load()).Commit()
	return nil
}

func (c *saramaClient) leave(args) any {
	check(c.member.Close())
	return nil
}

func saramaTopics(client sarama.Client, admin sarama.ClusterAdmin) calls {
	bound := func(a args, which int64) int64 { return must(client.GetOffset(a.Topic, a.Partition, which)) }
	return calls{
		"create_topic": func(a args) any {
			check(admin.CreateTopic(a.Topic, &sarama.TopicDetail{NumPartitions: a.Partitions, ReplicationFactor: 1}, false))
			return nil
		},
		"delete_topic": func(a args) any {
			check(admin.DeleteTopic(a.Topic))
			return nil
		},
		"add_partitions": func(a args) any {
			check(admin.CreatePartitions(a.Topic, a.Total, nil, false))
			return nil
		},
		"bounds": func(a args) any { return []int64{bound(a, sarama.OffsetOldest), bound(a, sarama.OffsetNewest)} },
		"at_time": func(a args) any {
			return offsets(a.Partitions, func(partition int32) int64 { return must(client.GetOffset(a.Topic, partition, a.TimeMs)) })
		},
		"delete_records": func(a args) any {
			check(admin.DeleteRecords(a.Topic, map[int32]int64{a.Partition: a.Offset}))
			return bound(a, sarama.OffsetOldest)
		},
		"settings": func(a args) any {
			values := map[string]string{}
			for _, config := range must(admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: a.Topic})) {
				values[config.Name] = config.Value
			}
			return values
		},
		"alter": func(a args) any {
			change := map[string]sarama.IncrementalAlterConfigsEntry{a.Name: {Value: &a.Value}}
			check(admin.IncrementalAlterConfig(sarama.TopicResource, a.Topic, change, false))
			return nil
		},
	}
}

func saramaGroups(admin sarama.ClusterAdmin) calls {
	return calls{
		"groups": func(args) any { return slices.AppendSeq([]string{}, maps.Keys(must(admin.ListConsumerGroups()))) },
		"delete_group": func(a args) any {
			check(admin.DeleteConsumerGroup(a.Group))
			return nil
		},
		"committed": func(a args) any {
			found := must(admin.ListConsumerGroupOffsets(a.Group, nil))
			return offsets(a.Partitions, func(partition int32) int64 { return found.GetBlock(a.Topic, partition).Offset })
		},
	}
}
