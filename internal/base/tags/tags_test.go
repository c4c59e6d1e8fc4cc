package tags

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"math"
	"testing"
)

// The test reads the source, so that it covers a new tag without being edited.
func TestEachTagIsADifferentByte(t *testing.T) {
	files := token.NewFileSet()
	source, err := parser.ParseFile(files, "tags.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("tags", files, []*ast.File{source}, nil)
	if err != nil {
		t.Fatal(err)
	}
	names := map[int64]string{}
	for _, name := range pkg.Scope().Names() {
		number, _ := constant.Int64Val(pkg.Scope().Lookup(name).(*types.Const).Val())
		if number < 1 || number > math.MaxUint8 {
			t.Errorf("%s is %d, want 1 to 255", name, number)
		}
		if other, taken := names[number]; taken {
			t.Errorf("%s and %s are both %d", other, name, number)
		}
		names[number] = name
	}
	if names[Type] != "Type" {
		t.Errorf("read the tags %v, which lack Type", names)
	}
}
