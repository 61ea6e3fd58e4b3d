// The adapters of check.py for the Go clients; the protocol is described in ../rpc.py.
//
//	adapter CLIENT BROKER
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"time"
)

// How long a call waits for the broker.
const wait = 30 * time.Second

// The arguments of all calls.
type args struct {
	Topic, Group, Codec, Strategy, Instance, Name, Value string
	Partitions, Partition, Total                         int32
	Count, Seconds                                       int
	Offset                                               int64
	TimeMs                                               int64 `json:"time_ms"`
	Isolation                                            string
	Idempotent                                           bool
	Records                                              []record
	Lasts                                                []int64
}

// The calls that a client supports, by name.
type calls map[string]func(args) any

// must ends the call at an error of the client library.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func respond(client calls, name string, given args) (response map[string]any) {
	call, found := client[name]
	if !found {
		return map[string]any{"missing": name}
	}
	defer func() {
		if err := recover(); err != nil {
			response = map[string]any{"error": fmt.Sprint(err)}
		}
	}()
	return map[string]any{"ok": call(given)}
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "kadm" {
		kadmCalls(os.Args[2])
		return
	}
	clients := map[string]func(string, *inbox) calls{"kafka-go": kafkaGo, "franz-go": franzGo, "sarama": saramaCalls,
		"franz-go-sr": franzRegistry}
	if len(os.Args) != 3 || clients[os.Args[1]] == nil {
		log.Fatal("usage: adapter kafka-go|franz-go|sarama|kadm BROKER, or adapter franz-go-sr URL")
	}
	// Sarama connects at once. Its error is clearer without a stack trace.
	defer func() {
		if err := recover(); err != nil {
			log.SetFlags(0)
			log.Fatal(err)
		}
	}()
	received := &inbox{}
	client := clients[os.Args[1]](os.Args[2], received)
	client["poll"] = func(a args) any {
		time.Sleep(time.Duration(a.Seconds) * time.Second)
		return received.take()
	}
	client["assignment"] = func(args) any { return received.assignment() }
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request struct {
			Call string
			Args args
		}
		err := in.Decode(&request)
		if err == io.EOF {
			return
		}
		check(err)
		check(out.Encode(respond(client, request.Call, request.Args)))
	}
}
