package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"log"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type franzClient struct {
	broker   string
	received *inbox
	member   *kgo.Client
}

func franzGo(broker string, received *inbox) calls {
	c := &franzClient{broker: broker, received: received}
	all := calls{"produce": c.produce, "read": c.read, "subscribe": c.subscribe, "commit": c.commit, "leave": c.leave, "work": c.work,
		"summaries": c.summaries}
	admin := kadm.NewClient(c.connect())
	maps.Copy(all, franzTopics(admin))
	maps.Copy(all, franzGroups(admin))
	return all
}

func (c *franzClient) connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(append(options, franzLogin()...), kgo.SeedBrokers(c.broker))...))
}

func (c *franzClient) produce(a args) any {
	codecs := map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codecs[a.Codec])}
	if !a.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	producer := c.connect(options...)
	defer producer.Close()
	var sent []*kgo.Record
	for _, r := range a.Records {
		one := &kgo.Record{Topic: a.Topic, Partition: r.Partition, Key: raw(r.Key), Value: raw(r.Value), Timestamp: time.UnixMilli(r.Time)}
		for _, header := range r.Headers {
			one.Headers = append(one.Headers, kgo.RecordHeader{Key: header[0], Value: []byte(header[1])})
		}
		sent = append(sent, one)
	}
	check(producer.ProduceSync(context.Background(), sent...).FirstErr())
	var acknowledged []int64
	for _, one := range sent {
		acknowledged = append(acknowledged, one.Offset)
	}
	return acknowledged
}

func (c *franzClient) consume(consumer *kgo.Client) {
	for {
		fetches := consumer.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		fetches.EachRecord(func(m *kgo.Record) {
			r := newRecord(m.Partition, m.Offset, m.Key, m.Value, m.Timestamp)
			for _, header := range m.Headers {
				r.Headers = append(r.Headers, [2]string{header.Key, string(header.Value)})
			}
			c.received.add(r)
		})
	}
}

func (c *franzClient) read(a args) any {
	options := []kgo.Opt{kgo.ConsumeTopics(a.Topic)}
	if a.Isolation == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	consumer := c.connect(options...)
	defer consumer.Close()
	go c.consume(consumer)
	return c.received.takeAtLeast(a.Count)
}

// See ci/drills/tiering_clients.py.
func (c *franzClient) summaries(a args) any {
	start := kgo.NewOffset().AtStart()
	if a.TimeMs > 0 {
		start = kgo.NewOffset().AfterMilli(a.TimeMs)
	}
	consumer := c.connect(kgo.ConsumeTopics(a.Topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer consumer.Close()
	lines, ended := []string{}, map[int32]bool{}
	for len(ended) < len(a.Lasts) {
		ctx, cancel := context.WithTimeout(context.Background(), 4*wait)
		fetches := consumer.PollFetches(ctx)
		cancel()
		check(fetches.Err())
		fetches.EachRecord(func(m *kgo.Record) {
			if m.Offset <= a.Lasts[m.Partition] {
				lines = append(lines, fmt.Sprintf("%d %d %d %s %d", m.Partition, m.Offset, m.Timestamp.UnixMilli(), m.Key,
					crc32.ChecksumIEEE(m.Value)))
			}
			if m.Offset >= a.Lasts[m.Partition] {
				ended[m.Partition] = true
			}
		})
	}
	return lines
}

func (c *franzClient) subscribe(a args) any {
	assigned := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		c.received.assign(topics[a.Topic]...)
	}
	revoked := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		c.received.revoke(topics[a.Topic]...)
	}
	options := []kgo.Opt{
		kgo.ConsumeTopics(a.Topic), kgo.ConsumerGroup(a.Group), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(time.Second),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked),
	}
	// The default is cooperative-sticky.
	if a.Strategy == "" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if a.Instance != "" {
		options = append(options, kgo.InstanceID(a.Instance))
	}
	c.member = c.connect(options...)
	go c.consume(c.member)
	return nil
}

func (c *franzClient) commit(args) any {
	check(c.member.CommitUncommittedOffsets(context.Background()))
	return nil
}

func (c *franzClient) leave(args) any {
	c.member.Close()
	return nil
}

// See share_group in check.py.
func (c *franzClient) work(a args) any {
	acknowledged := func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }
	worker := c.connect(kgo.ConsumeTopics(a.Topic), kgo.ShareGroup(a.Group), kgo.ShareAckCallback(acknowledged),
		kgo.ShareMaxRecords(20), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(200*time.Millisecond))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait)
	defer cancel()
	var deliveries [][]any
	for left := a.Count; left > 0; {
		fetches := worker.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(job *kgo.Record) {
			deliveries = append(deliveries, []any{job.Partition, job.Offset, job.DeliveryCount(), string(job.Value)})
			switch {
			case job.Offset%10 == 0 && job.DeliveryCount() == 1:
				job.Ack(kgo.AckRelease)
				return
			case job.Offset%10 == 1:
				job.Ack(kgo.AckReject)
			default:
				job.Ack(kgo.AckAccept)
			}
			left--
		})
	}
	check(worker.FlushAcks(ctx))
	return deliveries
}

func franzTopics(admin *kadm.Client) calls {
	ctx := context.Background()
	offsetOf := func(listed kadm.ListedOffsets, topic string, partition int32) int64 {
		check(listed.Error())
		return listed[topic][partition].Offset
	}
	return calls{
		"create_topic": func(a args) any { return must(admin.CreateTopic(ctx, a.Partitions, 1, nil, a.Topic)).Topic },
		"delete_topic": func(a args) any { return must(admin.DeleteTopic(ctx, a.Topic)).Topic },
		"add_partitions": func(a args) any {
			check(must(admin.UpdatePartitions(ctx, int(a.Total), a.Topic)).Error())
			return nil
		},
		"bounds": func(a args) any {
			start, end := must(admin.ListStartOffsets(ctx, a.Topic)), must(admin.ListEndOffsets(ctx, a.Topic))
			return []int64{offsetOf(start, a.Topic, a.Partition), offsetOf(end, a.Topic, a.Partition)}
		},
		"at_time": func(a args) any {
			found := must(admin.ListOffsetsAfterMilli(ctx, a.TimeMs, a.Topic))
			return offsets(a.Partitions, func(partition int32) int64 {
				// If there is no such record, the library returns the end offset, without a timestamp.
				if found[a.Topic][partition].Timestamp < 0 {
					return -1
				}
				return offsetOf(found, a.Topic, partition)
			})
		},
		"delete_records": func(a args) any {
			before := kadm.Offsets{a.Topic: {a.Partition: {Topic: a.Topic, Partition: a.Partition, At: a.Offset}}}
			deleted := must(admin.DeleteRecords(ctx, before))
			check(deleted.Error())
			return deleted[a.Topic][a.Partition].LowWatermark
		},
		"settings": func(a args) any {
			values := map[string]*string{}
			for _, config := range must(admin.DescribeTopicConfigs(ctx, a.Topic))[0].Configs {
				values[config.Key] = config.Value
			}
			return values
		},
		"alter": func(a args) any {
			check(must(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: a.Name, Value: &a.Value}}, a.Topic))[0].Err)
			return nil
		},
	}
}

func franzGroups(admin *kadm.Client) calls {
	ctx := context.Background()
	return calls{
		"groups":       func(args) any { return append([]string{}, must(admin.ListGroups(ctx)).Groups()...) },
		"delete_group": func(a args) any { return must(admin.DeleteGroup(ctx, a.Group)).Group },
		"committed": func(a args) any {
			found := must(admin.FetchOffsets(ctx, a.Group))
			return offsets(a.Partitions, func(partition int32) int64 { return found[a.Topic][partition].At })
		},
	}
}
