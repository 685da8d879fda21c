package jsontype

import (
	"bytes"
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strings"
)

// Unknown returns the path of the first field of a valid payload that t lacks, except those in
// ignored. The library's RejectUnknownMembers has no such exceptions.
func Unknown(t reflect.Type, payload []byte, ignored []string) (path string, found bool) {
	s := search{jsontext.NewDecoder(bytes.NewBuffer(payload), jsontext.AllowDuplicateNames(true)), ignored}
	return s.next(t, nil)
}

type search struct {
	*jsontext.Decoder
	ignored []string
}

// next reads one value.
func (s search) next(t reflect.Type, names []string) (path string, found bool) {
	t = indirect(t)
	kind := s.PeekKind()
	isObject := kind == '{' && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map)
	isArray := kind == '[' && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array)
	if !isObject && !isArray || decodesItself(reflect.PointerTo(t)) {
		s.SkipValue()
		return "", false
	}
	s.ReadToken()
	for !found && !slices.Contains([]jsontext.Kind{'}', ']', 0}, s.PeekKind()) {
		if isObject {
			name, _ := s.ReadToken()
			path, found = s.member(t, name.String(), names)
		} else {
			path, found = s.next(t.Elem(), names)
		}
	}
	s.ReadToken()
	return path, found
}

func (s search) member(t reflect.Type, name string, names []string) (path string, found bool) {
	if part, ok := partOf(t, name); ok && part.name == "" {
		return s.next(part.typ, names)
	} else if ok {
		return s.next(part.typ, append(names, part.name))
	}
	s.SkipValue()
	path = strings.Join(append(names, name), ".")
	return path, !fieldsOf(t).isOpen && !slices.Contains(s.ignored, path)
}

func decodesItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) ||
		t.Implements(reflect.TypeFor[json.UnmarshalerFrom]()) ||
		t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
