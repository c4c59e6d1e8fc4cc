package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/flagfile"
	"github.com/weir-run/weir/internal/yamlfile"
)

// Config is what a server process is told. A key of the file is the name of the flag; its environment variable is
// WEIR_ and the name in capitals, with '_' for '-'. Flags win over the environment, and that over the file.
type Config struct {
	Listen         string `koanf:"listen"`          // control API, and /in forwarded
	DataPlane      string `koanf:"data-plane"`      // invocations
	InsecureListen bool   `koanf:"insecure-listen"` // allow addresses that others can reach
	Data           string `koanf:"data"`            // directory of modules, checkpoints and the log
	Kafka          string `koanf:"kafka"`           // broker of jobs that name none; in dev, where the embedded one listens
	KafkaRecords   string `koanf:"kafka-records"`   // who fetches and writes those of jobs
	KafkaPrefix    string `koanf:"kafka-prefix"`    // starts the Kafka names that Weir chooses
	Slots          int    `koanf:"slots"`           // tasks that this process runs at most
	StateMemory    string `koanf:"state-memory"`    // for the state of jobs that may have it on disk
	SecretsDir     string `koanf:"secrets-dir"`     // files that jobs may refer to
	LogLevel       string `koanf:"log-level"`
	LogFormat      string `koanf:"log-format"`

	Metrics    bool    `koanf:"metrics"`     // measure, and serve /metrics
	OTLP       string  `koanf:"otlp"`        // collector of metrics and traces; empty: none
	TraceRatio float64 `koanf:"trace-ratio"` // of what begins without a trace context
	PProf      string  `koanf:"pprof"`       // address of Go's profiles; empty: none

	access      access            // how the brokers of Kafka are reached
	checkpoints checkpointStorage // where they are kept
	redis       redisAccess       // state of jobs that want it there
	member      membership        // of a cluster
}

const (
	envPrefix = "WEIR_"
	// maxSlots bounds one process: a task is a goroutine with its own WASM instances, and a thousand idle ones are small.
	maxSlots = 4096
	// defaultSlots runs a few jobs on any machine.
	defaultSlots = 64
)

// The values of kafka-records.
const (
	ownRecords     = "own"
	libraryRecords = "library"
)

// configFlags declares the flags of Config with their defaults.
func configFlags(data, kafka, kafkaUse string) *pflag.FlagSet {
	flags := pflag.NewFlagSet("config", pflag.ContinueOnError)
	flags.String("listen", "127.0.0.1:8088", "address of the control API")
	flags.String("data-plane", "127.0.0.1:8089", "address that takes invocations with the least overhead")
	flags.Bool("insecure-listen", false, "allow addresses that others can reach, although there is no authentication")
	flags.String("data", data, "directory of modules, checkpoints and state")
	flags.String("kafka", kafka, kafkaUse)
	flags.String("kafka-records", ownRecords, "how jobs fetch and write records: "+ownRecords+", or "+libraryRecords+": by the consumer and producer of the Kafka client library, which is slower")
	flags.String("kafka-prefix", "", "prefix for the Kafka topics, consumer groups and transactional IDs that Weir names; applies to new jobs and to the leader election")
	flags.Int("slots", defaultSlots, "tasks that this process runs at most")
	flags.String(keyStateMemory, defaultStateMemory, "memory that jobs with the state backend disk share, unless they reserve their own; what does not fit is on disk")
	flags.String("secrets-dir", "", "directory of the files that jobs may refer to in credentials; without it none")
	flags.String("log-level", "info", "debug, info, warn or error")
	flags.String("log-format", "text", "text or json")
	flags.Bool("metrics", true, "measure, and serve the figures at /metrics of the control API")
	flags.String("otlp", "", "URL of an OpenTelemetry collector (OTLP over HTTP) that takes metrics and traces")
	flags.Float64("trace-ratio", 0, "part of the records, requests and checkpoints without a trace context that begin a trace, 0 to 1")
	flags.String("pprof", "", "address of this machine that serves Go's profiles")
	addRedisFlags(flags)
	return flags
}

// settings is a Config with what it came from.
type settings struct {
	Config
	text    func(key string) string // of any key, as it was written
	ignored []string                // environment variables with our prefix that nothing reads
}

// loadConfig merges the file (unless its name is empty), the environment and the flags. References in values stay as they
// are written until resolve: what they stand for may be a secret.
func (s *shell) loadConfig(file string, flags *pflag.FlagSet) (*settings, error) {
	known := func(key string) bool { return flags.Lookup(key) != nil }
	set, merged := &settings{}, koanf.New(".")
	var wrong error // the first variable that cannot be read
	if file != "" {
		if err := s.loadConfigFile(merged, file, flags); err != nil {
			return nil, err
		}
	}
	environment := env.Provider(".", env.Opt{
		Prefix:      envPrefix,
		EnvironFunc: func() []string { return s.environ },
		TransformFunc: func(name, value string) (string, any) {
			key := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, envPrefix)), "_", "-")
			if known(key) {
				typed, err := flagfile.Convert(flags.Lookup(key), fromEnvironment(key, value))
				if err == nil {
					return key, typed
				}
				if value != "" && wrong == nil && !flags.Changed(key) {
					wrong = failed(fmt.Sprintf("configuration: environment variable %s is %q; %v", name, value, err))
				}
				return "", nil // an empty number or boolean counts as unset
			}
			if !slices.Contains([]string{"server", "config", "failpoint"}, key) && !strings.HasPrefix(name, functions.SecretPrefix) {
				set.ignored = append(set.ignored, name)
			}
			return "", nil
		},
	})
	if err := merged.Load(environment, nil); err != nil {
		return nil, fmt.Errorf("read environment: %w", err)
	}
	if wrong != nil {
		return nil, wrong
	}
	if err := merged.Load(posflag.Provider(flags, ".", merged), nil); err != nil {
		return nil, fmt.Errorf("read flags: %w", err)
	}
	if err := s.resolveEarly(merged); err != nil {
		return nil, err
	}
	if err := merged.UnmarshalWithConf("", &set.Config, koanf.UnmarshalConf{}); err != nil {
		reason := strings.Join(strings.Fields(err.Error()), " ")
		return nil, failed("configuration: "+reason, "see weir server --help for keys and their types")
	}
	set.text = merged.String
	var err error
	if set.access, err = accessOf(merged.String); err != nil {
		return nil, err
	}
	set.checkpoints = checkpointStorageOf(merged.String, merged.Bool)
	set.redis = redisAccessOf(merged.String)
	return set, set.check()
}

// resolveEarly replaces references in text settings that are checked at once and are never secret.
func (s *shell) resolveEarly(merged *koanf.Koanf) error {
	for _, key := range []string{
		"log-level", "log-format", "kafka-records", "kafka-prefix", "checkpoint-topic-allow", keyProtocol, keyMechanism,
		keyStateMemory, keyCores, keyMemory, keyName, keyLabels, keyCluster, keyJobManager, keyResourceManager,
		keyDriver, keyTaskManagers, keyIdle,
	} {
		if text := merged.String(key); strings.Contains(text, "${") {
			value, err := s.secret(text)
			if err == nil {
				err = merged.Set(key, value)
			}
			if err != nil {
				return fmt.Errorf("configuration: %s: %w", key, err)
			}
		}
	}
	return nil
}

func (s *shell) loadConfigFile(into *koanf.Koanf, file string, flags *pflag.FlagSet) error {
	if !filepath.IsAbs(file) {
		file = filepath.Join(s.dir, file)
	}
	f, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	defer f.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(f, yamlfile.MaxBytes+1))
	if err != nil {
		return fmt.Errorf("read configuration %s: %w", file, err)
	}
	err = into.Load(rawbytes.Provider(text), flagfile.File{Name: filepath.Base(file), Flags: flags, Resolve: s.secret})
	var bad *flagfile.Error
	if errors.As(err, &bad) {
		return failed(bad.What, bad.Todo...)
	}
	return err
}

// resolve replaces ${env:NAME} and ${file:PATH}, and makes the data directory absolute.
func (s *shell) resolve(set *settings) error {
	fields := append(set.redis.files(), &set.redis.address, &set.Listen, &set.DataPlane, &set.Data, &set.SecretsDir, &set.Kafka, &set.OTLP, &set.PProf,
		&set.member.rpc, &set.member.rpcAddress, &set.member.ca, &set.member.cert, &set.member.key, &set.member.ha,
		&set.member.etcd.ca, &set.member.etcd.cert, &set.member.etcd.key)
	for _, field := range append(fields, set.checkpoints.texts()...) {
		value, err := s.secret(*field)
		if err != nil {
			return fmt.Errorf("configuration: %w", err)
		}
		*field = value
	}
	set.Data = s.path(set.Data)
	for _, file := range append(set.redis.files(), &set.SecretsDir, &set.member.ca, &set.member.cert, &set.member.key, &set.member.etcd.ca, &set.member.etcd.cert, &set.member.etcd.key) {
		if *file != "" {
			*file = s.path(*file)
		}
	}
	if path, ok := set.member.lockFile(); ok {
		set.member.ha = haFile + s.path(path)
	}
	if set.checkpoints.isDirectory() {
		set.checkpoints.address = s.path(strings.TrimPrefix(set.checkpoints.address, fileScheme))
	}
	return nil
}

func (set *settings) check() error {
	if set.Data == "" {
		return failed("configuration: data is empty", "name a directory with --data")
	}
	if set.Slots < 1 || set.Slots > maxSlots {
		return failed(fmt.Sprintf("configuration: slots is %d; want 1 to %d", set.Slots, maxSlots))
	}
	if _, err := set.stateMemory(); err != nil {
		return err
	}
	if _, err := set.level(); err != nil {
		return err
	}
	if set.KafkaRecords != ownRecords && set.KafkaRecords != libraryRecords {
		return failed(fmt.Sprintf("configuration: kafka-records is %q; want %s or %s", set.KafkaRecords, ownRecords, libraryRecords))
	}
	if err := functions.CheckKafkaPrefix(set.KafkaPrefix); err != nil {
		return failed(fmt.Sprintf("configuration: kafka-prefix %q: %v", set.KafkaPrefix, err))
	}
	if set.LogFormat != "text" && set.LogFormat != "json" {
		return failed(fmt.Sprintf("configuration: log-format is %q; want text or json", set.LogFormat))
	}
	if err := set.checkpoints.check(set.Kafka); err != nil {
		return err
	}
	if err := set.redis.check(); err != nil {
		return err
	}
	return set.checkTelemetry()
}

// values are the keys as they are printed.
func (c *Config) values() map[string]any {
	values := map[string]any{
		"listen": c.Listen, "data-plane": c.DataPlane, "insecure-listen": c.InsecureListen, "data": c.Data,
		"kafka": c.Kafka, "slots": c.Slots, keyStateMemory: c.StateMemory, "log-level": c.LogLevel, "log-format": c.LogFormat,
		"metrics": c.Metrics, "otlp": c.OTLP, "trace-ratio": c.TraceRatio, "pprof": c.PProf,
	}
	if c.KafkaRecords != ownRecords {
		values["kafka-records"] = c.KafkaRecords
	}
	if c.KafkaPrefix != "" {
		values["kafka-prefix"] = c.KafkaPrefix
	}
	if c.SecretsDir != "" {
		values["secrets-dir"] = c.SecretsDir
	}
	c.access.addTo(values)
	c.member.addTo(values)
	c.checkpoints.addTo(values)
	c.redis.addTo(values)
	return values
}

func (set *settings) level() (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(set.LogLevel)); err != nil {
		return 0, failed(fmt.Sprintf("configuration: log-level is %q; want debug, info, warn or error", set.LogLevel))
	}
	return level, nil
}

// logger writes where the configuration says.
func (set *settings) logger(w io.Writer) *slog.Logger {
	level, err := set.level()
	if err != nil {
		panic(fmt.Sprintf("weir: unchecked log level %q", set.LogLevel)) // check has accepted it
	}
	options := &slog.HandlerOptions{Level: level}
	if set.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}
