package main

import (
	"slices"
	"sync"
	"time"
)

// The checks use only ASCII, so their latin-1 text needs no conversion.
type record struct {
	Partition int32       `json:"partition"`
	Offset    int64       `json:"offset"`
	Key       *string     `json:"key"`
	Value     *string     `json:"value"`
	Time      int64       `json:"time"`
	Headers   [][2]string `json:"headers"`
}

func newRecord(partition int32, offset int64, key, value []byte, at time.Time) record {
	return record{partition, offset, text(key), text(value), at.UnixMilli(), [][2]string{}}
}

func text(bytes []byte) *string {
	if bytes == nil {
		return nil
	}
	return new(string(bytes))
}

func raw(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

// offsets has the result of a lookup for each partition; a negative one becomes null.
func offsets(partitions int32, of func(int32) int64) []*int64 {
	all := make([]*int64, partitions)
	for partition := range partitions {
		if offset := of(partition); offset >= 0 {
			all[partition] = &offset
		}
	}
	return all
}

// An inbox collects what the goroutines of a consumer receive.
type inbox struct {
	mutex    sync.Mutex
	records  []record
	assigned []int32
}

func (in *inbox) add(received record) {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	in.records = append(in.records, received)
}

func (in *inbox) take() []record {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	taken := append([]record{}, in.records...)
	in.records = nil
	return taken
}

// takeAtLeast waits for this many records, and a little longer for unexpected ones.
func (in *inbox) takeAtLeast(count int) []record {
	got := in.take()
	for deadline := time.Now().Add(wait); len(got) < count && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond)
		got = append(got, in.take()...)
	}
	time.Sleep(300 * time.Millisecond)
	return append(got, in.take()...)
}

func (in *inbox) assign(partitions ...int32) {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	in.assigned = append(in.assigned, partitions...)
}

func (in *inbox) revoke(partitions ...int32) {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	in.assigned = slices.DeleteFunc(in.assigned, func(it int32) bool { return slices.Contains(partitions, it) })
}

func (in *inbox) assignment() []int32 {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	sorted := append([]int32{}, in.assigned...)
	slices.Sort(sorted)
	return sorted
}
