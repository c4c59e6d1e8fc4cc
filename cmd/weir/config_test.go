package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
)

func TestCredentialsOfTheEnvironmentArePrintedAsReferencesToIt(t *testing.T) {
	var out, complaint bytes.Buffer
	s := &shell{out: &out, err: &complaint, dir: t.TempDir(), environ: []string{
		"WEIR_KAFKA=broker:9094", "WEIR_KAFKA_SASL_MECHANISM=PLAIN", "WEIR_KAFKA_SASL_USERNAME=weir", "WEIR_KAFKA_SASL_PASSWORD=hush",
	}}
	if code := s.run(t.Context(), []string{"server", "--print-config"}); code != usererr.ExitOK {
		t.Fatalf("exit %d: %s", code, &complaint)
	}
	for _, want := range []string{
		"kafka-sasl-password: ${env:WEIR_KAFKA_SASL_PASSWORD}\n", "kafka-sasl-username: ${env:WEIR_KAFKA_SASL_USERNAME}\n",
		"kafka-security-protocol: SASL_SSL\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %s", want, &out)
		}
	}
	if strings.Contains(out.String()+complaint.String(), "hush") {
		t.Errorf("the password is shown: %s%s", &out, &complaint)
	}
}

func TestAVariableThatCannotBeReadIsNamed(t *testing.T) {
	for entry, want := range map[string]string{
		"WEIR_SLOTS=x":         "error: configuration: environment variable WEIR_SLOTS is \"x\"; expected a whole number\n",
		"WEIR_METRICS=perhaps": "error: configuration: environment variable WEIR_METRICS is \"perhaps\"; expected true or false\n",
		"WEIR_TRACE_RATIO=all": "error: configuration: environment variable WEIR_TRACE_RATIO is \"all\"; expected a number\n",
		"WEIR_SLOST=3":         "warning: ignoring unknown environment variable WEIR_SLOST\n",
		"WEIR_SLOTS=0x10":      "",
	} {
		var complaint bytes.Buffer
		s := &shell{out: &bytes.Buffer{}, err: &complaint, dir: t.TempDir(), environ: []string{entry}}
		s.run(t.Context(), []string{"server", "--print-config"})
		if complaint.String() != want {
			t.Errorf("%s: %q", entry, &complaint)
		}
	}
	s := &shell{out: &bytes.Buffer{}, err: &bytes.Buffer{}, dir: t.TempDir(), environ: []string{"WEIR_SLOTS=x"}}
	if code := s.run(t.Context(), []string{"server", "--print-config", "--slots", "3"}); code != usererr.ExitOK {
		t.Errorf("a flag wins over the environment: exit %d: %s", code, s.err)
	}
}

func TestAMembershipThatCannotWorkIsRefused(t *testing.T) {
	const token = "--join-token=${env:TOKEN}"
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no checkpoints":        {[]string{"jobmanager", token}, "configuration: checkpoint-storage is missing"},
		"no secret":             {[]string{"jobmanager", "--checkpoint-storage=c"}, "configuration: join-token is missing"},
		"a secret in clear":     {[]string{"jobmanager", "--checkpoint-storage=c", "--join-token=hunter2"}, "join-token must be a reference"},
		"half a certificate":    {[]string{"jobmanager", "--checkpoint-storage=c", "--cluster-ca=ca.pem", "--cluster-cert=c.pem"}, "one of cluster-ca, cluster-cert and cluster-key is missing"},
		"no id":                 {[]string{"jobmanager", "--checkpoint-storage=c", token, "--cluster="}, "configuration: cluster is empty"},
		"no port":               {[]string{"jobmanager", "--checkpoint-storage=c", token, "--rpc=localhost"}, `rpc is "localhost"; want host:port`},
		"no port to be reached": {[]string{"taskmanager", "--checkpoint-storage=c", token, "--rpc-address=tm1"}, `rpc-address is "tm1"; want host:port`},
		"no jobmanager":         {[]string{"taskmanager", "--checkpoint-storage=c", token, "--jobmanager=a:1,,b:2"}, `jobmanager is ""; want host:port`},
		"a role's name":         {[]string{"taskmanager", "--checkpoint-storage=c", token, "--name=resourcemanager"}, `name is "resourcemanager", which is reserved for another role`},
		"a leader's name":       {[]string{"taskmanager", "--checkpoint-storage=c", token, "--name=jobmanager-7"}, `name is "jobmanager-7", which is reserved for another role`},
		"an unknown election":   {[]string{"jobmanager", "--checkpoint-storage=c", token, "--high-availability=dice"}, `high-availability is "dice"`},
		"a lock without a file": {[]string{"jobmanager", "--checkpoint-storage=c", token, "--high-availability=file:"}, `high-availability is "file:"`},
		"a server's":            {[]string{"server", "--rpc=c:1"}, "unknown flag: --rpc"},
		"no such records":       {[]string{"server", "--kafka-records=kgo"}, `kafka-records is "kgo"; want own or library`},
		"no room for state":     {[]string{"server", "--state-memory=1KiB"}, `state-memory is "1KiB"; want a size of 64KiB or more`},
	} {
		var out, complaint bytes.Buffer
		s := &shell{out: &out, err: &complaint, dir: t.TempDir()}
		if code := s.run(t.Context(), append(c.args, "--print-config")); code == usererr.ExitOK || !strings.Contains(complaint.String(), c.want) {
			t.Errorf("%s: exit %d: %s", name, code, &complaint)
		}
		if strings.Contains(complaint.String(), "hunter2") {
			t.Errorf("%s: the secret is shown: %s", name, &complaint)
		}
	}
}

func TestConfigFileForms(t *testing.T) {
	for text, want := range map[string]string{
		"---\n# comment\n---\nslots: 3\n":        "slots: 3\n",
		"\ufeffslots: 3\n---\n":                  "slots: 3\n",
		"slots: '3'":                             "slots: 3\n",
		"slots: ${env:N}":                        "slots: 7\n",
		"state-memory: ${env:N}Gi":               "state-memory: 7Gi\n",
		"state-memory: 1048576":                  `state-memory: "1048576"`,
		"metrics: off":                           "metrics: false\n",
		"data: &d here\nsecrets-dir: *d":         "secrets-dir: here\n",
		"slots: ${env:ABSENT}":                   "weir.yaml:1:8: slots: ${env:ABSENT}: environment variable ABSENT is not set",
		"slots: 3\n---\n#\n---\ndata: x":         "weir.yaml:5:1: the file has more than one document",
		"slots=3":                                "weir.yaml:1:1: expected settings",
		"data:":                                  "weir.yaml:1:1: data: the value is missing",
		"data:\n" + strings.Repeat("- ", 30_000): "nested deeper than 32 levels",
	} {
		var out bytes.Buffer
		s := &shell{out: &out, err: &out, dir: t.TempDir(), environ: []string{"N=7", "WEIR_SLOTS="}}
		if err := os.WriteFile(s.env().Abs("weir.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if s.run(t.Context(), []string{"server", "--config", "weir.yaml", "--print-config"}); !strings.Contains(out.String(), want) {
			t.Errorf("%.40q: got %s, want %q", text, &out, want)
		}
	}
}

func TestCoresAndMemoryThatCannotBeAreRefused(t *testing.T) {
	for flag, want := range map[string]string{
		"--cores=-2":    "configuration: cores: -2 is not between 0.001 and 4096\n  write a number such as 4 or 0.5",
		"--memory=4096": "configuration: memory: 4KiB is not between 1MiB and 65536GiB\n  write a size such as 8GiB",
		"--memory=8x":   `configuration: memory: "8x" is not a size`,
	} {
		if out, code := outcome(t, t.TempDir(), config.RoleTaskManager, flag, "--print-config"); code == usererr.ExitOK || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d: %s", flag, code, out)
		}
	}
}
