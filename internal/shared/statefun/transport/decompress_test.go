package transport

import (
	"errors"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/weir-run/weir/internal/testenv/capped"
)

func TestZstdResponseIsBounded(t *testing.T) {
	if !capped.Run(t, 256<<20) {
		return
	}
	var response fasthttp.Response
	response.Header.SetContentEncoding("zstd")
	response.SetBody(fasthttp.AppendZstdBytes(nil, []byte("hello")))
	if body, err := decompress(&response, 5); string(body) != "hello" {
		t.Errorf("got %q, %v", body, err)
	}
	if _, err := decompress(&response, 4); !errors.Is(err, fasthttp.ErrBodyTooLarge) {
		t.Errorf("beyond the limit: %v", err)
	}
	// A frame with a window of 512 MiB, and two blocks of one byte.
	response.SetBodyString("\x28\xb5\x2f\xfd\x00\x98" + "\x08\x00\x00a" + "\x09\x00\x00b")
	if _, err := decompress(&response, 5); err == nil {
		t.Error("a window of 512 MiB was accepted")
	}
}
