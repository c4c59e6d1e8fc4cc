package config

import (
	"strings"
	"testing"
)

func TestInvalidKubernetesSettingsAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--driver=kubernetes":                          "want the name of a PodTemplate",
		"--driver=kubernetes --pod-template=a,b":       "want the name of a PodTemplate",
		"--pod-template=tm":                            "requires the kubernetes driver",
		"--high-availability=kubernetes --cluster=A_b": "cannot name a Lease",
	} {
		flags := memberFlags(RoleJobManager)
		flags.String(KeyCheckpoints, "kafka://checkpoints", "")
		if err := flags.Parse(strings.Fields(args + " --join-token=${env:TOKEN}")); err != nil {
			t.Fatal(err)
		}
		_, err := memberOf(RoleJobManager, func(key string) string {
			if flag := flags.Lookup(key); flag != nil {
				return flag.Value.String()
			}
			return ""
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", args, err, want)
		}
	}
}
