// Package config declares, merges and validates the settings of server processes. It opens no
// connections and starts nothing.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	envprovider "github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/yamlfile"
	"github.com/weir-run/weir/internal/command/flagfile"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// Config holds the settings of a server process. The flag definitions describe the fields.
type Config struct {
	Listen         string        `koanf:"listen"`
	DataPlane      string        `koanf:"data-plane"`
	InsecureListen bool          `koanf:"insecure-listen"`
	RequestHold    time.Duration `koanf:"-"`
	Data           string        `koanf:"data"`
	Kafka          string        `koanf:"kafka"`
	KafkaRecords   string        `koanf:"kafka-records"`
	KafkaPrefix    string        `koanf:"kafka-prefix"`
	QualifyNames   bool          `koanf:"qualify-names"`
	Slots          int           `koanf:"slots"`
	StateMemory    string        `koanf:"state-memory"`
	MemoryLimit    string        `koanf:"memory-limit"`
	DiskLimit      string        `koanf:"disk-limit"`
	SecretsDir     string        `koanf:"secrets-dir"`
	AnyInputFile   bool          `koanf:"-"` // set by weir dev and weir run
	LogLevel       string        `koanf:"log-level"`
	LogFormat      string        `koanf:"log-format"`

	Metrics             bool    `koanf:"metrics"`
	ConventionalMetrics bool    `koanf:"conventional-metrics"`
	MinimalJobMetrics   bool    `koanf:"minimal-job-metrics"`
	OTLP                string  `koanf:"otlp"`
	OTLPLogs            bool    `koanf:"otlp-logs"`
	TraceBaggage        bool    `koanf:"trace-baggage"`
	TraceRatio          float64 `koanf:"trace-ratio"`
	TraceSampledRatio   float64 `koanf:"trace-sampled-ratio"`
	PProf               string  `koanf:"pprof"`

	Security      Security      `koanf:",squash"`
	KafkaSecurity KafkaSecurity `koanf:"-"`
	Checkpoints   Storage       `koanf:"-"`
	Redis         Redis         `koanf:"-"`
	Backups       backup.Config `koanf:"-"`
	Member        Membership    `koanf:"-"`

	HTTPReadTimeout    time.Duration `koanf:"-"`
	HTTPIdleTimeout    time.Duration `koanf:"-"`
	RestartStagger     time.Duration `koanf:"-"`
	IgnoreLeaderEpochs bool          `koanf:"kafka-ignore-leader-epochs"`

	UntrustedTenants flagfile.Switch `koanf:"untrusted-tenants"`

	sql sqlquery.Limits
	env hostenv.Env // for the OTEL_* variables

	// Ignored lists unknown environment variables that start with WEIR_.
	Ignored []string `koanf:"-"`
}

const (
	envPrefix = "WEIR_"
	// maxSlots is the most tasks that one process runs. It is also the default, so that memory
	// decides how many jobs fit. It equals wire.MaxSlots.
	maxSlots = 4096
)

// The values of kafka-records.
const (
	ownRecords     = "own"
	LibraryRecords = "library"
)

// configFlags declares the flags of Config with their defaults.
func configFlags(data, logLevel string) *pflag.FlagSet {
	flags := pflag.NewFlagSet("config", pflag.ContinueOnError)
	flags.String("listen", "127.0.0.1:8088", "listen address of the control API")
	flags.String("data-plane", "127.0.0.1:8089", "listen address for low-overhead HTTP invocations; jobmanager and resourcemanager have none")
	flags.Bool("insecure-listen", false, "allow non-loopback listen addresses without authentication")
	flags.String("data", data, "directory for modules, checkpoints and state")
	flags.String("kafka-records", ownRecords, "Kafka consumer and producer: own (Weir's) or library (franz-go's, slower)")
	flags.Bool("kafka-ignore-leader-epochs", false, "do not ask a new partition leader whether it has lost records; for Kafka-compatible services that answer wrongly")
	flags.String("kafka-prefix", "", "prefix for the Kafka topics, consumer groups and transactional IDs that Weir names; applies to new jobs and to the leader election")
	flags.Bool("qualify-names", false, "include the namespace in the ID, default consumer group and dead-letter topic of every new job, and in the ID of every new savepoint")
	flags.Int("slots", maxSlots, "maximum number of tasks per TaskManager; memory also limits them")
	flags.String(keyStateMemory, "", "memory shared by jobs that use the disk state backend and reserve none of their own (default: a quarter of the memory limit, up to 512MiB)")
	flags.String(keyDiskLimit, "", "disk space, such as 20GiB, that the data directory may use (default: what its file system has free)")
	flags.String(keyMemoryLimit, "", "memory, such as 2GiB, that this process may use on Linux (default: the machine's or cgroup's limit)")
	flags.String("secrets-dir", "", "directory of the credential files that jobs may read (default: none)")
	flags.Var(new(flagfile.Off), "untrusted-tenants", "run each namespace's modules in a confined process; on a host that cannot, true runs them slowly in the server, and strict refuses to start; set it in every process")
	flags.Lookup("untrusted-tenants").NoOptDefVal = string(flagfile.On)
	flags.String("log-level", logLevel, "debug, info, warn or error")
	flags.String("log-format", "text", "text or json")
	flags.Bool("metrics", true, "serve Prometheus metrics at /metrics of the control API")
	flags.Bool("conventional-metrics", false, "use Prometheus's naming conventions and base units at /metrics, instead of Flink's names")
	flags.Bool("minimal-job-metrics", false, "export only those metrics of each job that the alert rules use, for servers with many jobs")
	flags.String("otlp", "", "OTLP/HTTP endpoint for metrics and traces")
	flags.Bool("otlp-logs", false, "also send the logs of functions to the OTLP endpoint")
	flags.Bool("trace-baggage", false, "pass the baggage header of traced input on to services and egresses")
	flags.Float64("trace-ratio", 0, "sampling ratio, 0 to 1, for records, requests and checkpoints without a trace context")
	flags.Float64("trace-sampled-ratio", 1, "share, 0 to 1, of the records and requests with a sampled trace context that are traced")
	flags.String("pprof", "", "loopback address for Go's pprof profiles")
	addTimeoutFlags(flags)
	addRedisFlags(flags)
	return flags
}

// Flags returns the settings of a cluster role, or of weir server if role is empty.
func Flags(role string) *pflag.FlagSet {
	flags := configFlags("weir-"+cmp.Or(role, "data"), "info")
	flags.String("kafka", "", "bootstrap brokers of the default Kafka cluster, as host:port")
	flags.AddFlagSet(KafkaFlags())
	flags.String(KeyCheckpoints, "", "a directory, s3://bucket/prefix or kafka://topic for checkpoints (default: in the data directory)")
	flags.AddFlagSet(StorageFlags())
	flags.String(keyS3Budget, "", s3BudgetUsage)
	addSecurityFlags(flags, role)
	if role == "" || role == RoleJobManager {
		addSQLFlags(flags)
		addBackupFlags(flags)
	}
	if role != "" {
		flags.AddFlagSet(memberFlags(role))
	}
	return flags
}

// DevFlags returns the settings of weir dev, which logs less because it prints its own progress.
func DevFlags() *pflag.FlagSet {
	flags := configFlags(".weir", "warn")
	flags.String("kafka", "127.0.0.1:9092", "listen address of the embedded broker")
	addSQLFlags(flags)
	return flags
}

// Load merges the file, the environment and the flags, in rising precedence. If file is empty,
// WEIR_CONFIG names it. References that may be secret stay unresolved.
func Load(env hostenv.Env, role, file string, flags *pflag.FlagSet) (*Config, error) {
	known := func(key string) bool { return flags.Lookup(key) != nil }
	c, merged := &Config{env: env}, koanf.New(".")
	var wrong error // the first variable that cannot be read
	if file == "" {
		file, _ = env.Lookup(Variable("config"))
	}
	if file != "" {
		if err := loadConfigFile(env, merged, file, flags); err != nil {
			return nil, err
		}
	}
	environment := envprovider.Provider(".", envprovider.Opt{
		Prefix:      envPrefix,
		EnvironFunc: func() []string { return env.Vars },
		TransformFunc: func(name, value string) (string, any) {
			key := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, envPrefix)), "_", "-")
			if known(key) {
				typed, err := flagfile.Convert(flags.Lookup(key), fromEnvironment(key, value))
				if err == nil {
					return key, typed
				}
				if value != "" && wrong == nil && !flags.Changed(key) {
					wrong = usererr.New(fmt.Sprintf("configuration: environment variable %s is %q; %v", name, value, err))
				}
				return "", nil // an empty number or boolean counts as unset
			}
			if !slices.Contains([]string{"server", "server-ca", "token", "context", "config", "failpoint"}, key) && !strings.HasPrefix(name, functions.SecretPrefix) {
				c.Ignored = append(c.Ignored, name)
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
	if err := resolveEarly(env, merged); err != nil {
		return nil, err
	}
	if err := merged.UnmarshalWithConf("", c, koanf.UnmarshalConf{}); err != nil {
		reason := strings.Join(strings.Fields(err.Error()), " ")
		return nil, usererr.New("configuration: "+reason, "see weir server --help for keys and their types")
	}
	return c.read(merged, role, known)
}

// read parses and checks the settings that have no field of their own.
func (c *Config) read(merged *koanf.Koanf, role string, known func(key string) bool) (_ *Config, err error) {
	if known(keyBackupStorage) {
		if c.Backups, err = backupsOf(c.env, merged.String, merged.Int(keyBackupKeep)); err != nil {
			return nil, err
		}
	}
	if c.KafkaSecurity, err = accessOf(merged.String); err != nil {
		return nil, err
	}
	if err = c.readTimeouts(merged.String); err != nil {
		return nil, err
	}
	if known(keySQLTimeout) {
		if c.sql, err = sqlLimitsOf(merged.String, merged.Int(keySQLConcurrency)); err != nil {
			return nil, err
		}
	}
	c.Checkpoints = checkpointStorageOf(merged.String, merged.Bool)
	c.Checkpoints.budget = merged.String(keyS3Budget)
	c.Redis = redisAccessOf(merged.String)
	if err = c.check(); err == nil && role != "" {
		c.Member, err = memberOf(role, merged.String)
	}
	return c, err
}

// resolveEarly replaces references in text settings that are checked at once and are never secret.
func resolveEarly(env hostenv.Env, merged *koanf.Koanf) error {
	for _, key := range []string{
		"log-level", "log-format", "kafka-records", "kafka-prefix", "checkpoint-topic-allow", keyProtocol, keyMechanism,
		keyStateMemory, keyMemoryLimit, keyDiskLimit, keyCores, keyMemory, keyName, keyLabels, keyCluster, keyJobManager, keyResourceManager,
		keySQLTimeout, keySQLMemory, keySQLDisk, keyRequestHold, keyReadTimeout, keyIdleTimeout, keyStagger,
		keyDriver, keyTaskManagers, keyIdle, keyPodTemplate, keyServiceAccount, "allowed-hosts", "audit-retention", keyBackupStorage, keyBackupInterval,
	} {
		if text := merged.String(key); strings.Contains(text, "${") {
			value, err := env.Expand(text)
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

func loadConfigFile(env hostenv.Env, into *koanf.Koanf, file string, flags *pflag.FlagSet) error {
	file = env.Abs(file)
	f, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	defer f.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(f, yamlfile.MaxBytes+1))
	if err != nil {
		return fmt.Errorf("read configuration %s: %w", file, err)
	}
	err = into.Load(rawbytes.Provider(text), flagfile.File{Name: filepath.Base(file), Flags: flags, Resolve: env.Expand})
	var bad *flagfile.Error
	if errors.As(err, &bad) {
		return usererr.New(bad.What, bad.Todo...)
	}
	return err
}

// Resolve replaces references in addresses and paths, and makes paths absolute.
func (c *Config) Resolve(env hostenv.Env) error {
	c.Member.Fleet.inherited = inherited{values: c.Values(), environ: env.Vars}
	if c.StateMemory == "" { // each TaskManager derives its own
		delete(c.Member.Fleet.inherited.values, keyStateMemory)
	}
	fields := append(c.Redis.files(), &c.Redis.Address, &c.Listen, &c.DataPlane, &c.Data, &c.SecretsDir, &c.Kafka, &c.OTLP, &c.PProf,
		&c.Member.RPC, &c.Member.rpcAddress, &c.Member.ca, &c.Member.cert, &c.Member.key, &c.Member.HA,
		&c.Member.Etcd.ca, &c.Member.Etcd.cert, &c.Member.Etcd.key)
	for _, field := range append(fields, c.Checkpoints.texts()...) {
		value, err := env.Expand(*field)
		if err != nil {
			return fmt.Errorf("configuration: %w", err)
		}
		*field = value
	}
	if err := c.Security.resolve(env); err != nil {
		return err
	}
	c.Data = env.Abs(c.Data)
	for _, file := range append(c.Redis.files(), &c.SecretsDir, &c.Member.ca, &c.Member.cert, &c.Member.key, &c.Member.Etcd.ca, &c.Member.Etcd.cert, &c.Member.Etcd.key) {
		if *file != "" {
			*file = env.Abs(*file)
		}
	}
	if path, ok := c.Member.LockFile(); ok {
		c.Member.HA = haFile + env.Abs(path)
	}
	if c.Checkpoints.IsDirectory() {
		c.Checkpoints.Address = env.Abs(strings.TrimPrefix(c.Checkpoints.Address, fileScheme))
	}
	return c.checkTelemetry()
}

func (c *Config) check() error {
	if c.Data == "" {
		return usererr.New("configuration: data is empty", "set --data to a directory")
	}
	if c.Slots < 1 || c.Slots > maxSlots {
		return usererr.New(fmt.Sprintf("configuration: slots is %d; want 1 to %d", c.Slots, maxSlots))
	}
	if _, err := c.DiskLimitBytes(); err != nil {
		return err
	}
	if _, err := c.StateMemoryBytes(); err != nil {
		return err
	}
	if _, err := c.level(); err != nil {
		return err
	}
	if c.KafkaRecords != ownRecords && c.KafkaRecords != LibraryRecords {
		return usererr.New(fmt.Sprintf("configuration: kafka-records is %q; want %s or %s", c.KafkaRecords, ownRecords, LibraryRecords))
	}
	if err := functions.CheckKafkaPrefix(c.KafkaPrefix); err != nil {
		return usererr.New(fmt.Sprintf("configuration: kafka-prefix %q: %v", c.KafkaPrefix, err))
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		return usererr.New(fmt.Sprintf("configuration: log-format is %q; want text or json", c.LogFormat))
	}
	if err := c.Checkpoints.check(c.Kafka); err != nil {
		return err
	}
	if err := c.Redis.Check(); err != nil {
		return err
	}
	if strings.Contains(c.OTLP, "${") {
		return nil // Resolve checks it
	}
	return c.checkTelemetry()
}

// Values returns the settings by key, for printing.
func (c *Config) Values() map[string]any {
	values := map[string]any{
		"listen": c.Listen, "data-plane": c.DataPlane, "insecure-listen": c.InsecureListen, "data": c.Data,
		"kafka": c.Kafka, "slots": c.Slots, keyStateMemory: c.StateMemory, "log-level": c.LogLevel, "log-format": c.LogFormat,
		"metrics": c.Metrics, "conventional-metrics": c.ConventionalMetrics, "otlp": c.OTLP, "trace-ratio": c.TraceRatio, "pprof": c.PProf,
	}
	if bytes, err := c.StateMemoryBytes(); c.StateMemory == "" && err == nil {
		values[keyStateMemory] = functions.FormatSize(bytes)
	}
	if c.OTLPLogs {
		values["otlp-logs"] = true
	}
	if c.TraceSampledRatio != 1 {
		values["trace-sampled-ratio"] = c.TraceSampledRatio
	}
	if c.TraceBaggage {
		values["trace-baggage"] = true
	}
	if c.MinimalJobMetrics {
		values["minimal-job-metrics"] = true
	}
	if c.DiskLimit != "" {
		values[keyDiskLimit] = c.DiskLimit
	}
	if c.MemoryLimit != "" {
		values[keyMemoryLimit] = c.MemoryLimit
	}
	if c.KafkaRecords != ownRecords {
		values["kafka-records"] = c.KafkaRecords
	}
	if c.KafkaPrefix != "" {
		values["kafka-prefix"] = c.KafkaPrefix
	}
	if c.IgnoreLeaderEpochs {
		values["kafka-ignore-leader-epochs"] = true
	}
	switch c.UntrustedTenants {
	case flagfile.On:
		values["untrusted-tenants"] = true
	case flagfile.Strict:
		values["untrusted-tenants"] = string(flagfile.Strict)
	}
	if c.QualifyNames {
		values["qualify-names"] = true
	}
	if c.SecretsDir != "" {
		values["secrets-dir"] = c.SecretsDir
	}
	c.KafkaSecurity.addTo(values)
	c.Security.addTo(values)
	c.Member.addTo(values)
	c.Checkpoints.addTo(values)
	c.Redis.addTo(values)
	c.addTimeouts(values)
	addSQLSettings(values, c.sql)
	addBackupSettings(values, c.Backups)
	return values
}

func (c *Config) level() (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		return 0, usererr.New(fmt.Sprintf("configuration: log-level is %q; want debug, info, warn or error", c.LogLevel))
	}
	return level, nil
}

// Logger returns a logger with the configured level and format.
func (c *Config) Logger(w io.Writer) *slog.Logger {
	level, err := c.level()
	if err != nil {
		panic(fmt.Sprintf("weir: unchecked log level %q", c.LogLevel)) // check has accepted it
	}
	options := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}
