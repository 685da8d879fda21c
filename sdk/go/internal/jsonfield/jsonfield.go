// Package jsonfield finds the field that encoding/json has refused, which its errors often omit.
// A path has only the names of struct fields, because the keys of a map are the application's data.
//
// The JSON pointer in an error of encoding/json/v2 has those keys. It can also name a field that
// encoding/json accepts, such as a struct without exported fields.
package jsonfield

import (
	"cmp"
	"encoding"
	"encoding/json"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// maxDepth ends the search in a cycle, and bounds its time.
const maxDepth = 16

// Undecodable returns the path and type of the innermost field of t that refuses its part of data.
// The path is empty if there is no such field.
func Undecodable(t reflect.Type, data []byte) (path string, _ reflect.Type) {
	var names []string
	for range maxDepth {
		name, part, partData := undecodablePart(indirect(t), data)
		if part == nil {
			break
		} else if name != "" {
			names = append(names, name)
		}
		t, data = part, partData
	}
	return strings.Join(names, "."), indirect(t)
}

func undecodablePart(t reflect.Type, data []byte) (name string, _ reflect.Type, _ []byte) {
	if implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t) {
		return "", nil, nil
	}
	var members map[string]json.RawMessage
	var items []json.RawMessage
	switch t.Kind() {
	case reflect.Struct:
		json.Unmarshal(data, &members)
		for name, field := range fields(t) {
			for key, value := range members {
				if !strings.EqualFold(key, name) {
					continue
				}
				// Within its struct, the field keeps the options of its tag.
				if alone, _ := json.Marshal(map[string]any{key: value}); !decodes(t, alone) {
					return name, field.Type, value
				}
			}
		}
	case reflect.Map:
		json.Unmarshal(data, &members)
		items = slices.Collect(maps.Values(members))
	case reflect.Slice, reflect.Array:
		json.Unmarshal(data, &items)
	}
	for _, item := range items {
		if !decodes(t.Elem(), item) {
			return "", t.Elem(), item
		}
	}
	return "", nil, nil
}

func decodes(t reflect.Type, data []byte) bool {
	defer func() { recover() }() // An UnmarshalJSON may need a value that its caller has prepared.
	return json.Unmarshal(data, reflect.New(t).Interface()) == nil
}

// Unencodable returns the path of the innermost field of value that has no JSON form, or "".
func Unencodable(value any) (path string) {
	var names []string
	v := reflect.ValueOf(value)
	for range maxDepth {
		name, part := unencodablePart(v)
		if !part.IsValid() {
			break
		} else if name != "" {
			names = append(names, name)
		}
		v = part
	}
	return strings.Join(names, ".")
}

func unencodablePart(v reflect.Value) (name string, _ reflect.Value) {
	if implements[json.Marshaler](v.Type()) || implements[encoding.TextMarshaler](v.Type()) {
		return "", reflect.Value{}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return "", v.Elem()
	case reflect.Struct:
		for name, field := range fields(v.Type()) {
			if part, err := v.FieldByIndexErr(field.Index); err == nil && !encodes(part) {
				return name, part
			}
		}
	case reflect.Map, reflect.Slice, reflect.Array:
		for _, part := range v.Seq2() {
			if !encodes(part) {
				return "", part
			}
		}
	}
	return "", reflect.Value{}
}

func encodes(v reflect.Value) bool {
	if v.CanAddr() { // MarshalJSON may have a pointer as its receiver.
		v = v.Addr()
	}
	_, err := json.Marshal(v.Interface())
	return err == nil
}

// fields yields the exported fields of a struct and of its embedded structs, by their JSON names.
func fields(t reflect.Type) iter.Seq2[string, reflect.StructField] {
	return func(yield func(string, reflect.StructField) bool) {
		for _, field := range reflect.VisibleFields(t) {
			tag := field.Tag.Get("json")
			name, _, _ := strings.Cut(tag, ",")
			inlined := field.Anonymous && name == "" && indirect(field.Type).Kind() == reflect.Struct
			if field.IsExported() && tag != "-" && !inlined && !yield(cmp.Or(name, field.Name), field) {
				return
			}
		}
	}
}

func implements[Interface any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[Interface]())
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
