// Command image packs a static weir binary into a reproducible OCI image archive, without a daemon
// or a base image. Keep its contents the same as the Dockerfile's.
package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
)

const (
	user     = 65532
	caBundle = "etc/ssl/certs/ca-certificates.crt"
)

type object = map[string]any

// entry is a file, or a directory if its name ends with a slash.
type entry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

func main() {
	binary := flag.String("binary", "bin/weir", "static Linux binary")
	roots := flag.String("ca-bundle", "/"+caBundle, "PEM file of the CAs that the image trusts")
	licenses := flag.String("licenses", "LICENSE", "file with the licenses of Weir and the software that it includes")
	arch := flag.String("arch", "amd64", "GOARCH of the binary")
	tag := flag.String("tag", "latest", "image tag")
	out := flag.String("o", "weir-image.tar", "output file")
	flag.Parse()
	if err := run(*binary, *roots, *licenses, *arch, *tag, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(binaryPath, rootsPath, licensesPath, arch, tag, out string) error {
	binary, errBinary := os.ReadFile(binaryPath)
	roots, errRoots := os.ReadFile(rootsPath)
	licenses, errLicenses := os.ReadFile(licensesPath)
	if err := errors.Join(errBinary, errRoots, errLicenses); err != nil {
		return fmt.Errorf("%w; check -binary, -ca-bundle and -licenses", err)
	}
	image, err := build(binary, roots, licenses, arch, tag)
	if err != nil {
		return err
	}
	return os.WriteFile(out, image, 0o644)
}

func build(binary, roots, licenses []byte, arch, tag string) ([]byte, error) {
	rootfs, err := archive([]entry{
		{"bin/", 0o755, 0, nil}, {"bin/weir", 0o755, 0, binary}, {"LICENSES", 0o644, 0, licenses},
		{"etc/", 0o755, 0, nil}, {"etc/ssl/", 0o755, 0, nil}, {"etc/ssl/certs/", 0o755, 0, nil}, {caBundle, 0o644, 0, roots},
		{"data/", 0o755, user, nil}, {"tmp/", 0o755, user, nil},
	})
	if err != nil {
		return nil, err
	}
	layout := []entry{{"oci-layout", 0o644, 0, []byte(`{"imageLayoutVersion":"1.0.0"}`)}}
	addBlob := func(kind string, data []byte) object {
		sum := fmt.Sprintf("%x", sha256.Sum256(data))
		layout = append(layout, entry{"blobs/sha256/" + sum, 0o644, 0, data})
		return object{"mediaType": "application/vnd.oci.image." + kind, "digest": "sha256:" + sum, "size": len(data)}
	}
	layer := addBlob("layer.v1.tar", rootfs)
	config := addBlob("config.v1+json", encode(object{
		"architecture": arch, "os": "linux",
		"rootfs": object{"type": "layers", "diff_ids": []any{layer["digest"]}},
		"config": object{
			"User": fmt.Sprintf("%d:%d", user, user), "WorkingDir": "/data", "Env": []string{"PATH=/bin", "HOME=/data"},
			"Entrypoint": []string{"/bin/weir"},
		},
	}))
	manifest := addBlob("manifest.v1+json", encode(object{
		"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": []any{layer},
	}))
	manifest["annotations"] = object{"org.opencontainers.image.ref.name": tag}
	return archive(append(layout, entry{"index.json", 0o644, 0, encode(object{"schemaVersion": 2, "manifests": []any{manifest}})}))
}

func encode(document object) []byte {
	data, _ := json.Marshal(document) // cannot fail for strings and integers
	return data
}

func archive(entries []entry) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		if err := w.WriteHeader(&tar.Header{Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.data))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
