package project

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/command/usererr"
)

// builtMark is an empty custom section of WebAssembly, with the name "weir.built".
const builtMark = "\x00\x0b\x0aweir.built"

// builtByWeir reports whether a Go module has functions of Weir's patched standard library, or builtMark.
func builtByWeir(module []byte) bool {
	return bytes.HasSuffix(module, []byte(builtMark)) ||
		bytes.Contains(module, []byte("\x00runtime.weir")) || bytes.Contains(module, []byte("\x00time.weirClock\x00"))
}

// markBuilt makes a module with the stock standard library recognizable.
func markBuilt(file string) error {
	module, err := (&Module{File: file}).Read()
	if err != nil || builtByWeir(module) {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(builtMark)
	return errors.Join(err, f.Close())
}

// handBuilt reports whether a build would overwrite a file that Weir did not write. It applies only to
// Go programs without main.go, which 0.5.0 did not build, so their users may have flags of their own.
func (p *Module) handBuilt() bool {
	if p.source.language != &golang || p.source.entry == goMarker || p.command != "" || !isFile("", p.File) {
		return false
	}
	module, err := p.Read()
	return err == nil && !builtByWeir(module)
}

// spareHandBuilt plans a hand-built module as prebuilt, or makes its build fail. job may be nil.
func (p *Module) spareHandBuilt(job *functions.Job) {
	switch {
	case !p.handBuilt():
	case job != nil && rules.BuildSubfolders.In(job):
		p.refuseOverwrite()
	default:
		p.Source, p.source = false, source{warning: "Weir did not build this file, so it is used as it is, and may be older than " +
			namesOf([]source{p.source}) + "; " + handBuiltAdvice}
	}
}

const handBuiltAdvice = "to build it with your own flags, set the module's build: command in " + DocumentName + "; to let Weir build it, delete the file"

func (p *Module) refuseOverwrite() {
	p.source = source{folder: p.source.folder, err: usererr.New("Weir did not build "+filepath.Base(p.File)+", and does not overwrite it",
		handBuiltAdvice, "to deploy it as it is, pass the .wasm file")}
}
