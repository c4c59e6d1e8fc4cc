package stdhost

import (
	"crypto/rsa"
	"crypto/x509"
	"math/big"
	"testing"
)

func TestEveryTimeZoneLoads(t *testing.T) {
	all, err := zones()
	if err != nil || len(all) < 500 {
		t.Fatalf("got %d zones: %v", len(all), err)
	}
	for name := range all {
		if h := (Host{Fuel: costZone}); h.zone(0, &buffers{make([]byte, 256), []byte(name), make([]byte, 8)}) <= 0 {
			t.Errorf("%s does not load", name)
		}
	}
}

func TestVerificationIsBoundedAndChargedInAdvance(t *testing.T) {
	for _, c := range []struct{ bits, fuel, want int }{{8192, 1e8, 0}, {8192, 1e6, Declined}, {8200, 1e8, Declined}, {512, 1e8, Declined}} {
		key, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), c.bits-1, 1), E: 65537})
		if err != nil {
			t.Fatal(err)
		}
		h := Host{Fuel: int64(c.fuel)}
		if got := h.verify(0, &buffers{make([]byte, c.bits/8), key, make([]byte, 32)}); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
