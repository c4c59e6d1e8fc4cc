package deploy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// MaxModuleBytes bounds an upload. A standard-Go guest has 2 to 6 MB; what the engine accepts is smaller still.
const MaxModuleBytes = 64 << 20

const (
	digestPrefix = "sha256:"
	moduleSuffix = ".wasm"
	tempPattern  = "upload-*.tmp"
)

// wasmMagic begins every WASM binary.
var wasmMagic = []byte("\x00asm")

// ErrNoModule reports a digest that is not stored. As a checkpoint.ErrNotExist it fails a job that needs the module: a restart
// does not bring it back.
var ErrNoModule = fmt.Errorf("module is not stored: %w", checkpoint.ErrNotExist)

// deployAgain is how a module comes back that is damaged or gone.
const deployAgain = "deploy the same module again, or a new version"

// Prepare validates a module and returns what it says of itself. A *router.Problem is told to the client as it is.
type Prepare func(ctx context.Context, module []byte) (*functions.Description, error)

// SweepMade removes what was made before the given time, such as compiled code, of modules that are not stored: the digests of
// those that are.
type SweepMade func(stored map[string]bool, before time.Time)

// Modules stores modules on disk under the digest of their bytes. Every stored module has passed Prepare. A file appears
// under its name only when it is whole and synced, so a crash during an upload leaves nothing but a temporary file, which
// the next OpenModules removes. One process at a time may hold a directory; its methods may be called concurrently.
type Modules struct {
	dir     string
	prepare Prepare
	shared  checkpoint.Storage // nil: this process alone has the modules
	also    SweepMade          // nil: nothing is made of modules

	uploads turns.Queue // an upload stays on disk until its turn, so that a backlog takes no memory
	copies  sync.Map    // digests that Evict has seen in the cluster's storage

	mu          sync.Mutex // guards the maps, and files from being swept while they are renewed
	described   map[string]*functions.Description
	unusedSince map[string]time.Time // see ModuleCollector
	claims      map[string]*claim

	changed chan struct{}                    // wakes the ModuleCollector
	short   atomic.Bool                      // see DiskShort
	usage   atomic.Pointer[map[string]int64] // see Usage
}

// Uploaded is the answer to an upload.
type Uploaded struct {
	Digest      string                 `json:"digest" doc:"SHA-256 digest of the module, as sha256:HEX."`
	Bytes       int64                  `json:"bytes"`
	Existed     bool                   `json:"existed" doc:"True if the module was already stored."`
	Description *functions.Description `json:"description"`
}

// OpenModules opens the store in dir, which it makes when it is absent, and removes what unfinished uploads left there.
func OpenModules(dir string, prepare Prepare) (*Modules, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open module store: %w", err)
	}
	temps, err := filepath.Glob(filepath.Join(dir, tempPattern))
	if err != nil {
		return nil, fmt.Errorf("open module store %s: %w", dir, err)
	}
	for _, temp := range temps {
		if err := os.Remove(temp); err != nil {
			return nil, fmt.Errorf("sweep module store: %w", err)
		}
	}
	return &Modules{
		dir: dir, prepare: prepare, described: map[string]*functions.Description{}, unusedSince: map[string]time.Time{},
		claims: map[string]*claim{}, changed: make(chan struct{}, 1),
	}, nil
}

// Share keeps every module in storage too, where the processes of a cluster find it; the directory is then what this one has of
// them. Call it before anything else.
func (m *Modules) Share(storage checkpoint.Storage) { m.shared = storage }

// AlsoSweep has what was made of modules leave with them: what has stayed behind at once, and the rest after each Sweep. Call it
// before anything else.
func (m *Modules) AlsoSweep(sweep SweepMade) error {
	m.also = sweep
	return m.sweepMade(time.Now())
}

// Put stores what r holds, at most MaxModuleBytes, also over a damaged file of the same module. Errors that the client caused
// are *router.Problem.
func (m *Modules) Put(ctx context.Context, r io.Reader) (Uploaded, error) {
	temp, err := os.CreateTemp(m.dir, tempPattern)
	if err != nil {
		return Uploaded{}, fmt.Errorf("store module: %w", err)
	}
	defer func() {
		// Both fail when the file was renamed and closed, as it should be.
		_ = temp.Close()
		_ = os.Remove(temp.Name())
	}()
	digest, size, err := receive(temp, r)
	if err != nil {
		return Uploaded{}, err
	}
	m.hold(ctx, digest)
	if module, err := m.Get(digest); err == nil { // what cannot be read is written anew: these are its bytes
		if err := m.share(ctx, digest, module); err != nil {
			return Uploaded{}, err
		}
		d, err := m.Describe(ctx, digest)
		return Uploaded{Digest: digest, Bytes: size, Existed: true, Description: d}, err
	}
	module, description, err := m.prepareFile(ctx, temp.Name())
	if err != nil {
		return Uploaded{}, err
	}
	if err := temp.Sync(); err != nil {
		return Uploaded{}, fmt.Errorf("sync module %s: %w", digest, err)
	}
	if err := os.Rename(temp.Name(), m.path(digest)); err != nil {
		return Uploaded{}, fmt.Errorf("store module %s: %w", digest, err)
	}
	if err := syncDir(m.dir); err != nil {
		return Uploaded{}, fmt.Errorf("store module %s: %w", digest, err)
	}
	if err := m.share(ctx, digest, module); err != nil {
		return Uploaded{}, err
	}
	m.remember(digest, description)
	return Uploaded{Digest: digest, Bytes: size, Description: description}, nil
}

// prepareFile waits for the turn of an upload, and then reads and prepares it.
func (m *Modules) prepareFile(ctx context.Context, path string) ([]byte, *functions.Description, error) {
	release, err := m.uploads.Take(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer release()
	module, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("read uploaded module: %w", err)
	}
	description, err := m.prepare(ctx, module)
	if err != nil {
		return nil, nil, moduleRefused(err)
	}
	return module, description, nil
}

// receive copies r to w while it computes the digest, and refuses what is no module or too large.
func receive(w io.Writer, r io.Reader) (digest string, size int64, err error) {
	head := make([]byte, len(wasmMagic))
	n, err := io.ReadFull(r, head)
	switch {
	case n == 0 && errors.Is(err, io.EOF):
		return "", 0, newProblem(http.StatusUnprocessableEntity, "module-empty", "the upload is empty",
			"send the bytes of a WASM module as the body")
	case err != nil && !errors.Is(err, io.ErrUnexpectedEOF):
		return "", 0, interrupted(err)
	case !bytes.Equal(head, wasmMagic):
		return "", 0, newProblem(http.StatusUnprocessableEntity, "module-not-wasm", "the upload is not a WASM module",
			fmt.Sprintf("it begins with %q; a module begins with %q", head[:n], wasmMagic))
	}
	hash := sha256.New()
	rest := io.LimitReader(r, MaxModuleBytes-int64(n)+1)
	size, err = io.Copy(io.MultiWriter(w, hash), io.MultiReader(bytes.NewReader(head), rest))
	if err != nil {
		return "", 0, interrupted(err)
	}
	if size > MaxModuleBytes {
		return "", 0, moduleTooLarge()
	}
	return digestPrefix + hex.EncodeToString(hash.Sum(nil)), size, nil
}

func moduleTooLarge() error {
	return newProblem(http.StatusRequestEntityTooLarge, "module-too-large", "the module is too large", fmt.Sprintf("the limit is %d bytes", MaxModuleBytes))
}

// interrupted tells a failing disk from a client that went away or stalled.
func interrupted(err error) error {
	var disk *fs.PathError
	if errors.As(err, &disk) {
		return fmt.Errorf("store module: %w", err)
	}
	return newProblem(http.StatusBadRequest, "upload-interrupted", "the upload ended early", err.Error())
}

// moduleRefused passes problems on, and makes one of every other refusal.
func moduleRefused(err error) error {
	var p *router.Problem
	if errors.As(err, &p) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return newProblem(http.StatusUnprocessableEntity, "module-refused", "the module was rejected", err.Error())
}

// Has says whether the module is stored.
func (m *Modules) Has(digest string) bool {
	if !validDigest(digest) {
		return false
	}
	if _, err := os.Stat(m.path(digest)); err == nil || m.shared == nil {
		return err == nil
	}
	_, err := m.fetch(digest)
	return err == nil
}

// Get returns the module's bytes after it has checked them against the digest: ErrNoModule when it is not stored,
// checkpoint.ErrDamaged when the file holds other bytes. One that another process of the cluster has stored is fetched, once.
func (m *Modules) Get(digest string) ([]byte, error) {
	module, err := m.local(digest)
	if err == nil || m.shared == nil || !errors.Is(err, checkpoint.ErrNotExist) && !errors.Is(err, checkpoint.ErrDamaged) {
		return module, err
	}
	return m.fetch(digest)
}

// Size returns the size of a module without reading it, or 0 if it is not stored.
func (m *Modules) Size(ctx context.Context, digest string) (int64, error) {
	if !validDigest(digest) {
		return 0, nil
	}
	if info, err := os.Stat(m.path(digest)); err == nil {
		return info.Size(), nil
	} else if m.shared == nil {
		return 0, nil
	}
	file, err := m.shared.Open(ctx, sharedName(digest))
	if errors.Is(err, checkpoint.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return file.Size(), file.Close()
}

func (m *Modules) local(digest string) ([]byte, error) {
	if !validDigest(digest) {
		return nil, fmt.Errorf("module %q: %w", digest, ErrNoModule)
	}
	module, err := os.ReadFile(m.path(digest))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("module %s: %w; %s", digest, ErrNoModule, deployAgain)
	}
	if err != nil {
		return nil, fmt.Errorf("read module %s: %w", digest, err)
	}
	return module, check(module, digest, m.path(digest))
}

// Describe returns what a stored module says of itself. Who asks is about to deploy it: for Sweep it is as if it was stored now.
func (m *Modules) Describe(ctx context.Context, digest string) (*functions.Description, error) {
	if m.Has(digest) {
		m.hold(ctx, digest)
	}
	d := m.renew(digest)
	if d != nil {
		return d, nil
	}
	module, err := m.Get(digest)
	if err != nil {
		return nil, err
	}
	// It may be here alone: left by an upload that did not end, or by a server before it was of a cluster.
	if err := m.share(ctx, digest, module); err != nil {
		return nil, err
	}
	if d, err = m.prepare(ctx, module); err != nil {
		return nil, moduleRefused(err)
	}
	m.remember(digest, d)
	return d, nil
}

// renew makes a module as young as a new one, and returns its description when it is known.
func (m *Modules) renew(digest string) *functions.Description {
	if !validDigest(digest) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.unusedSince, digest)
	now := time.Now()
	_ = os.Chtimes(m.path(digest), now, now) // of a module that is not here, Get says so
	return m.described[digest]
}

func (m *Modules) remember(digest string, d *functions.Description) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.described[digest] = d
	delete(m.unusedSince, digest)
}

// Sweep removes modules that keep does not hold and that were stored before the given time; a deployment whose job is not
// yet written must not lose its modules, so callers leave it an hour.
func (m *Modules) Sweep(keep map[string]bool, before time.Time) error {
	stored, err := m.stored()
	if err != nil {
		return fmt.Errorf("sweep module store: %w", err)
	}
	for digest := range stored {
		if keep[digest] {
			continue
		}
		if err := m.removeOld(digest, before); err != nil {
			return fmt.Errorf("sweep module store: %w", err)
		}
	}
	return m.sweepMade(before)
}

func (m *Modules) sweepMade(before time.Time) error {
	if m.also == nil {
		return nil
	}
	stored, err := m.stored()
	if err != nil {
		return fmt.Errorf("clean up compiled modules: %w", err)
	}
	m.also(stored, before)
	return nil
}

// stored are the digests of the modules in the directory.
func (m *Modules) stored() (map[string]bool, error) {
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		return nil, err
	}
	stored := map[string]bool{}
	for _, entry := range entries {
		if name, ok := strings.CutSuffix(entry.Name(), moduleSuffix); ok {
			stored[digestPrefix+name] = true
		}
	}
	return stored, nil
}

// removeOld removes a module that was not stored or renewed since.
func (m *Modules) removeOld(digest string, since time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	stat, err := os.Stat(m.path(digest))
	if err == nil && !stat.ModTime().After(since) {
		delete(m.described, digest)
		err = os.Remove(m.path(digest))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (m *Modules) path(digest string) string {
	return filepath.Join(m.dir, strings.TrimPrefix(digest, digestPrefix)+moduleSuffix)
}

// validDigest guards the file system: only 64 lower-case hex digits become a file name.
func validDigest(digest string) bool {
	h, ok := strings.CutPrefix(digest, digestPrefix)
	if !ok || len(h) != sha256.Size*2 {
		return false
	}
	return strings.Trim(h, "0123456789abcdef") == ""
}

// syncDir makes a rename in dir durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		_ = d.Close() // the sync's error is the one that counts
		return err
	}
	return d.Close()
}
