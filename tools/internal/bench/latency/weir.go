package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/s3server"
)

const moduleYAML = `kind: weir.v1/job
spec: {name: counter, parallelism: 2}
---
kind: weir.v1/module
spec: {file: guest.wasm}
`

// weir starts a JobManager, and two TaskManagers with one task each.
func (t *trial) weir(ctx context.Context, env ...string) (string, error) {
	host := firstNode
	c, err := binary.StartCluster(ctx, binary.ClusterConfig{
		Path: t.Weir, Dir: t.dir, Env: env, TaskManagers: clusterSize - 1, Slots: 1,
		Customize: func(m *binary.Member) error {
			m.Begin, m.RPC = t.hosts.begin[host], address(host, peerPort)
			m.Listen = []string{address(host, controlPort), address(host, dataPort)}
			host++
			return nil
		},
	})
	if err != nil {
		return "", err
	}
	t.closers = append(t.closers, c.Close)
	return c.TaskManagers[0].DataPlane + "/in/bench/hit/%s", c.JobManagers[0].Deploy(ctx, t.Dir, "counter")
}

func (t *trial) weirOnDirectory(ctx context.Context) (string, error) { return t.weir(ctx) }

func (t *trial) weirOnS3(ctx context.Context) (string, error) {
	identity, endpoint := filepath.Join(t.dir, "s3.pem"), address(objectStore, dataPort)
	if err := writeIdentity(identity, ip(objectStore).AsSlice()); err != nil {
		return "", err
	}
	server, err := s3server.StartOn(ctx, func(cmd *exec.Cmd) error {
		cmd.Env = append(cmd.Env, "VGW_CERT="+identity, "VGW_KEY="+identity)
		return t.hosts.begin[objectStore](cmd)
	}, endpoint, t.S3Server, t.dir)
	if err != nil {
		return "", err
	}
	t.closers = append(t.closers, server.Stop)
	return t.weir(ctx, append(s3server.Env(), "AWS_CA_BUNDLE="+identity, "WEIR_S3_ENDPOINT=https://"+endpoint,
		"WEIR_S3_PATH_STYLE=true", "WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket)...)
}

// writeIdentity writes a self-signed certificate and its key to one file.
func writeIdentity(path string, host net.IP) error {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{IPAddresses: []net.IP{host}, NotAfter: time.Now().Add(24 * time.Hour)}
	certificate, signErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	return errors.Join(signErr, keyErr, os.WriteFile(path, text, 0o600))
}
