package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// brokerFlags adds --kafka, and how it is reached, to a command that speaks to a broker.
func (s *shell) brokerFlags(cmd *cobra.Command) *cobra.Command {
	fallback, _ := s.env().Lookup("WEIR_KAFKA")
	cmd.Flags().String("kafka", fallback, "bootstrap brokers, as host:port (default: WEIR_KAFKA, or else the server's)")
	cmd.Flags().AddFlagSet(config.KafkaFlags())
	return cmd
}

// broker connects to a Kafka cluster: the one that was named, or the server's own.
func (s *shell) broker(ctx context.Context, flags *pflag.FlagSet) (*kafkaio.Client, error) {
	address := flags.Lookup("kafka").Value.String()
	how, err := config.KafkaFromFlags(s.env(), flags)
	if err != nil {
		return nil, err
	}
	if address == "" {
		api, err := s.api()
		if err != nil {
			return nil, err
		}
		var release deploy.Release
		if err := api.Get(ctx, &release, "v1", "version"); err != nil {
			return nil, err
		}
		if address = release.Kafka; address == "" {
			return nil, usererr.New("the server has no default Kafka cluster", "pass --kafka host:port")
		}
	}
	cluster, err := how.Cluster(s.env(), address)
	if err != nil {
		return nil, err
	}
	client, err := kafkaio.OpenClient(cluster, s.env().Expand, nil)
	if err != nil {
		return nil, err
	}
	if err := reach(ctx, client, address); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// reach makes sure of a broker that answers.
func reach(ctx context.Context, client *kafkaio.Client, address string) error {
	if err := dialAny(ctx, address); err != nil {
		return err
	}
	return client.Reach(ctx)
}

// dialAny tells at once that no broker is there: a Kafka client would try until its time is over.
func dialAny(ctx context.Context, addresses string) error {
	dialer := net.Dialer{Timeout: apiclient.DialTimeout}
	var reason error
	for address := range strings.SplitSeq(addresses, ",") {
		connection, err := dialer.DialContext(ctx, "tcp", strings.TrimSpace(address))
		if err == nil {
			return connection.Close()
		}
		reason = err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if deadline, limited := ctx.Deadline(); limited && !time.Now().Before(deadline) { // the dialer may notice before ctx does
		return context.DeadlineExceeded
	}
	return &usererr.Error{
		Code: usererr.ExitUnreachable, Message: fmt.Sprintf("cannot reach the broker at %s: %v", addresses, reason),
		Hints: []string{"check that the broker is running, or pass --kafka host:port"},
	}
}

// needTopic fails with what the user may have meant when a topic does not exist.
func needTopic(ctx context.Context, broker *kafkaio.Client, topic string) error {
	there, near, err := broker.Exists(ctx, topic)
	if err != nil || there {
		return err
	}
	f := &usererr.Error{Code: usererr.ExitFailed, Message: fmt.Sprintf("topic %q does not exist", topic)}
	if len(near) > 0 {
		f.Hints = append(f.Hints, "similar topics: "+strings.Join(near, ", "))
	}
	f.Hints = append(f.Hints, "create it with weir topics "+shellWord(topic)+" --create 1")
	return f
}

// unknownTopic is needTopic for a topic that went away meanwhile.
func unknownTopic(err error, topic string) error {
	if errors.Is(err, router.ErrUnknownTopic) {
		return usererr.New(fmt.Sprintf("topic %q does not exist", topic), "weir topics lists the existing topics")
	}
	return err
}
