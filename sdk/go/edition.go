package weir

import (
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// Edition declares the edition that the module is written for; see weir help editions. Without a
// declaration, a module has edition 1.
//
// Call it from any init function. It applies to the whole module, including the states and functions
// that were declared earlier. It panics if the edition is unknown, if another one is already
// declared, or if the module has started.
func Edition(n int) { registered.declareEdition(abi.Edition(n)) }

func (r *registry) declareEdition(e abi.Edition) {
	fault := ""
	switch {
	case e < abi.Edition1 || e > abi.LatestEdition:
		fault = "this SDK has editions 1 to " + strconv.Itoa(int(abi.LatestEdition)) + "; use one of them, or update the SDK"
	case r.started:
		fault = "the module has already started; move the call to an init function"
	case r.edition != 0 && r.edition != e:
		fault = "the module already declares edition " + strconv.Itoa(int(r.edition)) + "; remove one declaration"
	}
	if fault != "" {
		panic("weir: Edition(" + strconv.Itoa(int(e)) + "): " + fault)
	}
	r.edition = e
	if e > abi.Edition1 {
		r.require(e.Feature())
	}
}

// pinEdition gives a run the edition that it started in, because another one could change the
// values of its steps.
func (wf *Workflow) pinEdition(start *abi.Record) {
	if start.Flags&abi.FlagReplayed != 0 {
		n, _ := strconv.Atoi(wf.settings[abi.EditionSetting]) // absent in edition 1
		wf.run.edition = abi.Edition(n)
		return
	}
	wf.run.edition = registered.edition
	if wf.run.edition > abi.Edition1 {
		wf.run.write(&abi.Record{Kind: abi.RecordSetting, Name: bytesOf(abi.EditionSetting), Value: bytesOf(strconv.Itoa(int(wf.run.edition)))})
	}
}

func (wf *Workflow) runEdition() abi.Edition { return wf.run.edition }
