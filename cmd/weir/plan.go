package main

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
	"github.com/weir-run/weir/internal/usererr"
)

// plan is what is to be deployed: a module.yaml, or a lone module whose own description makes the job.
type plan struct {
	job      *functions.Job // nil for a lone module, until it is described
	modules  []planned
	warnings []string
}

// planned is one module of a plan.
type planned struct {
	file    string // absolute
	folder  string // where the build runs
	command string // of module.yaml; empty: the Go compiler
	source  bool   // it is built before it is deployed
}

// name is the module's file name for people.
func (p *planned) name() string { return filepath.Base(p.file) }

// planFor reads what a path holds: a folder with module.yaml or main.go, a module.yaml, or a module.
func (s *shell) planFor(path string) (*plan, error) {
	stat, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, usererr.New(s.shown(path)+" does not exist", "pass a function's folder, a module.yaml or a .wasm file, or create a project with weir new NAME")
	}
	if err != nil {
		return nil, err
	}
	folder := path
	if !stat.IsDir() {
		if !isModule(path) {
			return s.planDocument(path)
		}
		folder = filepath.Dir(path)
	}
	document, warnings, err := findDocument(folder)
	if err != nil {
		return nil, err
	}
	var p *plan
	switch {
	case document == "":
		p, err = planWithoutDocument(path)
	case stat.IsDir():
		p, err = s.planDocument(document)
	default:
		p, err = s.planModule(path, stat, document)
	}
	if err != nil {
		return nil, usererr.WithHint(err, warnings...)
	}
	p.warnings = append(warnings, p.warnings...)
	return p, nil
}

func isModule(path string) bool { return strings.HasSuffix(path, ".wasm") }

// planModule plans a built module with the document next to it, if that lists the module.
func (s *shell) planModule(path string, module fs.FileInfo, document string) (*plan, error) {
	p, err := s.planDocument(document)
	if err != nil {
		return nil, usererr.WithHint(err, "pass --no-config to deploy the module without "+s.shown(document))
	}
	listed := false
	for i := range p.modules {
		stat, err := os.Stat(p.modules[i].file)
		listed = listed || err == nil && os.SameFile(stat, module)
		p.modules[i].source = false
	}
	if listed {
		return p, nil
	}
	warning := fmt.Sprintf("%s is ignored because it does not list %s", s.shown(document), filepath.Base(path))
	return &plan{modules: []planned{{file: path}}, warnings: []string{warning}}, nil
}

// planBuild plans to build the modules of folder's module.yaml. If file is set, or module.yaml
// builds nothing, it plans to compile the Go package in folder. An unreadable module.yaml is only a
// warning, because it may refer to variables that are not set until deployment.
func (s *shell) planBuild(folder, file string) *plan {
	direct := &plan{modules: []planned{{file: cmp.Or(file, defaultModule(folder)), folder: folder, source: true}}}
	document, warnings, err := findDocument(folder)
	if direct.warnings = warnings; err != nil || document == "" {
		return direct // the build reports a missing folder
	}
	p, err := s.planDocument(document)
	reason := "none of its modules has a build command or a main.go"
	switch {
	case file != "":
		reason = "--file is set"
	case err != nil:
		reason = "it cannot be read: " + err.Error()
	case slices.ContainsFunc(p.modules, func(m planned) bool { return m.source }):
		p.warnings = append(warnings, p.warnings...)
		return p
	}
	direct.warnings = append(warnings, s.shown(document)+" is ignored because "+reason)
	return direct
}

func defaultModule(folder string) string { return filepath.Join(folder, filepath.Base(folder)+".wasm") }

// holdsFunction refuses a path where there is nothing to run. What is wrong within the files can be mended later.
func (s *shell) holdsFunction(path string) error {
	stat, err := os.Stat(path)
	switch {
	case err != nil:
		_, err = s.planFor(path)
		return err
	case !stat.IsDir():
		return usererr.New(s.shown(path)+" is not a folder", "pass the folder that contains "+documentName+" or main.go; use weir deploy for a single file")
	}
	if document, _, err := findDocument(path); err != nil || document != "" {
		return err
	}
	_, err = s.planFor(path)
	return err
}

// planWithoutDocument plans a .wasm file or a Go package whose module describes the job.
func planWithoutDocument(path string) (*plan, error) {
	if _, err := os.Stat(filepath.Join(path, "main.go")); err == nil {
		return &plan{modules: []planned{{file: defaultModule(path), folder: path, source: true}}}, nil
	}
	if isModule(path) {
		return &plan{modules: []planned{{file: path}}}, nil
	}
	return nil, usererr.New(fmt.Sprintf("%s contains neither %s nor main.go", path, documentName),
		"pass a function's folder, a module.yaml or a .wasm file, or create a project with weir new NAME")
}

func (s *shell) planDocument(document string) (*plan, error) {
	source, err := readAtMost(document, maxDocumentBytes)
	if err != nil {
		return nil, err
	}
	folder := filepath.Dir(document)
	job, err := functions.ParseJob(source, s.shown(document), functions.FromHost(folder))
	if err != nil {
		return nil, err
	}
	p := &plan{job: job}
	for i := range job.Warnings {
		p.warnings = append(p.warnings, job.Warnings[i].Error())
	}
	for _, m := range job.Modules {
		file := m.File
		if !filepath.IsAbs(file) {
			file = filepath.Join(folder, file)
		}
		module := planned{file: file, folder: folder, command: m.Build, source: true}
		if m.Build == "" {
			module.folder = filepath.Dir(file)
			_, err := os.Stat(filepath.Join(module.folder, "main.go"))
			module.source = err == nil
		}
		p.modules = append(p.modules, module)
	}
	return p, nil
}

// shown is a path as the user would write it.
func (s *shell) shown(path string) string {
	relative, err := filepath.Rel(s.dir, path)
	if err != nil || strings.HasPrefix(relative, "..") {
		return path
	}
	return relative
}

// build compiles what has source. Several modules are compiled one after the other: the compiler uses all cores.
func (p *plan) build(ctx context.Context, s *shell) ([]built, error) {
	var all []built
	for i := range p.modules {
		m := &p.modules[i]
		if !m.source {
			continue
		}
		b, err := s.compile(ctx, m.folder, m.file, m.command)
		if err != nil {
			return all, err
		}
		all = append(all, b)
	}
	return all, nil
}

// read returns the bytes of a module.
func (p *planned) read() (module []byte, err error) {
	module, err = readAtMost(p.file, deploy.MaxModuleBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, usererr.New(p.file+" does not exist", "build it, or put main.go next to it so that weir deploy builds it")
	}
	if err != nil {
		return nil, fmt.Errorf("read module: %w", err)
	}
	if len(module) == 0 {
		return nil, usererr.New(p.file+" is empty", "build the module again")
	}
	return module, nil
}

// jobName is the name of a job that no document names: that of its module's file.
func (p *plan) jobName() string { return strings.TrimSuffix(p.modules[0].name(), ".wasm") }

// describe binds the job to what its modules say of themselves. cluster is where a lone module's topics are.
func (p *plan) describe(digests []string, descriptions []*functions.Description, cluster string) (*functions.Job, error) {
	job := p.job
	if job == nil {
		var err error
		if job, err = functions.FromDescription(p.jobName(), descriptions[0], cluster); err != nil {
			return nil, err
		}
		job.Modules[0].File = p.modules[0].name()
	}
	for i := range job.Modules {
		job.Modules[i].Digest = digests[i]
	}
	return job, job.Bind(slices.Clone(descriptions))
}
