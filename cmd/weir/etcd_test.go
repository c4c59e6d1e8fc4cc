package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

// jobManagerConfig prints the configuration of a JobManager whose leader etcd chooses.
func jobManagerConfig(t *testing.T, environ []string, args ...string) (code int, out, complaint string) {
	t.Helper()
	var printed, said bytes.Buffer
	s := &shell{out: &printed, err: &said, dir: t.TempDir(), environ: environ}
	args = append([]string{"jobmanager", "--print-config", "--checkpoint-storage=c", "--join-token=${env:TOKEN}"}, args...)
	code = s.run(t.Context(), args)
	return code, printed.String(), said.String()
}

func TestSettingsOfEtcdThatCannotWorkAreRefused(t *testing.T) {
	const etcd = "--high-availability=etcd://a:2379,b:2379"
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no member":             {[]string{"--high-availability=etcd://"}, `high-availability is "etcd://"`},
		"a member without port": {[]string{"--high-availability=etcd://a:2379,b"}, `high-availability is "etcd://a:2379,b"`},
		"nothing to reach":      {[]string{"--high-availability=kafka", "--etcd-ca=ca.pem"}, "etcd-* is set, but high-availability does not use etcd"},
		"half a certificate":    {[]string{etcd, "--etcd-cert=c.pem"}, "one of etcd-cert and etcd-key is missing"},
		"half an identity":      {[]string{etcd, "--etcd-username=weir"}, "one of etcd-username and etcd-password is missing"},
		"a password in clear":   {[]string{etcd, "--etcd-username=weir", "--etcd-password=hunter2"}, "etcd-password must be a reference"},
	} {
		code, _, complaint := jobManagerConfig(t, nil, c.args...)
		if code == usererr.ExitOK || !strings.Contains(complaint, c.want) || strings.Contains(complaint, "hunter2") {
			t.Errorf("%s: exit %d: %s", name, code, complaint)
		}
	}
}

func TestTheSettingsOfEtcdArePrintedWithoutItsPassword(t *testing.T) {
	code, out, complaint := jobManagerConfig(t, []string{"WEIR_ETCD_PASSWORD=hush", "WEIR_ETCD_USERNAME=weir"}, "--high-availability=etcd://${env:ETCD}")
	for _, want := range []string{
		"high-availability: etcd://${env:ETCD}\n", "etcd-password: ${env:WEIR_ETCD_PASSWORD}\n", "etcd-username: ${env:WEIR_ETCD_USERNAME}\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in %s", want, out)
		}
	}
	if code != usererr.ExitOK || strings.Contains(out+complaint, "hush") {
		t.Errorf("exit %d: %s%s", code, out, complaint)
	}
}
