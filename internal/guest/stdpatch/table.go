package stdpatch

import "strings"

const fips = "crypto/internal/fips140/"

// speedPatches make the standard library faster in the sandbox. BenchmarkEveryday measures them.
var speedPatches = []patch{
	{
		pkg: "runtime", digest: "9153a70ce99c c3c8127106b4", source: "malloc", files: "malloc.go mbitmap.go mcache.go mgc.go mgcmark.go mgcpacer.go mheap.go time.go",
		assumes: "mallocgcTiny mallocgcSmallNoscan mallocgcSmallScanNoHeader nextFreeFast mcache.nextFree mcache.refill mcache.releaseAll " +
			"mspan mspan.nextFreeIndex mspan.writeHeapBitsSmall spanHeapBitsRange makeSpanClass",
		edits: []edit{{"func timeSleep(ns int64) {", "func timeSleep(ns int64) { if weirSleep != nil { weirSleep() }"}},
	},
	{
		pkg: "internal/runtime/atomic", digest: "e3b0c44298fc", files: "atomic_wasm.go",
		edits: allowInlining("Load Loadp LoadAcq Load8 Load64 Loaduintptr Loadint32 Loadint64 Xadd Xadd64 Xadduintptr Xaddint32 Xaddint64 " +
			"And8 Or8 Cas Cas64 Store Store8 Store64 Storeuintptr"),
	},
	{
		pkg: "internal/bytealg", digest: "c4115ba91bcc", source: "bytealg",
		files: "count_generic.go equal_native.go equal_wasm.s compare_native.go compare_wasm.s indexbyte_native.go indexbyte_wasm.s",
		edits: []edit{
			{"TEXT runtime·memequal(", "TEXT ·std_abigen_runtime_memequal("},
			{"TEXT runtime·cmpstring(", "TEXT ·std_abigen_runtime_cmpstring("},
			{"TEXT ·Compare(", "TEXT ·std_Compare("},
			{"TEXT ·IndexByte(", "TEXT ·std_IndexByte("},
			{"TEXT ·IndexByteString(", "TEXT ·std_IndexByteString("},
		},
	},
	{pkg: "strconv", digest: "dec420cdc1b3", source: "strconv", files: "number.go"},
	{pkg: "strings", digest: "3245bc217266", source: "strings", files: "strings.go"},
	{
		pkg: "regexp", until: "go1.26", digest: "d090cfdd3908", source: "regexp", files: "regexp.go exec.go", assumes: "Regexp",
		edits: []edit{{"type Regexp struct {", "type Regexp struct { weir []byte;"}},
	},
	{
		pkg: "regexp", since: "go1.27", digest: "1333235effce", source: "regexp", files: "regexp.go exec.go", assumes: "Regexp",
		edits: []edit{{"type Regexp struct {", "type Regexp struct { weir []byte;"}}, rename: edit{"doExecute", "find"},
	},
	{
		pkg: "encoding/json", since: "go1.27", digest: "84274385757f", source: "jsonv2",
		files: "v2_decode.go v2_encode.go v2_options.go v2_scanner.go v2_stream.go", assumes: "Decoder.Decode Encoder.Encode DefaultOptionsV1",
		edits: []edit{
			{"jsonv2.Unmarshal(b, v, dec.opts)", "dec.weirUnmarshal(b, v)"},
			{"jsonv2.MarshalEncode(e, v)", "enc.weirMarshal(e, v)"},
		},
	},
	{
		pkg: "encoding/json", until: "go1.26", digest: "50ff5f729a9f", source: "json", files: "decode.go encode.go scanner.go stream.go",
		assumes: "Decoder.Decode Decoder.readValue Encoder.Encode decodeState",
		edits: []edit{
			{"dec.d.unmarshal(v)", "dec.d.weirUnmarshal(v)"},
			{"e.marshal(v, encOpts{escapeHTML: enc.", "e.weirMarshal(v, encOpts{escapeHTML: enc."},
			{"for scanp >= 0 {", "for scanp >= 0 { if n := dec.weirScan(scanp); n > 0 { return n, nil }"},
		},
	},
	{pkg: "encoding/base64", digest: "fa24557085df 6a3639add3ce", source: "base64", files: "base64.go", assumes: "Encoding"},
	{pkg: "encoding/hex", digest: "25c1a8eb5ce7", source: "hex", files: "hex.go"},
	{
		pkg: "compress/flate", digest: "a5c1c3aecfcf 4660c8e97cd9", source: "flate", files: "deflate.go inflate.go dict_decoder.go",
		assumes: "Writer NewWriterDict compressor.close decompressor decompressor.Read decompressor.Reset dictDecoder.init",
		edits: []edit{
			{"d    compressor", "d *compressor; weir weirPending"},
			{"var dw Writer", "dw := Writer{d: new(compressor)}"},
			{":= NewWriter(", ":= std_NewWriter("},
		},
	},
	{pkg: "hash/crc32", digest: "4ba56247c849", source: "crc32", files: "crc32.go"},
	{pkg: "crypto/md5", digest: "1851709a70c1", source: "md5", files: "md5.go md5block_generic.go", assumes: "digest"},
	{pkg: "crypto/sha1", digest: "518e935afdad", source: "sha1", files: "sha1.go sha1block_generic.go", assumes: "digest"},
	{pkg: "crypto/sha256", digest: "8e4b1f7f66dd", source: "sum256", files: "sha256.go"},
	{pkg: fips + "sha256", digest: "8665a106c2ec", source: "sha256", files: "sha256.go sha256block_noasm.go", assumes: "Digest"},
	{pkg: fips + "sha512", digest: "97431534394a", source: "sha512", files: "sha512.go sha512block_noasm.go", assumes: "Digest"},
	{
		pkg: fips + "aes/gcm", digest: "fda392a9b9bd", source: "gcm", files: "gcm.go gcm_noasm.go ../aes.go ../aes_noasm.go ../aes_generic.go",
		assumes: "GCM Block block blockExpanded expandKeyGeneric",
	},
	{pkg: fips + "ed25519", digest: "c46f0e642d36", source: "ed25519", files: "ed25519.go", assumes: "PrivateKey PublicKey"},
	{pkg: fips + "ecdsa", digest: "aaad6d7a79b8", source: "ecdsa", files: "ecdsa.go ecdsa_noasm.go", assumes: "PublicKey Signature"},
	{pkg: fips + "bigmod", digest: "986774575070", source: "bigmod", files: "nat.go", assumes: "Nat Modulus"},
}

// replayPatches make a workflow's time, random numbers and output stable on replay.
var replayPatches = []patch{
	{
		pkg: "time", digest: "437f60e15f31", source: "time", files: "time.go sleep.go", assumes: "Now Since Until",
		edits: []edit{{"mono := runtimeNow()", "mono := weirClock()"}},
	},
	{pkg: "math/rand", digest: "86b6f4278d77", source: "rand", files: "rand.go"},
	{pkg: "math/rand/v2", digest: "eb31434348e0", source: "randv2", files: "rand.go"},
	{pkg: "crypto/internal/sysrand", digest: "f865ba466e87", source: "sysrand", files: "rand.go"},
	{pkg: "uuid", since: "go1.27", digest: "241871eb579f", source: "uuid", files: "uuid.go"},
	{pkg: "syscall", digest: "c266f58ab49f", source: "syscall", files: "fs_wasip1.go"},
}

// allowInlining removes the noinline directives of functions. With one thread and no signals, an
// atomic operation needs no compiler barrier.
func allowInlining(functions string) (edits []edit) {
	for name := range strings.FieldsSeq(functions) {
		edits = append(edits, edit{"//go:noinline\nfunc " + name + "(", "//\nfunc " + name + "("})
	}
	return edits
}
