package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func extract(t *testing.T, archive []byte, name string) []byte {
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		header, err := r.Next()
		must(t, err)
		if header.Name == name {
			data, err := io.ReadAll(r)
			must(t, err)
			return data
		}
	}
}

func TestIndexLeadsToTheBinaryAndANonRootUser(t *testing.T) {
	image, err := build([]byte("binary"), []byte("roots"), []byte("licenses"), "arm64", "1.0")
	must(t, err)
	type descriptor struct {
		Digest string
		Size   int
	}
	blob := func(d descriptor) []byte {
		data := extract(t, image, "blobs/"+strings.Replace(d.Digest, ":", "/", 1))
		if got := (descriptor{fmt.Sprintf("sha256:%x", sha256.Sum256(data)), len(data)}); got != d {
			t.Fatalf("blob is %v; want %v", got, d)
		}
		return data
	}
	var index, manifest struct {
		Manifests, Layers []descriptor
		Config            descriptor
	}
	var settings struct {
		Config struct {
			User       string
			Entrypoint []string
		}
	}
	must(t, json.Unmarshal(extract(t, image, "index.json"), &index))
	must(t, json.Unmarshal(blob(index.Manifests[0]), &manifest))
	must(t, json.Unmarshal(blob(manifest.Config), &settings))
	entrypoint := extract(t, blob(manifest.Layers[0]), settings.Config.Entrypoint[0][1:])
	if string(entrypoint) != "binary" || settings.Config.User != "65532:65532" {
		t.Errorf("the image runs %q as %q", entrypoint, settings.Config.User)
	}
	if got := extract(t, blob(manifest.Layers[0]), "LICENSES"); string(got) != "licenses" {
		t.Errorf("LICENSES contains %q", got)
	}
}
