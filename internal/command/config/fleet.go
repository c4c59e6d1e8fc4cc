package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/resourcemanager/command"
)

// Fleet configures the autoscaling of TaskManagers. The zero value disables it.
type Fleet struct {
	Driver      string // DriverProcess, DriverExec or DriverKubernetes
	count       string // as it is written
	Min, Max    int
	Spare       int // slots that are to be free
	Idle        time.Duration
	Start, Stop string // commands of DriverExec
	jobManagers string // where the processes of DriverProcess look for JobManagers; empty is here
	standalone  bool   // the process is a ResourceManager alone
	inherited   inherited
}

// inherited holds the settings and variables that child TaskManagers receive.
type inherited struct {
	values  map[string]any // settings as they were written: what a reference stands for may be a secret
	environ []string
}

const (
	keyDriver       = "driver"
	keyTaskManagers = "taskmanagers"
	keyIdle         = "taskmanager-idle"
	keySpareSlots   = "spare-slots"
	keyStartCommand = "start-command"
	keyStopCommand  = "stop-command"
)

// Who starts TaskManagers: this process, or commands.
const (
	DriverProcess = "process"
	DriverExec    = "exec"
)

const (
	// defaultTaskManagers leaves a host with a few cores usable when a job asks for too much.
	defaultTaskManagers = "0..4"
	// maxTaskManagers is the size of cluster that one JobManager was made for.
	maxTaskManagers = 100
)

// fleetFlags declares the flags of Fleet.
func fleetFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("fleet", pflag.ContinueOnError)
	flags.String(keyDriver, "", "autoscale TaskManagers: process (on this host), exec (with commands) or kubernetes (as pods)")
	flags.String(keyTaskManagers, "", "number of TaskManagers that the driver runs, as MIN..MAX (default: "+defaultTaskManagers+")")
	flags.Duration(keyIdle, time.Minute, "idle time after which the driver stops a TaskManager")
	flags.Int(keySpareSlots, 0, "number of free slots that the driver keeps ready")
	flags.String(keyStartCommand, "", "exec driver: command that starts TaskManager {name} with {slots} slots; runs without a shell")
	flags.String(keyStopCommand, "", "exec driver: command that stops TaskManager {name}")
	flags.String(keyJobManager, "", "process driver: comma-separated RPC addresses of all JobManagers")
	addKubernetesFlags(flags)
	return flags
}

// fleetOf reads settings and finds what is wrong with them. elsewhere says that there may be JobManagers in other processes.
func fleetOf(value func(key string) string, elsewhere bool) (Fleet, error) {
	f := Fleet{
		Driver: value(keyDriver), count: value(keyTaskManagers), Start: value(keyStartCommand), Stop: value(keyStopCommand), jobManagers: value(keyJobManager),
	}
	var err error
	if f.Idle, err = time.ParseDuration(value(keyIdle)); err != nil || f.Idle <= 0 {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want a duration, such as 30s or 5m", keyIdle, value(keyIdle)))
	}
	if f.Spare, err = strconv.Atoi(value(keySpareSlots)); err != nil || f.Spare < 0 {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want 0 or more", keySpareSlots, value(keySpareSlots)))
	}
	switch {
	case f.Driver == "" && (f.count+f.Start+f.Stop != "" || f.Spare > 0):
		return f, usererr.New("configuration: "+keyDriver+" is missing, but autoscaling settings are present", "set it to "+DriverProcess+", "+DriverExec+" or "+DriverKubernetes)
	case f.Driver == "":
		return f, nil
	case f.Driver != DriverProcess && f.Driver != DriverExec && f.Driver != DriverKubernetes:
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want %s, %s or %s", keyDriver, f.Driver, DriverProcess, DriverExec, DriverKubernetes))
	case f.Driver != DriverExec && f.Start+f.Stop != "":
		return f, usererr.New("configuration: "+keyStartCommand+" and "+keyStopCommand+" require the exec driver", "remove them, or set --driver exec")
	case f.Driver == DriverProcess && f.jobManagers == "" && elsewhere:
		return f, usererr.New("configuration: "+keyJobManager+" is missing; new TaskManagers need it to find the leader", "list the --"+KeyRPC+" addresses of all JobManagers, separated by commas")
	}
	if f.Driver == DriverExec {
		if _, err := command.New(command.Config{Start: f.Start, Stop: f.Stop}); err != nil {
			return f, usererr.New("configuration: "+err.Error(), "set --"+keyStartCommand+" and --"+keyStopCommand+", for example 'systemctl start weir@{name}'")
		}
	}
	if f.count == "" {
		f.count = defaultTaskManagers
	}
	least, most, ok := strings.Cut(f.count, "..")
	var errLeast, errMost error
	f.Min, errLeast = strconv.Atoi(least)
	f.Max, errMost = strconv.Atoi(most)
	if !ok || errLeast != nil || errMost != nil || f.Min < 0 || f.Max < max(f.Min, 1) || f.Max > maxTaskManagers {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want MIN..MAX, such as 0..8, with MAX at most %d", keyTaskManagers, f.count, maxTaskManagers))
	}
	if slots, err := strconv.Atoi(value("slots")); err == nil && f.Spare > f.Max*slots {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %d, but the limit is %d TaskManagers with %d slots each", keySpareSlots, f.Spare, f.Max, slots),
			"lower it, or raise --"+keyTaskManagers+" or --slots")
	}
	return f, nil
}

// addTo adds the settings to those that are printed.
func (f *Fleet) addTo(values map[string]any) {
	if f.Driver == "" {
		return
	}
	values[keyDriver], values[keyTaskManagers], values[keyIdle], values[keySpareSlots] = f.Driver, f.count, f.Idle.String(), f.Spare
	for key, value := range map[string]string{keyStartCommand: f.Start, keyStopCommand: f.Stop, keyJobManager: f.jobManagers} {
		if value != "" {
			values[key] = value
		}
	}
}

// Arguments returns the command line of a child TaskManager that connects to address.
func (f *Fleet) Arguments(name, data, address string, offers functions.Resources) []string {
	values := maps.Clone(f.inherited.values)
	for _, key := range jobManagerOnlyKeys() {
		delete(values, key)
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		panic(fmt.Sprintf("weir: unchecked address %q", address)) // it is the one that TaskManagers reach
	}
	maps.Copy(values, map[string]any{
		keyName: name, "data": data, keyJobManager: cmp.Or(f.jobManagers, address), KeyRPC: net.JoinHostPort(host, "0"), keyRPCAddress: "",
		"listen": "127.0.0.1:0", "data-plane": "127.0.0.1:0", "pprof": "",
	})
	maps.Copy(values, resourceSettings(offers))
	if f.standalone {
		values[keyResourceManager] = address
	}
	arguments := []string{RoleTaskManager}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		arguments = append(arguments, fmt.Sprintf("--%s=%v", key, values[key]))
	}
	return arguments
}

// Environ returns the environment of a child TaskManager.
func (f *Fleet) Environ() []string {
	return slices.DeleteFunc(slices.Clone(f.inherited.environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == envPrefix+"CONFIG" || slices.ContainsFunc(jobManagerOnlyKeys(), func(key string) bool { return name == Variable(key) })
	})
}

// jobManagerOnlyKeys are the settings that a TaskManager does not have, or in another meaning.
func jobManagerOnlyKeys() []string {
	keys, known := []string{keyJobManager, keySQLTimeout, keySQLMemory, keySQLDisk, keySQLConcurrency, keyBackupStorage, keyBackupInterval, keyBackupKeep}, memberFlags(RoleTaskManager)
	memberFlags(RoleJobManager).VisitAll(func(flag *pflag.Flag) {
		if known.Lookup(flag.Name) == nil {
			keys = append(keys, flag.Name)
		}
	})
	return keys
}
