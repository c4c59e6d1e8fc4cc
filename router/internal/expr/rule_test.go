package expr

import "testing"

func TestARuleComparesOnlyRealMethods(t *testing.T) {
	for source, valid := range map[string]bool{
		`method != "delete"`: false, `"DELET" == method`: false, `!(method in ["PUT", "patch"])`: false,
		`method in ["GET", "PUT"] && key != "delete"`: true, `method in claims["methods"]`: true,
	} {
		if _, err := CompileRule(source); (err == nil) != valid {
			t.Errorf("%s: %v", source, err)
		}
	}
}

func TestAClaimOfTheWrongTypeIsDenied(t *testing.T) {
	rule, err := CompileRule("claims.banned != true")
	if err != nil {
		t.Fatal(err)
	}
	if allowed, err := rule.Allows(Claims{"banned": "true"}, "k", "GET"); allowed || err == nil {
		t.Errorf("allowed: %t, error: %v", allowed, err)
	}
}
