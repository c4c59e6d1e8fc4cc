package main

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

// ballastBytes and a key of 9 digits make 100 bytes.
const ballastBytes = 91

var ballast = weir.Bytes("ballast")

func init() { weir.Handle("scale/ballast", visit, ballast) }

// visit writes or checks one key and passes the message to the next. The message holds the number
// of keys left, the number found correct, and 'w' to write. The last key stores it in scale/put.
func visit(c *weir.Call, message []byte) error {
	key, err := strconv.ParseUint(c.Key(), 10, 64)
	if err != nil {
		return err
	}
	be, want := binary.BigEndian, make([]byte, 0, ballastBytes+8)
	for random := rand.NewPCG(key, 1); len(want) < ballastBytes; {
		want = be.AppendUint64(want, random.Uint64())
	}
	if want = want[:ballastBytes]; message[8] == 'w' {
		ballast.Set(c, want)
	}
	if bytes.Equal(ballast.Get(c), want) {
		be.PutUint32(message[4:], be.Uint32(message[4:])+1)
	}
	left := be.Uint32(message) - 1
	if be.PutUint32(message, left); left == 0 {
		c.SendBytes("scale/put", c.Key(), message)
	} else {
		c.SendBytes("scale/ballast", strconv.FormatUint(key+1, 10), message)
	}
	return nil
}
