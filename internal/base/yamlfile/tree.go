package yamlfile

import "github.com/goccy/go-yaml/ast"

// nodeBytes is what a node counts towards maxAliasBytes in addition to its text.
const nodeBytes = 4

// builder converts the parser's syntax tree into Nodes.
type builder struct {
	document document
	// anchors gets an entry only after its value is complete, so aliases cannot form a cycle.
	anchors    map[string]*Node
	aliasBytes int
}

// build converts one value. An empty value has no position of its own and gets parent.
func (b *builder) build(node ast.Node, parent Position) (*Node, error) {
	if node == nil || node.Type() == ast.NullType {
		return &Node{Position: parent, Kind: Null, size: nodeBytes}, nil
	}
	at := b.document.position(node.GetToken())
	kind, text := Scalar, node.GetToken().Value
	switch n := node.(type) {
	case *ast.AnchorNode:
		value, err := b.build(n.Value, at)
		b.anchors[n.Name.GetToken().Value] = value
		return value, err
	case *ast.AliasNode:
		return b.alias(n.Value.GetToken().Value, at)
	case *ast.TagNode:
		value, err := b.build(n.Value, at)
		if err != nil || text != "!!str" || value.Kind != Bool {
			return value, err
		}
		text = value.Text
	case *ast.SequenceNode:
		return b.list(n.Values, at)
	case *ast.MappingNode:
		if len(n.Values) > 0 && !n.IsFlowStyle {
			at = b.document.position(n.Values[0].Key.GetToken())
		}
		return b.mapping(n.Values, at)
	case *ast.MappingValueNode:
		return b.mapping([]*ast.MappingValueNode{n}, b.document.position(n.Key.GetToken()))
	case *ast.LiteralNode:
		text = n.Value.Value
	case *ast.BoolNode:
		kind = Bool
	}
	return &Node{Position: at, Kind: kind, Text: text, size: nodeBytes + len(text)}, nil
}

func (b *builder) alias(name string, at Position) (*Node, error) {
	target := b.anchors[name]
	if target == nil { // the name is not shown: it may be an unquoted password
		return nil, at.errorf(`define the anchor first; put a value that starts with "*" in quotes`, "this alias has no anchor")
	}
	if b.aliasBytes += target.size; b.aliasBytes > maxAliasBytes {
		return nil, at.errorf("", "aliases expand to more than %d bytes", maxAliasBytes)
	}
	return target, nil
}

// child builds a part of parent and adds it to parent's size and depth.
func (b *builder) child(parent *Node, node ast.Node, at Position) (*Node, error) {
	child, err := b.build(node, at)
	if err != nil {
		return nil, err
	}
	parent.size += child.size
	if parent.depth = max(parent.depth, child.depth+1); parent.depth > maxDepth {
		return nil, at.errorf("", "nested deeper than %d levels", maxDepth)
	}
	return child, nil
}

func (b *builder) list(values []ast.Node, at Position) (*Node, error) {
	list := &Node{Position: at, Kind: List, size: nodeBytes}
	for _, value := range values {
		item, err := b.child(list, value, at)
		if err != nil {
			return nil, err
		}
		list.Items = append(list.Items, item)
	}
	return list, nil
}

// mapping builds a mapping. Its own keys override merged ones, and earlier merges later ones.
func (b *builder) mapping(entries []*ast.MappingValueNode, at Position) (*Node, error) {
	mapping := &Node{Position: at, Kind: Mapping, size: nodeBytes}
	lines := map[string]int{}
	var merged []*Node
	for _, entry := range entries {
		at := b.document.position(entry.Key.GetToken())
		key, err := b.child(mapping, entry.Key, at)
		if err != nil {
			return nil, err
		}
		switch value, err := b.child(mapping, entry.Value, at); {
		case err != nil:
			return nil, err
		case entry.Key.IsMergeKey() && value.Kind == List:
			merged = append(merged, value.Items...)
		case entry.Key.IsMergeKey():
			merged = append(merged, value)
		case key.Kind != Scalar && key.Kind != Bool:
			return nil, at.errorf("", "a key must be text, but this one is %s", key.Kind)
		case lines[key.Text] > 0:
			return nil, at.errorf("remove one of them", "key %q is already set on line %d", key.Text, lines[key.Text])
		default:
			lines[key.Text] = at.Line
			mapping.Fields = append(mapping.Fields, Field{at, key.Text, value})
		}
	}
	for _, source := range merged {
		if source.Kind != Mapping {
			return nil, at.errorf("", `"<<" needs a mapping or a list of mappings`)
		}
		for _, field := range source.Fields {
			if lines[field.Key] == 0 {
				lines[field.Key] = field.Line
				mapping.Fields = append(mapping.Fields, field)
			}
		}
	}
	return mapping, nil
}
