package transport

import (
	"errors"

	"github.com/klauspost/compress/zstd"
	"github.com/valyala/fasthttp"
)

// zstdWindow is the largest window that HTTP senders may use (RFC 9659).
const zstdWindow = 8 << 20

// decompress returns the body, or fasthttp.ErrBodyTooLarge. It decodes zstd itself, because fasthttp
// allocates the window that a frame asks for, up to 512 MiB, before its limit applies.
func decompress(response *fasthttp.Response, limit int) ([]byte, error) {
	if string(response.Header.ContentEncoding()) != "zstd" {
		return response.BodyUncompressedWithLimit(limit)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(limit, zstdWindow))))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	body, err := decoder.DecodeAll(response.Body(), nil)
	if len(body) > limit || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return nil, fasthttp.ErrBodyTooLarge
	}
	return body, err
}
