// Package project handles the folder of a function: it creates the scaffold, finds and reads
// module.yaml, and builds the modules.
package project

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/yamlfile"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/modulename"
)

// Plan lists the modules to build and deploy. Its job comes from module.yaml or, without one, from
// the module's own description.
type Plan struct {
	Job      *functions.Job // nil for a lone module, until it is described
	Modules  []Module
	Warnings []string

	folder string // of module.yaml
}

// Module is one module of a plan.
type Module struct {
	File    string // absolute, or an oci:// reference
	source  source
	command string // of module.yaml; empty: the compiler of the source's language
	Source  bool   // it is built before it is deployed
	Digest  string // if set, the server has the module, and File is not used
}

// Name returns the module's file name.
func (p *Module) Name() string { return filepath.Base(ociref.FileName(p.File)) }

// Pulled reports whether the server pulls the module from a registry.
func (p *Module) Pulled() bool { return ociref.Is(p.File) }

// Local reports whether the module is read from File.
func (p *Module) Local() bool { return p.Digest == "" && !p.Pulled() }

// Pulls reports whether any module comes from a registry, so that only the server can bind the job.
func (p *Plan) Pulls() bool {
	return slices.ContainsFunc(p.Modules, func(m Module) bool { return m.Pulled() })
}

// Prebuilt reports whether any module is neither built nor pinned by a digest, so that the project's
// files do not determine its code.
func (p *Plan) Prebuilt() bool {
	return slices.ContainsFunc(p.Modules, func(m Module) bool {
		return !m.Source && m.Digest == "" && (!m.Pulled() || !strings.Contains(m.File, "@sha256:"))
	})
}

// Load plans the deployment of path: a folder, a module.yaml or a .wasm file.
func Load(env hostenv.Env, path string) (*Plan, error) {
	stat, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, usererr.New(env.Rel(path)+" does not exist", "pass a function's folder, a module.yaml or a .wasm file, or create a project with weir new NAME")
	}
	if err != nil {
		return nil, err
	}
	folder := path
	if !stat.IsDir() {
		if !IsModule(path) {
			return planDocument(env, path)
		}
		folder = filepath.Dir(path)
	}
	document, warnings, err := findDocument(folder)
	if err != nil {
		return nil, err
	}
	var p *Plan
	switch {
	case document == "":
		p, err = LoadWithoutDocument(env, path)
	case stat.IsDir():
		p, err = planDocument(env, document)
	default:
		p, err = planModule(env, path, stat, document)
	}
	if err != nil {
		return nil, usererr.WithHint(err, warnings...)
	}
	p.Warnings = append(warnings, p.Warnings...)
	return p, nil
}

// IsModule reports whether path names a WASM module.
func IsModule(path string) bool { return strings.HasSuffix(path, ".wasm") }

// planModule plans a built module with the document next to it, if that lists the module.
func planModule(env hostenv.Env, path string, module fs.FileInfo, document string) (*Plan, error) {
	p, err := planDocument(env, document)
	if err != nil {
		return nil, usererr.WithHint(err, "pass --no-config to deploy the module without "+env.Rel(document))
	}
	listed := false
	for i := range p.Modules {
		stat, err := os.Stat(p.Modules[i].File)
		listed = listed || err == nil && os.SameFile(stat, module)
		p.Modules[i].Source, p.Modules[i].source = false, source{}
	}
	if listed {
		return p, nil
	}
	warning := fmt.Sprintf("%s is ignored because it does not list %s", env.Rel(document), filepath.Base(path))
	return &Plan{Modules: []Module{{File: path}}, Warnings: []string{warning}}, nil
}

// LoadForBuild plans to build the modules of folder's module.yaml. If file is set, or module.yaml
// builds nothing, it plans to compile the project in folder. An unreadable module.yaml is only a
// warning, because it may refer to variables that are not set until deployment.
func LoadForBuild(env hostenv.Env, folder, file string) *Plan {
	direct := func(warnings ...string) *Plan {
		module := Module{File: cmp.Or(file, defaultModule(folder)), source: findSource(env.Vars, folder, anyProgram), Source: true}
		if file == "" && module.handBuilt() {
			module.refuseOverwrite()
		}
		return &Plan{Modules: []Module{module}, Warnings: warnings}
	}
	document, warnings, err := findDocument(folder)
	if err != nil || document == "" {
		return direct(warnings...) // the build reports a missing folder
	}
	p, err := planDocument(env, document)
	reason := "none of its modules has a build command or source code next to it"
	switch {
	case file != "":
		reason = "--file is set"
	case err != nil:
		reason = "it cannot be read: " + err.Error()
	case slices.ContainsFunc(p.Modules, func(m Module) bool { return m.Source }):
		p.Warnings = append(warnings, p.Warnings...)
		return p
	}
	return direct(append(warnings, env.Rel(document)+" is ignored because "+reason)...)
}

func defaultModule(folder string) string { return filepath.Join(folder, filepath.Base(folder)+".wasm") }

// CheckFolder returns an error unless path is a folder with a module.yaml or a project. It does not
// check their contents.
func CheckFolder(env hostenv.Env, path string) error {
	stat, err := os.Stat(path)
	switch {
	case err != nil:
		_, err = Load(env, path)
		return err
	case !stat.IsDir():
		return usererr.New(env.Rel(path)+" is not a folder", "pass the folder that contains "+DocumentName+" or the source code; use weir deploy for a single file")
	}
	if document, _, err := findDocument(path); err != nil || document != "" {
		return err
	}
	_, err = Load(env, path)
	return err
}

// LoadWithoutDocument plans a .wasm file or a project whose module describes the job.
func LoadWithoutDocument(env hostenv.Env, path string) (*Plan, error) {
	if s := findSource(env.Vars, path, anyProgram); s.found() {
		module := Module{File: defaultModule(path), source: s, Source: true}
		module.spareHandBuilt(nil)
		return &Plan{Modules: []Module{module}}, nil
	}
	if IsModule(path) {
		return &Plan{Modules: []Module{{File: path}}}, nil
	}
	return nil, usererr.New(fmt.Sprintf("%s contains neither %s nor %s", path, DocumentName, markers()),
		"pass a function's folder, a module.yaml or a .wasm file, or create a project with weir new NAME")
}

func planDocument(env hostenv.Env, document string) (*Plan, error) {
	text, err := hostenv.ReadFile(document, yamlfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	folder := filepath.Dir(document)
	var own string
	only := findSource(env.Vars, folder, onlyModule)
	if only.found() {
		own = filepath.Base(defaultModule(folder))
	}
	job, err := functions.ParseProjectJob(text, env.Rel(document), functions.FromHost(folder), own)
	if err != nil {
		return nil, err
	}
	if err := prepareSources(job, folder); err != nil {
		return nil, err
	}
	p := &Plan{Job: job, folder: folder}
	for i := range job.Warnings {
		p.Warnings = append(p.Warnings, job.Warnings[i].Error())
	}
	for _, m := range job.Modules {
		if m.Remote() {
			continue
		}
		if ociref.Is(m.File) {
			p.Modules = append(p.Modules, Module{File: m.File, Digest: m.Digest})
			continue
		}
		file := m.File
		if !filepath.IsAbs(file) {
			file = filepath.Join(folder, file)
		}
		module := Module{File: file, source: source{folder: folder}, command: m.Build, Digest: m.Digest}
		if m.Build == "" {
			module.source.folder = filepath.Dir(file)
		}
		p.Modules = append(p.Modules, module)
	}
	for i := range p.Modules {
		m := &p.Modules[i]
		switch within := p.scopeOf(m); {
		case !m.Local():
			continue
		case m.command != "":
		case within == onlyModule && m.source.folder == folder:
			m.source = only
		default:
			m.source = findSource(env.Vars, m.source.folder, within)
		}
		m.Source = m.command != "" || m.source.found()
		m.spareHandBuilt(job)
	}
	return p, nil
}

func (p *Plan) scopeOf(m *Module) scope {
	for i := range p.Modules {
		if other := &p.Modules[i]; other != m && other.source.folder == m.source.folder {
			return sharedFolder
		}
	}
	// A project with earlier rules may build a subfolder's package by hand, with flags of its own.
	if len(p.Modules) > 1 || !rules.BuildSubfolders.In(p.Job) {
		return ownFolder
	}
	return onlyModule
}

// BuildWarnings says which modules are not built although a source was looked for, and which
// sources were passed over.
func (p *Plan) BuildWarnings(env hostenv.Env) (warnings []string) {
	for i := range p.Modules {
		switch m := &p.Modules[i]; {
		case m.source.warning != "":
			warnings = append(warnings, m.Name()+": "+m.source.warning)
		case m.Source || !m.Local() || m.source.folder == "" || !isFile("", m.File):
		case p.scopeOf(m) == sharedFolder:
			warnings = append(warnings, fmt.Sprintf("%s is prebuilt, and was not compiled; because it shares its folder with another module, "+
				"Weir looked there only for a %s that uses the SDK", env.Rel(m.File), markers()))
		case p.scopeOf(m) == ownFolder && isFile(m.source.folder, golang.manifest):
			warnings = append(warnings, fmt.Sprintf("%s is prebuilt, and was not compiled; Weir looked next to it for %s; "+
				"subfolders count only in a job with one module and compatibility: %s", env.Rel(m.File), lookedFor(m.source.folder), rules.BuildSubfolders.Release))
		default:
			warnings = append(warnings, fmt.Sprintf("%s is prebuilt, and was not compiled; Weir looked next to it for %s", env.Rel(m.File), lookedFor(m.source.folder)))
		}
	}
	return warnings
}

// Inputs asks the toolchains what the plan's builds read, also after a failed build. The last element
// of a path may be a pattern for filepath.Match. The inputs of a build command are unknown.
func (p *Plan) Inputs(ctx context.Context, environ []string) (paths []string) {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	for _, m := range p.Modules {
		if l := m.source.language; l != nil {
			paths = append(paths, l.inputs(ctx, environ, m.source)...)
		} else if m.Local() && !m.Source {
			paths = append(paths, m.File)
		}
	}
	return paths
}

// LoadModule plans to replace one module of a job. The plan's job has only its name and that module.
func LoadModule(env hostenv.Env, path, name string) (*Plan, error) {
	p, err := Load(env, path)
	if err != nil {
		return nil, err
	}
	if p.Job == nil {
		return nil, usererr.New("--module needs a "+DocumentName, "add one that names the job and lists the module")
	}
	at, err := modulename.Find(p.Job.Modules, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", DocumentName, err)
	}
	p.Job, p.Modules = &functions.Job{Name: p.Job.Name, Namespace: p.Job.Namespace, Modules: p.Job.Modules[at : at+1]}, p.Modules[at:at+1]
	return p, nil
}

// Build compiles the modules that have source, one at a time, because the compiler uses all cores.
// It then runs the describe commands of the endpoints.
func (p *Plan) Build(ctx context.Context, environ []string) ([]Built, error) {
	var all []Built
	for i := range p.Modules {
		m := &p.Modules[i]
		if !m.Source {
			continue
		}
		b, err := compile(ctx, environ, m.source, m.File, m.command)
		if err != nil {
			return all, err
		}
		all = append(all, b)
	}
	return all, p.describeEndpoints(ctx, environ)
}

// Read returns the bytes of a module.
func (p *Module) Read() (module []byte, err error) {
	module, err = hostenv.ReadFile(p.File, deploy.MaxModuleBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, usererr.New(p.File+" does not exist", "build it, or put its source code next to it so that weir deploy builds it")
	}
	if err != nil {
		return nil, fmt.Errorf("read module: %w", err)
	}
	if len(module) == 0 {
		return nil, usererr.New(p.File+" is empty", "build the module again")
	}
	return module, nil
}

// jobName is the name of a job that no document names: that of its module's file.
func (p *Plan) jobName() string { return strings.TrimSuffix(p.Modules[0].Name(), ".wasm") }

// Bind returns the job, completed with its modules' digests and descriptions. A job without a
// module.yaml uses cluster. If the plan Pulls, the descriptions are left to the server.
func (p *Plan) Bind(digests []string, descriptions []*functions.Description, cluster string) (*functions.Job, error) {
	job := p.Job
	if job == nil {
		var err error
		if job, err = functions.FromDescription(p.jobName(), descriptions[0], cluster); err != nil {
			return nil, err
		}
		job.Modules[0].File = p.Modules[0].Name()
	}
	for i := range digests {
		job.Modules[i].Digest = digests[i]
	}
	if p.Pulls() {
		return job, nil
	}
	return job, job.Bind(slices.Clone(descriptions))
}
