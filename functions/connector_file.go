package functions

import (
	"fmt"
	"path/filepath"
	"strings"
)

// FileKind declares weir.v1/file.
var FileKind = &ConnectorKind{
	Name: kindFile, Role: IngressRole, Bounded: true, read: (*parsing).fileIngress, check: checkFile,
	Doc: "Reads [files](sources.md#files) of JSON lines, CSV or text, and then ends. " +
		"The default `format` follows the extension. The fields for Avro and Protobuf do not apply.",
	Uses: func(c Connector, d *Dependencies) { d.Add(UsesFile, c.Ingress.File.Path) },
}

// The types of CSV columns.
const (
	ColumnString  = "string"
	ColumnNumber  = "number"
	ColumnInteger = "integer"
	ColumnBoolean = "boolean"
)

// FileSource is the input of a file ingress (kind weir.v1/file).
type FileSource struct {
	Path     string `json:"path"`               // a file, or a pattern of filepath.Match
	Encoding string `json:"encoding,omitempty"` // of files without a byte order mark

	Delimiter string            `json:"delimiter,omitempty"` // CSV; default: detected
	Decimal   string            `json:"decimal,omitempty"`   // CSV decimal separator
	Columns   map[string]string `json:"columns,omitempty"`   // required CSV columns and their types
	// ColumnNames names the columns of CSV files that have no header.
	ColumnNames []string `json:"columnNames,omitempty"`
	// Untrimmed keeps the spaces around CSV cells, and the carriage returns in quoted ones.
	Untrimmed bool `json:"untrimmed,omitempty"`
}

var formatByExtension = map[string]string{
	".jsonl": FormatJSON, ".ndjson": FormatJSON, ".json": FormatJSON,
	".csv": FormatCSV, ".tsv": FormatCSV, ".txt": FormatText, ".log": FormatText,
}

// fileIngress reads the spec of weir.v1/file. The files form one topic, named after the ingress.
func (p *parsing) fileIngress(o *object) {
	in := Ingress{ID: o.id("name the ingress, such as orders"), Start: Start{Type: earliest}, Bounded: &Bound{Type: latest}}
	path := o.path
	o.path = path + ".file"
	in.File = &FileSource{
		Path: o.required("path", "name a file or a pattern, such as data/*.csv").
			doc("A file or pattern, relative to module.yaml. Files may be gzipped.").text(""),
		Encoding:  o.field("encoding").doc("The character set. Default: the byte order mark, else UTF-8, else Windows-1252.").text(""),
		Delimiter: o.field("delimiter").doc("The CSV delimiter. Default: detected.").text(""),
		Decimal:   o.field("decimal").doc("The CSV decimal separator. Default: detected.", ".", ",").text(""),
	}
	for _, name := range o.field("columnNames").doc("For CSV without a header: the names of all columns in order.").list() {
		in.File.ColumnNames = append(in.File.ColumnNames, name.text(""))
	}
	in.File.Untrimmed = !o.field("trim").
		doc("Removes spaces around unquoted CSV cells, and turns line breaks in quoted cells into LF.").flag(true)
	types := o.field("columns").doc("Required CSV columns, each `string`, `number`, `integer` or `boolean`. " +
		"Other columns are strings. Rows above this header are skipped.")
	if columns := p.pairs(types); len(columns) > 0 {
		in.File.Columns = map[string]string{}
		for _, column := range columns {
			in.File.Columns[column.name] = column.value.text("")
		}
	}
	o.path = path
	in.Topics = p.soleTopic(o, in.ID)
	fallback(&in.Topics[0].Format, formatByExtension[filepath.Ext(strings.TrimSuffix(strings.ToLower(in.File.Path), ".gz"))])
	p.addIngress(o, in)
}

func checkFile(f *findings, path string, c Connector) {
	in := c.Ingress
	if len(in.Topics) != 1 || in.Bounded == nil || in.Redis != nil {
		f.add(path, "", "a file ingress must be bounded, with one topics entry and no redis settings")
		return
	}
	file, at, format := in.File, path+".file", in.Topics[0].Format
	if _, err := filepath.Match(file.Path, ""); err != nil || file.Path == "" || len(file.Path) > maxAddress {
		f.add(at+".path", `write a literal [ as \[`, "path %.200q is not a file name or a pattern", file.Path)
	}
	switch {
	case format == "":
		f.add(at+".path", "set format to json, csv or text; save a spreadsheet as CSV first", "the extension of %.200q is not a known format", file.Path)
	case format != FormatCSV && (file.Delimiter != "" || file.Decimal != "" || len(file.Columns)+len(file.ColumnNames) > 0 || file.Untrimmed):
		f.add(path, "remove them, or set format: csv", "delimiter, decimal, columns, columnNames and trim apply only to CSV")
	}
	if len(file.Delimiter) > 1 || strings.ContainsAny(file.Delimiter, "\"\r\n") {
		f.add(at+".delimiter", `use one ASCII character, such as ";" or "\t" in double quotes`, "delimiter %.20q is invalid", file.Delimiter)
	}
	emptyOrOneOf(f, at+".decimal", file.Decimal, ".", ",")
	checkColumns(f, at, file)
}

func checkColumns(f *findings, at string, file *FileSource) {
	tooMany(f, at+".columns", len(file.Columns))
	tooMany(f, at+".columnNames", len(file.ColumnNames))
	named := map[string]bool{}
	for _, name := range file.ColumnNames {
		if name == "" || named[name] {
			f.add(at+".columnNames", "give each column its own name", "column name %.80q is empty or repeated", name)
		}
		named[name] = true
	}
	for name, kind := range file.Columns {
		oneOf(f, fmt.Sprintf("%s.columns[%s].type", at, name), kind, ColumnString, ColumnNumber, ColumnInteger, ColumnBoolean)
		if len(named) > 0 && !named[name] {
			f.add(at+".columnNames", "list all columns in the order of the file", "columnNames lacks the column %.80q", name)
		}
	}
}
