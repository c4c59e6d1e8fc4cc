// Package points stores a job's restore points, and decides which of them expire.
//
// A restore point is a copy of a manifest, with the version that wrote its state. It shares its
// files with the job's checkpoints and with other points, and sweeps spare those files.
package points

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	fileWord     = "weir-restore-point" // of checkpoint.SealText
	fileFormat   = 1
	maxFileBytes = 128 << 20
)

// Content is what a restore point holds.
type Content struct {
	Version  registry.Version
	Manifest *checkpoint.Manifest
}

// Of returns the content for a checkpoint. It omits output, which a restore does not publish.
func Of(m checkpoint.Manifest, v *registry.Version) *Content {
	m.Version, m.Lanes = v.Number, nil
	facts.Point(&m)
	m.KeepInline(m.Inline)
	return &Content{*v, &m}
}

// Write stores the content, and returns its entry for the job's record.
func (c *Content) Write(ctx context.Context, storage checkpoint.Storage, name, reason string) (registry.Point, error) {
	m := c.Manifest
	p := registry.Point{Checkpoint: m.Number, Time: m.Time, KeptAt: time.Now(), Reason: reason, Version: c.Version.Number, File: name, Progress: Progress(m)}
	p.Expires, p.Held = p.KeptAt.Add(c.Version.Job.PointPolicy().KeepFor), reason == registry.Requested
	p.Borrows = slices.ContainsFunc(m.Files(), func(ref checkpoint.FileRef) bool { return !strings.HasPrefix(ref.Name, registry.FilesPrefix(m.UID)) })
	for i := range c.Version.Job.Modules {
		p.Modules = append(p.Modules, c.Version.Job.Modules[i].Digest)
	}
	for _, code := range m.Code {
		if !code.Current {
			p.Modules = append(p.Modules, code.Digest)
		}
	}
	text, err := json.Marshal(description{&c.Version, m})
	if err == nil {
		text = append(checkpoint.AppendFiles(append(text, '\n'), m.Inline), '\n')
		err = storage.Create(ctx, name, func(w io.Writer) error {
			n, err := w.Write(checkpoint.SealText(fileWord, fileFormat, text))
			p.Bytes = int64(n)
			return err
		})
	}
	if err != nil {
		return p, fmt.Errorf("write restore point %d: %w", m.Number, err)
	}
	return p, nil
}

// description is the first line of the file. The manifest's inline files follow.
type description struct {
	Version  *registry.Version    `json:"version"`
	Manifest *checkpoint.Manifest `json:"manifest"`
}

// Read returns the content of a restore point.
func Read(ctx context.Context, storage checkpoint.Storage, p *registry.Point) (c *Content, err error) {
	b, err := smallfile.Read(ctx, storage, p.File, maxFileBytes)
	if err == nil {
		c, err = decode(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read restore point %d in %s: %w", p.Checkpoint, p.File, err)
	}
	return c, nil
}

func decode(b []byte) (*Content, error) {
	text, _, err := checkpoint.OpenText(fileWord, fileFormat, b)
	if err != nil {
		return nil, err
	}
	c := &Content{Manifest: &checkpoint.Manifest{}}
	line, files, _ := bytes.Cut(text, []byte("\n"))
	if err := json.Unmarshal(line, &description{&c.Version, c.Manifest}); err != nil {
		return nil, fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
	}
	c.Manifest.Inline, err = checkpoint.ReadFiles(bytes.TrimSuffix(files, []byte("\n")))
	return c, err
}
