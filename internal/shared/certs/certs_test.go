package certs_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

func TestOnlyFilesOfABoundedSizeAreRead(t *testing.T) {
	dir := t.TempDir()
	authority, err := kafkabroker.NewAuthority("certs")
	if err != nil {
		t.Fatal(err)
	}
	if err := authority.Issue(dir, "weir"); err != nil {
		t.Fatal(err)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := syscall.Mkfifo(in("pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	large, err := os.ReadFile(in("both.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(in("large"), append(large, make([]byte, 1<<20)...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ca.pem", "cert.pem", "key.pem"} {
		if err := os.Symlink(name, in("link-to-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	good := functions.TLS{CA: in("link-to-ca.pem"), Cert: in("link-to-cert.pem"), Key: in("link-to-key.pem")}
	log := slog.New(slog.DiscardHandler)
	if _, err := certs.Open(&good, log); err != nil {
		t.Errorf("links to files: %v", err)
	}
	for path, want := range map[string]string{
		in("pipe"): "is not a regular file", "/dev/zero": "is not a regular file", dir: "is not a regular file", in("large"): "is larger than 1048576 bytes",
	} {
		for _, spec := range []functions.TLS{
			{CA: path, Cert: good.Cert, Key: good.Key}, {CA: good.CA, Cert: path, Key: good.Key}, {CA: good.CA, Cert: good.Cert, Key: path},
		} {
			if _, err := certs.Open(&spec, log); err == nil || !strings.Contains(err.Error(), path+" "+want) {
				t.Errorf("%+v: %v; want: %s", spec, err, want)
			}
		}
	}
}
