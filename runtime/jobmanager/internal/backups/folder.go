package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/runtime/jobmanager/internal/usage"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	rootPrefix = "backups/"

	begunFile  = "begun"
	indexFile  = "index"
	accessFile = "access"

	fileWord   = "weir-backup" // of checkpoint.SealText
	fileFormat = 1
	// maxFileBytes bounds the files that are read whole. The largest holds the audit log.
	maxFileBytes = 1 << 30
)

// index is the content of the files begun and index.
type index struct {
	backup.Backup
	Quotas map[string]functions.Quota `json:"quotas,omitempty"`
	Usage  usage.Totals               `json:"usage,omitempty"`
}

// folder is one backup, as a storage of its own. Every file has a checksum, and the index lists the
// jobs and modules, so any loss is detected.
//
//	backups/NAME/begun              takes the name
//	             savepoints/JOB/    a savepoint of the job
//	             jobs/JOB/record    its job record
//	             jobs/JOB/facts     a manifest without files: what a savepoint omits
//	             modules/HEX.wasm   by SHA-256
//	             access             tokens, policies and the audit log
//	             index              written last; the backup counts from then on
type folder struct {
	storage checkpoint.Storage
	name    string
}

func (f folder) path(name string) string { return rootPrefix + f.name + "/" + name }

func (f folder) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return f.storage.Create(ctx, f.path(name), write)
}

func (f folder) Open(ctx context.Context, name string) (checkpoint.File, error) {
	return f.storage.Open(ctx, f.path(name))
}

func (f folder) List(ctx context.Context, prefix string) ([]string, error) {
	names, err := f.storage.List(ctx, f.path(prefix))
	for i := range names {
		names[i] = strings.TrimPrefix(names[i], f.path(""))
	}
	return names, err
}

func (f folder) Delete(ctx context.Context, name string) error {
	return f.storage.Delete(ctx, f.path(name))
}

func (f folder) Sync(ctx context.Context, directory string) error {
	return f.storage.Sync(ctx, strings.TrimSuffix(f.path(directory), "/"))
}

func (f folder) Refresh(ctx context.Context, directory string) error {
	return f.storage.Refresh(ctx, strings.TrimSuffix(f.path(directory), "/"))
}

// readIndex reads the index, or else describes why there is none. It returns checkpoint.ErrNotExist
// if the backup has no files.
func (f folder) readIndex(ctx context.Context) (*index, error) {
	x := &index{}
	err := readSealed(ctx, f, indexFile, x)
	if errors.Is(err, checkpoint.ErrNotExist) {
		err = readSealed(ctx, f, begunFile, x)
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		if left, unlisted := f.List(ctx, ""); unlisted != nil || len(left) == 0 {
			return nil, errors.Join(unlisted, err)
		}
		x.State, err = backup.Unfinished, nil
	}
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) {
		x.State, x.Error, err = backup.Damaged, err.Error(), nil
	}
	x.Name = f.name // a copy may have another one
	return x, err
}

// remove deletes the index first, so that a part of a backup never counts. The file begun goes last,
// so that the installation still recognizes its own leftovers.
func (f folder) remove(ctx context.Context) error {
	if err := errors.Join(f.Delete(ctx, indexFile), f.Sync(ctx, "")); err != nil {
		return err
	}
	for _, prefix := range []string{"savepoints/", "jobs/", "modules/", ""} {
		if err := deleteAll(ctx, f, prefix); err != nil {
			return err
		}
	}
	checkpoint.Prune(f.storage, f.path(""))
	return nil
}

// savedJob is a job as a backup holds it.
type savedJob struct {
	record    *registry.Record
	facts     *checkpoint.Manifest
	savepoint *checkpoint.Savepoint
}

func recordFile(job string) string { return "jobs/" + job + "/record" }
func factsFile(job string) string  { return "jobs/" + job + "/facts" }

func (f folder) readJob(ctx context.Context, name string) (j savedJob, _ error) {
	body, err := smallfile.Read(ctx, f, recordFile(name), maxFileBytes)
	if err == nil {
		j.record, err = registry.Decode(body)
	}
	if err == nil {
		body, err = smallfile.Read(ctx, f, factsFile(name), maxFileBytes)
	}
	if err == nil {
		j.facts, err = checkpoint.DecodeManifest(body)
	}
	if err == nil {
		j.savepoint, err = checkpoint.ReadSavepoint(ctx, f, name)
	}
	if err == nil && j.savepoint.State != checkpoint.SavepointComplete {
		err = fmt.Errorf("its savepoint is %s: %w", j.savepoint.State, checkpoint.ErrDamaged)
	}
	if err != nil {
		return j, fmt.Errorf("job %s: %w", name, err)
	}
	return j, nil
}

func moduleFile(digest string) string {
	return "modules/" + strings.TrimPrefix(digest, "sha256:") + ".wasm"
}

func (f folder) readModule(ctx context.Context, digest string) ([]byte, error) {
	module, err := smallfile.Read(ctx, f, moduleFile(digest), maxFileBytes)
	if sum := sha256.Sum256(module); err == nil && "sha256:"+hex.EncodeToString(sum[:]) != digest {
		err = fmt.Errorf("%s: %w", moduleFile(digest), checkpoint.ErrDamaged)
	}
	return module, err
}

func writeFile(ctx context.Context, storage checkpoint.Storage, name string, body []byte) error {
	err := smallfile.Write(ctx, storage, name, body)
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func writeSealed(ctx context.Context, storage checkpoint.Storage, name string, value any) error {
	text, err := json.Marshal(value)
	if err == nil && len(text) > maxFileBytes/2 {
		err = fmt.Errorf("%d bytes exceed the limit of %d", len(text), maxFileBytes/2)
	}
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	return writeFile(ctx, storage, name, checkpoint.SealText(fileWord, fileFormat, append(text, '\n')))
}

func readSealed(ctx context.Context, storage checkpoint.Storage, name string, into any) error {
	body, err := smallfile.Read(ctx, storage, name, maxFileBytes)
	if err != nil {
		return err
	}
	if err := smallfile.Decode(fileWord, fileFormat, body, into); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func deleteAll(ctx context.Context, storage checkpoint.Storage, prefix string) error {
	names, err := storage.List(ctx, prefix)
	for i := 0; err == nil && i < len(names); i++ {
		err = storage.Delete(ctx, names[i])
	}
	return err
}
