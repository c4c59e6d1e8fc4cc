package taskmanager

import (
	"errors"
	"reflect"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestShadowReachesNoAdapterWithExternalEffects(t *testing.T) {
	var live Config
	for field, value := range reflect.ValueOf(&live).Elem().Fields() {
		if value.Kind() == reflect.Func {
			value.Set(reflect.MakeFunc(field.Type, func([]reflect.Value) []reflect.Value { panic("a shadow called " + field.Name) }))
		}
	}
	c := live.grantedTo(&wire.Version{Shadow: &shadow.Target{}})
	if c.CallService != nil || c.Endpoint != nil {
		t.Error("a shadow can call services or remote functions")
	}
	if _, err := c.Egress(&EgressRequest{}); err != nil {
		t.Error(err)
	}
	if _, err := c.Ingress(&IngressRequest{Spec: &functions.Ingress{Group: "live"}}); !errors.Is(err, errShadow) {
		t.Errorf("ingress with a consumer group: got %v", err)
	}
	var egress functions.Egress
	egress.Registry = &functions.Registry{}
	if _, err := c.Encoder(t.Context(), nil, &egress); !errors.Is(err, errShadow) {
		t.Errorf("encoder with a registry: got %v", err)
	}
}
