package registry

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// widenings lists the changes of a field's type, from writer to reader, that keep every value.
var widenings = map[[2]protoreflect.Kind]bool{
	{protoreflect.Int32Kind, protoreflect.Int64Kind}: true, {protoreflect.Sint32Kind, protoreflect.Sint64Kind}: true,
	{protoreflect.Uint32Kind, protoreflect.Uint64Kind}: true, {protoreflect.Uint32Kind, protoreflect.Int64Kind}: true,
	{protoreflect.EnumKind, protoreflect.Int32Kind}: true, {protoreflect.EnumKind, protoreflect.Int64Kind}: true,
	{protoreflect.Int32Kind, protoreflect.EnumKind}: true, {protoreflect.MessageKind, protoreflect.BytesKind}: true,
	{protoreflect.StringKind, protoreflect.BytesKind}: true, {protoreflect.BytesKind, protoreflect.StringKind}: true,
}

// checkReadable returns an error if a field that is set in m has a type in the reader's message that
// cannot hold all its values. Protobuf itself would truncate the value, or read it as absent.
func checkReadable(m protoreflect.Message, reader protoreflect.MessageDescriptor) (err error) {
	m.Range(func(from protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		err = checkField(from, reader.Fields().ByNumber(from.Number()), v)
		return err == nil
	})
	return err
}

func checkField(from, to protoreflect.FieldDescriptor, v protoreflect.Value) (err error) {
	switch {
	case to == nil:
	case from.Kind() != to.Kind() && !widenings[[2]protoreflect.Kind{from.Kind(), to.Kind()}]:
		err = fmt.Errorf("field %s was written as %s, but is %s in the reader schema", from.FullName(), from.Kind(), to.Kind())
	case from.Cardinality() == protoreflect.Repeated && to.Cardinality() != protoreflect.Repeated:
		err = fmt.Errorf("field %s was written as repeated, but is not in the reader schema", from.FullName())
	case to.Message() == nil:
	case from.IsMap():
		entry := to.Message().Fields()
		v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
			if err = checkField(from.MapKey(), entry.ByNumber(1), key.Value()); err == nil {
				err = checkField(from.MapValue(), entry.ByNumber(2), v)
			}
			return err == nil
		})
	case from.IsList():
		for i := 0; i < v.List().Len() && err == nil; i++ {
			err = checkReadable(v.List().Get(i).Message(), to.Message())
		}
	default:
		err = checkReadable(v.Message(), to.Message())
	}
	return err
}

// resolve returns the reader schema's message for a payload, or nil after a failure.
func (d protobufDecoder) resolve(writer protoreflect.MessageDescriptor, payload []byte) protoreflect.MessageDescriptor {
	reader, err := d.types.FindMessageByName(writer.FullName())
	if err != nil {
		d.fail(fmt.Errorf("the reader schema has no message %s", writer.FullName()))
	} else if written := d.unmarshal(writer, payload); written != nil {
		d.fail(checkReadable(written, reader.Descriptor()))
	}
	if d.err != nil {
		return nil
	}
	return reader.Descriptor()
}
