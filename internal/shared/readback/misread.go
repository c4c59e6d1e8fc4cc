package readback

import "github.com/weir-run/weir/internal/shared/shape"

// Misread returns the fields of a message that its reader ignores, and those that the reader has and the
// message lacks. declared is the reader's type. If it is nil, the echo shows what it can.
func Misread(value []byte, declared *shape.Shape, echo []byte) (ignored, defaulted []string) {
	document, _ := unwrap(value, nil)
	if declared != nil {
		return declared.Misread(document)
	}
	return shape.MisreadIn(document, echo)
}
