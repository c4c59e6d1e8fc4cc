package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/kafka"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

// checkpointStorage is where checkpoints are kept, as it was written. It has no credentials: those of S3 are found where AWS's
// own programs find them.
type checkpointStorage struct {
	address   string // a directory, s3://bucket/prefix or kafka://topic; empty: the data directory
	weak      string // settings of that topic that are put up with, comma separated
	region    string
	endpoint  string
	pathStyle bool
	readOnly  bool // no setting: of the source of a copy
}

// The settings of checkpointStorage.
const (
	keyCheckpoints = "checkpoint-storage"
	keyTopicAllow  = "checkpoint-topic-allow"
	keyS3Region    = "s3-region"
	keyS3Endpoint  = "s3-endpoint"
	keyS3PathStyle = "s3-path-style"
)

// checkpointFlags declares the flags of checkpointStorage.
func checkpointFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("checkpoints", pflag.ContinueOnError)
	flags.String(keyTopicAllow, "", "unsafe settings of the checkpoint topic to accept: "+strings.Join(weaknesses, ", "))
	flags.String(keyS3Region, "", "bucket region (default: from the AWS configuration)")
	flags.String(keyS3Endpoint, "", "URL of an S3-compatible service")
	flags.Bool(keyS3PathStyle, false, "use path-style bucket addressing")
	return flags
}

func checkpointStorageOf(text func(key string) string, is func(key string) bool) checkpointStorage {
	return checkpointStorage{address: text(keyCheckpoints), weak: text(keyTopicAllow), region: text(keyS3Region), endpoint: text(keyS3Endpoint), pathStyle: is(keyS3PathStyle)}
}

// texts are the settings in which references are replaced.
func (c *checkpointStorage) texts() []*string { return []*string{&c.address, &c.region, &c.endpoint} }

// fileScheme may stand before a directory.
const fileScheme = "file://"

// topicScheme stands before a topic.
const topicScheme = "kafka://"

// weaknesses are the settings of a topic that somebody may put up with.
var weaknesses = []string{kafkaio.SettingInSync, kafkaio.SettingUnclean}

// topic is that of checkpoints in Kafka.
func (c *checkpointStorage) topic() (name string, ok bool) {
	return strings.CutPrefix(c.address, topicScheme)
}

// allowed are the settings in weak.
func (c *checkpointStorage) allowed() []string {
	return strings.FieldsFunc(c.weak, func(r rune) bool { return r == ',' || r == ' ' })
}

// isDirectory says whether the address is that of a directory, which other processes may share.
func (c *checkpointStorage) isDirectory() bool {
	return c.address != "" && (strings.HasPrefix(c.address, fileScheme) || !strings.Contains(c.address, "://")) && !refers(c.address)
}

// check finds what is wrong with settings before anything runs.
func (c *checkpointStorage) check(broker string) error {
	if topic, ok := c.topic(); ok {
		return c.checkTopic(topic, broker)
	}
	if c.weak != "" && !refers(c.address) {
		return usererr.New("configuration: "+keyTopicAllow+" is set, but "+keyCheckpoints+" is not a topic", "set "+keyCheckpoints+" to kafka://topic, or remove it")
	}
	if c.address == "" {
		if c.region+c.endpoint != "" || c.pathStyle {
			return usererr.New("configuration: s3-* is set, but "+keyCheckpoints+" is not an S3 bucket", "set "+keyCheckpoints+" to s3://bucket/prefix, or remove the s3-* settings")
		}
		return nil
	}
	if c.isDirectory() {
		return nil
	}
	if _, _, err := s3.Parse(c.address); err != nil && !refers(c.address) {
		return usererr.New(fmt.Sprintf("configuration: %s: %v", keyCheckpoints, err))
	}
	if err := s3.CheckEndpoint(c.endpoint); err != nil && !refers(c.endpoint) {
		return usererr.New(fmt.Sprintf("configuration: %s: %v", keyS3Endpoint, err))
	}
	return nil
}

func (c *checkpointStorage) checkTopic(topic, broker string) error {
	if topic == "" || strings.ContainsAny(topic, "/:@?#") {
		return usererr.New(fmt.Sprintf("configuration: %s is %q; want kafka://topic", keyCheckpoints, c.address), "set the broker address with --kafka")
	}
	if broker == "" {
		return usererr.New("configuration: "+keyCheckpoints+" is a topic, but no broker is configured", "set --kafka")
	}
	for _, setting := range c.allowed() {
		if !slices.Contains(weaknesses, setting) {
			return usererr.New(fmt.Sprintf("configuration: %s is %q; want one or more of %s", keyTopicAllow, setting, strings.Join(weaknesses, ", ")))
		}
	}
	return nil
}

// addTo adds the settings that were made to those that are printed.
func (c *checkpointStorage) addTo(values map[string]any) {
	for key, value := range map[string]string{keyCheckpoints: c.address, keyTopicAllow: c.weak, keyS3Region: c.region, keyS3Endpoint: c.endpoint} {
		if value != "" {
			values[key] = value
		}
	}
	if c.pathStyle {
		values[keyS3PathStyle] = true
	}
}

// openStorage opens where checkpoints are kept; close gives back what that took.
func openStorage(ctx context.Context, w *wiring) (storage checkpoint.Storage, close func() error, err error) {
	c := &w.Config
	if c.checkpoints.isDirectory() {
		directory, err := checkpoint.Directory(c.checkpoints.address)
		if err != nil {
			return nil, nil, err
		}
		return directory, directory.Close, nil
	}
	if c.checkpoints.address != "" {
		w.Log.Info("opening checkpoint storage", "storage", c.checkpoints.address) // one that does not answer is waited for
	}
	if topic, ok := c.checkpoints.topic(); ok {
		return openTopic(ctx, w, topic)
	}
	if c.checkpoints.address != "" {
		bucket, prefix, err := s3.Parse(c.checkpoints.address)
		if err != nil {
			return nil, nil, usererr.New(fmt.Sprintf("configuration: %s: %v", keyCheckpoints, err))
		}
		objects, err := s3.Open(ctx, s3.Config{
			Bucket: bucket, Prefix: prefix, Region: c.checkpoints.region, Endpoint: c.checkpoints.endpoint, PathStyle: c.checkpoints.pathStyle,
			ReadOnly: c.checkpoints.readOnly,
		})
		if err != nil {
			return nil, nil, err
		}
		return objects, objects.Close, nil
	}
	directory, err := checkpoint.Directory(filepath.Join(c.Data, datadir.Checkpoints))
	if err == nil {
		err = directory.Recycle() // the lock of the data directory keeps others out
	}
	if err != nil {
		return nil, nil, err
	}
	return directory, directory.Close, nil
}

// openTopic opens a storage in a topic of the server's own broker.
func openTopic(ctx context.Context, w *wiring, topic string) (checkpoint.Storage, func() error, error) {
	journal, err := kafkaio.OpenJournal(ctx, kafkaio.JournalConfig{
		Cluster: w.Broker, Topic: topic, Partitions: kafka.Partitions, Weak: w.Config.checkpoints.allowed(), Secrets: w.Secrets, Log: w.Log,
		ReadOnly: w.Config.checkpoints.readOnly,
	})
	var weak *kafkaio.JournalError
	if errors.As(err, &weak) {
		todo := "change it, for example with kafka-configs.sh --alter"
		if slices.Contains(weaknesses, weak.Setting) {
			todo += ", or accept the risk with --" + keyTopicAllow + " " + weak.Setting
		}
		return nil, nil, usererr.New("checkpoint storage: "+weak.Error(), todo)
	}
	if err != nil {
		return nil, nil, err
	}
	storage, err := kafka.Open(ctx, journal)
	if err != nil {
		return nil, nil, errors.Join(err, journal.Close())
	}
	return storage, journal.Close, nil
}

// ownTopics returns the server's topics, which patterns and unrestricted egresses must not use.
func (c *Config) ownTopics() []string {
	own := []string{c.electionName()}
	if topic, ok := c.checkpoints.topic(); ok {
		own = append(own, topic)
	}
	return own
}
