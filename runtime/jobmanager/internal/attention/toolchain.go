package attention

import (
	"fmt"

	"github.com/weir-run/weir/functions"
)

// oldGoSDK warns about modules whose SDK applies the rules of Go 1.26 to a later release.
func oldGoSDK(job *functions.Job) (warnings []functions.Warning) {
	for i := range job.Modules {
		if m := &job.Modules[i]; m.Description != nil && m.Description.UnknownGo != "" {
			warnings = append(warnings, functions.Warning{Code: "old-go-sdk", Subject: m.File, Text: fmt.Sprintf(
				"built with %s and an SDK for go1.26: JSON loses data of types with MarshalJSONTo, UnmarshalJSONFrom, AppendText or "+
					"the option embed, and workflows may not replay; run weir sdk update, and deploy again", m.Description.UnknownGo)})
		}
	}
	return warnings
}
