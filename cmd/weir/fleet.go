package main

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/resourcemanager/command"
	"github.com/weir-run/weir/runtime/resourcemanager/subprocess"
)

// fleetSettings are how the process of a ResourceManager has TaskManagers started and stopped; the zero value has none.
type fleetSettings struct {
	driver      string // driverProcess or driverExec
	count       string // as it is written
	min, max    int
	spare       int // slots that are to be free
	idle        time.Duration
	start, stop string // commands of driverExec
	jobManagers string // where the processes of driverProcess look for JobManagers; empty is here
	apart       bool   // the process is a ResourceManager alone
	heritage    heritage
}

// heritage is what processes that a JobManager starts have of it.
type heritage struct {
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
	driverProcess = "process"
	driverExec    = "exec"
)

const (
	// defaultTaskManagers leaves a host with a few cores usable when a job asks for too much.
	defaultTaskManagers = "0..4"
	// maxTaskManagers is the size of cluster that one JobManager was made for.
	maxTaskManagers = 100
)

// fleetFlags declares the flags of fleetSettings.
func fleetFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("fleet", pflag.ContinueOnError)
	flags.String(keyDriver, "", "autoscale TaskManagers: process (on this host) or exec (with commands)")
	flags.String(keyTaskManagers, "", "number of TaskManagers that the driver runs, as MIN..MAX (default: "+defaultTaskManagers+")")
	flags.Duration(keyIdle, time.Minute, "idle time after which the driver stops a TaskManager")
	flags.Int(keySpareSlots, 0, "number of free slots that the driver keeps ready")
	flags.String(keyStartCommand, "", "exec driver: command that starts TaskManager {name} with {slots} slots; runs without a shell")
	flags.String(keyStopCommand, "", "exec driver: command that stops TaskManager {name}")
	flags.String(keyJobManager, "", "process driver: comma-separated RPC addresses of all JobManagers")
	return flags
}

// fleetOf reads settings and finds what is wrong with them. elsewhere says that there may be JobManagers in other processes.
func fleetOf(value func(key string) string, elsewhere bool) (fleetSettings, error) {
	f := fleetSettings{
		driver: value(keyDriver), count: value(keyTaskManagers), start: value(keyStartCommand), stop: value(keyStopCommand), jobManagers: value(keyJobManager),
	}
	var err error
	if f.idle, err = time.ParseDuration(value(keyIdle)); err != nil || f.idle <= 0 {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want a duration, such as 30s or 5m", keyIdle, value(keyIdle)))
	}
	if f.spare, err = strconv.Atoi(value(keySpareSlots)); err != nil || f.spare < 0 {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want 0 or more", keySpareSlots, value(keySpareSlots)))
	}
	switch {
	case f.driver == "" && (f.count+f.start+f.stop != "" || f.spare > 0):
		return f, usererr.New("configuration: "+keyDriver+" is missing, but autoscaling settings are present", "set it to "+driverProcess+" or "+driverExec)
	case f.driver == "":
		return f, nil
	case f.driver != driverProcess && f.driver != driverExec:
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want %s or %s", keyDriver, f.driver, driverProcess, driverExec))
	case f.driver == driverProcess && f.start+f.stop != "":
		return f, usererr.New("configuration: "+keyStartCommand+" and "+keyStopCommand+" require the exec driver", "remove them, or set --driver exec")
	case f.driver == driverProcess && f.jobManagers == "" && elsewhere:
		return f, usererr.New("configuration: "+keyJobManager+" is missing; new TaskManagers need it to find the leader", "list the --"+keyRPC+" addresses of all JobManagers, separated by commas")
	}
	if f.driver == driverExec {
		if _, err := command.New(command.Config{Start: f.start, Stop: f.stop}); err != nil {
			return f, usererr.New("configuration: "+err.Error(), "set --"+keyStartCommand+" and --"+keyStopCommand+", for example 'systemctl start weir@{name}'")
		}
	}
	if f.count == "" {
		f.count = defaultTaskManagers
	}
	least, most, ok := strings.Cut(f.count, "..")
	var errLeast, errMost error
	f.min, errLeast = strconv.Atoi(least)
	f.max, errMost = strconv.Atoi(most)
	if !ok || errLeast != nil || errMost != nil || f.min < 0 || f.max < max(f.min, 1) || f.max > maxTaskManagers {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %q; want MIN..MAX, such as 0..8, with MAX at most %d", keyTaskManagers, f.count, maxTaskManagers))
	}
	if slots, err := strconv.Atoi(value("slots")); err == nil && f.spare > f.max*slots {
		return f, usererr.New(fmt.Sprintf("configuration: %s is %d, but the limit is %d TaskManagers with %d slots each", keySpareSlots, f.spare, f.max, slots),
			"lower it, or raise --"+keyTaskManagers+" or --slots")
	}
	return f, nil
}

// addTo adds the settings to those that are printed.
func (f *fleetSettings) addTo(values map[string]any) {
	if f.driver == "" {
		return
	}
	values[keyDriver], values[keyTaskManagers], values[keyIdle], values[keySpareSlots] = f.driver, f.count, f.idle.String(), f.spare
	for key, value := range map[string]string{keyStartCommand: f.start, keyStopCommand: f.stop, keyJobManager: f.jobManagers} {
		if value != "" {
			values[key] = value
		}
	}
}

// openFleet makes what starts TaskManagers for a process that others reach at an address.
func openFleet(w *wiring, address string) (resourcemanager.Fleet, error) {
	f := &w.Config.member.fleet
	fleet := resourcemanager.Fleet{Name: roleTaskManager, Min: f.min, Max: f.max, Slots: w.Config.Slots, Spare: f.spare, Idle: f.idle, Labels: w.Config.member.labels}
	switch f.driver {
	case driverExec:
		driver, err := command.New(command.Config{Start: f.start, Stop: f.stop, Slots: w.Config.Slots, Log: w.Log})
		if err != nil {
			return fleet, err
		}
		fleet.Driver, fleet.Resources = driver, w.Config.member.offers
	case driverProcess:
		host, err := os.Hostname()
		if err != nil {
			return fleet, fmt.Errorf("name TaskManagers after this host: %w", err)
		}
		self, err := os.Executable()
		if err != nil {
			return fleet, fmt.Errorf("find the weir executable: %w", err)
		}
		fleet.Name += "-" + host                         // JobManagers of other hosts have processes of their own
		fleet.Resources = w.Config.member.offered(f.max) // each by itself would offer all of the host
		data := func(name string) string { return filepath.Join(w.Config.Data, datadir.TaskManagers, name) }
		fleet.Driver = subprocess.New(subprocess.Config{
			Lock: func(name string) string { return filepath.Join(data(name), datadir.LockFile) },
			Command: func(name string) *exec.Cmd {
				cmd := exec.Command(self, f.arguments(name, data(name), address, fleet.Resources)...)
				cmd.Dir, cmd.Env, cmd.Stderr = w.Env.Dir, f.environ(), os.Stderr
				return cmd
			},
		})
	}
	return fleet, nil
}

// arguments are those of a TaskManager on this host: the settings of this process, which others reach at an address, but for what is each one's own.
func (f *fleetSettings) arguments(name, data, address string, offers functions.Resources) []string {
	values := maps.Clone(f.heritage.values)
	for _, key := range ofJobManager() {
		delete(values, key)
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		panic(fmt.Sprintf("weir: unchecked address %q", address)) // it is the one that TaskManagers reach
	}
	maps.Copy(values, map[string]any{
		keyName: name, "data": data, keyJobManager: cmp.Or(f.jobManagers, address), keyRPC: net.JoinHostPort(host, "0"), keyRPCAddress: "",
		"listen": "127.0.0.1:0", "data-plane": "127.0.0.1:0", "pprof": "",
	})
	maps.Copy(values, resourceSettings(offers))
	if f.apart {
		values[keyResourceManager] = address
	}
	arguments := []string{roleTaskManager}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		arguments = append(arguments, fmt.Sprintf("--%s=%v", key, values[key]))
	}
	return arguments
}

// environ is this process's environment, without the settings that a TaskManager does not know.
func (f *fleetSettings) environ() []string {
	return slices.DeleteFunc(slices.Clone(f.heritage.environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == envPrefix+"CONFIG" || slices.ContainsFunc(ofJobManager(), func(key string) bool { return name == variable(key) })
	})
}

// ofJobManager are the settings that a TaskManager does not have, or in another meaning.
func ofJobManager() []string {
	keys, known := []string{keyJobManager}, memberFlags(roleTaskManager)
	memberFlags(roleJobManager).VisitAll(func(flag *pflag.Flag) {
		if known.Lookup(flag.Name) == nil {
			keys = append(keys, flag.Name)
		}
	})
	return keys
}
