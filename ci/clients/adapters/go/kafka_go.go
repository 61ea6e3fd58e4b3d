package main

import (
	"context"
	"errors"
	"log"
	"maps"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"
)

type kafkaGoClient struct {
	broker   string
	received *inbox
	member   *kafka.ConsumerGroup
	// Guards the generation, and the offsets after the records that were read in it.
	mutex      sync.Mutex
	generation *kafka.Generation
	next       map[string]map[int]int64
}

func kafkaGo(broker string, received *inbox) calls {
	c := &kafkaGoClient{broker: broker, received: received}
	all := calls{"produce": c.produce, "read": c.read, "subscribe": c.subscribe, "commit": c.commit, "leave": c.leave}
	admin := &kafka.Client{Addr: kafka.TCP(broker), Timeout: wait, Transport: kafkaGoTransport()}
	maps.Copy(all, kafkaGoTopics(admin))
	maps.Copy(all, kafkaGoGroups(admin))
	return all
}

func (c *kafkaGoClient) produce(a args) any {
	acknowledged := make([]int64, len(a.Records))
	writer := &kafka.Writer{
		Addr: kafka.TCP(c.broker), Topic: a.Topic, RequiredAcks: kafka.RequireAll, BatchTimeout: 5 * time.Millisecond,
		// The shared transport may have metadata from before the topic was created.
		Transport: kafkaGoTransport(),
		Balancer:  kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return int(a.Records[m.WriterData.(int)].Partition) }),
		Completion: func(messages []kafka.Message, _ error) {
			for _, m := range messages {
				acknowledged[m.WriterData.(int)] = m.Offset
			}
		},
	}
	if a.Codec != "" {
		check(writer.Compression.UnmarshalText([]byte(a.Codec)))
	}
	var sent []kafka.Message
	for number, r := range a.Records {
		one := kafka.Message{Key: raw(r.Key), Value: raw(r.Value), Time: time.UnixMilli(r.Time), WriterData: number}
		for _, header := range r.Headers {
			one.Headers = append(one.Headers, kafka.Header{Key: header[0], Value: []byte(header[1])})
		}
		sent = append(sent, one)
	}
	check(writer.WriteMessages(context.Background(), sent...))
	check(writer.Close())
	return acknowledged
}

// consume reads a partition until the context ends, and passes the offset after each record to `advance`.
func (c *kafkaGoClient) consume(ctx context.Context, topic string, partition int, offset int64, advance func(int64)) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{c.broker}, Topic: topic, Partition: partition, MaxWait: time.Second, Dialer: kafkaGoDialer()})
	defer reader.Close()
	check(reader.SetOffset(offset))
	for {
		m, err := reader.FetchMessage(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			log.Fatal(err)
		}
		r := newRecord(int32(m.Partition), m.Offset, m.Key, m.Value, m.Time)
		for _, header := range m.Headers {
			r.Headers = append(r.Headers, [2]string{header.Key, string(header.Value)})
		}
		advance(m.Offset + 1)
		c.received.add(r)
	}
}

func (c *kafkaGoClient) read(a args) any {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for partition := range int(a.Partitions) {
		go c.consume(ctx, a.Topic, partition, kafka.FirstOffset, func(int64) {})
	}
	return c.received.takeAtLeast(a.Count)
}

func (c *kafkaGoClient) subscribe(a args) any {
	config := kafka.ConsumerGroupConfig{ID: a.Group, Brokers: []string{c.broker}, Topics: []string{a.Topic}, HeartbeatInterval: time.Second, Dialer: kafkaGoDialer()}
	c.member = must(kafka.NewConsumerGroup(config))
	go func() {
		for {
			generation, err := c.member.Next(context.Background())
			if errors.Is(err, kafka.ErrGroupClosed) {
				return
			}
			// The library joins again.
			if err != nil {
				log.Print(err)
				continue
			}
			c.begin(generation, a.Topic)
		}
	}()
	return nil
}

func (c *kafkaGoClient) begin(generation *kafka.Generation, topic string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	next := map[int]int64{}
	c.generation, c.next = generation, map[string]map[int]int64{topic: next}
	for _, assigned := range generation.Assignments[topic] {
		generation.Start(func(ctx context.Context) {
			c.received.assign(int32(assigned.ID))
			defer c.received.revoke(int32(assigned.ID))
			c.consume(ctx, topic, assigned.ID, assigned.Offset, func(offset int64) {
				c.mutex.Lock()
				defer c.mutex.Unlock()
				next[assigned.ID] = offset
			})
		})
	}
}

func (c *kafkaGoClient) commit(args) any {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	check(c.generation.CommitOffsets(c.next))
	return nil
}

func (c *kafkaGoClient) leave(args) any {
	check(c.member.Close())
	return nil
}

func kafkaGoTopics(admin *kafka.Client) calls {
	ctx := context.Background()
	return calls{
		"create_topic": func(a args) any {
			topics := []kafka.TopicConfig{{Topic: a.Topic, NumPartitions: int(a.Partitions), ReplicationFactor: 1}}
			check(must(admin.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: topics})).Errors[a.Topic])
			return nil
		},
		"delete_topic": func(a args) any {
			check(must(admin.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{a.Topic}})).Errors[a.Topic])
			return nil
		},
		"add_partitions": func(a args) any {
			topics := []kafka.TopicPartitionsConfig{{Name: a.Topic, Count: a.Total}}
			check(must(admin.CreatePartitions(ctx, &kafka.CreatePartitionsRequest{Topics: topics})).Errors[a.Topic])
			return nil
		},
		"at_time": func(a args) any {
			return offsets(a.Partitions, func(partition int32) int64 {
				leader := must(kafka.DialLeader(ctx, "tcp", admin.Addr.String(), a.Topic, int(partition)))
				defer leader.Close()
				return must(leader.ReadOffset(time.UnixMilli(a.TimeMs)))
			})
		},
		"settings": func(a args) any {
			resources := []kafka.DescribeConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic, ResourceName: a.Topic}}
			values := map[string]string{}
			for _, config := range must(admin.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{Resources: resources})).Resources[0].ConfigEntries {
				values[config.ConfigName] = config.ConfigValue
			}
			return values
		},
		"alter": func(a args) any {
			configs := []kafka.AlterConfigRequestConfig{{Name: a.Name, Value: a.Value}}
			resources := []kafka.AlterConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic, ResourceName: a.Topic, Configs: configs}}
			for _, err := range must(admin.AlterConfigs(ctx, &kafka.AlterConfigsRequest{Resources: resources})).Errors {
				check(err)
			}
			return nil
		},
	}
}

func kafkaGoGroups(admin *kafka.Client) calls {
	ctx := context.Background()
	return calls{
		"groups": func(args) any {
			names := []string{}
			for _, group := range must(admin.ListGroups(ctx, &kafka.ListGroupsRequest{})).Groups {
				names = append(names, group.GroupID)
			}
			return names
		},
		"delete_group": func(a args) any {
			check(must(admin.DeleteGroups(ctx, &kafka.DeleteGroupsRequest{GroupIDs: []string{a.Group}})).Errors[a.Group])
			return nil
		},
		"committed": func(a args) any {
			return offsets(a.Partitions, func(partition int32) int64 {
				request := &kafka.OffsetFetchRequest{GroupID: a.Group, Topics: map[string][]int{a.Topic: {int(partition)}}}
				return must(admin.OffsetFetch(ctx, request)).Topics[a.Topic][0].CommittedOffset
			})
		},
	}
}
