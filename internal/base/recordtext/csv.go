package recordtext

import (
	"bytes"
	"slices"
	"strings"
)

// importHeader reads up to the first row that has the column key in any letter case, and returns
// its names. It returns none if no row follows the first.
func importHeader(c *Cells, key string) (names []string, _ error) {
	hasKey := func() bool {
		return slices.ContainsFunc(c.Row, func(f Field) bool {
			name := string(bytes.TrimSpace(f.Value))
			return name == key || strings.EqualFold(name, key) && len(c.Filled()) > 1 // a single cell may be a title
		})
	}
	var above []Field // the first cell of each earlier row, with the row's width as its Column
	found, err := c.FindHeader(Header{Candidates: ",;\t|", Splits: hasKey, Is: func() bool {
		if hasKey() {
			return true
		}
		name := c.Row[0].Value
		above = append(above, Field{Name: string(name[:min(len(name), 320)]), Line: c.Row[0].Line, Column: len(c.Row)})
		return false
	}})
	switch {
	case err != nil || !found && len(above) < 2:
		return nil, err
	case !found:
		return nil, Field{Name: above[0].Name, Line: above[1].Line, Column: 1}.Lacks(key)
	}
	for _, f := range c.Filled() {
		names = append(names, string(bytes.TrimSpace(f.Value)))
	}
	for _, f := range above {
		if f.Column >= len(names) { // as in a file that was sorted with its header
			f.Column = 1
			return nil, f.Errorf("the row is above the header in line %d, and could be a title or data; delete it, or move it below the header", c.Row[0].Line)
		}
	}
	return names, c.check()
}

// check returns an error if the last row cannot be imported, whatever its columns are.
func (c *Cells) check() error {
	switch first := c.Row[0].Line; {
	case slices.ContainsFunc(c.Row, func(f Field) bool { return bytes.IndexByte(f.Value, 0) >= 0 }):
		return notText(first)
	case len(c.Row) > maxFields:
		return &FieldError{first, maxFields + 1, "the row has too many cells"}
	case c.fault > 0:
		return &FieldError{first, c.fault, "a quote is misplaced or not closed; put the whole cell in quotes, and double each quote inside it"}
	}
	return nil
}

func eachCSVRow(lines *importLines, key string, visit func([]Field) error) error {
	c := &Cells{Lines: &lines.LineReader, padded: true, text: []byte{}}
	header, err := importHeader(c, key)
	if header == nil || err != nil {
		return err
	}
	for lines.nextFilled() {
		if err := c.read(lines.text, true); err != nil {
			return err
		}
		switch err := c.check(); {
		case err != nil:
			return err
		case len(c.Filled()) == 0:
		case slices.EqualFunc(c.Filled(), header, func(f Field, name string) bool { return string(f.Value) == name }): // concatenated files
		case !c.Fits(len(header)):
			return c.Row[len(c.Row)-1].Errorf("the row has %d cells, but the header has %d; start the file with the header, and quote cells that contain %q", len(c.Row), len(header), c.Delimiter)
		default:
			for i, name := range header {
				c.Row[i].Name = name
			}
			if err := visit(c.Row[:len(header)]); err != nil {
				return err
			}
		}
	}
	return lines.err
}
