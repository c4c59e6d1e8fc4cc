package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

// Storage describes the checkpoint storage. S3 credentials come from the AWS SDK's default chain.
type Storage struct {
	Address   string // a directory, s3://bucket/prefix or kafka://topic; empty: the data directory
	weak      string // settings of that topic that are put up with, comma separated
	Region    string
	Endpoint  string
	PathStyle bool
	ReadOnly  bool // no setting: of the source of a copy

	RequestBudget int    // as in jobmanager.Config
	budget        string // as it was set
}

// The settings of Storage.
const (
	KeyCheckpoints = "checkpoint-storage"
	KeyTopicAllow  = "checkpoint-topic-allow"
	keyS3Region    = "s3-region"
	keyS3Endpoint  = "s3-endpoint"
	keyS3PathStyle = "s3-path-style"
)

// StorageFlags returns the options of Kafka and S3 checkpoint storage.
func StorageFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("checkpoints", pflag.ContinueOnError)
	flags.String(KeyTopicAllow, "", "unsafe settings of the checkpoint topic to accept: "+strings.Join(UnsafeTopicSettings, ", "))
	flags.String(keyS3Region, "", "bucket region (default: from the AWS configuration)")
	flags.String(keyS3Endpoint, "", "URL of an S3-compatible service, for every s3:// location")
	flags.Bool(keyS3PathStyle, false, "use path-style bucket addressing")
	return flags
}

func checkpointStorageOf(text func(key string) string, is func(key string) bool) Storage {
	return Storage{Address: text(KeyCheckpoints), weak: text(KeyTopicAllow), Region: text(keyS3Region), Endpoint: text(keyS3Endpoint), PathStyle: is(keyS3PathStyle)}
}

// texts are the settings in which references are replaced.
func (c *Storage) texts() []*string { return []*string{&c.Address, &c.Region, &c.Endpoint} }

// fileScheme may stand before a directory.
const fileScheme = "file://"

// topicScheme stands before a topic.
const topicScheme = "kafka://"

// UnsafeTopicSettings are the values that --checkpoint-topic-allow accepts.
var UnsafeTopicSettings = []string{kafkaio.SettingInSync, kafkaio.SettingUnclean}

// Topic returns the topic of kafka:// storage.
func (c *Storage) Topic() (name string, ok bool) {
	return strings.CutPrefix(c.Address, topicScheme)
}

// Allowed returns the unsafe topic settings that the operator accepts.
func (c *Storage) Allowed() []string {
	return strings.FieldsFunc(c.weak, func(r rune) bool { return r == ',' || r == ' ' })
}

// IsDirectory reports whether the address is a directory.
func (c *Storage) IsDirectory() bool {
	return c.Address != "" && (strings.HasPrefix(c.Address, fileScheme) || !strings.Contains(c.Address, "://")) && !isReference(c.Address)
}

// check finds what is wrong with settings before anything runs.
func (c *Storage) check(broker string) error {
	if err := c.parseBudget(); err != nil {
		return err
	}
	// The s3-* settings need no bucket here, because a command on backups can name one later.
	if err := s3.CheckEndpoint(c.Endpoint); err != nil && !isReference(c.Endpoint) {
		return usererr.New(fmt.Sprintf("configuration: %s: %v", keyS3Endpoint, err))
	}
	if topic, ok := c.Topic(); ok {
		return c.checkTopic(topic, broker)
	}
	if c.weak != "" && !isReference(c.Address) {
		return usererr.New("configuration: "+KeyTopicAllow+" is set, but "+KeyCheckpoints+" is not a topic", "set "+KeyCheckpoints+" to kafka://topic, or remove it")
	}
	if c.Address == "" || c.IsDirectory() {
		return nil
	}
	if _, _, err := s3.Parse(c.Address); err != nil && !isReference(c.Address) {
		return usererr.New(fmt.Sprintf("configuration: %s: %v", KeyCheckpoints, err))
	}
	return nil
}

func (c *Storage) checkTopic(topic, broker string) error {
	if topic == "" || strings.ContainsAny(topic, "/:@?#") {
		return usererr.New(fmt.Sprintf("configuration: %s is %q; want kafka://topic", KeyCheckpoints, c.Address), "set the broker address with --kafka")
	}
	if broker == "" {
		return usererr.New("configuration: "+KeyCheckpoints+" is a topic, but no broker is configured", "set --kafka")
	}
	for _, setting := range c.Allowed() {
		if !slices.Contains(UnsafeTopicSettings, setting) {
			return usererr.New(fmt.Sprintf("configuration: %s is %q; want one or more of %s", KeyTopicAllow, setting, strings.Join(UnsafeTopicSettings, ", ")))
		}
	}
	return nil
}

// addTo adds the settings that were made to those that are printed.
func (c *Storage) addTo(values map[string]any) {
	for key, value := range map[string]string{KeyCheckpoints: c.Address, KeyTopicAllow: c.weak, keyS3Region: c.Region, keyS3Endpoint: c.Endpoint, keyS3Budget: c.budget} {
		if value != "" {
			values[key] = value
		}
	}
	if c.PathStyle {
		values[keyS3PathStyle] = true
	}
}

// OwnTopics returns the server's topics, which patterns and unrestricted egresses must not use.
func (c *Config) OwnTopics() []string {
	own := []string{c.ElectionName()}
	if topic, ok := c.Checkpoints.Topic(); ok {
		own = append(own, topic)
	}
	return own
}

// ForStorage returns the settings that a command needs to open the storage at address. flags must
// include --kafka, KafkaFlags and StorageFlags.
func ForStorage(env hostenv.Env, flags *pflag.FlagSet, address string) (c *Config, err error) {
	text := func(key string) string {
		if key == KeyCheckpoints {
			return address
		}
		return flagOrVariable(env, flags, key)
	}
	c = &Config{LogLevel: "warn", Checkpoints: checkpointStorageOf(text, func(key string) bool { return text(key) == "true" })}
	if c.Checkpoints.IsDirectory() {
		c.Checkpoints.Address = env.Abs(strings.TrimPrefix(address, fileScheme))
	}
	if _, isTopic := c.Checkpoints.Topic(); isTopic {
		c.Kafka = text("kafka")
		c.KafkaSecurity, err = accessOf(text)
	} else {
		c.Checkpoints.weak = "" // the flag is meant for the other storage of a copy
	}
	return c, cmp.Or(c.Checkpoints.check(c.Kafka), err)
}
