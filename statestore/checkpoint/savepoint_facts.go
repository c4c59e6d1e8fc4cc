package checkpoint

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// ownField is the "savepoint" tag of a fact for which Savepoint has a field of the same name. Any
// other tag is the name of a feature, under which format 3 stores the fact unless it is zero.
const ownField = "field"

// savepointFile is the JSON of a savepoint's description.
type savepointFile struct {
	*Savepoint
	Facts map[string]json.RawMessage `json:"facts,omitempty"`
}

// eachFact visits the tagged fields of m, each with the place where s holds it.
func (s *Savepoint) eachFact(m *Manifest, visit func(tag string, field, saved reflect.Value)) {
	for f, field := range reflect.ValueOf(m).Elem().Fields() {
		if tag := f.Tag.Get("savepoint"); tag == ownField {
			visit(tag, field, reflect.ValueOf(s).Elem().FieldByName(f.Name))
		} else if tag != "" {
			visit(tag, field, reflect.ValueOf(&s.facts).Elem().FieldByName(f.Name))
		}
	}
}

// dueFeature marks a savepoint with RunCode.Due, which 0.6.0 would ignore.
const dueFeature = "runs-behind"

// encodeFacts returns the facts that need format 3, by feature.
func (s *Savepoint) encodeFacts() (facts map[string]json.RawMessage, err error) {
	facts = map[string]json.RawMessage{}
	s.eachFact(&s.facts, func(tag string, field, _ reflect.Value) {
		if err == nil && !field.IsZero() {
			facts[tag], err = json.Marshal(field.Interface())
		}
	})
	if slices.ContainsFunc(s.facts.Code, func(c RunCode) bool { return c.Due != 0 }) {
		facts[dueFeature] = json.RawMessage("true")
	}
	return facts, err
}

// decodeFacts refuses a fact of a later release, which a job would otherwise lose.
func (s *Savepoint) decodeFacts(facts map[string]json.RawMessage) error {
	places := map[string]any{dueFeature: new(bool)}
	s.eachFact(&s.facts, func(tag string, field, _ reflect.Value) { places[tag] = field.Addr().Interface() })
	for feature, value := range facts {
		if places[feature] == nil {
			return fmt.Errorf("%w: it needs the feature %s", ErrNewer, feature)
		}
		if err := json.Unmarshal(value, places[feature]); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrDamaged, feature, err)
		}
	}
	return nil
}
