package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkascram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"
)

// The content of CLIENT_LOGIN; see ../rpc.py.
type credentials struct{ User, Password, CA string }

// Nil without a login.
var login = func() (given *credentials) {
	if text := os.Getenv("CLIENT_LOGIN"); text != "" {
		check(json.Unmarshal([]byte(text), &given))
	}
	return given
}()

func (c *credentials) tls() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(c.CA)))
	return &tls.Config{RootCAs: roots}
}

func franzLogin() []kgo.Opt {
	if login == nil {
		return nil
	}
	mechanism := franzscram.Auth{User: login.User, Pass: login.Password}.AsSha512Mechanism()
	return []kgo.Opt{kgo.DialTLSConfig(login.tls()), kgo.SASL(mechanism)}
}

func kafkaGoDialer() *kafka.Dialer {
	dialer := *kafka.DefaultDialer
	if login != nil {
		dialer.TLS = login.tls()
		dialer.SASLMechanism = must(kafkascram.Mechanism(kafkascram.SHA512, login.User, login.Password))
	}
	return &dialer
}

func kafkaGoTransport() *kafka.Transport {
	dialer := kafkaGoDialer()
	return &kafka.Transport{TLS: dialer.TLS, SASL: dialer.SASLMechanism}
}

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	if login != nil {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, login.tls()
		sasl := &config.Net.SASL
		sasl.Enable, sasl.Mechanism = true, sarama.SASLTypeSCRAMSHA512
		sasl.User, sasl.Password = login.User, login.Password
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{} }
	}
	return config
}

// Sarama leaves SCRAM to its caller.
type saramaScram struct{ *scram.ClientConversation }

func (s *saramaScram) Begin(user, password, authorizationID string) error {
	client, err := scram.SHA512.NewClient(user, password, authorizationID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}
