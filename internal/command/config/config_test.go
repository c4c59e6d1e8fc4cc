package config

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestTheAddressThatOthersReach(t *testing.T) {
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 4711}
	for _, c := range []struct {
		m    Membership
		want string // or what is wrong
	}{
		{Membership{RPC: "host-2:6124"}, "host-2:4711"},
		{Membership{RPC: "localhost:0", jobManager: []string{"127.0.0.1:1"}}, "localhost:4711"},
		{Membership{RPC: "0.0.0.0:6124", rpcAddress: "outside:1"}, "outside:1"},
		{Membership{RPC: "0.0.0.0:6124"}, "is a wildcard address"},
		{Membership{RPC: ":6124"}, "is a wildcard address"},
		{Membership{RPC: "127.0.0.1:0", jobManager: []string{"localhost:1", "host-1:1"}}, "cannot be reached by other hosts"},
	} {
		got, err := c.m.Advertised(bound)
		if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %q, %v", c.m, got, err)
		}
	}
}

func TestTheLogIsTextOrJSON(t *testing.T) {
	for format, want := range map[string]string{"text": `level=WARN msg="it waits" job=a`, "json": `"level":"WARN","msg":"it waits","job":"a"}`} {
		var out bytes.Buffer
		var set Config
		set.LogFormat, set.LogLevel = format, "warn"
		log := set.Logger(&out)
		log.Info("it runs")
		if log.Warn("it waits", "job", "a"); !strings.HasSuffix(out.String(), want+"\n") || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%s: %s, want one line that ends with %s", format, &out, want)
		}
	}
}

func TestCredentialsForEtcdGoOverTLSOnly(t *testing.T) {
	if tls := (&Etcd{Username: "weir", Password: "${env:P}"}).TLS(); tls == nil {
		t.Error("a password would be sent in clear")
	}
	if tls := (&Etcd{}).TLS(); tls != nil {
		t.Errorf("TLS that nobody asked for: %+v", tls)
	}
}

func TestATaskManagerHasTheSettingsOfItsJobManager(t *testing.T) {
	f := &Fleet{inherited: inherited{
		values: map[string]any{
			"data": "jm", "listen": "127.0.0.1:8088", "slots": 3, "metrics": false, "kafka": "${env:BROKER}", KeyJoinToken: "${env:TOKEN}",
			KeyRPC: "host-1:6123", KeyHA: "kafka", keyDriver: DriverProcess, keyTaskManagers: "0..3", keyEtcdCA: "ca.pem", "pprof": "127.0.0.1:6060",
		},
		environ: []string{"WEIR_CONFIG=weir.yaml", "WEIR_DRIVER=process", "WEIR_HIGH_AVAILABILITY=kafka", "WEIR_ETCD_PASSWORD=p", "BROKER=b:9092", "TOKEN=t", "WEIR_SLOTS=3"},
	}}
	want := "taskmanager --data=jm/taskmanagers/tm-1 --data-plane=127.0.0.1:0 --jobmanager=host-1:6123 --join-token=${env:TOKEN} --kafka=${env:BROKER} " +
		"--listen=127.0.0.1:0 --metrics=false --name=tm-1 --pprof= --rpc=host-1:0 --rpc-address= --slots=3"
	if got := strings.Join(f.Arguments("tm-1", "jm/taskmanagers/tm-1", "host-1:6123", functions.Resources{}), " "); got != want {
		t.Errorf("%s", got)
	}
	if got := f.Environ(); !slices.Equal(got, []string{"BROKER=b:9092", "TOKEN=t", "WEIR_SLOTS=3"}) {
		t.Errorf("%s", got)
	}
	f.jobManagers = "host-1:6123,host-2:6123"
	if got := f.Arguments("tm-1", "", "host-1:6123", functions.Resources{}); !slices.Contains(got, "--jobmanager=host-1:6123,host-2:6123") {
		t.Errorf("%s", got)
	}
}
