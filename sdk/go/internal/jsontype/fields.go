// Package jsontype compares Go types with their JSON, to find what encoding/json drops or refuses.
//
// A path such as "address.zip" has only the names of struct fields, because the keys of a map are
// the application's data.
package jsontype

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
)

type field struct {
	name     string
	typ      reflect.Type
	index    []int
	isTagged bool
}

// fields describes a struct and the structs that it embeds, except the fields with the tag "-".
type fields struct {
	encoded []field
	dropped []field // Unexported, or hidden by another field with the same name.
	isOpen  bool    // An embedded map takes all other names.
}

var fieldsByType sync.Map

func fieldsOf(t reflect.Type) *fields {
	if cached, ok := fieldsByType.Load(t); ok {
		return cached.(*fields)
	}
	f := new(fields)
	f.add(t, nil, nil)
	exported := f.encoded
	f.encoded = nil
	for _, it := range exported {
		if slices.ContainsFunc(exported, it.isHiddenBy) {
			f.dropped = append(f.dropped, it)
		} else {
			f.encoded = append(f.encoded, it)
		}
	}
	fieldsByType.Store(t, f)
	return f
}

func (f *fields) add(t reflect.Type, index []int, parents []reflect.Type) {
	if slices.Contains(parents, t) {
		return
	}
	for declared := range t.Fields() {
		tag := declared.Tag.Get("json")
		parts := strings.Split(tag, ",")
		name := parts[0]
		position := slices.Concat(index, declared.Index)
		it := field{cmp.Or(name, declared.Name), declared.Type, position, name != ""}
		embeds := slices.Contains(parts[1:], "embed")
		isStruct := indirect(it.typ).Kind() == reflect.Struct
		switch {
		case tag == "-":
		case !declared.IsExported() && !(declared.Anonymous && isStruct):
			f.dropped = append(f.dropped, it)
		case isStruct && (embeds || declared.Anonymous && name == ""):
			f.add(indirect(it.typ), it.index, append(parents, t))
		default:
			f.isOpen = f.isOpen || embeds
			f.encoded = append(f.encoded, it)
		}
	}
}

// find prefers the exact name to one in another case.
func (f *fields) find(name string) (field, bool) {
	i := slices.IndexFunc(f.encoded, func(it field) bool { return it.name == name })
	if i < 0 {
		i = slices.IndexFunc(f.encoded, func(it field) bool { return strings.EqualFold(it.name, name) })
	}
	if i < 0 {
		return field{}, false
	}
	return f.encoded[i], true
}

// isHiddenBy applies the rule of encoding/json: the shallower field wins, and then the tagged one.
func (f field) isHiddenBy(other field) bool {
	if other.name != f.name || slices.Equal(other.index, f.index) {
		return false
	} else if len(other.index) != len(f.index) {
		return len(other.index) < len(f.index)
	}
	return other.isTagged || !f.isTagged
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
