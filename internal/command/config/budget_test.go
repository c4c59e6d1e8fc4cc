package config

import "testing"

func TestRequestBudgetValues(t *testing.T) {
	for text, want := range map[string]int{"": 0, "auto": 0, "off": -1, "false": -1, "0": -1, "50": 50} {
		s := Storage{Address: "s3://bucket", budget: text}
		if err := s.check(""); err != nil || s.RequestBudget != want {
			t.Errorf("%q is %d, want %d: %v", text, s.RequestBudget, want, err)
		}
	}
	for _, text := range []string{"-5", "1.5", "many"} {
		if s := (Storage{Address: "s3://bucket", budget: text}); s.check("") == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
