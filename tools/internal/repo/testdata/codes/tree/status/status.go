package status

import (
	"net/http"

	"github.com/weir-run/weir/router"
)

const (
	NotFound = iota
	Conflict
)

var httpStatus = []int{NotFound: http.StatusNotFound, Conflict: http.StatusConflict}

func Error(kind int, code, title string) *router.Problem {
	status := httpStatus[kind]
	return &router.Problem{Type: code, Title: title, Status: status}
}
