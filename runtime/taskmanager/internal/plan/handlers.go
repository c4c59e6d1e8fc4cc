package plan

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

// Access returns the access level of a named handler, or "" if the function has no such handler.
func (f *Function) Access(handler string) string {
	if f.Workflow != nil {
		return functions.WorkflowAccess(handler)
	}
	for _, h := range f.handlers {
		if h.Name == handler {
			return h.Access
		}
	}
	return ""
}

// PublicHandlers returns the names of the handlers that accept HTTP requests.
func (f *Function) PublicHandlers() (names []string) {
	if f.Workflow != nil {
		return []string{
			functions.WorkflowResult, functions.WorkflowStatus, functions.WorkflowSignal + "NAME",
			functions.WorkflowUpdate + "NAME", functions.WorkflowQuery + "NAME",
			functions.WorkflowCancel, functions.WorkflowInterrupt, functions.WorkflowKill, functions.WorkflowResume,
		}
	}
	for _, h := range f.handlers {
		if h.Access != abi.AccessInternal {
			names = append(names, h.Name)
		}
	}
	return names
}

// CheckReceiver returns an error unless a named handler accepts messages and service responses.
func (f *Function) CheckReceiver(handler []byte) error {
	switch access := f.Access(string(handler)); {
	case f.Module < 0:
		return fmt.Errorf("function %s was removed: no module in the job's current version has it", f.Name)
	case access == "":
		return fmt.Errorf("%s has no handler %.255q", f.Name, handler)
	case access == abi.AccessRead:
		return fmt.Errorf("handler %s of %s is read-only and accepts only HTTP requests", handler, f.Name)
	}
	return nil
}

// RejectsWaiting is Rejects for a message that has waited for the watermark. Even a record may then be
// for a handler of an earlier version.
func (f *Function) RejectsWaiting(m *functions.Message) string { return f.rejectsHandler(m.Ext) }

// rejectsHandler keeps a message for a handler of an earlier version away from the default handler.
func (f *Function) rejectsHandler(ext []byte) string {
	if handler := abi.PseudoHeader(ext, abi.HeaderHandler); handler != nil && f.Access(string(handler)) == "" && !f.Remote() {
		return fmt.Sprintf("the job's current version has no handler %.255q for this function", handler)
	}
	return ""
}

// Omits returns the item of the job's omitRequests that covers m, or "" if there is none.
func (p *Plan) Omits(m *functions.Message) string {
	if len(p.Job.OmitRequests) == 0 || m.Kind != functions.KindRequest {
		return ""
	}
	address, _ := functions.UserAddress(p.Functions[m.Target].Name, m.Key)
	function, handler := address.String(), string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))
	names := []string{function, function + "#" + handler, function + "#" + functions.SharedRule(handler)}
	for _, item := range p.Job.OmitRequests {
		if slices.Contains(names, item) {
			return item
		}
	}
	return ""
}
